//! Finds a data subject's values in events and messages.

mod decoding;
pub mod filter;
pub mod held;
mod texts;

use std::{
    fmt::{self, Display},
    str::FromStr,
};

use contracts::{
    erasure::Fingerprint,
    ids::{PrincipalId, WorkspaceId},
    operations::erasure::VALUES_MAX,
    subject::AggregateKind,
};
use journal::{
    inbox::InboxRejection,
    stored::{Entry, Raw},
};
use serde_json::Value;
use unicode_normalization::UnicodeNormalization as _;

use self::texts::{RejectedMessage, Scope, TextKind};

const CHARS_MAX: usize = 256;

/// A shorter value would occur by chance, so it only matches a person's whole name.
const BYTES_MIN: usize = 4;

const CONTEXT_BYTES: usize = 16;

/// A value to search for, in normalized form.
#[derive(Debug, Clone)]
pub struct SearchValue(String);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Match {
    /// The value is part of a longer word, which may identify someone else.
    Partial,
    /// The person could have voted on a call, which is otherwise about someone else.
    Eligible,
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

impl Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.location, self.excerpt)
    }
}

impl FromStr for SearchValue {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let value = normalize(text);
        if value.is_empty() || value.chars().count() > CHARS_MAX {
            return Err(format!("specify 1 to {CHARS_MAX} characters"));
        }
        Ok(Self(value))
    }
}

/// Why the field `containing` of an operation is invalid.
pub struct InvalidValues {
    pub path: String,
    pub message: String,
}

impl Search {
    /// Parses the field `containing` of an operation.
    pub fn parse(values: &[String]) -> Result<Self, InvalidValues> {
        if !(1..=VALUES_MAX).contains(&values.len()) {
            return Err(InvalidValues {
                path: "/containing".to_owned(),
                message: format!("must have 1 to {VALUES_MAX} values"),
            });
        }
        let parsed = values.iter().enumerate().map(|(index, it)| {
            it.parse().map_err(|message| InvalidValues {
                path: format!("/containing/{index}"),
                message,
            })
        });
        Ok(Self {
            values: parsed.collect::<Result<_, _>>()?,
            includes_partial: false,
        })
    }

    /// Returns the indexes of the values that match on their own.
    pub fn matching_values(&self, matches: impl Fn(&Self) -> bool) -> impl Iterator<Item = u32> {
        (0..).zip(&self.values).filter_map(move |(index, value)| {
            matches(&Self {
                values: vec![value.clone()],
                includes_partial: self.includes_partial,
            })
            .then_some(index)
        })
    }

    /// Returns the best match in an event, or in the names of a tombstone.
    pub fn in_entry(&self, entry: &Entry) -> Option<Found> {
        if self.values.is_empty() {
            return None;
        }
        let found = texts::in_entry(entry, &mut |kind, text| self.find(kind, text))?;
        let event = match entry.stub() {
            Some(_) => "tombstone",
            None => entry.raw.subject.splitn(7, '.').last()?,
        };
        let is_call = entry
            .recorded
            .iter()
            .any(|it| it.subject.aggregate.kind() == AggregateKind::Execution);
        let counts = found.kind == Match::Eligible && (self.includes_partial || !is_call);
        Some(Found {
            kind: if counts { Match::Whole } else { found.kind },
            location: format!("{event}{}", found.location),
            ..found
        })
    }

    /// The payload of a rejected message can have any format, such as MessagePack.
    pub fn in_rejection(&self, rejection: &InboxRejection) -> Option<Found> {
        if self.values.is_empty() {
            return None;
        }
        let message = RejectedMessage::of(rejection);
        let found = self.in_text(&message.payload).map(|it| Found {
            kind: if message.is_binary {
                Match::Whole
            } else {
                it.kind
            },
            ..it.below(&"payload")
        });
        found.max(self.in_json(&message.fields))
    }

    /// Returns whether a person's name is a whole match.
    pub fn matches_name(&self, name: &PrincipalId) -> bool {
        self.find(TextKind::Name, name.as_str())
            .is_some_and(|it| it.kind == Match::Whole)
    }

    pub fn in_message(&self, raw: &Raw) -> Option<Found> {
        texts::in_message(raw, &mut |kind, text| self.find(kind, text))
    }

    fn in_json(&self, value: &Value) -> Option<Found> {
        texts::in_json(value, Scope::Event, &mut |kind, text| self.find(kind, text))
    }

    /// INVARIANT: [`filter::FilterBuilder`] adds everything that this can match.
    fn find(&self, kind: TextKind, text: &str) -> Option<Found> {
        match kind {
            TextKind::Identifier if !self.has_value(&normalize(text)) => None,
            TextKind::Identifier | TextKind::Content => self.in_text(text),
            TextKind::Name => self.in_name(text).max(self.in_text(text)),
        }
    }

    fn has_value(&self, normalized: &str) -> bool {
        self.values.iter().any(|it| it.0 == normalized)
    }

    fn in_name(&self, text: &str) -> Option<Found> {
        names(text).any(|it| self.has_value(&it)).then(|| Found {
            kind: Match::Whole,
            location: String::new(),
            excerpt: normalize(text),
        })
    }

    /// Also searches the text's decoded forms.
    pub fn in_text(&self, text: &str) -> Option<Found> {
        let found = forms(text)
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
    pub fn fingerprint(&self, workspace: &WorkspaceId) -> Fingerprint {
        Fingerprint::of(workspace, &self.0)
    }

    /// Returns whether the value matches only a person's whole name.
    pub const fn is_short(&self) -> bool {
        self.0.len() < BYTES_MIN
    }

    fn find(&self, text: &str) -> Option<Found> {
        if self.is_short() {
            return None;
        }
        let matches = text.match_indices(&self.0).map(|(at, value)| {
            let start = text.floor_char_boundary(at.saturating_sub(CONTEXT_BYTES));
            let end = text.ceil_char_boundary(at + value.len() + CONTEXT_BYTES);
            Found {
                kind: match_kind(text, at, value),
                location: String::new(),
                excerpt: text.get(start..end).unwrap_or(value).to_owned(),
            }
        });
        matches.max()
    }
}

/// Classifies a `value` that occurs in `text` at the offset `at`.
fn match_kind(text: &str, at: usize, value: &str) -> Match {
    let (leading, trailing) = if value.contains('@') {
        ("-'’._+", "-.")
    } else {
        ("-'’", "-")
    };
    let before = text.split_at(at).0;
    let after = text.split_at(at + value.len()).1;
    let is_partial = (value.starts_with(is_letter) && continues(before.chars().rev(), leading))
        || (value.ends_with(is_letter) && continues(after.chars(), trailing));
    if is_partial {
        Match::Partial
    } else {
        Match::Whole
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

/// Returns the text and its decoded forms, normalized.
fn forms(text: &str) -> impl Iterator<Item = String> {
    let decoded = decoding::forms(text).into_iter();
    decoded.map(|it| normalize(&it)).chain([normalize(text)])
}

/// Returns the forms of a person's name, with and without the prefix of an identity provider.
fn names(text: &str) -> impl Iterator<Item = String> {
    forms(text).flat_map(|name| {
        let local = name.split_once(':').map(|it| it.1.to_owned());
        local.into_iter().chain([name])
    })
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

#[cfg(test)]
mod tests {
    use contracts::canonical::Digest;
    use serde_json::json;

    use super::{
        filter::{FilterBuilder, FilterKey, Probe},
        held::HeldValues,
        *,
    };

    fn is_candidate(search: &Search, payload: &Value) -> bool {
        let key = FilterKey::new(Digest::of(b"secret"));
        let mut builder = FilterBuilder::new(key.clone());
        texts::in_json(payload, Scope::Event, &mut |kind, text| {
            builder.add_text(kind, text);
            None
        });
        Probe::new(&key, search).may_match(&builder.finish())
    }

    fn is_held(search: &Search, payload: &Value) -> bool {
        let workspace = WorkspaceId::global();
        let name = "case-1".parse().unwrap();
        let values = search.values.iter();
        let held = values.map(|it| (it.fingerprint(&workspace), &name));
        HeldValues::new(&workspace, held).in_json(payload).is_some()
    }

    #[test]
    fn a_requester_or_end_user_is_found_whatever_the_form_of_the_name() {
        let uuid = "0198f3b1-4711-7000-8000-00000000000a";
        for (value, payload, is_found) in [
            ("Ann", json!({ "actor": { "id": "ann" } }), true),
            ("42", json!({ "by": { "via": "sso:42" } }), true),
            ("42", json!({ "endUser": "42" }), true),
            ("ann", json!({ "principalId": "ann" }), true),
            ("ann", json!({ "eligible": [{ "principal": "ann" }] }), true),
            (uuid, json!({ "endUser": uuid }), true),
            ("42", json!({ "endUser": "42 7" }), false),
            ("ann", json!({ "step": { "id": "ann" } }), false),
            ("42", json!({ "output": { "by": { "id": "42" } } }), false),
        ] {
            let search = Search {
                values: vec![value.parse().unwrap()],
                includes_partial: false,
            };
            assert_eq!(search.in_json(&payload).is_some(), is_found, "{payload}");
            assert_eq!(is_candidate(&search, &payload), is_found, "{payload}");
            assert_eq!(is_held(&search, &payload), is_found, "{payload}");
        }
    }

    #[test]
    fn generated_numbers_and_identifiers_do_not_match() {
        let search = Search {
            values: vec!["4711".parse().unwrap()],
            includes_partial: false,
        };
        let mut payload =
            json!({ "durationMs": 4711, "runId": "0198f3b1-4711-7000-8000-000000000000" });
        assert_eq!(search.in_json(&payload), None);
        payload["output"] = json!([{ "customer": 4711 }]);
        assert_eq!(
            search.in_json(&payload).unwrap().location,
            "/output/0/customer"
        );
    }

    #[test]
    fn a_value_is_found_in_its_common_encodings_but_not_in_longer_words() {
        let whole = Some(Match::Whole);
        let partial = Some(Match::Partial);
        for (value, text, expected) in [
            ("ann@example.com", "Write to <ANN@Example.com>.", whole),
            ("ann@example.com", "Write to ann@example.com.", whole),
            ("ann@example.com", "/users?mail=ann%40example.com", whole),
            ("ann@example.com", r#"{"to": "x\nann@example.com"}"#, whole),
            ("ann@example.com", "joann@example.com", partial),
            ("ann@example.com", "jo.ann@example.com", partial),
            ("ann@example.com", "ann@example.com.au", partial),
            ("ann@example.com", "bob@example.com", None),
            ("ann@example.com", "YW5uQGV4YW1wbGUuY29t", whole),
            ("Café Nord", "//5DAGEAZgDpACAATgBvAHIAZAA=", whole),
            (
                "ann@example.com",
                "data:text/plain;base64,VG86IGFubkBleGFtcGxlLmNvbQ==",
                whole,
            ),
            (
                "ann@example.com",
                "Encoding: base64\r\n\r\nVG86IGFubkBleGFt\r\ncGxlLmNvbQ",
                whole,
            ),
            (
                "ann@example.com",
                r#"{"content": "VG86IGFubkBleGFt\ncGxlLmNvbQ==\n"}"#,
                whole,
            ),
            ("ann@example.com", "Pz8_YW5uQGV4YW1wbGUuY29t", whole),
            ("ann@example.com", "am9hbm5AZXhhbXBsZS5jb20=", partial),
            ("Große Straße", r"Gro\\u00dfe  STRASSE", whole),
            ("Café Nord", "name=Cafe%CC%81+Nord", whole),
            ("c-1042", "c-10421", partial),
            ("ann@example.com", "\x1b[1;32mann\x1b[0m@example.com", whole),
            ("café", ",\0c\0a\0f\0é\0,\0", whole),
            ("c-1042", "c-1042-9", partial),
            ("ann@example.com", "o'ann@example.com", partial),
            ("Café Nord", "'Café Nord's menu'", whole),
            ("c-1042", "invoice_c-1042.pdf", whole),
            ("ann+x@example.com", "sso:ann+2Bx@example.com", whole),
            ("Zoë Nord", "sso:Zo+C3+AB+20Nord", whole),
            ("ann", "ann", None),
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
            assert_eq!(
                is_candidate(&search, &json!(text)),
                expected.is_some(),
                "{value} in {text}"
            );
            assert_eq!(
                is_held(&search, &json!(text)),
                expected == whole,
                "{value} in {text}"
            );
        }
    }
}
