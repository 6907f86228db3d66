//! Durations as users write them, such as `90s`, `1h30m` or `1w`.

use std::ops::RangeInclusive;

use crate::wording::sanitize_text;

pub const SECOND_MS: u64 = 1000;
pub const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// The units, in the order in which they must appear.
const UNITS: [(&str, u64); 5] = [
    ("w", 7 * 24 * HOUR_MS),
    ("d", 24 * HOUR_MS),
    ("h", HOUR_MS),
    ("m", MINUTE_MS),
    ("s", SECOND_MS),
];

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid duration `{}`: {fix}", sanitize_text(.text))]
pub struct InvalidDuration {
    text: String,
    fix: String,
}

fn invalid(text: &str, fix: impl Into<String>) -> InvalidDuration {
    InvalidDuration {
        text: text.to_owned(),
        fix: fix.into(),
    }
}

/// Formats a duration in days and smaller units, rounded down to seconds.
pub fn format_ms(mut ms: u64) -> String {
    let parts = UNITS.iter().skip(1).filter_map(|(name, unit)| {
        let number = ms / unit;
        ms %= unit;
        (number > 0).then(|| format!("{number}{name}"))
    });
    parts.collect()
}

/// Parses a duration into milliseconds. The result fits in an `i64`.
pub fn parse_ms(text: &str) -> Result<u64, InvalidDuration> {
    let malformed = || {
        invalid(
            text,
            "use whole numbers with the units w, d, h, m and s in that order, such as 1h30m",
        )
    };
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    let mut units = UNITS.iter();
    let mut total = 0_u64;
    loop {
        let (digits, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        if digits.is_empty() {
            return Err(malformed());
        }
        if after.is_empty() {
            return Err(invalid(text, "add a unit, such as 90s or 1h30m"));
        }
        let unit = units.find_map(|(name, ms)| Some((after.strip_prefix(name)?, *ms)));
        let (after, unit_ms) = unit.ok_or_else(malformed)?;
        total = total.saturating_add(digits.parse().unwrap_or(u64::MAX).saturating_mul(unit_ms));
        if i64::try_from(total).is_err() {
            return Err(invalid(text, "use a shorter duration"));
        }
        if after.is_empty() {
            return Ok(total);
        }
        rest = after;
    }
}

/// Parses a duration, or a plain number of seconds, into seconds.
pub fn parse_seconds(text: &str, range: RangeInclusive<u64>) -> Result<u64, InvalidDuration> {
    let seconds = text
        .parse()
        .or_else(|_| parse_ms(text).map(|ms| ms / SECOND_MS))?;
    if range.contains(&seconds) {
        return Ok(seconds);
    }
    Err(invalid(
        text,
        format!("use {} to {} seconds", range.start(), range.end()),
    ))
}

/// Parses a duration, or a plain number of minutes, into minutes.
pub fn parse_minutes(text: &str) -> Result<u32, InvalidDuration> {
    text.parse().or_else(|_| {
        let ms = parse_ms(text)?;
        if !ms.is_multiple_of(MINUTE_MS) {
            return Err(invalid(text, "use whole minutes"));
        }
        u32::try_from(ms / MINUTE_MS).map_err(|_| invalid(text, "use a shorter duration"))
    })
}
