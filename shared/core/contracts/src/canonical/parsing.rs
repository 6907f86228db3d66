//! Parsing of incoming JSON. Every entry point uses this module, so that the document one service evaluates is the
//! document the next one executes. Fields are unique, no digits are lost, and a whole number is an integer in any
//! notation (`2e4`, `20000.0`).
//!
//! * [`mod@file`]: user-written documents in JSON or YAML
//! * [`mod@text`]: character encodings of files
//! * [`locations`]: errors in well-formed JSON, with their locations
//! * [`cause`]: user-friendly explanations of syntax errors

mod cause;
pub mod file;
pub mod locations;
pub mod text;

use std::{borrow::Cow, cell::Cell, fmt};

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use self::locations::ContentError;
use super::decimal;
use crate::size::{INPUT_VALUES_MAX, VALUES_MAX};

/// Limits and number handling for one kind of sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reader {
    /// The maximum nesting depth of arrays and objects.
    pub depth_max: usize,
    /// The maximum number of values.
    pub values_max: usize,
    pub digits: Digits,
}

/// Which decimals are accepted. A number in memory has about 17 digits of precision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Digits {
    /// Decimals that lose no digits, and decimals that represent a double with up to 17 digits, as many programs
    /// print them. For example, C prints 0.1 as `0.10000000000000001`.
    Exact,
    /// Every decimal, rounded to the nearest double.
    Nearest,
    /// Every number. Numbers that would lose digits are tagged (see [`decimal`]).
    Tagged,
    /// Like `Tagged`, but also accepts duplicate fields and strings that look tagged.
    Lenient,
}

/// The reason a JSON document was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JsonParseError {
    #[error("{why}, at line {line}, column {column}")]
    NotJson {
        why: String,
        line: usize,
        column: usize,
    },
    #[error("arrays and objects are nested more than {0} levels deep")]
    TooDeep(usize),
    #[error("more than {0} values; send large data by reference")]
    TooManyValues(usize),
    /// Errors in well-formed JSON. The list is never empty.
    #[error("{}", locations::told(.0))]
    InvalidContent(Vec<ContentError>),
}

impl Reader {
    /// Limits for requests and files, which can contain hundreds of steps with dozens of inputs each. A value uses
    /// up to fifty times more space in memory than on the wire.
    pub const INPUT: Self = Self {
        depth_max: 64,
        values_max: 20_000,
        digits: Digits::Exact,
    };

    /// Limits for requests and files that carry the inputs or the output of a step.
    pub const LARGE_INPUT: Self = Self {
        values_max: INPUT_VALUES_MAX,
        digits: Digits::Tagged,
        ..Self::INPUT
    };

    /// Limits for manifests and other large documents. They are signed and hashed, and so cannot contain
    /// tagged numbers.
    pub const DOCUMENT: Self = Self {
        digits: Digits::Exact,
        ..Self::LARGE_INPUT
    };

    /// Limits for worker replies, which may contain an output and a native result.
    pub const WORKER_REPLY: Self = Self {
        depth_max: 127,
        values_max: 2 * VALUES_MAX,
        digits: Digits::Tagged,
    };

    /// Limits for responses from external systems. Rejecting a response would not undo the call, so all numbers and
    /// duplicate fields are accepted, and the last duplicate wins. The depth limit leaves room for the worker reply
    /// that wraps the response.
    pub const RESULT: Self = Self {
        depth_max: 120,
        values_max: VALUES_MAX,
        digits: Digits::Lenient,
    };

    /// Limits for general-purpose documents from other systems, such as tokens. Decimals may be rounded, because
    /// they are never used as step inputs.
    pub const THIRD_PARTY: Self = Self {
        digits: Digits::Nearest,
        ..Self::INPUT
    };

    /// Parses one UTF-8 encoded value. A leading byte-order mark is ignored.
    pub fn value(self, bytes: &[u8]) -> Result<Value, JsonParseError> {
        let bytes = bytes.strip_prefix(text::BOM_UTF8).unwrap_or(bytes);
        let stats = ParseStats::default();
        let mut deserializer = serde_json::Deserializer::from_slice(bytes);
        let visitor = StrictVisitor {
            reader: self,
            depth: 0,
            seen: &stats,
        };
        let read = visitor
            .deserialize(&mut deserializer)
            .and_then(|value| deserializer.end().map(|()| value));
        let value = match (read, stats.exceeded_limit.take()) {
            (_, Some(limit_error)) => return Err(limit_error),
            (Err(error), None) => return Err(cause::of(bytes, &error)),
            (Ok(value), None) => value,
        };
        let needs_second_pass = (stats.has_duplicate.get() && self.digits != Digits::Lenient)
            || (stats.has_float.get() && self.digits == Digits::Exact);
        if needs_second_pass {
            // Scan the text again to locate duplicate fields and inexact numbers. Most valid documents skip this
            // pass.
            let errors = locations::find_errors(bytes, self.digits);
            if !errors.is_empty() {
                return Err(JsonParseError::InvalidContent(errors));
            }
        }
        if stats.has_float.get()
            && matches!(self.digits, Digits::Tagged | Digits::Lenient)
            && let Cow::Owned(tagged) = decimal::tag(bytes)
        {
            drop(value);
            let digits = Digits::Lenient;
            return Self { digits, ..self }.value(&tagged);
        }
        Ok(value)
    }
}

/// Returns whether parsing a decimal number keeps all its digits.
pub fn is_exact(number: &str) -> bool {
    locations::round_trips(number, Digits::Exact)
}

/// Observations collected during parsing.
#[derive(Default)]
struct ParseStats {
    values: Cell<usize>,
    has_duplicate: Cell<bool>,
    has_float: Cell<bool>,
    /// The exceeded limit that aborted parsing.
    exceeded_limit: Cell<Option<JsonParseError>>,
}

#[derive(Clone, Copy)]
struct StrictVisitor<'a> {
    reader: Reader,
    depth: usize,
    seen: &'a ParseStats,
}

impl<'a> StrictVisitor<'a> {
    fn descend<E: serde::de::Error>(self) -> Result<StrictVisitor<'a>, E> {
        if self.depth < self.reader.depth_max {
            Ok(StrictVisitor {
                depth: self.depth + 1,
                ..self
            })
        } else {
            Err(self.abort(JsonParseError::TooDeep(self.reader.depth_max)))
        }
    }

    fn abort<E: serde::de::Error>(self, reason: JsonParseError) -> E {
        self.seen.exceeded_limit.set(Some(reason));
        E::custom("refused")
    }
}

impl<'de> DeserializeSeed<'de> for StrictVisitor<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        let values = &self.seen.values;
        if values.get() >= self.reader.values_max {
            return Err(self.abort(JsonParseError::TooManyValues(self.reader.values_max)));
        }
        values.set(values.get() + 1);
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for StrictVisitor<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<Value, E> {
        self.seen.has_float.set(true);
        number(value)
            .map(Value::Number)
            .ok_or_else(|| E::custom("number is out of range"))
    }

    fn visit_str<E: serde::de::Error>(self, value: &str) -> Result<Value, E> {
        self.visit_string(value.to_owned())
    }

    fn visit_string<E: serde::de::Error>(self, value: String) -> Result<Value, E> {
        if self.reader.digits != Digits::Lenient && value.starts_with(decimal::TAG) {
            let reason = format!(
                "a string starts with the reserved prefix `{}`; send a number instead",
                decimal::TAG
            );
            return Err(E::custom(reason));
        }
        Ok(Value::String(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let item = self.descend()?;
        let mut read = Vec::new();
        while let Some(value) = items.next_element_seed(item)? {
            read.push(value);
        }
        Ok(Value::Array(read))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let field_visitor = self.descend()?;
        let mut read = Map::new();
        while let Some(name) = fields.next_key::<String>()? {
            let value = fields.next_value_seed(field_visitor)?;
            if read.insert(name, value).is_some() {
                self.seen.has_duplicate.set(true);
            }
        }
        Ok(Value::Object(read))
    }
}

/// Converts a whole number to an integer if it is in the range where doubles represent every integer exactly.
/// Negative zero becomes zero.
fn number(value: f64) -> Option<Number> {
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    if value.fract() == 0.0 && value.abs() <= EXACT_MAX {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the value is a whole number no larger than 2^53"
        )]
        return Some((value as i64).into());
    }
    Number::from_f64(value)
}
