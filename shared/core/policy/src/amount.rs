//! Extracts the amount of money that a step moves from its inputs.
//!
//! An action locates its amount with JSON pointers. The values there may match the action's schema and still not be
//! a valid amount. The mismatch is then recorded as a fact, so that an unreadable amount is never mistaken for no
//! amount.

use compiler::binding::{self, BindingForms};
use contracts::{
    facts::{Amount, Misfit, Unread},
    manifest::AmountPointer,
    wording::minor_digits,
};
use serde_json::Value;

/// The maximum amount, in minor units. Other JSON parsers would round larger integers.
const MINOR_MAX: i64 = 1 << 53;

/// The largest exponent that [`parse_integer`] expands into zeros. No valid amount has that many digits.
const EXPONENT_MAX: usize = 32;

/// Maximum number of decimal places of any currency.
const MINOR_DIGITS_MAX: usize = 4;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct ExtractedAmount {
    pub amount: Option<Amount>,
    pub unreadable: Vec<Unread>,
}

/// Extracts the amount from a planned step's inputs, which may reference the outputs of earlier steps. A referenced
/// value is not known yet, so it is not reported as unreadable.
pub fn extract_planned(pointer: &AmountPointer, with: &Value) -> ExtractedAmount {
    let mut extracted = extract_resolved(
        pointer,
        &binding::resolve_constants(BindingForms::All, with),
    );
    if extracted.unreadable.is_empty() && pointer.default_currency.is_none() {
        return extracted;
    }
    let bound = crate::facts::pending_inputs(with);
    // If an earlier step will supply the currency, the default currency does not apply, so the amount is still
    // unknown.
    let is_bound = |input: &String| bound.iter().any(|path| is_pointer_prefix(path, input));
    if pointer.currency.as_ref().is_some_and(is_bound) {
        extracted.amount = None;
    }
    extracted
        .unreadable
        .retain(|unread| !is_bound(&unread.input));
    extracted
}

/// Extracts the amount from fully resolved inputs.
pub fn extract_resolved(pointer: &AmountPointer, inputs: &Value) -> ExtractedAmount {
    let at = |pointer: &Option<String>| inputs.pointer(pointer.as_ref()?);
    let currency = match (at(&pointer.currency), &pointer.default_currency) {
        (None | Some(Value::Null), Some(default)) => parse_currency_code(default),
        (value, _) => parse_currency(value),
    };
    let minor = match (&pointer.decimal, &currency) {
        (None, _) => parse_minor_units(at(&pointer.minor)),
        (Some(_), Ok(currency)) => parse_major_units(at(&pointer.decimal), minor_digits(currency)),
        (Some(_), Err(_)) => parse_major_units(at(&pointer.decimal), MINOR_DIGITS_MAX),
    };
    let unread = |input: Option<&String>, found: Option<&Misfit>| {
        found.map(|found| Unread {
            input: input.cloned().unwrap_or_default(),
            found: *found,
        })
    };
    let value = pointer.decimal.as_ref().or(pointer.minor.as_ref());
    let mismatches = [
        unread(value, minor.as_ref().err()),
        unread(pointer.currency.as_ref(), currency.as_ref().err()),
    ];
    ExtractedAmount {
        amount: minor
            .ok()
            .zip(currency.ok())
            .map(|(minor, currency)| Amount { minor, currency }),
        unreadable: mismatches.into_iter().flatten().collect(),
    }
}

/// Describes the type of an unreadable value, for use in a message.
pub const fn describe_mismatch(found: Misfit) -> &'static str {
    match found {
        Misfit::Nothing => "nothing",
        Misfit::Null => "`null`",
        Misfit::Boolean => "a boolean",
        Misfit::Fraction => "a fraction",
        Misfit::Negative => "a negative number",
        Misfit::TooLarge => "a number greater than 2^53",
        Misfit::Number => "a number",
        Misfit::Text => "a string that is not a valid amount",
        Misfit::NoCurrency => "a string that is not a currency code",
        Misfit::List => "a list",
        Misfit::Object => "an object",
        Misfit::Secret => "a secret",
    }
}

fn parse_minor_units(value: Option<&Value>) -> Result<i64, Misfit> {
    match value {
        Some(Value::Number(number)) => parse_integer(&number.to_string()),
        Some(Value::String(_)) => Err(Misfit::Text),
        other => Err(classify_mismatch(other)),
    }
}

/// Converts an amount in major units to minor units. Fails if the amount would have to be rounded.
fn parse_major_units(value: Option<&Value>, minor_digits: usize) -> Result<i64, Misfit> {
    let text = match value {
        Some(Value::Number(number)) => number.to_string(),
        Some(Value::String(text)) if is_decimal(text) => text.clone(),
        other => return Err(classify_mismatch(other)),
    };
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((&text, "0"));
    let exponent: i64 = exponent.parse().map_err(|_| Misfit::TooLarge)?;
    let shift = i64::try_from(minor_digits).unwrap_or_default();
    parse_integer(&format!("{mantissa}e{}", exponent.saturating_add(shift)))
}

/// Returns whether a string contains only digits, an optional minus sign and at most one decimal point.
fn is_decimal(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text).replacen('.', "", 1);
    !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit())
}

fn parse_currency(value: Option<&Value>) -> Result<String, Misfit> {
    match value {
        Some(Value::String(text)) => parse_currency_code(text),
        other => Err(classify_mismatch(other)),
    }
}

fn parse_currency_code(text: &str) -> Result<String, Misfit> {
    let is_code = text.len() == 3 && text.bytes().all(|b| b.is_ascii_alphabetic());
    is_code
        .then(|| text.to_ascii_uppercase())
        .ok_or(Misfit::NoCurrency)
}

fn classify_mismatch(value: Option<&Value>) -> Misfit {
    match value {
        None => Misfit::Nothing,
        Some(Value::Null) => Misfit::Null,
        Some(Value::Bool(_)) => Misfit::Boolean,
        Some(Value::Number(_)) => Misfit::Number,
        Some(Value::String(_)) => Misfit::Text,
        Some(Value::Array(_)) => Misfit::List,
        Some(Value::Object(fields)) if fields.contains_key("$secret") => Misfit::Secret,
        Some(Value::Object(_)) => Misfit::Object,
    }
}

/// Parses a number as an integer. As in JSON Schema, `20000.0` and `2e4` are the same integer.
fn parse_integer(text: &str) -> Result<i64, Misfit> {
    let (is_negative, text) = match text.strip_prefix('-') {
        Some(text) => (true, text),
        None => (false, text),
    };
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (digits, decimals) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let decimals = decimals.trim_end_matches('0');
    let (shifts_left, exponent) = match exponent.strip_prefix('-') {
        Some(exponent) => (false, exponent),
        None => (true, exponent.trim_start_matches('+')),
    };
    let is_zero = format!("{digits}{decimals}").bytes().all(|b| b == b'0');
    if is_zero {
        return Ok(0);
    }
    let exponent: usize = exponent.parse().unwrap_or(usize::MAX);
    let digits = if shifts_left {
        if decimals.len() > exponent {
            return Err(Misfit::Fraction);
        }
        if exponent > EXPONENT_MAX {
            return Err(Misfit::TooLarge);
        }
        format!(
            "{digits}{decimals}{}",
            "0".repeat(exponent - decimals.len())
        )
    } else {
        let significant = digits.trim_end_matches('0');
        if !decimals.is_empty() || digits.len() - significant.len() < exponent {
            return Err(Misfit::Fraction);
        }
        let end = digits.len() - exponent;
        digits.get(..end).unwrap_or_default().to_owned()
    };
    match digits.parse() {
        Ok(_) if is_negative => Err(Misfit::Negative),
        Ok(minor) if minor <= MINOR_MAX => Ok(minor),
        Ok(_) | Err(_) => Err(Misfit::TooLarge),
    }
}

/// Returns whether the JSON pointer `inner` equals `outer` or points to a value nested in `outer`.
fn is_pointer_prefix(outer: &str, inner: &str) -> bool {
    inner
        .strip_prefix(outer)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
