//! The parameter styles of OpenAPI, which extend the expansions of RFC 6570.

use contracts::canonical::decimal;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::file::{Encoding, Style};

/// Everything except the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The characters that are encoded even with `allowReserved`. They include `&`, `=` and `#`, so that a value cannot
/// add or truncate parameters.
const STRUCTURAL: &AsciiSet = &RESERVED
    .remove(b':')
    .remove(b'/')
    .remove(b'?')
    .remove(b'@')
    .remove(b'!')
    .remove(b'$')
    .remove(b'(')
    .remove(b')')
    .remove(b'*')
    .remove(b',')
    .remove(b';');

/// The characters that a cookie value cannot contain (RFC 6265). Servers do not decode any others.
const COOKIE: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b',').add(b';').add(b'\\');

/// The escaping applied to names and values, but not to the delimiters between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Escape {
    Reserved,
    Structural,
    Cookie,
    Nothing,
}

impl Escape {
    pub const fn for_query(encoding: &Encoding) -> Self {
        if encoding.allow_reserved {
            Self::Structural
        } else {
            Self::Reserved
        }
    }

    fn apply(self, text: &str) -> String {
        match self {
            Self::Reserved => utf8_percent_encode(text, RESERVED).to_string(),
            Self::Structural => utf8_percent_encode(text, STRUCTURAL).to_string(),
            Self::Cookie => utf8_percent_encode(text, COOKIE).to_string(),
            Self::Nothing => text.to_owned(),
        }
    }
}

/// Serializes a value as the name-value pairs of a query, a cookie or a form.
pub fn pairs(
    name: &str,
    value: &Value,
    encoding: &Encoding,
    escape: Escape,
) -> Vec<(String, String)> {
    let style = encoding.style.unwrap_or(Style::Form);
    let delimiter = match style {
        Style::DeepObject => {
            let mut pairs = Vec::new();
            if !value.is_null() {
                serialize_nested(name, value, escape, &mut pairs);
            }
            return pairs;
        }
        Style::SpaceDelimited => escape.apply(" "),
        Style::PipeDelimited => escape.apply("|"),
        Style::TabDelimited => escape.apply("\t"),
        Style::Form | Style::Simple | Style::Label | Style::Matrix => ",".to_owned(),
    };
    let name = escape.apply(name);
    let parts = parts(value, escape);
    if encoding.explode.unwrap_or(style == Style::Form) {
        let named = |(key, text): Part| (key.unwrap_or_else(|| name.clone()), text);
        parts.into_iter().map(named).collect()
    } else if parts.is_empty() {
        Vec::new()
    } else {
        vec![(name, join_parts(parts, &delimiter, &delimiter))]
    }
}

/// Serializes a value for a path or a header. Returns `None` for null and for empty collections.
pub fn expand_value(
    name: &str,
    value: &Value,
    encoding: &Encoding,
    escape: Escape,
) -> Option<String> {
    let parts = parts(value, escape);
    if parts.is_empty() {
        return None;
    }
    let name = escape.apply(name);
    let style = encoding.style.unwrap_or(Style::Simple);
    Some(match (style, encoding.explode.unwrap_or(false)) {
        (Style::Label, false) => format!(".{}", join_parts(parts, ",", ",")),
        (Style::Label, true) => format!(".{}", join_parts(parts, "=", ".")),
        (Style::Matrix, false) => format!(";{name}={}", join_parts(parts, ",", ",")),
        (Style::Matrix, true) => {
            let named = |(key, text): Part| (key.or_else(|| Some(name.clone())), text);
            let parts = parts.into_iter().map(named).collect();
            format!(";{}", join_parts(parts, "=", ";"))
        }
        (Style::SpaceDelimited | Style::PipeDelimited | Style::TabDelimited, _) => {
            pairs("", value, encoding, escape).pop()?.1
        }
        (Style::Simple | Style::Form | Style::DeepObject, false) => join_parts(parts, ",", ","),
        (Style::Simple | Style::Form | Style::DeepObject, true) => join_parts(parts, "=", ","),
    })
}

/// Joins pairs as in a query string.
pub fn join_pairs(pairs: Vec<(String, String)>, delimiter: &str) -> String {
    let parts = pairs.into_iter().map(|(name, text)| (Some(name), text));
    join_parts(parts.collect(), "=", delimiter)
}

/// Returns a string unchanged, and any other value as JSON.
pub fn text(value: &Value) -> String {
    match value.as_str() {
        Some(text) => decimal::digits(text).unwrap_or(text).to_owned(),
        None => json(value),
    }
}

/// Serializes a value as JSON, preserving every digit of long decimals.
pub fn json(value: &Value) -> String {
    decimal::untag(&value.to_string()).into_owned()
}

/// An escaped array item, or an object field with its name.
type Part = (Option<String>, String);

/// Splits a value into its array items or object fields. No style defines nested objects, so those are serialized
/// as JSON.
fn parts(value: &Value, escape: Escape) -> Vec<Part> {
    let whole = |value| vec![(None, escape.apply(&text(value)))];
    match value {
        Value::Null => Vec::new(),
        Value::Array(items) => items
            .iter()
            .flat_map(|item| {
                if item.is_object() {
                    whole(item)
                } else {
                    parts(item, escape)
                }
            })
            .collect(),
        Value::Object(fields) => fields
            .iter()
            .filter(|(_, field)| !field.is_null())
            .map(|(key, field)| (Some(escape.apply(key)), escape.apply(&text(field))))
            .collect(),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => whole(value),
    }
}

fn join_parts(parts: Vec<Part>, after_key: &str, delimiter: &str) -> String {
    let parts = parts.into_iter().map(|(key, text)| match key {
        Some(key) => format!("{key}{after_key}{text}"),
        None => text,
    });
    parts.collect::<Vec<_>>().join(delimiter)
}

/// Serializes a value of any depth in bracket notation: `items[0][price]=5`.
fn serialize_nested(name: &str, value: &Value, escape: Escape, pairs: &mut Vec<(String, String)>) {
    match value {
        Value::Object(fields) => {
            for (key, field) in fields {
                serialize_nested(&format!("{name}[{key}]"), field, escape, pairs);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                serialize_nested(&format!("{name}[{index}]"), item, escape, pairs);
            }
        }
        Value::Null => pairs.push((escape.apply(name), String::new())),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            pairs.push((escape.apply(name), escape.apply(&text(value))));
        }
    }
}
