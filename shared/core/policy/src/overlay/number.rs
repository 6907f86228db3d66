//! Numbers with decimals, which policies compare exactly although Cedar has only integers.
//!
//! A policy sees a number in millionths, rounded both down and up. Testing an upper bound against the second, and a
//! lower bound against the first, gives the result of the exact comparison, however many digits the number has.

use contracts::canonical::decimal;
use serde_json::Value;

/// The number of decimal places in a millionth.
pub const PLACES: usize = 6;

/// Any number with more digits than this, in millionths, is outside the range of a Cedar integer.
const DIGITS_MAX: usize = 20;

const NOT_A_NUMBER: &str = "it is not a number such as 19.99";

/// A number in millionths. Beyond the range of an integer, both fields have the nearest integer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Micros {
    pub floor: i64,
    pub ceiling: i64,
}

impl Micros {
    /// Reads a number in JSON's notation.
    pub fn of(number: &str) -> Self {
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let overflow = if exponent.starts_with('-') {
            isize::MIN
        } else {
            isize::MAX
        };
        let exponent = exponent.parse().unwrap_or(overflow);
        let unsigned = mantissa.trim_start_matches('-');
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let padded = format!("{whole}{fraction}");
        let digits = padded.trim_start_matches('0');
        let point = (digits.len() + PLACES)
            .saturating_add_signed(exponent)
            .saturating_sub(fraction.len())
            .min(DIGITS_MAX);
        let (kept, dropped) = digits.split_at_checked(point).unwrap_or((digits, ""));
        let down: i128 = format!("{kept:0<point$}").parse().unwrap_or_default();
        let up = down + i128::from(dropped.contains(|it| it != '0'));
        let (floor, ceiling) = if mantissa.starts_with('-') {
            (-up, -down)
        } else {
            (down, up)
        };
        Self {
            floor: saturate(floor),
            ceiling: saturate(ceiling),
        }
    }

    /// Returns the number if it is a whole number of millionths and in range, so that it can serve as a bound.
    pub fn exact(self) -> Option<i64> {
        let is_in_range = self.floor > i64::MIN && self.ceiling < i64::MAX;
        (is_in_range && self.floor == self.ceiling).then_some(self.floor)
    }
}

fn saturate(value: i128) -> i64 {
    i64::try_from(value).unwrap_or(if value < 0 { i64::MIN } else { i64::MAX })
}

/// Returns the digits of a number, or of a string that every parser reads as the same number.
pub(super) fn normalize(value: &Value) -> Result<String, &'static str> {
    match value {
        Value::Number(number) => Ok(number.to_string()),
        Value::String(text) => decimal::digits(text)
            .or(is_plain(text).then_some(text))
            .map(str::to_owned)
            .ok_or(NOT_A_NUMBER),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => Err(NOT_A_NUMBER),
    }
}

/// Tools disagree about exponents, leading zeros and separators in a string.
fn is_plain(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "0"));
    let is_digits = |it: &str| !it.is_empty() && it.bytes().all(|it| it.is_ascii_digit());
    is_digits(whole) && is_digits(fraction) && (whole == "0" || !whole.starts_with('0'))
}

/// Returns an argument that has this many millionths.
pub(crate) fn from_micros(micros: i64) -> Value {
    let sign = if micros < 0 { "-" } else { "" };
    let digits = format!("{:0>width$}", micros.unsigned_abs(), width = PLACES + 1);
    let (whole, fraction) = digits.split_at(digits.len() - PLACES);
    let padded = format!("{sign}{whole}.{fraction}");
    let text = padded.trim_end_matches('0').trim_end_matches('.');
    let number = serde_json::from_str::<Value>(text).ok();
    number
        .filter(|it| Micros::of(&it.to_string()).exact() == Some(micros))
        .unwrap_or_else(|| text.into())
}
