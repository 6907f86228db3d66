//! Reads the sheets of an XLSX file.

use std::{collections::BTreeMap, io::Cursor};

use calamine::{
    DataRef, ExcelDateTime, Font, Reader as _, SheetType, SheetVisible, Xlsx, XlsxFormulaMetadata,
};

use super::{
    CELLS_MAX, Cell, CellKind, Collector, Extent, FORMULA_ERROR, Row, letter,
    number_format::NumberFormat,
    package::{Package, damaged},
};
use crate::{Error, value::decimal::Decimal};

/// The number of sheets that are searched for the list.
const SHEETS_MAX: usize = 100;

pub struct Workbook<'a> {
    package: Package<'a>,
    cells: Xlsx<Cursor<&'a [u8]>>,
}

pub struct Sheet {
    pub name: String,
    pub is_visible: bool,
    position: usize,
}

impl<'a> Workbook<'a> {
    pub fn open(file: &'a [u8]) -> Result<Self, Error> {
        Ok(Self {
            package: Package::open(file)?,
            cells: Xlsx::new(Cursor::new(file)).map_err(damaged)?,
        })
    }

    pub fn sheets(&self) -> Vec<Sheet> {
        let all = self.cells.sheets_metadata().iter().enumerate();
        all.filter(|(_, sheet)| sheet.typ == SheetType::WorkSheet)
            .take(SHEETS_MAX)
            .map(|(position, sheet)| Sheet {
                name: sheet.name.clone(),
                is_visible: sheet.visible == SheetVisible::Visible,
                position,
            })
            .collect()
    }

    pub fn rows(&mut self, sheet: &Sheet, extent: Extent) -> Result<Vec<Row>, Error> {
        let formulas = match extent {
            Extent::Head => BTreeMap::new(),
            Extent::All => self.formulas(sheet)?,
        };
        let is_uncalculated = !formulas.is_empty() && self.package.is_uncalculated()?;
        let mut reader = self
            .cells
            .worksheet_cells_reader(&sheet.name)
            .map_err(damaged)?;
        let mut formats = BTreeMap::new();
        let mut collector = Collector::new(extent);
        while !collector.is_complete()
            && let Some((stored, style_id)) = reader.next_cell_with_style_id().map_err(damaged)?
        {
            let style = reader.styles().get(style_id);
            let format = formats.entry(style.map(|_| style_id)).or_insert_with(|| {
                let format = style.and_then(|it| it.number_format.as_ref());
                format.map_or_else(NumberFormat::default, |it| {
                    NumberFormat::parse(&it.format_code, it.format_id)
                })
            });
            let mut cell = convert(stored.get_value(), format);
            let (row, column) = stored.get_position();
            if let Some(sums_column) = formulas.get(&(row, column)) {
                // Libraries that write workbooks store nothing or zero as the result of a formula.
                let is_placeholder = is_uncalculated && matches!(cell.text.as_str(), "" | "0");
                if is_placeholder || *stored.get_value() == DataRef::Empty {
                    cell = unusable(
                        "=…",
                        "the formula has no saved result: recalculate the file in a spreadsheet application and save it",
                    );
                }
                cell.sums_column = *sums_column;
            }
            let font = style.and_then(|it| it.font.as_ref());
            if font.is_some_and(Font::has_strikethrough) && !cell.is_empty() {
                cell.kind = CellKind::Unusable(
                    "the value is struck through: delete the row, or remove the formatting",
                );
            }
            collector.add(row.saturating_add(1), column as usize, cell)?;
        }
        if extent == Extent::All {
            let hidden = self.package.hidden_lines(sheet.position)?;
            for row in &mut collector.rows {
                row.is_hidden = hidden.contains(&row.line);
            }
        }
        Ok(collector.rows)
    }

    /// Returns the positions of the formulas, and whether each one adds up its own column.
    fn formulas(&mut self, sheet: &Sheet) -> Result<BTreeMap<(u32, u32), bool>, Error> {
        let mut reader = self
            .cells
            .worksheet_cells_reader(&sheet.name)
            .map_err(damaged)?;
        let mut formulas = BTreeMap::new();
        let mut shared_sums = BTreeMap::new();
        while let Some(cell) = reader.next_cell_with_formula_metadata().map_err(damaged)? {
            let Some(formula) = cell.formula else {
                continue;
            };
            let column = cell.pos.1 as usize;
            let sums_column = if let XlsxFormulaMetadata::Normal { formula: text }
            | XlsxFormulaMetadata::Shared { formula: text, .. } = &formula
            {
                is_column_sum(text, column)
            } else {
                false
            };
            // Only the first cell of a shared formula has its text.
            let sums_column = match formula.shared_index() {
                Some(index) => *shared_sums.entry(index).or_insert(sums_column),
                None => sums_column,
            };
            formulas.insert(cell.pos, sums_column);
            if formulas.len() > CELLS_MAX {
                return Err(Error::TooManyCells);
            }
        }
        Ok(formulas)
    }
}

/// Recognizes `SUM(C2:C9)` and `SUBTOTAL(9,C2:C9)` in column C, and the total row of an Excel table.
fn is_column_sum(formula: &str, column: usize) -> bool {
    let formula = formula.to_uppercase().replace(['$', ' '], "");
    let letter = letter(column);
    let range = match formula.trim_start_matches("ROUND(").split_once('(') {
        Some(("SUM", range)) => range,
        Some(("SUBTOTAL", rest)) if rest.contains('[') => return true,
        Some(("SUBTOTAL", rest)) => rest.split_once(',').map_or("", |(_, range)| range),
        Some(_) | None => return false,
    };
    let is_in_column = |reference: &str| {
        let row = reference.strip_prefix(&letter);
        row.is_some_and(|it| it.starts_with(|first: char| first.is_ascii_digit()))
    };
    range
        .split_once(':')
        .is_some_and(|(from, to)| is_in_column(from) && is_in_column(to))
}

fn convert(value: &DataRef<'_>, format: &NumberFormat) -> Cell {
    match value {
        DataRef::Empty => Cell::default(),
        DataRef::Int(integer) => format.cell(Decimal::of_integer(*integer)),
        DataRef::Float(float) => match Decimal::of_float(*float) {
            Some(decimal) => format.cell(decimal),
            None => unusable(
                &format!("{float:e}"),
                "the number is out of range: format the column as text and enter it again",
            ),
        },
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            Cell::of_text(text)
        }
        DataRef::SharedString(text) => Cell::of_text(text),
        DataRef::Bool(flag) => Cell::of_text(&flag.to_string()),
        DataRef::DateTime(time) => date_cell(time),
        DataRef::Error(error) => unusable(&error.to_string(), FORMULA_ERROR),
    }
}

fn date_cell(time: &ExcelDateTime) -> Cell {
    /// The serial number of 10000-01-01.
    const DAYS_MAX: f64 = 2_958_466.0;
    let days = time.as_f64();
    if time.is_duration() || !(0.0..DAYS_MAX).contains(&days) {
        return unusable(
            &days.to_string(),
            "the cell is formatted as a duration or an invalid date: format it as text or as a number",
        );
    }
    let (year, month, day, hour, minute, second, _) = time.to_ymd_hms_milli();
    let date = format!("{year:04}-{month:02}-{day:02}");
    let clock = format!("{hour:02}:{minute:02}:{second:02}");
    Cell::of_text(&if days < 1.0 {
        clock
    } else if (hour, minute, second) == (0, 0, 0) {
        date
    } else {
        format!("{date}T{clock}")
    })
}

fn unusable(text: &str, cause: &'static str) -> Cell {
    Cell {
        text: text.to_owned(),
        kind: CellKind::Unusable(cause),
        sums_column: false,
    }
}
