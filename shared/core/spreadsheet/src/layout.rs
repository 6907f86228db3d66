//! Finds the list in a file: its sheet or delimiter, and its header.

use contracts::operations::batch::{PreviewInput, PreviewOutput, Setting, SkippedRow};

use crate::{
    Error, Stop,
    field::{Field, Heading},
    name, problem, quoted,
    table::{
        Extent, Format, HEAD_ROWS, Row,
        delimited::Delimited,
        encoding, letter,
        workbook::{Sheet, Workbook},
    },
    value::number::WrittenNumber,
};

pub struct List {
    /// Empty if the file has no header.
    pub header: Row,
    /// The rows below the header.
    pub rows: Vec<Row>,
}

impl List {
    pub fn columns(&self) -> usize {
        let rows = self.rows.iter().chain([&self.header]);
        rows.map(|it| it.cells.len()).max().unwrap_or(0)
    }

    /// Returns the name of a column, or else its letter.
    pub fn label(&self, column: usize) -> String {
        match self.header.cell(column).text.as_str() {
            "" => letter(column),
            name => crate::shortened(name),
        }
    }
}

pub fn find(
    file: &[u8],
    input: &PreviewInput,
    fields: &[Field],
    output: &mut PreviewOutput,
) -> Result<List, Stop> {
    let search = HeaderSearch::new(input, fields);
    let mut rows = match Format::of(file)? {
        Format::Workbook => read_workbook(file, input, &search, output)?,
        Format::Text => {
            let text = encoding::decode(file, input.encoding.as_deref(), &mut output.warnings)?;
            read_text(&text, &search)?
        }
    };
    if rows.is_empty() {
        return Err(Error::Empty.into());
    }
    let Some(position) = search.position(&rows) else {
        if let Some(line @ 1..) = input.header_line {
            let message = format!("line {line} is empty: choose the line with the column names");
            return Err(Stop::Unsettled(problem(
                message,
                Some(Setting::HeaderLine),
                &[],
            )));
        }
        output.header_line = Some(0);
        let header = Row::default();
        return Ok(List { header, rows });
    };
    let below = rows.split_off(position + 1);
    let header = rows.pop().unwrap_or_default();
    output.header_line = Some(header.line);
    output.skipped_rows.extend(rows.iter().map(|it| SkippedRow {
        line: it.line,
        reason: "above the header".to_owned(),
    }));
    Ok(List {
        header,
        rows: below,
    })
}

fn read_text(text: &str, search: &HeaderSearch<'_>) -> Result<Vec<Row>, Error> {
    let file = Delimited::of(text)?;
    let best = file.delimiters().into_iter().max_by_key(|delimiter| {
        let head = file.rows(*delimiter, Extent::Head).unwrap_or_default();
        let first = head.get(search.position(&head).unwrap_or(0))?;
        let as_wide = head.iter().filter(|it| it.width == first.width).count();
        Some((search.matches(first), first.cells.len() > 1, as_wide))
    });
    file.rows(best.unwrap_or(b','), Extent::All)
}

fn read_workbook(
    file: &[u8],
    input: &PreviewInput,
    search: &HeaderSearch<'_>,
    output: &mut PreviewOutput,
) -> Result<Vec<Row>, Stop> {
    let mut workbook = Workbook::open(file)?;
    let sheets = workbook.sheets();
    output.sheets = sheets.iter().map(|it| it.name.clone()).collect();
    let sheet = match (&input.sheet, sheets.as_slice()) {
        (Some(wanted), _) => {
            let key = wanted.to_lowercase();
            let found = sheets.iter().find(|it| it.name.to_lowercase() == key);
            let message = format!("the workbook has no sheet {}", quoted(wanted));
            found.ok_or_else(|| choose_sheet(&message, sheets.iter()))?
        }
        (None, [only]) => only,
        (None, _) => detect_sheet(&mut workbook, &sheets, search, &mut output.warnings)?,
    };
    output.sheet = Some(sheet.name.clone());
    Ok(workbook.rows(sheet, Extent::All)?)
}

/// Returns the only visible sheet that has rows, or else the only one that has a column for any field.
fn detect_sheet<'s>(
    workbook: &mut Workbook<'_>,
    sheets: &'s [Sheet],
    search: &HeaderSearch<'_>,
    warnings: &mut Vec<String>,
) -> Result<&'s Sheet, Stop> {
    let mut filled = Vec::new();
    let mut matching = Vec::new();
    for sheet in sheets.iter().filter(|it| it.is_visible) {
        let head = workbook.rows(sheet, Extent::Head)?;
        if !head.is_empty() {
            filled.push(sheet);
        }
        if head.iter().any(|row| search.matches(row) > 0) {
            matching.push(sheet);
        }
    }
    match (filled.as_slice(), matching.as_slice()) {
        ([], _) => Err(Error::Empty.into()),
        ([only], _) => Ok(only),
        (_, [only]) => {
            warnings.push(format!(
                "only the sheet {} was read, because the other sheets have no matching columns",
                quoted(&only.name)
            ));
            Ok(only)
        }
        _ => Err(choose_sheet(
            "the workbook has several sheets that could be the list",
            filled.into_iter(),
        )),
    }
}

fn choose_sheet<'s>(message: &str, sheets: impl Iterator<Item = &'s Sheet>) -> Stop {
    let choices: Vec<_> = sheets
        .map(|it| (it.name.as_str(), it.name.as_str()))
        .collect();
    Stop::Unsettled(problem(message, Some(Setting::Sheet), &choices))
}

struct HeaderSearch<'a> {
    fields: &'a [Field],
    /// The keys of the columns that the request names.
    named: Vec<String>,
    line: Option<u32>,
}

impl<'a> HeaderSearch<'a> {
    fn new(input: &PreviewInput, fields: &'a [Field]) -> Self {
        let named = input.columns.iter().flatten().map(|(_, it)| name::key(it));
        Self {
            fields,
            // One or two characters are a column's letter.
            named: named.filter(|it| it.len() > 2).take(fields.len()).collect(),
            line: input.header_line,
        }
    }

    /// Returns the number of cells that name a field or a requested column.
    fn matches(&self, row: &Row) -> usize {
        let matching = row.filled().filter(|(_, cell)| {
            let heading = Heading::of(&cell.text);
            self.fields.iter().any(|it| it.distance(&heading).is_some())
                || self.named.contains(&name::key(&cell.text))
        });
        matching.count()
    }

    /// Returns the index of the header. A title is narrower than the list, and a row with a number is data.
    fn position(&self, rows: &[Row]) -> Option<usize> {
        if let Some(line) = self.line {
            return rows.iter().position(|it| it.line == line);
        }
        let head = rows.get(..HEAD_ROWS).unwrap_or(rows);
        let mut widths: Vec<_> = head.iter().map(|it| it.filled().count()).collect();
        widths.sort_unstable();
        let usual = widths.get(widths.len() * 3 / 4).copied()?;
        let is_wide = |row: &Row| 2 * row.filled().count() > usual;
        let has_number = |row: &Row| {
            row.filled()
                .any(|(_, it)| WrittenNumber::parse(&it.text).is_some())
        };
        let scored = head
            .iter()
            .enumerate()
            .map(|(index, row)| (index, row, self.matches(row)));
        let named = scored
            .filter(|(_, row, matches)| {
                *matches > 1 || (*matches == 1 && is_wide(row) && !has_number(row))
            })
            .rev()
            .max_by_key(|(_, row, matches)| (*matches, row.filled().count()));
        if let Some((index, _, _)) = named {
            return Some(index);
        }
        let first_wide = head.iter().position(|it| it.filled().count() >= usual)?;
        let is_data = head.get(first_wide).is_some_and(has_number);
        if is_data {
            let above = first_wide.checked_sub(1)?;
            head.get(above)
                .filter(|it| is_wide(it) && !has_number(it))
                .map(|_| above)
        } else {
            Some(first_wide)
        }
    }
}
