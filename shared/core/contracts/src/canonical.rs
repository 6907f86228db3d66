//! Canonical JSON and SHA-256, used for all hashed data.
//!
//! The encoding is RFC 8785, except for integers beyond ±2⁵³. The RFC rounds them to doubles, so two different IDs
//! could have the same digest. [`Version`] defines how they are handled instead.
//!
//! * [`decimal`]: numbers that neither an integer nor a double can represent
//! * [`parsing`]: parsing of incoming JSON, identical at every entry point

pub mod decimal;
pub mod parsing;
mod writer;

use std::{fmt, io, str::FromStr};

use ring::digest::{Context, SHA256};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use self::writer::CanonicalWriter;
use crate::text;

/// A SHA-256 digest, written as 64 lowercase hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest([u8; 32]);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid digest: expected 64 lowercase hexadecimal digits")]
pub struct InvalidDigest;

/// The version of the canonical encoding. Both versions produce the same bytes for every value that version 1
/// accepts, so a digest does not depend on the version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Version {
    /// Version 1, used by rules versions 1 and 2. Integers beyond ±2⁵³ are rejected.
    SafeIntegers,
    /// Version 2: 64-bit integers are written with all their digits, large doubles as in RFC 8785, and
    /// longer numbers as they were received.
    #[default]
    Lossless,
}

impl Version {
    /// Returns the encoding version for a rules version.
    pub const fn for_rules(rules: u32) -> Self {
        if rules < 3 {
            Self::SafeIntegers
        } else {
            Self::Lossless
        }
    }

    /// Returns the canonical JSON encoding of `value`.
    pub fn to_bytes<T: Serialize + ?Sized>(self, value: &T) -> Result<Vec<u8>, NotCanonical> {
        let mut writer = CanonicalWriter::new(self);
        // The formatter collects the output in `CanonicalWriter::out`, so the serializer can write to a sink.
        let mut serializer = serde_json::Serializer::with_formatter(io::sink(), &mut writer);
        match value.serialize(&mut serializer) {
            Ok(()) if self == Self::Lossless => Ok(decimal::untag_bytes(writer.out)),
            Ok(()) => Ok(writer.out),
            Err(error) => Err(writer.refused.unwrap_or_else(|| NotCanonical {
                path: String::new(),
                number: error.to_string(),
            })),
        }
    }

    /// Returns the digest of the canonical JSON of `value`.
    pub fn digest<T: Serialize + ?Sized>(self, value: &T) -> Result<Digest, NotCanonical> {
        Ok(Digest::of(&self.to_bytes(value)?))
    }
}

/// A value that has no canonical form.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {number} cannot be represented exactly; send integers beyond 2^53 as strings")]
pub struct NotCanonical {
    /// JSON pointer to the number.
    pub path: String,
    pub number: String,
}

impl Digest {
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub const fn bytes(&self) -> &[u8; 32] {
        &self.0
    }

    pub fn of(bytes: &[u8]) -> Self {
        Self::of_joined([bytes])
    }

    /// Returns the digest of the pieces' concatenation.
    pub(crate) fn of_joined<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut hasher = Context::new(&SHA256);
        for piece in pieces {
            hasher.update(piece);
        }
        Self::finish(hasher)
    }

    fn finish(hasher: Context) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(hasher.finish().as_ref());
        Self(bytes)
    }

    /// Returns the digest of a list of parts. Each part is prefixed with its length, so different lists never
    /// produce the same hash input.
    pub fn of_parts<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut hasher = Context::new(&SHA256);
        for part in parts {
            hasher.update(&(part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        Self::finish(hasher)
    }

    /// Returns the digest of the canonical JSON of `value`.
    pub fn of_json<T: Serialize>(value: &T) -> Result<Self, NotCanonical> {
        Ok(Self::of(&to_bytes(value)?))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        // Format by hand: every event contains several digests, and the generic hexadecimal formatter takes ten
        // times as long.
        let mut text = [0; 64];
        for (pair, byte) in text.as_chunks_mut::<2>().0.iter_mut().zip(self.0) {
            let digit = |nibble: u8| DIGITS.get(usize::from(nibble)).copied().unwrap_or(b'0');
            *pair = [digit(byte >> 4), digit(byte & 15)];
        }
        f.write_str(std::str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Digest {
    type Err = InvalidDigest;

    fn from_str(text: &str) -> Result<Self, InvalidDigest> {
        let digit = |b: u8| match b {
            b'0'..=b'9' => Ok(b - b'0'),
            b'a'..=b'f' => Ok(b - b'a' + 10),
            _ => Err(InvalidDigest),
        };
        let text: &[u8; 64] = text.as_bytes().try_into().map_err(|_| InvalidDigest)?;
        let mut bytes = [0; 32];
        for (byte, [high, low]) in bytes.iter_mut().zip(text.as_chunks::<2>().0) {
            *byte = digit(*high)? << 4 | digit(*low)?;
        }
        Ok(Self(bytes))
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        text::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        text::deserialize(deserializer)
    }
}

impl JsonSchema for Digest {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Digest".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": "^[0-9a-f]{64}$" })
    }
}

/// Returns the canonical JSON encoding of `value`, using the latest version.
pub fn to_bytes<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, NotCanonical> {
    Version::Lossless.to_bytes(value)
}

/// Formats a finite number like ECMAScript's `Number::toString`.
pub fn format_ecmascript(float: f64) -> String {
    /// Integers with more digits than this are written with an exponent.
    const POSITIONAL_MAX: usize = 21;
    if float == 0.0 {
        return "0".to_owned();
    }
    let scientific = format_shortest(float.abs());
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let digits: String = mantissa.chars().filter(|c| *c != '.').collect();
    let sign = if float < 0.0 { "-" } else { "" };
    // Number of digits before the decimal point.
    let whole = usize::try_from(exponent + 1).unwrap_or(0);
    if exponent < -6 || whole > POSITIONAL_MAX {
        let (first, rest) = digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        return format!("{sign}{first}{point}{rest}e{exponent:+}");
    }
    if exponent < 0 {
        let zeros = "0".repeat(usize::try_from(-exponent - 1).unwrap_or(0));
        return format!("{sign}0.{zeros}{digits}");
    }
    if digits.len() <= whole {
        let zeros = "0".repeat(whole - digits.len());
        return format!("{sign}{digits}{zeros}");
    }
    let (whole, fraction) = digits.split_at(whole);
    format!("{sign}{whole}.{fraction}")
}

/// Returns the shortest representation that round-trips, in scientific notation. Ties are resolved by choosing the
/// closest representation, and then the even one.
fn format_shortest(float: f64) -> String {
    let shortest = format!("{float:e}");
    // Rust rounds up between two equally close representations. With an explicit precision, it rounds to even.
    let digits = shortest
        .bytes()
        .take_while(|b| *b != b'e')
        .filter(u8::is_ascii_digit)
        .count();
    let even = format!("{float:.*e}", digits.saturating_sub(1));
    if even.parse() == Ok(float) {
        even
    } else {
        shortest
    }
}
