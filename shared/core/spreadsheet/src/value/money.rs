//! Converts an amount from the unit of its column to the unit of its field.

use contracts::{
    facts::Amount,
    operations::batch::{AmountUnit, DecimalMark, Setting},
    wording::{NO_CURRENCY, format_money, minor_digits},
};
use serde_json::Value;

use super::{
    Unread, check_one_reading, currency, decimal::Decimal, invalid, json_number,
    number::WrittenNumber, read_number,
};
use crate::{
    field::{Field, Kind},
    notation::{Convention, Notation, currency_of},
    table::{Cell, CellKind},
};

/// The largest amount that policy reads, in minor units.
const MINOR_MAX: i128 = 1 << 53;

/// Returns the field's value, and the amount if the currency is known.
pub fn convert(
    cell: &Cell,
    field: &Field,
    notation: &Notation,
    currency: Option<&str>,
) -> Result<(Value, Option<Amount>), Unread> {
    let number = read_number(cell, notation)?.without_noise();
    let Some(currency) = currency else {
        return Ok((without_currency(number, field, notation)?, None));
    };
    for marker in markers(cell, notation) {
        check_marker(&marker, currency, field)?;
    }
    let digits = minor_digits(currency);
    check_text(cell, notation, digits)?;
    if number.is_negative() {
        return invalid("the amount is negative: remove the sign or the row");
    }
    let places = i32::try_from(digits).unwrap_or_default();
    let as_major = amount(number.shifted(places), currency);
    let as_minor = amount(Some(number), currency);
    let amount = match notation.unit {
        Some(AmountUnit::Major) => as_major?,
        None if digits == 0 => as_major?,
        Some(AmountUnit::Minor) if number.integer().is_none() => {
            return invalid("the column is in minor units, such as cents: write a whole number");
        }
        Some(AmountUnit::Minor)
            if matches!(cell.kind, CellKind::Text) && digits > 0 && looks_major(cell) =>
        {
            return invalid(
                "the column is in minor units, such as cents: remove the decimal places and the currency",
            );
        }
        Some(AmountUnit::Minor) => as_minor?,
        None => {
            let label = |it: Result<Amount, Unread>| {
                it.map(|it| format!(": {}", format_money(&it)))
                    .unwrap_or_default()
            };
            return Err(unit_question(&label(as_major), &label(as_minor)));
        }
    };
    let minor = Decimal::of_integer(amount.minor);
    let value = match (field.unit, minor.shifted(-places)) {
        (Some(AmountUnit::Major), Some(major)) if field.kind == Kind::Text => {
            format!("{major:.digits$}").into()
        }
        (Some(AmountUnit::Major), Some(major)) => json_number(major)?,
        _ => json_number(minor)?,
    };
    Ok((value, Some(amount)))
}

/// Returns the currency symbols and codes in a cell and in its header.
pub fn markers(cell: &Cell, notation: &Notation) -> impl Iterator<Item = String> + use<> {
    [currency_of(cell), notation.header_currency.clone()]
        .into_iter()
        .flatten()
}

/// A tool without a currency accepts any marker, unless that changes what a minor unit is.
fn check_marker(marker: &str, currency: &str, field: &Field) -> Result<(), Unread> {
    let codes = currency::codes(marker);
    if currency != NO_CURRENCY {
        if codes.contains(&currency) {
            return Ok(());
        }
        return invalid(format!(
            "the amount is in {marker}, but the call is in {currency}: correct the amount or the currency"
        ));
    }
    let digits = codes.first().map(|it| minor_digits(it));
    if field.unit == Some(AmountUnit::Minor) && digits != Some(minor_digits(NO_CURRENCY)) {
        return invalid(format!(
            "the tool has no currency, so {marker} cannot be converted to its minor units: set its `defaultCurrency`"
        ));
    }
    Ok(())
}

fn without_currency(number: Decimal, field: &Field, notation: &Notation) -> Result<Value, Unread> {
    match notation.unit {
        None => Err(unit_question("", "")),
        unit if unit != field.unit => invalid(
            "the amount cannot be converted to the field's unit without a currency: specify the currency",
        ),
        Some(_) if field.kind == Kind::Text => Ok(number.to_string().into()),
        Some(_) => json_number(number),
    }
}

fn unit_question(as_major: &str, as_minor: &str) -> Unread {
    Unread::Ambiguous {
        setting: Setting::AmountUnit,
        cause: "could be in major units, such as euros, or in minor units, such as cents"
            .to_owned(),
        choices: vec![
            ("major", format!("Major units{as_major}")),
            ("minor", format!("Minor units{as_minor}")),
        ],
    }
}

/// Returns whether text such as `12.00` or `€12` contradicts a column in minor units.
fn looks_major(cell: &Cell) -> bool {
    WrittenNumber::parse(&cell.text).is_some_and(|written| {
        let fraction = written.evident_mark().map_or("", |it| written.fraction(it));
        written.currency.is_some() || fraction.len() > 1
    })
}

/// Rejects the notations that are acceptable for other numbers, but are probably mistakes in an amount.
fn check_text(cell: &Cell, notation: &Notation, digits: usize) -> Result<(), Unread> {
    if !matches!(cell.kind, CellKind::Text) {
        return Ok(());
    }
    let Some(written) = WrittenNumber::parse(&cell.text) else {
        return Ok(());
    };
    if written.may_be_rounded(digits) {
        return invalid(
            "the amount is in scientific notation and may be rounded: write all its digits",
        );
    }
    // Among amounts such as 80.25, someone may still have typed 1.250 for a thousand.
    let has_extra_places = |mark: DecimalMark| written.fraction(mark).len() > digits;
    match notation.mark {
        Convention::Inferred(mark) if has_extra_places(mark) => check_one_reading(&written),
        Convention::Inferred(_) | Convention::Stated(_) | Convention::Unknown => Ok(()),
    }
}

fn amount(minor: Option<Decimal>, currency: &str) -> Result<Amount, Unread> {
    let minor = match minor.map(Decimal::integer) {
        Some(Some(minor)) if minor <= MINOR_MAX => i64::try_from(minor).ok(),
        Some(None) if currency == NO_CURRENCY => {
            return invalid("the amount has more than 2 decimal places: round it");
        }
        Some(None) => {
            return invalid(format!(
                "{currency} has {} decimal places: round the amount",
                minor_digits(currency)
            ));
        }
        Some(Some(_)) | None => None,
    };
    match minor {
        Some(minor) => Ok(Amount {
            minor,
            currency: currency.to_owned(),
        }),
        None => invalid("the amount is too large: check the column"),
    }
}
