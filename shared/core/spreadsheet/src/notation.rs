//! How each column writes numbers, dates and amounts. A value with two readings follows the other values of its
//! column, or else of the file, if they agree.

use std::collections::BTreeSet;

use contracts::operations::batch::{AmountUnit, DateOrder, DecimalMark, PreviewInput};
use jiff::tz::TimeZone;

use crate::{
    Error,
    field::Kind,
    layout::List,
    mapping::Mapped,
    name, quoted,
    table::{Cell, CellKind},
    value::{currency, date::WrittenDate, number::WrittenNumber},
};

#[derive(Debug, Default)]
pub struct Notation {
    pub mark: Convention<DecimalMark>,
    pub order: Convention<DateOrder>,
    pub time_zone: Option<TimeZone>,
    /// The unit of the column's amounts, if it is known.
    pub unit: Option<AmountUnit>,
    pub header_currency: Option<String>,
    /// The currencies that the header and the amounts identify.
    pub currencies: BTreeSet<&'static str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Convention<T> {
    #[default]
    Unknown,
    /// The request specifies it, so a value that contradicts it is invalid.
    Stated(T),
    /// Other values follow it.
    Inferred(T),
}

impl<T: Copy + PartialEq> Convention<T> {
    fn of(stated: Option<T>, column: &[T], file: &[T]) -> Self {
        let evidence = if column.is_empty() { file } else { column };
        match (stated, evidence.split_first()) {
            (Some(stated), _) => Self::Stated(stated),
            (None, Some((first, rest))) if rest.iter().all(|it| it == first) => {
                Self::Inferred(*first)
            }
            (None, _) => Self::Unknown,
        }
    }

    /// Returns the convention for a value that may be valid in only one.
    pub fn for_value(self, evident: Option<T>) -> Option<T> {
        match self {
            Self::Stated(stated) => Some(stated),
            Self::Inferred(usual) => evident.or(Some(usual)),
            Self::Unknown => evident,
        }
    }
}

/// Sets the notation of each field.
pub fn infer(mapped: &mut [Mapped<'_>], list: &List, input: &PreviewInput) -> Result<(), Error> {
    let time_zone = input.time_zone.as_deref().map(time_zone).transpose()?;
    let marks: Vec<_> = mapped.iter().map(|it| evident_marks(it, list)).collect();
    let orders: Vec<_> = mapped.iter().map(|it| evident_orders(it, list)).collect();
    let all_marks = marks.concat();
    let all_orders = orders.concat();
    for ((mapped, marks), orders) in mapped.iter_mut().zip(&marks).zip(&orders) {
        let mut notation = Notation {
            mark: Convention::of(input.decimal, marks, &all_marks),
            order: Convention::of(input.date_order, orders, &all_orders),
            time_zone: time_zone.clone(),
            ..Notation::default()
        };
        if mapped.field.unit.is_some() {
            let header = mapped.column().map_or("", |it| &list.header.cell(it).text);
            notation.header_currency = currency::in_header(header);
            let markers = (cells(mapped, list).filter_map(currency_of))
                .chain(notation.header_currency.clone());
            notation.currencies = markers.filter_map(|it| currency::code(&it)).collect();
            notation.unit = input
                .amount_unit
                .or_else(|| unit(mapped, header, &notation, list));
        }
        mapped.notation = notation;
    }
    Ok(())
}

fn time_zone(name: &str) -> Result<TimeZone, Error> {
    TimeZone::get(name).map_err(|_| Error::Input {
        input: "timeZone",
        message: format!(
            "unknown time zone {}: use a name such as Europe/Berlin",
            quoted(name)
        ),
    })
}

fn cells<'a>(mapped: &'a Mapped<'_>, list: &'a List) -> impl Iterator<Item = &'a Cell> {
    let all = list.rows.iter().map(|row| mapped.cell(row));
    all.filter(|cell| !cell.is_empty())
}

/// Returns the text cells of a field's column. A value from the request says nothing about the file.
fn texts<'a>(mapped: &'a Mapped<'_>, list: &'a List) -> impl Iterator<Item = &'a str> {
    let typed = cells(mapped, list).filter(|it| matches!(it.kind, CellKind::Text));
    let texts = mapped.column().map(|_| typed.map(|it| it.text.as_str()));
    texts.into_iter().flatten()
}

fn evident_marks(mapped: &Mapped<'_>, list: &List) -> Vec<DecimalMark> {
    if !mapped.field.is_numeric() {
        return Vec::new();
    }
    let marks = texts(mapped, list).filter_map(|it| WrittenNumber::parse(it)?.evident_mark());
    marks.collect()
}

fn evident_orders(mapped: &Mapped<'_>, list: &List) -> Vec<DateOrder> {
    if !matches!(mapped.field.kind, Kind::Date | Kind::DateTime) {
        return Vec::new();
    }
    let orders = texts(mapped, list).filter_map(|it| WrittenDate::parse(it)?.evident_order());
    orders.collect()
}

/// Returns the currency symbol or code in a cell or in its number format.
pub fn currency_of(cell: &Cell) -> Option<String> {
    match &cell.kind {
        CellKind::Number(stored) => stored.currency.clone(),
        CellKind::Text => WrittenNumber::parse(&cell.text)?.currency,
        CellKind::Unusable(_) => None,
    }
}

/// Returns the unit of a column's amounts, if its header or its values leave no doubt.
fn unit(mapped: &Mapped<'_>, header: &str, notation: &Notation, list: &List) -> Option<AmountUnit> {
    if name::mentions_minor_unit(header) {
        return Some(AmountUnit::Minor);
    }
    if mapped.field.unit == Some(AmountUnit::Major) || notation.header_currency.is_some() {
        return Some(AmountUnit::Major);
    }
    // One mistyped value among amounts in cents must not multiply all the others by 100.
    let amounts = cells(mapped, list).filter_map(|it| is_written_as_major(it, notation));
    let (major, unclear): (Vec<_>, Vec<_>) = amounts.partition(|it| *it);
    (!major.is_empty() && major.len() >= unclear.len()).then_some(AmountUnit::Major)
}

/// Returns whether an amount has a currency or decimal places, or `None` if the cell is not a number.
fn is_written_as_major(cell: &Cell, notation: &Notation) -> Option<bool> {
    match &cell.kind {
        CellKind::Number(stored) => Some(
            stored.currency.is_some() || stored.shows_decimals || stored.value.integer().is_none(),
        ),
        CellKind::Text => {
            let written = WrittenNumber::parse(&cell.text)?;
            let mark = notation.mark.for_value(written.evident_mark());
            if written.exponent.is_some() {
                return Some(written.read(mark?)?.integer().is_none());
            }
            let fraction = mark.map_or("", |it| written.fraction(it));
            // Data tools export the integer 1250 as `1250.0`.
            Some(written.currency.is_some() || !matches!(fraction, "" | "0"))
        }
        CellKind::Unusable(_) => None,
    }
}
