//! Finds a data subject's values in events and messages.

use std::{fmt::Display, str::FromStr};

use contracts::{canonical::Digest, ids::ExecutionId};
use journal::stored::{Entry, Raw};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use unicode_normalization::UnicodeNormalization as _;

const CHARS_MAX: usize = 256;
const BYTES_MIN: usize = 4;
const CONTEXT_BYTES: usize = 16;

/// The fields of events that contain arbitrary JSON from callers and tools.
const DATA_FIELDS: [&str; 11] = [
    "data", "draft", "inputs", "item", "items", "metadata", "native", "output", "params",
    "problem", "with",
];

/// A value to search for, in normalized form.
#[derive(Debug, Clone)]
pub struct SearchValue(String);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Match {
    /// The value is part of a longer word, which may identify someone else.
    Partial,
    Whole,
}

#[derive(Debug, Clone, Default)]
pub struct Search {
    pub values: Vec<SearchValue>,
    /// Whether part of a word counts as a whole match.
    pub includes_partial: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Found {
    pub kind: Match,
    pub location: String,
    /// The value and its surroundings, in normalized form.
    pub excerpt: String,
}

impl Found {
    fn below(self, name: &dyn Display) -> Self {
        Self {
            location: format!("/{name}{}", self.location),
            ..self
        }
    }
}

impl FromStr for SearchValue {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let value = normalize(text);
        if value.len() < BYTES_MIN || value.chars().count() > CHARS_MAX {
            return Err(format!("specify {BYTES_MIN} to {CHARS_MAX} characters"));
        }
        Ok(Self(value))
    }
}

impl Search {
    /// Returns the best match in an event.
    pub(super) fn in_entry(&self, entry: &Entry) -> Option<Found> {
        if self.values.is_empty() {
            return None;
        }
        let Some(payload) = entry
            .recorded
            .as_ref()
            .ok()
            .and_then(|it| it.event.to_json().ok())
        else {
            return self.in_message(&entry.raw);
        };
        let headers = entry
            .raw
            .headers
            .iter()
            .filter(|(name, _)| name == "tracestate");
        let in_headers = headers.filter_map(|(name, value)| Some(self.in_text(value)?.below(name)));
        in_headers.max().max(self.in_json(&payload, false))
    }

    pub(super) fn in_message(&self, raw: &Raw) -> Option<Found> {
        let headers = raw
            .headers
            .iter()
            .filter_map(|(_, value)| self.in_text(value));
        headers
            .max()
            .max(self.in_text(&String::from_utf8_lossy(&raw.payload)))
    }

    /// Outside [`DATA_FIELDS`], field names and numbers are the control plane's own, and would match only by chance.
    fn in_json(&self, value: &Value, is_data: bool) -> Option<Found> {
        match value {
            Value::Number(number) if is_data => self.in_text(&number.to_string()),
            Value::Null | Value::Bool(_) | Value::Number(_) => None,
            Value::String(text) if self.is_other_identifier(text) => None,
            Value::String(text) => self.in_text(text),
            Value::Array(items) => items
                .iter()
                .enumerate()
                .filter_map(|(index, it)| Some(self.in_json(it, is_data)?.below(&index)))
                .max(),
            Value::Object(fields) => fields
                .iter()
                .filter_map(|(name, value)| {
                    let in_name = is_data.then(|| self.in_text(name)).flatten();
                    let in_value =
                        self.in_json(value, is_data || DATA_FIELDS.contains(&name.as_str()));
                    Some(in_name.max(in_value)?.below(name))
                })
                .max(),
        }
    }

    /// Returns whether the text is a UUID or a digest that is not searched for. Parts of it could match by chance.
    fn is_other_identifier(&self, text: &str) -> bool {
        (text.parse::<ExecutionId>().is_ok() || text.parse::<Digest>().is_ok())
            && !self.values.iter().any(|it| it.0.eq_ignore_ascii_case(text))
    }

    /// Also searches the text as embedded JSON, as a URL and as form data.
    pub fn in_text(&self, text: &str) -> Option<Found> {
        let decode = |text: &str| {
            String::from_utf8_lossy(&percent_decode_str(text).collect::<Vec<_>>()).into_owned()
        };
        let decoded = [
            text.contains('\\').then(|| unescape(text)),
            text.contains('%').then(|| decode(text)),
            text.contains('+').then(|| decode(&text.replace('+', " "))),
        ];
        let forms = decoded
            .iter()
            .flatten()
            .map(String::as_str)
            .chain([text])
            .map(normalize);
        let found = forms
            .filter_map(|form| self.values.iter().filter_map(|it| it.find(&form)).max())
            .max()?;
        Some(Found {
            kind: if self.includes_partial {
                Match::Whole
            } else {
                found.kind
            },
            ..found
        })
    }
}

impl SearchValue {
    fn find(&self, text: &str) -> Option<Found> {
        let (leading, trailing) = if self.0.contains('@') {
            ("-'’._+", "-.")
        } else {
            ("-'’", "-")
        };
        let matches = text.match_indices(&self.0).map(|(at, value)| {
            let (before, after) = (text.split_at(at).0, text.split_at(at + value.len()).1);
            let is_partial = (value.starts_with(is_letter)
                && continues(before.chars().rev(), leading))
                || (value.ends_with(is_letter) && continues(after.chars(), trailing));
            let start = text.floor_char_boundary(at.saturating_sub(CONTEXT_BYTES));
            let end = text.ceil_char_boundary(at + value.len() + CONTEXT_BYTES);
            Found {
                kind: if is_partial {
                    Match::Partial
                } else {
                    Match::Whole
                },
                location: String::new(),
                excerpt: text.get(start..end).unwrap_or(value).to_owned(),
            }
        });
        matches.max()
    }
}

/// Returns whether the adjacent characters extend a word, directly or after one of the `joiners`.
fn continues(adjacent: impl Iterator<Item = char>, joiners: &str) -> bool {
    let mut adjacent = adjacent.peekable();
    adjacent.next_if(|it| joiners.contains(*it));
    adjacent.next().is_some_and(is_letter)
}

/// Excludes scripts without letter case, many of which do not separate words.
fn is_letter(it: char) -> bool {
    it.is_ascii_digit() || it.is_lowercase()
}

fn normalize(text: &str) -> String {
    let folded = if text.is_ascii() {
        text.to_ascii_lowercase()
    } else {
        text.nfkc()
            .flat_map(char::to_uppercase)
            .flat_map(char::to_lowercase)
            .collect()
    };
    folded.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Resolves JSON escapes, however often the text was quoted.
fn unescape(text: &str) -> String {
    let mut parts = text.split('\\');
    let mut units: Vec<u16> = parts.next().unwrap_or_default().encode_utf16().collect();
    for part in parts {
        let unit = || {
            let (digits, rest) = part.strip_prefix('u')?.split_at_checked(4)?;
            Some((u16::from_str_radix(digits, 16).ok()?, rest))
        };
        let escape = part
            .strip_prefix(['n', 'r', 't'])
            .map(|rest| (u16::from(b' '), rest))
            .or_else(unit);
        units.extend(escape.map(|it| it.0));
        units.extend(escape.map_or(part, |it| it.1).encode_utf16());
    }
    String::from_utf16_lossy(&units)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_numbers_and_identifiers_do_not_match() {
        let search = Search {
            values: vec!["4711".parse().unwrap()],
            includes_partial: false,
        };
        let mut payload = serde_json::json!({ "durationMs": 4711, "runId": "0198f3b1-4711-7000-8000-000000000000" });
        assert_eq!(search.in_json(&payload, false), None);
        payload["output"] = serde_json::json!([{ "customer": 4711 }]);
        assert_eq!(
            search.in_json(&payload, false).unwrap().location,
            "/output/0/customer"
        );
    }

    #[test]
    fn a_value_is_found_in_its_common_encodings_but_not_in_longer_words() {
        let (whole, partial) = (Some(Match::Whole), Some(Match::Partial));
        for (value, text, expected) in [
            ("ann@example.com", "Write to <ANN@Example.com>.", whole),
            ("ann@example.com", "Write to ann@example.com.", whole),
            ("ann@example.com", "/users?mail=ann%40example.com", whole),
            ("ann@example.com", r#"{"to": "x\nann@example.com"}"#, whole),
            ("ann@example.com", "joann@example.com", partial),
            ("ann@example.com", "jo.ann@example.com", partial),
            ("ann@example.com", "ann@example.com.au", partial),
            ("ann@example.com", "bob@example.com", None),
            ("Große Straße", r"Gro\\u00dfe  STRASSE", whole),
            ("Café Nord", "name=Cafe%CC%81+Nord", whole),
            ("c-1042", "c-10421", partial),
            ("c-1042", "c-1042-9", partial),
            ("ann@example.com", "o'ann@example.com", partial),
            ("Café Nord", "'Café Nord's menu'", whole),
            ("c-1042", "invoice_c-1042.pdf", whole),
            ("東京", "住所は東京です", whole),
        ] {
            let search = Search {
                values: vec![value.parse().unwrap()],
                includes_partial: false,
            };
            assert_eq!(
                search.in_text(text).map(|it| it.kind),
                expected,
                "{value} in {text}"
            );
        }
    }
}
