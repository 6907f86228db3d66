//! Numbers with more digits than a 64-bit integer or a double can hold.
//!
//! `serde_json::Value` cannot represent them, and its `arbitrary_precision` feature would change the bytes of
//! stored events. In memory and in the log, such a number is therefore a *tagged* string: [`TAG`] followed by the
//! number's original text. Incoming JSON passes through [`tag`] and outgoing JSON through [`untag`], so clients and
//! workers only see numbers. Input parsers reject strings that look tagged.

use std::borrow::Cow;

use serde_json::Value;

use super::parsing::locations::{self, Decimal};

/// The prefix of a tagged number, which includes the version of this encoding. The random part prevents collisions
/// with real data.
pub const TAG: &str = "$decimal.v1.c4e97b1d52a8f063:";

/// The maximum number of digits guaranteed to survive a round trip through a double.
const SHORT_DIGITS_MAX: usize = 15;

/// Returns the number in a tagged string, or `None` for any other string.
pub fn digits(text: &str) -> Option<&str> {
    text.strip_prefix(TAG).filter(|number| is_number(number))
}

/// Replaces each number that would lose precision in parsing with a tagged string. Everything else is unchanged,
/// including invalid JSON.
pub fn tag(json: &[u8]) -> Cow<'_, [u8]> {
    let mut tagged = Vec::new();
    let mut copied = 0;
    for (start, number) in locations::numbers(json).filter(|(_, number)| is_long(number)) {
        let before = json.get(copied..start).unwrap_or_default();
        for part in [before, b"\"", TAG.as_bytes(), number.as_bytes(), b"\""] {
            tagged.extend_from_slice(part);
        }
        copied = start + number.len();
    }
    if copied == 0 {
        return Cow::Borrowed(json);
    }
    tagged.extend_from_slice(json.get(copied..).unwrap_or_default());
    Cow::Owned(tagged)
}

/// Replaces each tagged string with its number, in JSON or in text that contains JSON. Keys remain strings.
pub fn untag(json: &str) -> Cow<'_, str> {
    // `contains` is vectorized, and `match_indices` is not.
    if !json.contains(TAG) {
        return Cow::Borrowed(json);
    }
    let mut untagged = String::new();
    let mut copied = 0;
    for (at, _) in json.match_indices(TAG) {
        let (before, rest) = json.split_at(at);
        // An escaped quote is part of another string.
        let opened = before.strip_suffix('"').filter(|it| !it.ends_with('\\'));
        let Some(before) = opened.and_then(|it| it.get(copied..)) else {
            continue;
        };
        let Some((text, after)) = rest.split_once('"') else {
            break;
        };
        let is_field_name = after.starts_with(':');
        if !is_field_name && let Some(number) = digits(text) {
            untagged.extend([before, number]);
            copied = json.len() - after.len();
        }
    }
    if copied == 0 {
        return Cow::Borrowed(json);
    }
    untagged.push_str(json.get(copied..).unwrap_or_default());
    Cow::Owned(untagged)
}

/// Like [`untag`], for serialized JSON.
pub fn untag_bytes(json: Vec<u8>) -> Vec<u8> {
    match str::from_utf8(&json).map(untag) {
        Ok(Cow::Owned(untagged)) => untagged.into_bytes(),
        Ok(Cow::Borrowed(_)) | Err(_) => json,
    }
}

/// Returns the value with each tagged number replaced by a double, for schema validation.
pub fn approximate_tagged(value: &Value) -> Cow<'_, Value> {
    fn has_tag(value: &Value) -> bool {
        match value {
            Value::String(text) => digits(text).is_some(),
            Value::Array(items) => items.iter().any(has_tag),
            Value::Object(fields) => fields.values().any(has_tag),
            Value::Null | Value::Bool(_) | Value::Number(_) => false,
        }
    }
    fn replace(value: &mut Value) {
        match value {
            Value::String(text) => {
                if let Some(number) = digits(text) {
                    *value = approximate_number(number).into();
                }
            }
            Value::Array(items) => items.iter_mut().for_each(replace),
            Value::Object(fields) => fields.values_mut().for_each(replace),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    let mut value = Cow::Borrowed(value);
    if has_tag(&value) {
        replace(value.to_mut());
    }
    value
}

/// Returns a double that is less than, equal to or greater than any number of up to `SHORT_DIGITS_MAX` digits
/// exactly when `number` is. For example, `100.00000000000000000001` must neither satisfy `"maximum": 100` nor
/// count as an integer.
fn approximate_number(number: &str) -> f64 {
    let signed: f64 = number.parse().unwrap_or_default();
    let nearest = signed.abs().min(f64::MAX);
    let rounded = Decimal::of(&format!("{nearest:e}"));
    let rounded = rounded.filter(|rounded| rounded.count() <= SHORT_DIGITS_MAX);
    let magnitude = match Decimal::of(number).zip(rounded) {
        Some((exact, rounded)) if exact.magnitude() > rounded.magnitude() => nearest.next_up(),
        Some((exact, rounded)) if exact.magnitude() < rounded.magnitude() => nearest.next_down(),
        Some(_) | None => nearest,
    };
    magnitude.copysign(signed)
}

fn is_long(number: &str) -> bool {
    let has_exponent = number.contains(['e', 'E']);
    if number.len() <= SHORT_DIGITS_MAX && !has_exponent {
        return false;
    }
    let is_exact = if has_exponent || number.contains('.') {
        crate::canonical::parsing::is_exact(number)
    } else {
        // Only 64-bit integers count as exact. A double might hold a longer integer, but would be written with an
        // exponent.
        number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok()
    };
    !is_exact && is_number(number)
}

fn is_number(text: &str) -> bool {
    text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && text.ends_with(|last: char| last.is_ascii_digit())
        && serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}
