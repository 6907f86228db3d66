//! Converts one cell to the value of a field.

pub mod currency;
pub mod date;
pub mod decimal;
pub mod money;
pub mod number;

use contracts::{
    canonical::{decimal as tagged, parsing::Reader},
    operations::batch::{DateOrder, DecimalMark, Setting},
};
use jiff::{Timestamp, civil::DateTime};
use serde_json::{Number, Value};

use self::{
    date::WrittenDate,
    decimal::{Decimal, STORED_DIGITS_MAX},
    number::WrittenNumber,
};
use crate::{
    field::{Field, Kind},
    name,
    notation::Notation,
    table::{Cell, CellKind},
};

/// Why a cell has no value.
#[derive(Debug)]
pub enum Unread {
    /// Contains the cause and the fix.
    Invalid(String),
    /// The value depends on a setting.
    Ambiguous {
        setting: Setting,
        /// Continues a sentence that starts with the cell.
        cause: String,
        /// Each value of the setting, with its label.
        choices: Vec<(&'static str, String)>,
    },
}

pub fn invalid<T>(message: impl Into<String>) -> Result<T, Unread> {
    Err(Unread::Invalid(message.into()))
}

const LOST_DIGITS: &str = "the spreadsheet stored this as a number and lost digits: format the column as text and enter the value again";

/// Converts a cell that is not empty. Amounts are converted by [`money`].
pub fn convert(cell: &Cell, field: &Field, notation: &Notation) -> Result<Value, Unread> {
    let value = convert_as(&field.kind, cell, notation)?;
    if field.choices.is_empty() || field.choices.contains(&value) {
        return Ok(value);
    }
    let key = name::key(&cell.text);
    let mut similar = (field.choices.iter())
        .filter(|it| !key.is_empty() && it.as_str().is_some_and(|it| name::key(it) == key));
    if let (Some(only), None) = (similar.next(), similar.next()) {
        return Ok(only.clone());
    }
    let allowed: Vec<_> = field.choices.iter().take(12).map(display).collect();
    let more = if allowed.len() < field.choices.len() {
        ", …"
    } else {
        ""
    };
    invalid(format!(
        "not an allowed value: use {}{more}",
        allowed.join(", ")
    ))
}

pub fn display(value: &Value) -> String {
    crate::shortened(
        &value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned),
    )
}

fn convert_as(kind: &Kind, cell: &Cell, notation: &Notation) -> Result<Value, Unread> {
    if let CellKind::Unusable(cause) = cell.kind {
        return invalid(cause);
    }
    match kind {
        Kind::Text => text(cell),
        Kind::Integer => integer(cell, notation),
        Kind::Number => json_number(read_number(cell, notation)?),
        Kind::Boolean => boolean(&cell.text),
        Kind::Date => date(&cell.text, notation),
        Kind::DateTime => timestamp(&cell.text, notation),
        Kind::List(item) if !cell.text.starts_with('[') => list(item, cell, notation),
        Kind::List(_) | Kind::Json => json(&cell.text),
    }
}

/// Returns whether a spreadsheet has rounded a long identifier, as in `1.23E+15`.
fn has_lost_digits(cell: &Cell) -> bool {
    if let CellKind::Number(stored) = &cell.kind {
        return stored.value.digits() > STORED_DIGITS_MAX;
    }
    let has_signed_exponent = cell.text.contains("E+") || cell.text.contains("e+");
    has_signed_exponent && WrittenNumber::parse(&cell.text).is_some()
}

fn text(cell: &Cell) -> Result<Value, Unread> {
    if has_lost_digits(cell) {
        return invalid(LOST_DIGITS);
    }
    if cell.text.contains('\u{fffd}') {
        return invalid("a character was lost in an earlier conversion: enter the value again");
    }
    if cell
        .text
        .contains(|it: char| it.is_control() && !it.is_whitespace())
    {
        return invalid("the text contains a control character: enter the value again");
    }
    if cell.text.starts_with(tagged::TAG) {
        return invalid("the prefix is reserved: remove it");
    }
    Ok(cell.text.as_str().into())
}

fn integer(cell: &Cell, notation: &Notation) -> Result<Value, Unread> {
    if has_lost_digits(cell) {
        return invalid(LOST_DIGITS);
    }
    let number = read_number(cell, notation)?;
    if number.integer().is_none() {
        return invalid("not a whole number: remove the decimal places");
    }
    json_number(number)
}

pub fn read_number(cell: &Cell, notation: &Notation) -> Result<Decimal, Unread> {
    const INVALID: &str = "not a number: write it like 1250.50 or 1250,50";
    let written = match &cell.kind {
        CellKind::Number(stored) => return Ok(stored.value),
        CellKind::Unusable(cause) => return invalid(*cause),
        CellKind::Text => WrittenNumber::parse(&cell.text),
    };
    let Some(written) = written else {
        return invalid(INVALID);
    };
    let mark = notation.mark.for_value(written.evident_mark());
    if mark.is_none() {
        check_one_reading(&written)?;
    }
    match written.read(mark.unwrap_or(DecimalMark::Point)) {
        Some(number) => Ok(number),
        None if written.evident_mark().is_some() => {
            invalid("the number does not use the chosen decimal mark: correct it")
        }
        None => invalid(INVALID),
    }
}

/// Fails if a number has two values, as 1.234 does.
fn check_one_reading(written: &WrittenNumber) -> Result<(), Unread> {
    match (
        written.read(DecimalMark::Point),
        written.read(DecimalMark::Comma),
    ) {
        (Some(point), Some(comma)) if point != comma => Err(Unread::Ambiguous {
            setting: Setting::Decimal,
            cause: "has a separator that could mark thousands or decimals".to_owned(),
            choices: vec![
                ("point", format!("Decimal point: {}", in_words(point))),
                ("comma", format!("Decimal comma: {}", in_words(comma))),
            ],
        }),
        _ => Ok(()),
    }
}

/// Describes a number without a separator, which the reader could misread again.
fn in_words(number: Decimal) -> String {
    let text = format!("{number:.3}");
    match text.split_once('.') {
        Some((whole, "000")) => whole.to_owned(),
        Some((whole, fraction)) => format!("{whole} and {fraction}/1000"),
        None => text,
    }
}

pub fn json_number(number: Decimal) -> Result<Value, Unread> {
    let text = number.to_string();
    let exact = match number.integer() {
        Some(integer) => Number::from_i128(integer),
        None => (text.parse::<f64>().ok())
            .filter(|it| it.to_string() == text)
            .and_then(Number::from_f64),
    };
    match exact {
        Some(exact) => Ok(exact.into()),
        None => invalid("the number has too many digits: round it to 15"),
    }
}

fn boolean(text: &str) -> Result<Value, Unread> {
    match text.to_lowercase().as_str() {
        "true" | "yes" | "y" | "t" | "1" | "x" | "wahr" | "ja" | "vrai" | "oui" | "verdadero"
        | "sí" => Ok(true.into()),
        "false" | "no" | "n" | "f" | "0" | "falsch" | "nein" | "faux" | "non" | "falso" => {
            Ok(false.into())
        }
        _ => invalid("not a yes or no: write true, false, yes or no"),
    }
}

fn read_date(text: &str, notation: &Notation) -> Result<DateTime, Unread> {
    const INVALID: &str = "not a valid date: write it like 2026-01-31";
    let Some(written) = WrittenDate::parse(text) else {
        return invalid(match text.parse::<f64>() {
            Ok(_) => {
                "a number is not a date: format the column as a date, or write it like 2026-01-31"
            }
            Err(_) => INVALID,
        });
    };
    let order = notation.order.for_value(written.evident_order());
    if let (None, Some(dmy), Some(mdy)) = (
        order,
        written.read(DateOrder::Dmy),
        written.read(DateOrder::Mdy),
    ) && dmy != mdy
    {
        return Err(Unread::Ambiguous {
            setting: Setting::DateOrder,
            cause: "could start with the day or with the month".to_owned(),
            choices: vec![
                ("dmy", dmy.strftime("Day first: %-d %B %Y").to_string()),
                ("mdy", mdy.strftime("Month first: %-d %B %Y").to_string()),
            ],
        });
    }
    let date = written.read(order.unwrap_or(DateOrder::Dmy));
    date.map_or_else(|| invalid(INVALID), Ok)
}

fn date(text: &str, notation: &Notation) -> Result<Value, Unread> {
    let time = read_date(text, notation)?;
    if time != time.start_of_day() {
        return invalid("the field is a date: remove the time");
    }
    Ok(time.date().to_string().into())
}

fn timestamp(text: &str, notation: &Notation) -> Result<Value, Unread> {
    if let Ok(time) = text.parse::<Timestamp>() {
        return Ok(time.to_string().into());
    }
    let local = read_date(text, notation)?;
    let Some(zone) = &notation.time_zone else {
        return Err(Unread::Ambiguous {
            setting: Setting::TimeZone,
            cause: "has no time zone".to_owned(),
            choices: Vec::new(),
        });
    };
    match zone.to_ambiguous_timestamp(local).unambiguous() {
        Ok(time) => Ok(time.to_string().into()),
        Err(_) => invalid(
            "the clocks change at this time: add an offset, as in 2026-10-25T02:30:00+02:00",
        ),
    }
}

fn list(item: &Kind, cell: &Cell, notation: &Notation) -> Result<Value, Unread> {
    if !matches!(cell.kind, CellKind::Text) {
        return Ok(vec![convert_as(item, cell, notation)?].into());
    }
    // A comma may be part of an item, so it separates items only if nothing else does.
    let separators: &[char] = if cell.text.contains([';', '\n']) {
        &[';', '\n']
    } else {
        &[',']
    };
    let parts = cell.text.split(separators).map(Cell::of_text);
    let filled = parts.filter(|it| !it.is_empty());
    filled.map(|it| convert_as(item, &it, notation)).collect()
}

fn json(text: &str) -> Result<Value, Unread> {
    match Reader::INPUT.value(text.as_bytes()) {
        Ok(value) if compiler::binding::contains_secret(&value) => {
            invalid("a file cannot refer to a secret: use a playbook that does")
        }
        Ok(value) => Ok(value),
        Err(error) => invalid(format!("the field takes JSON: {error}")),
    }
}
