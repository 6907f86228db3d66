//! The cells of a CSV file or of one sheet.

pub mod delimited;
pub mod encoding;
mod number_format;
mod package;
pub mod workbook;

use compiler::draft::control::ITEMS_MAX;
use contracts::operations::batch::FILE_BYTES_MAX;

pub use self::package::UNPACKED_BYTES_MAX;
use crate::{Error, value::decimal::Decimal};

pub const COLUMNS_MAX: usize = 256;

/// The maximum number of cells, including empty ones before a filled one. It bounds memory to about 50 MB.
pub const CELLS_MAX: usize = 1_000_000;

/// The number of rows in which the header is searched.
pub const HEAD_ROWS: usize = 50;

/// The maximum number of rows that are not empty: the items, and an allowance for titles and subtotals.
const ROWS_MAX: usize = ITEMS_MAX as usize + 1000;

/// A row that is not empty.
#[derive(Debug, Clone, Default)]
pub struct Row {
    /// The line at which the row starts, from 1.
    pub line: u32,
    /// The cells up to the last filled one.
    pub cells: Vec<Cell>,
    /// In a CSV file, the number of fields including empty ones.
    pub width: Option<usize>,
    pub is_hidden: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Cell {
    /// The value as a string field receives it.
    pub text: String,
    pub kind: CellKind,
    /// Whether the cell is a formula that adds up its own column.
    pub sums_column: bool,
}

#[derive(Debug, Clone, Default)]
pub enum CellKind {
    #[default]
    Text,
    Number(Box<StoredNumber>),
    /// The cell has no reliable value. Contains the cause and the fix.
    Unusable(&'static str),
}

/// A number in a workbook, which does not depend on a locale.
#[derive(Debug, Clone)]
pub struct StoredNumber {
    pub value: Decimal,
    /// The currency symbol or code in the number format.
    pub currency: Option<String>,
    pub shows_decimals: bool,
}

static EMPTY: Cell = Cell {
    text: String::new(),
    kind: CellKind::Text,
    sums_column: false,
};

impl Row {
    pub fn cell(&self, column: usize) -> &Cell {
        self.cells.get(column).unwrap_or(&EMPTY)
    }

    /// Returns the cells that are not empty, with their columns.
    pub fn filled(&self) -> impl Iterator<Item = (usize, &Cell)> {
        let cells = self.cells.iter().enumerate();
        cells.filter(|(_, cell)| !cell.is_empty())
    }
}

impl Cell {
    pub fn of_text(text: &str) -> Self {
        const ERRORS: [&str; 14] = [
            "#N/A", "#NV", "#REF!", "#BEZUG!", "#VALUE!", "#WERT!", "#VALEUR!", "#DIV/0!",
            "#NAME?", "#NUM!", "#ZAHL!", "#NULL!", "#SPILL!", "#ERROR!",
        ];
        let text = without_text_marker(text.trim_matches(is_padding));
        let kind = if ERRORS.contains(&text) {
            CellKind::Unusable(FORMULA_ERROR)
        } else if text.len() > 3 && text.bytes().all(|it| it == b'#') {
            CellKind::Unusable("the value was not saved: widen the column and save the file again")
        } else {
            CellKind::Text
        };
        Self {
            text: text
                .replace("\r\n", "\n")
                .replace(['\u{a0}', '\u{202f}'], " "),
            kind,
            sums_column: false,
        }
    }

    pub const fn is_empty(&self) -> bool {
        self.text.is_empty()
    }
}

const FORMULA_ERROR: &str = "the formula has an error: fix it in the spreadsheet";

fn is_padding(character: char) -> bool {
    // Byte-order marks remain where files were joined, and DOS programs end a file with 0x1A.
    character.is_whitespace()
        || matches!(
            character,
            '\u{feff}' | '\u{1a}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}'
        )
}

/// Removes the markers that keep a spreadsheet from converting text: `="007"` and `'007`.
fn without_text_marker(text: &str) -> &str {
    let formula = text.strip_prefix("=\"").and_then(|it| it.strip_suffix('"'));
    if let Some(literal) = formula
        && !literal.contains('"')
    {
        return literal;
    }
    match text.strip_prefix('\'') {
        Some(rest) if rest.starts_with(['=', '+', '-', '@']) => rest,
        Some(rest) if !rest.is_empty() && rest.bytes().all(|it| it.is_ascii_digit()) => rest,
        Some(_) | None => text,
    }
}

/// Returns the letter of a column: A, B, …, Z, AA.
pub fn letter(column: usize) -> String {
    let last = ('A'..='Z').nth(column % 26).unwrap_or('A');
    match column / 26 {
        0 => last.to_string(),
        higher => format!("{}{last}", letter(higher - 1)),
    }
}

pub enum Format {
    Text,
    Workbook,
}

impl Format {
    /// Detects the format from the content, because files are often saved under the wrong extension.
    pub fn of(file: &[u8]) -> Result<Self, Error> {
        match file {
            _ if file.len() > FILE_BYTES_MAX => Err(Error::TooLarge),
            [b'P', b'K', 3, 4, ..] => Ok(Self::Workbook),
            [0xd0, 0xcf, 0x11, 0xe0, ..] => Err(Error::OtherFormat(
                "an XLS workbook, or is protected with a password",
            )),
            [b'%', b'P', b'D', b'F', ..] => Err(Error::OtherFormat("a PDF document")),
            [0x1f, 0x8b, ..] => Err(Error::OtherFormat("a gzip archive")),
            _ => Ok(Self::Text),
        }
    }
}

/// How much of a table to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// The rows that may contain the header.
    Head,
    All,
}

/// Collects cells in reading order, within the limits.
struct Collector {
    extent: Extent,
    rows: Vec<Row>,
    cells: usize,
    text_bytes: usize,
}

impl Collector {
    const fn new(extent: Extent) -> Self {
        Self {
            extent,
            rows: Vec::new(),
            cells: 0,
            text_bytes: 0,
        }
    }

    /// Returns whether the rest of the table is not needed.
    fn is_complete(&self) -> bool {
        self.extent == Extent::Head && self.rows.len() > HEAD_ROWS
    }

    fn add(&mut self, line: u32, column: usize, cell: Cell) -> Result<(), Error> {
        if cell.is_empty() || (self.extent == Extent::Head && column >= COLUMNS_MAX) {
            return Ok(());
        }
        // A workbook can use one long string in every cell.
        self.text_bytes += cell.text.len();
        if self.text_bytes > UNPACKED_BYTES_MAX {
            return Err(Error::TooLargeUnpacked);
        }
        if self.rows.last().is_none_or(|it| it.line != line) {
            if self.rows.len() == ROWS_MAX {
                return Err(Error::TooManyRows);
            }
            self.rows.push(Row {
                line,
                ..Row::default()
            });
        }
        let Some(row) = self.rows.last_mut() else {
            unreachable!("the row was just added");
        };
        let Some(gap) = column.checked_sub(row.cells.len()) else {
            return Err(Error::Damaged(format!("row {line} is out of order")));
        };
        self.cells += gap + 1;
        if column >= COLUMNS_MAX || self.cells > CELLS_MAX {
            return Err(Error::TooManyCells);
        }
        row.cells.resize(column, Cell::default());
        row.cells.push(cell);
        Ok(())
    }
}
