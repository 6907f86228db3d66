//! String templates, such as `Dear {{/steps/order/output/name}}, {{/params/amount}} is refunded`.
//!
//! The double braces enclose the path of a value. An optional default follows a `|` and is used if the value is
//! missing: `{{/steps/order/output/name|customer}}`. A literal `{{` is escaped as `{{{{`. Whitespace around the
//! path and the default is ignored.
//!
//! Templates accept strings, numbers and booleans. Secrets are rejected because the rendered string is stored in
//! the log.

use std::fmt::Write as _;

use contracts::canonical::decimal;
use serde_json::{Number, Value, json};

use super::{MalformedBinding, Reference, ReferenceTarget, parse_from};

#[derive(Debug, Clone, PartialEq)]
pub struct Template(Vec<Part>);

#[derive(Debug, Clone, PartialEq)]
enum Part {
    Literal(String),
    Value(Reference),
}

impl Template {
    pub(super) fn parse(text: &str) -> Result<Self, MalformedBinding> {
        let mut parts = Vec::new();
        let mut literal = String::new();
        let mut rest = text;
        while let Some(at) = rest.find('{') {
            let (before, from) = rest.split_at(at);
            literal.push_str(before);
            let after = from.trim_start_matches('{');
            let braces = from.len() - after.len();
            literal.push_str(&"{{".repeat(braces / 4));
            if braces % 2 == 1 {
                literal.push('{');
            }
            rest = after;
            if braces % 4 >= 2 {
                let Some((location, after)) = after.split_once("}}") else {
                    return Err(MalformedBinding(
                        "`{{` has no closing `}}`; escape a literal `{{` as `{{{{`".to_owned(),
                    ));
                };
                parts.push(Part::Literal(std::mem::take(&mut literal)));
                parts.push(Part::Value(parse_reference(location)?));
                rest = after;
            }
        }
        literal.push_str(rest);
        parts.push(Part::Literal(literal));
        Ok(Self(parts))
    }

    pub fn references(&self) -> impl Iterator<Item = &Reference> {
        self.0.iter().filter_map(|part| match part {
            Part::Value(reference) => Some(reference),
            Part::Literal(_) => None,
        })
    }

    /// Substitutes each reference for which `value` returns a string, and keeps the others.
    #[must_use]
    pub fn substitute(&self, mut value: impl FnMut(&Reference) -> Option<String>) -> Self {
        let parts = self.0.iter().map(|part| match part {
            Part::Value(reference) => value(reference).map_or_else(|| part.clone(), Part::Literal),
            Part::Literal(_) => part.clone(),
        });
        Self(parts.collect())
    }

    /// Replaces each reference for which `replace` returns a new reference, and keeps the others.
    #[must_use]
    pub fn redirect(&self, mut replace: impl FnMut(&Reference) -> Option<Reference>) -> Self {
        let parts = self.0.iter().map(|part| match part {
            Part::Value(reference) => replace(reference).map_or_else(|| part.clone(), Part::Value),
            Part::Literal(_) => part.clone(),
        });
        Self(parts.collect())
    }

    /// Returns the template as a step input: a plain string if it has no references, otherwise a `$text` binding.
    pub fn input(&self) -> Value {
        match self.rendered() {
            Some(text) => Value::String(text),
            None => json!({ "$text": self.serialize() }),
        }
    }

    /// Returns the rendered string if no references remain.
    pub fn rendered(&self) -> Option<String> {
        let literal = self.0.iter().map(|part| match part {
            Part::Literal(literal) => Some(literal.as_str()),
            Part::Value(_) => None,
        });
        literal.collect()
    }

    /// Serializes the template so that it parses back to the same template, regardless of the substituted values.
    pub fn serialize(&self) -> String {
        let mut source = String::new();
        let mut literal = String::new();
        for part in &self.0 {
            match part {
                // Join adjacent literals before escaping, because their braces may form a pair.
                Part::Literal(more) => literal.push_str(more),
                Part::Value(reference) => {
                    escape(&std::mem::take(&mut literal), &mut source);
                    write_reference(reference, &mut source);
                }
            }
        }
        escape(&literal, &mut source);
        source
    }
}

fn parse_reference(source: &str) -> Result<Reference, MalformedBinding> {
    let (location, default) = match source.split_once('|') {
        Some((location, default)) => (location.trim(), Some(Value::from(default.trim()))),
        None => (source.trim(), None),
    };
    let below = |prefix| {
        let pointer = location.strip_prefix(prefix)?;
        (pointer.is_empty() || pointer.starts_with('/')).then(|| pointer.to_owned())
    };
    let location = (below("/params").map(ReferenceTarget::Param))
        .or_else(|| below("/item").map(ReferenceTarget::Item))
        .or_else(|| parse_from(location));
    match location {
        Some(location) => Ok(Reference { target: location, default }),
        None if ["$secret", "/secret"].iter().any(|it| source.trim().starts_with(it)) => Err(MalformedBinding(
            "`$text` cannot contain secrets because its result is stored: pass the secret as a separate \
             input with `$secret`"
                .to_owned(),
        )),
        None => Err(MalformedBinding(format!(
            "invalid placeholder `{source}`: expected `/steps/<id>/output/<pointer>`, `/params/<pointer>` \
             or `/item/<pointer>`; escape a literal `{{{{` as `{{{{{{{{`"
        ))),
    }
}

/// Escapes literal text. `{{` becomes `{{{{`, and a single `{` is unchanged, even before a placeholder.
fn escape(literal: &str, source: &mut String) {
    source.push_str(&literal.replace("{{", "{{{{"));
}

fn write_reference(
    Reference {
        target: location,
        default,
    }: &Reference,
    source: &mut String,
) {
    // Writing to a `String` cannot fail.
    let _ = match location {
        ReferenceTarget::Output {
            step,
            part,
            pointer,
        } => {
            write!(source, "{{{{/steps/{step}/{}{pointer}", part.as_str())
        }
        ReferenceTarget::Param(pointer) => write!(source, "{{{{/params{pointer}"),
        ReferenceTarget::Item(pointer) => write!(source, "{{{{/item{pointer}"),
    };
    if let Some(Value::String(default)) = default {
        let _ = write!(source, "|{default}");
    }
    source.push_str("}}");
}

/// Formats a value for a template, or returns a description of its type if templates do not support it. The default
/// also replaces `null`.
pub fn format_or_default(value: &Value, default: Option<&Value>) -> Result<String, &'static str> {
    let value = match default {
        Some(default) if value.is_null() => default,
        Some(_) | None => value,
    };
    format_value(value).ok_or_else(|| kind(value))
}

/// Formats a value for a template, or returns `None` if its type is not supported.
fn format_value(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(decimal::digits(text).unwrap_or(text).to_owned()),
        Value::Number(number) => Some(format_number(number)),
        Value::Bool(value) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Formats a number without an exponent, and a whole number without a fractional part.
fn format_number(number: &Number) -> String {
    match number.as_f64() {
        Some(float) if number.is_f64() => float.to_string(),
        Some(_) | None => number.to_string(),
    }
}

/// Describes the type of a value for error messages.
pub(crate) const fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "`null`",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}
