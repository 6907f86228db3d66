//! Texts with values in them: `Dear {{/steps/order/output/name}}, {{/params/amount}} is refunded`.
//!
//! Between the braces stands the place of a value. After a `|` stands what is written if the value
//! is absent: `{{/steps/order/output/name|customer}}`. A literal `{{` is written `{{{{`. Spaces
//! around a place and a default do not count.
//!
//! A text takes texts, numbers and booleans. Secrets are refused, because the text would hold them
//! in the log.

use std::fmt::Write as _;

use contracts::canonical::decimal;
use serde_json::{Number, Value, json};

use super::{Malformed, Place, Reference, parse_from};

#[derive(Debug, Clone, PartialEq)]
pub struct Template(Vec<Part>);

#[derive(Debug, Clone, PartialEq)]
enum Part {
    Said(String),
    Value(Reference),
}

impl Template {
    pub(super) fn parse(text: &str) -> Result<Self, Malformed> {
        let mut parts = Vec::new();
        let mut said = String::new();
        let mut rest = text;
        while let Some(at) = rest.find('{') {
            let (before, from) = rest.split_at(at);
            said.push_str(before);
            let after = from.trim_start_matches('{');
            let braces = from.len() - after.len();
            said.push_str(&"{{".repeat(braces / 4));
            if braces % 2 == 1 {
                said.push('{');
            }
            rest = after;
            if braces % 4 >= 2 {
                let Some((place, after)) = after.split_once("}}") else {
                    return Err(Malformed(
                        "`{{` has no `}}` after it; a literal `{{` is written `{{{{`".to_owned(),
                    ));
                };
                parts.push(Part::Said(std::mem::take(&mut said)));
                parts.push(Part::Value(reference(place)?));
                rest = after;
            }
        }
        said.push_str(rest);
        parts.push(Part::Said(said));
        Ok(Self(parts))
    }

    pub fn references(&self) -> impl Iterator<Item = &Reference> {
        self.0.iter().filter_map(|part| match part {
            Part::Value(reference) => Some(reference),
            Part::Said(_) => None,
        })
    }

    /// Returns the text with the values that `value` returns. The others stay as they are written.
    #[must_use]
    pub fn filled(&self, mut value: impl FnMut(&Reference) -> Option<String>) -> Self {
        let parts = self.0.iter().map(|part| match part {
            Part::Value(reference) => value(reference).map_or_else(|| part.clone(), Part::Said),
            Part::Said(_) => part.clone(),
        });
        Self(parts.collect())
    }

    /// Returns the text with other references in the place of those for which `other` returns one.
    #[must_use]
    pub fn redirected(&self, mut other: impl FnMut(&Reference) -> Option<Reference>) -> Self {
        let parts = self.0.iter().map(|part| match part {
            Part::Value(reference) => other(reference).map_or_else(|| part.clone(), Part::Value),
            Part::Said(_) => part.clone(),
        });
        Self(parts.collect())
    }

    /// The input that means this text.
    pub fn input(&self) -> Value {
        match self.settled() {
            Some(text) => Value::String(text),
            None => json!({ "$text": self.written() }),
        }
    }

    /// The text, if it has all its values.
    pub fn settled(&self) -> Option<String> {
        let said = self.0.iter().map(|part| match part {
            Part::Said(said) => Some(said.as_str()),
            Part::Value(_) => None,
        });
        said.collect()
    }

    /// Writes the text so that it is read again as the same one, whatever its values contain.
    pub fn written(&self) -> String {
        let (mut written, mut said) = (String::new(), String::new());
        for part in &self.0 {
            match part {
                // Braces of two parts may meet.
                Part::Said(more) => said.push_str(more),
                Part::Value(reference) => {
                    escape(&std::mem::take(&mut said), &mut written);
                    write(reference, &mut written);
                }
            }
        }
        escape(&said, &mut written);
        written
    }
}

fn reference(written: &str) -> Result<Reference, Malformed> {
    let (place, default) = match written.split_once('|') {
        Some((place, default)) => (place.trim(), Some(Value::from(default.trim()))),
        None => (written.trim(), None),
    };
    let below = |prefix| {
        let pointer = place.strip_prefix(prefix)?;
        (pointer.is_empty() || pointer.starts_with('/')).then(|| pointer.to_owned())
    };
    let place = (below("/params").map(Place::Param))
        .or_else(|| below("/item").map(Place::Item))
        .or_else(|| parse_from(place));
    match place {
        Some(place) => Ok(Reference { place, default }),
        None if ["$secret", "/secret"].iter().any(|it| written.trim().starts_with(it)) => Err(Malformed(
            "a text takes no secrets, because it is stored: pass the secret alone, with `$secret`"
                .to_owned(),
        )),
        None => Err(Malformed(format!(
            "`{written}` is neither `/steps/<id>/output/<pointer>` nor `/params/<pointer>` nor `/item/<pointer>`; a literal `{{{{` is written `{{{{{{{{`"
        ))),
    }
}

/// Writes literal text. Each pair of braces is doubled, so an odd one may stand before a value.
fn escape(said: &str, written: &mut String) {
    written.push_str(&said.replace("{{", "{{{{"));
}

fn write(Reference { place, default }: &Reference, written: &mut String) {
    // Writing to a text cannot fail.
    let _ = match place {
        Place::Output { step, pointer } => write!(written, "{{{{/steps/{step}/output{pointer}"),
        Place::Param(pointer) => write!(written, "{{{{/params{pointer}"),
        Place::Item(pointer) => write!(written, "{{{{/item{pointer}"),
    };
    if let Some(Value::String(default)) = default {
        let _ = write!(written, "|{default}");
    }
    written.push_str("}}");
}

/// Returns a value as it stands in a text, or the kind of a value that cannot stand there. The
/// default also stands for `null`.
pub fn shown_or(value: &Value, default: Option<&Value>) -> Result<String, &'static str> {
    let value = match default {
        Some(default) if value.is_null() => default,
        Some(_) | None => value,
    };
    shown(value).ok_or_else(|| kind(value))
}

/// Returns a value as it stands in a text, or `None` if it cannot stand there.
fn shown(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(decimal::digits(text).unwrap_or(text).to_owned()),
        Value::Number(number) => Some(digits(number)),
        Value::Bool(value) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Writes a number without an exponent, and a whole one without a fraction.
fn digits(number: &Number) -> String {
    match number.as_f64() {
        Some(float) if number.is_f64() => float.to_string(),
        Some(_) | None => number.to_string(),
    }
}

/// The kind of a value that cannot stand in a text.
pub(crate) const fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "`null`",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a text",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}
