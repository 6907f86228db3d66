//! Finds and normalizes the values of a visible input.
//!
//! A missing field, `null` and an empty list have no value. Anything else that cannot be normalized is recorded as
//! unreadable, because omitting it would let it pass a `forbid` policy.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::decimal,
    pointer::unescape,
    rule::SqlAccess,
    visible::{
        InputReading, LocatedValue, NormalizedValue, OtherTarget, UnreadableValue, ValueType,
        VisibleInput,
    },
};
use serde_json::{Map, Value};

use super::{command, email, number, url};
use crate::facts::is_lookalike;

/// The maximum number of values of one input, and of combinations of the values of several inputs. Policy is
/// evaluated once for each.
pub(super) const VALUES_MAX: usize = 64;

/// The maximum combined size of an input's values. Every verdict records them.
const BYTES_MAX: usize = 16 * 1024;

pub(super) const TOO_MANY: &str = "the step has more than 64 values to evaluate; split the call";
const TOO_LONG: &str = "the input is longer than 16 KiB";
const WRONG_STRUCTURE: &str = "it does not have the structure that the policy expects";

/// Returns the values at `pointers`. Returns `None` if there are none, or if some depend on the `pending` inputs.
pub(super) fn read(
    input: &VisibleInput,
    pointers: &BTreeSet<&String>,
    inputs: &Value,
    pending: &[String],
) -> Option<InputReading> {
    read_with_others(input, (pointers, &BTreeSet::new()), inputs, pending)
}

/// Like [`read`], and also returns the call's other targets of the same kind.
pub(super) fn read_with_others(
    input: &VisibleInput,
    (own, others): (&BTreeSet<&String>, &BTreeSet<&String>),
    inputs: &Value,
    pending: &[String],
) -> Option<InputReading> {
    let segments =
        |pointer: &'_ &'_ String| pointer.split('/').skip(1).map(str::to_owned).collect();
    let pointers: Vec<Vec<String>> = own.iter().chain(others).map(segments).collect();
    let mut reader = Reader {
        input,
        pointers: &pointers,
        pending,
        is_pending: false,
        is_other: false,
        bytes: 0,
        reading: InputReading::default(),
    };
    for (index, pointer) in pointers.iter().enumerate() {
        reader.is_other = index >= own.len();
        reader.follow(inputs, "", pointer, 0);
    }
    (!reader.is_pending && reader.reading != InputReading::default()).then_some(reader.reading)
}

/// Keeps only the first value of each input if the inputs have too many combinations of values.
pub(super) fn limit_combinations(
    mut readings: BTreeMap<String, InputReading>,
    is_aligned: bool,
) -> BTreeMap<String, InputReading> {
    let groups = super::combinations::groups(
        readings.iter().map(|(name, it)| (name.as_str(), it)),
        is_aligned,
    );
    let counts = groups.into_iter().map(|it| it.size);
    if counts.fold(1, usize::saturating_mul) > VALUES_MAX {
        for reading in readings.values_mut() {
            if let Some(dropped) = reading.values.get(1) {
                let at = dropped.at.clone();
                let cause = TOO_MANY.to_owned();
                reading
                    .unreadable
                    .get_or_insert(UnreadableValue { at, cause });
            }
            reading.values.truncate(1);
        }
    }
    readings
}

struct Reader<'a> {
    input: &'a VisibleInput,
    /// The segments of each pointer, still escaped.
    pointers: &'a [Vec<String>],
    pending: &'a [String],
    is_pending: bool,
    /// Whether the current pointer is that of another target.
    is_other: bool,
    bytes: usize,
    reading: InputReading,
}

impl Reader<'_> {
    /// Follows the segments of `pointer` from `depth` on. `value` is located at `at`.
    fn follow(&mut self, value: &Value, at: &str, pointer: &[String], depth: usize) {
        if self.pending.iter().any(|it| it == at) {
            self.is_pending = true;
            return;
        }
        match (value, pointer.get(depth).map(String::as_str)) {
            (Value::Null, _) => {}
            (Value::Array(words), None) if self.input.kind == ValueType::Command => {
                self.read_words(words, at);
            }
            (Value::Array(items), None | Some("*")) => {
                for (index, item) in items.iter().enumerate() {
                    if self.is_full() {
                        break;
                    }
                    self.follow(item, &format!("{at}/{index}"), pointer, depth + 1);
                }
            }
            (Value::Array(items), Some(segment)) => match segment
                .parse::<usize>()
                .map(|it| items.get(it))
            {
                Ok(Some(item)) => self.follow(item, &format!("{at}/{segment}"), pointer, depth + 1),
                Ok(None) => {}
                Err(_) => self.reject(at, WRONG_STRUCTURE),
            },
            (Value::Object(fields), Some(segment))
                if segment != "*" && !fields.contains_key("$secret") =>
            {
                let name = unescape(segment);
                let at = format!("{at}/{segment}");
                if self.has_lookalike(fields, &name, depth) {
                    self.reject(&at, "another field has almost the same name");
                }
                if let Some(field) = fields.get(&name) {
                    self.follow(field, &at, pointer, depth + 1);
                }
            }
            (_, Some(_)) => self.reject(at, WRONG_STRUCTURE),
            (Value::String(text), None) if self.is_other && text.is_empty() => {}
            (_, None) if self.is_other && self.is_of_other_type(value) => self.add_other(at, None),
            (_, None) => {
                if let Err(cause) = self.read_value(value, at) {
                    self.reject(at, cause);
                }
            }
        }
    }

    fn is_of_other_type(&self, value: &Value) -> bool {
        let kind = self.input.kind;
        let is_numeric = matches!(kind, ValueType::Integer | ValueType::Number);
        match value {
            Value::String(text) if kind == ValueType::Email => {
                text.is_ascii() && !text.contains(['@', '%', '='])
            }
            Value::String(text) => is_numeric && text.trim().parse::<f64>().is_err(),
            Value::Number(_) | Value::Bool(_) => matches!(kind, ValueType::Email | ValueType::Path),
            Value::Null | Value::Array(_) | Value::Object(_) => false,
        }
    }

    /// Returns whether a tool could use another field instead of `name`. Fields that the input also reads do not count.
    fn has_lookalike(&self, fields: &Map<String, Value>, name: &str, depth: usize) -> bool {
        let is_read = |other: &str| {
            let mut segments = self.pointers.iter().filter_map(|it| it.get(depth));
            segments.any(|it| unescape(it) == other)
        };
        fields
            .keys()
            .any(|other| is_lookalike(other, name) && !is_read(other))
    }

    fn read_value(&mut self, value: &Value, at: &str) -> Result<(), &'static str> {
        let text = || match value.as_str() {
            Some(text) if text.len() > BYTES_MAX => Err(TOO_LONG),
            Some(text) if decimal::digits(text).is_none() => Ok(text),
            Some(_) | None => Err("it is not a string"),
        };
        let normalized = match self.input.kind {
            ValueType::String | ValueType::Account if self.is_other && value.is_number() => {
                NormalizedValue::String(value.to_string())
            }
            ValueType::String => NormalizedValue::String(text()?.to_owned()),
            ValueType::Account => {
                NormalizedValue::String(crate::effect::normalize_account(text()?))
            }
            ValueType::Integer => {
                NormalizedValue::Integer(value.as_i64().ok_or("it is not an integer")?)
            }
            ValueType::Number => NormalizedValue::Number(number::normalize(value)?),
            ValueType::Boolean => {
                NormalizedValue::Boolean(value.as_bool().ok_or("it is not a boolean")?)
            }
            ValueType::Path => NormalizedValue::Path(paths::argument::normalize(
                text()?,
                self.input.base.as_deref(),
            )?),
            ValueType::Sql => {
                let is_read = value.as_str().is_some_and(sql::is_read);
                let access = if is_read {
                    SqlAccess::Read
                } else {
                    SqlAccess::Write
                };
                NormalizedValue::String(access.as_str().to_owned())
            }
            ValueType::Url => NormalizedValue::Url(url::normalize(text()?)?),
            ValueType::Email => {
                for address in email::addresses(text()?) {
                    match address {
                        Ok(address) => self.add(at, NormalizedValue::Email(address)),
                        Err(cause) => self.reject(at, cause),
                    }
                }
                return Ok(());
            }
            ValueType::Command => {
                self.add_script(at, command::parse_script(text()?));
                return Ok(());
            }
        };
        self.add(at, normalized);
        Ok(())
    }

    /// Reads a command that is given as a program and its arguments.
    fn read_words(&mut self, words: &[Value], at: &str) {
        let prefix = format!("{at}/");
        self.is_pending |= self.pending.iter().any(|it| it.starts_with(&prefix));
        let words: Option<Vec<&str>> = words.iter().map(Value::as_str).collect();
        match words {
            None => self.reject(at, "it is not a list of strings"),
            Some(words) if words.iter().map(|it| it.len() + 1).sum::<usize>() > BYTES_MAX => {
                self.reject(at, TOO_LONG);
            }
            Some(words) => self.add_script(at, command::parse_words(&words)),
        }
    }

    fn add_script(&mut self, at: &str, script: command::Script) {
        if let Some(cause) = script.incomplete {
            self.reject(at, cause);
        }
        for words in script.commands {
            self.add(at, NormalizedValue::Command(words));
        }
    }

    fn add(&mut self, at: &str, value: NormalizedValue) {
        self.bytes += value.text().len();
        if self.bytes > BYTES_MAX {
            self.reject(at, TOO_LONG);
        } else if self.is_other {
            self.add_other(at, Some(value));
        } else if self.reading.values.len() == VALUES_MAX {
            self.reject(at, TOO_MANY);
        } else {
            let at = at.to_owned();
            self.reading.values.push(LocatedValue { at, value });
        }
    }

    fn add_other(&mut self, at: &str, value: Option<NormalizedValue>) {
        if self.reading.others.len() == VALUES_MAX {
            self.reject(at, TOO_MANY);
        } else {
            self.reading.others.push(OtherTarget {
                at: at.to_owned(),
                value,
            });
        }
    }

    fn reject(&mut self, at: &str, cause: &str) {
        self.reading
            .unreadable
            .get_or_insert_with(|| UnreadableValue {
                at: at.to_owned(),
                cause: cause.to_owned(),
            });
    }

    /// Returns whether further values cannot change the result.
    fn is_full(&self) -> bool {
        let is_at_limit = self.reading.values.len().max(self.reading.others.len()) == VALUES_MAX
            || self.bytes > BYTES_MAX;
        self.is_pending || (is_at_limit && self.reading.unreadable.is_some())
    }
}
