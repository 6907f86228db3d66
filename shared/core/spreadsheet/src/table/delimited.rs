//! Reads CSV with any delimiter.

use super::{Cell, Collector, Extent, Row};
use crate::Error;

/// The delimiters to try. If several read a file equally well, the last one is used, because a comma is the most
/// likely to occur in values.
const DELIMITERS: [u8; 4] = [b',', b'|', b';', b'\t'];

pub struct Delimited<'a> {
    text: &'a str,
    /// The delimiter from a first line such as `sep=;`.
    declared: Option<u8>,
}

impl<'a> Delimited<'a> {
    pub fn of(text: &'a str) -> Result<Self, Error> {
        let start = text.trim_start().get(..5).unwrap_or_default();
        if ["<?xml", "<html", "<!doc", "<tabl"].contains(&start.to_lowercase().as_str()) {
            return Err(Error::OtherFormat("HTML or XML"));
        }
        let first = text.lines().next().unwrap_or_default();
        let declared = match first.trim_start_matches('"').as_bytes() {
            [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', delimiter, ..]
                if delimiter.is_ascii() =>
            {
                Some(*delimiter)
            }
            _ => None,
        };
        Ok(Self { text, declared })
    }

    pub fn delimiters(&self) -> Vec<u8> {
        self.declared
            .map_or_else(|| DELIMITERS.to_vec(), |it| vec![it])
    }

    pub fn rows(&self, delimiter: u8, extent: Extent) -> Result<Vec<Row>, Error> {
        let text = without_space_before_quotes(self.text, char::from(delimiter));
        let mut reader = csv::ReaderBuilder::new()
            .delimiter(delimiter)
            .has_headers(false)
            .flexible(true)
            .from_reader(text.as_bytes());
        let mut collector = Collector::new(extent);
        let mut record = csv::StringRecord::new();
        let mut line = 1;
        let mut start = 0;
        while !collector.is_complete()
            && reader
                .read_record(&mut record)
                .map_err(|error| Error::Damaged(error.to_string()))?
        {
            let end = usize::try_from(reader.position().byte()).unwrap_or(usize::MAX);
            let consumed = text.get(start..end).unwrap_or_default();
            let source = consumed.trim_start_matches('\n');
            let first_line = line + line_breaks(consumed) - line_breaks(source);
            line += line_breaks(consumed);
            start = end;
            if first_line == 1 && self.declared.is_some() {
                continue;
            }
            if extent == Extent::All && has_unclosed_quote(source, char::from(delimiter)) {
                return Err(Error::UnclosedQuote(first_line));
            }
            for (column, field) in record.iter().enumerate() {
                if !field.is_empty() {
                    collector.add(first_line, column, Cell::of_text(field))?;
                }
            }
            if let Some(row) = collector.rows.last_mut()
                && row.line == first_line
            {
                row.width = Some(record.len());
            }
        }
        Ok(collector.rows)
    }
}

fn line_breaks(text: &str) -> u32 {
    u32::try_from(text.matches('\n').count()).unwrap_or(u32::MAX)
}

/// Removes the spaces in `a, "b, c"`, after which the parser would not recognize the quotation marks.
fn without_space_before_quotes(text: &str, delimiter: char) -> String {
    let mut cleaned = String::with_capacity(text.len());
    let mut is_quoted = false;
    for part in text.split_inclusive('"') {
        let Some(before) = part.strip_suffix('"') else {
            cleaned.push_str(part);
            break;
        };
        let trimmed = before.trim_end_matches(' ');
        // After a closing quotation mark, an empty part is the second half of an escaped one.
        let opens = !is_quoted && (trimmed.is_empty() || trimmed.ends_with([delimiter, '\n']));
        cleaned.push_str(if opens { trimmed } else { before });
        cleaned.push('"');
        is_quoted = opens;
    }
    cleaned
}

/// Returns whether a quoted field runs on into the following rows, which the parser would silently accept.
fn has_unclosed_quote(record: &str, delimiter: char) -> bool {
    let mut rest = record;
    loop {
        if let Some(mut inside) = rest.strip_prefix('"') {
            let mut is_multiline = false;
            rest = loop {
                let Some((text, after)) = inside.split_once('"') else {
                    return true;
                };
                is_multiline |= text.contains('\n');
                match after.strip_prefix('"') {
                    Some(after_escape) => inside = after_escape,
                    None => break after.trim_start_matches(' '),
                }
            };
            if is_multiline && !rest.is_empty() && !rest.starts_with([delimiter, '\n']) {
                return true;
            }
        }
        match rest.split_once(delimiter) {
            Some((_, next)) => rest = next,
            None => return false,
        }
    }
}
