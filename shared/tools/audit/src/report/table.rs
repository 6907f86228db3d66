//! Writes a report's rows, as CSV that is safe to open in a spreadsheet or as JSON Lines.

use std::io::{self, Write};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::wording::sanitize_text;
use serde_json::{Map, Value};
use terminal::screen::truncate_text;

/// The maximum length of a cell in characters. Excel's limit is 32,767 UTF-16 code units.
const CELL_CHARS_MAX: usize = 16_000;

/// The characters that start a formula, and their full-width forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Csv,
    /// Excel needs the byte-order mark to recognize UTF-8.
    CsvWithByteOrderMark,
    JsonLines,
}

pub enum Table<W: Write> {
    Csv(Box<csv::Writer<W>>),
    JsonLines(W, Vec<&'static str>),
}

impl<W: Write> Table<W> {
    pub fn start(
        mut output: W,
        format: Format,
        columns: Vec<&'static str>,
    ) -> Result<Self, Failure> {
        let mark = match format {
            Format::JsonLines => return Ok(Self::JsonLines(output, columns)),
            Format::Csv => "",
            Format::CsvWithByteOrderMark => "\u{feff}",
        };
        // The header is not quoted, because many parsers misread a quote that follows a byte-order mark.
        write!(output, "{mark}{}\r\n", columns.join(",")).context(CANNOT_WRITE)?;
        let writer = csv::WriterBuilder::new()
            .quote_style(csv::QuoteStyle::Always)
            .terminator(csv::Terminator::CRLF)
            .from_writer(output);
        Ok(Self::Csv(Box::new(writer)))
    }

    pub fn write_row(&mut self, row: &[String]) -> Result<(), Failure> {
        let written = match self {
            Self::Csv(writer) => writer
                .write_record(row.iter().map(|cell| neutralize(cell)))
                .map_err(into_io_error),
            Self::JsonLines(output, columns) => {
                let names = columns.iter().map(|name| (*name).to_owned());
                let cells = row.iter().map(|cell| Value::from(cell.as_str()));
                writeln!(
                    output,
                    "{}",
                    Value::Object(names.zip(cells).collect::<Map<_, _>>())
                )
            }
        };
        Ok(written.context(CANNOT_WRITE)?)
    }

    pub fn finish(self) -> Result<(), Failure> {
        let flushed = match self {
            Self::Csv(mut writer) => writer.flush(),
            Self::JsonLines(mut output, _) => output.flush(),
        };
        Ok(flushed.context(CANNOT_WRITE)?)
    }
}

/// Converts the error and keeps its kind, so that the caller can recognize a closed pipe.
fn into_io_error(error: csv::Error) -> io::Error {
    if let csv::ErrorKind::Io(cause) = error.kind() {
        return io::Error::new(cause.kind(), error);
    }
    error.into()
}

const CANNOT_WRITE: &str = "cannot write the report";

/// Escapes invisible characters, and inserts an apostrophe wherever a formula could start. A spreadsheet that expects
/// another separator ignores the quotes, so a cell can also start after a semicolon or a line break.
fn neutralize(text: &str) -> String {
    let lines: Vec<String> = text.lines().map(sanitize_text).collect();
    let mut safe = String::with_capacity(text.len());
    let mut may_start_cell = true;
    for character in lines.join("\n").chars() {
        if may_start_cell && FORMULA_STARTS.contains(&character) {
            safe.push('\'');
        }
        may_start_cell = matches!(character, ';' | ',' | '\n')
            || (may_start_cell && (character.is_whitespace() || character == '"'));
        safe.push(character);
    }
    truncate_text(&safe, CELL_CHARS_MAX)
}
