//! Excerpts of inputs for lists. An excerpt includes as many fields as its size limit allows, and truncates long
//! strings.

use contracts::{canonical::decimal, truncate};
use serde_json::{Map, Value};

/// The approximate maximum total size of all strings.
const BYTES_MAX: usize = 4096;

/// The maximum number of characters per string, which is enough to recognize its content.
const CHARS_MAX: usize = 200;

/// The maximum number of items per list.
const ITEMS_MAX: usize = 10;

/// Returns an excerpt of the value, and whether anything was truncated.
pub fn of(value: &Value) -> (Value, bool) {
    let mut excerpt = Excerpt {
        remaining: BYTES_MAX,
        is_truncated: false,
    };
    let value = excerpt.value(value);
    (value, excerpt.is_truncated)
}

struct Excerpt {
    remaining: usize,
    is_truncated: bool,
}

impl Excerpt {
    fn value(&mut self, value: &Value) -> Value {
        match value {
            Value::Null | Value::Bool(_) | Value::Number(_) => {
                self.consume(8);
                value.clone()
            }
            Value::String(text) => {
                // A number that is too long to show in full loses its tag and is truncated like a string.
                let text = match decimal::digits(text) {
                    Some(digits) if text.len() > CHARS_MAX => digits,
                    Some(_) | None => text,
                };
                let mut short = truncate::chars(text, CHARS_MAX);
                if short.len() < text.len() {
                    short.push('…');
                    self.is_truncated = true;
                }
                self.consume(short.len());
                Value::String(short)
            }
            Value::Array(items) => {
                let mut shown = Vec::new();
                for item in items {
                    if shown.len() == ITEMS_MAX || self.is_full() {
                        self.is_truncated = true;
                        break;
                    }
                    shown.push(self.value(item));
                }
                Value::Array(shown)
            }
            Value::Object(fields) => {
                let mut shown = Map::new();
                for (name, field) in fields {
                    self.consume(name.len());
                    if self.is_full() {
                        self.is_truncated = true;
                        break;
                    }
                    shown.insert(name.clone(), self.value(field));
                }
                Value::Object(shown)
            }
        }
    }

    fn consume(&mut self, bytes: usize) {
        self.remaining = self.remaining.saturating_sub(bytes);
    }

    fn is_full(&self) -> bool {
        self.remaining == 0
    }
}
