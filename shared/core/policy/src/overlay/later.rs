//! Finds the targets in a call to a skill that was installed after the bundle was written. Its schema is unknown, so the
//! names and values in the call decide. Replay repeats this, so a change to it needs a new rules version.

use std::collections::BTreeSet;

use contracts::{pointer, visible::ValueType};
use domain::task::is_iban;
use serde_json::Value;
use skills::meaning::{Meaning, is_sql};

use super::{email, extract::VALUES_MAX};
use crate::effect::normalize_account;

/// Returns the pointers of the strings that are targets of a kind, except those at the `listed` pointers.
pub(super) fn targets<'a>(
    kind: ValueType,
    inputs: &Value,
    listed: impl Iterator<Item = &'a String>,
) -> BTreeSet<String> {
    let names = |at: &String| pointer::tokens(at).filter(|it| it != "*").collect();
    let mut search = Search {
        kind,
        listed: listed.map(names).collect(),
        names: Vec::new(),
        found: BTreeSet::new(),
    };
    if matches!(
        kind,
        ValueType::Email | ValueType::Account | ValueType::Path | ValueType::Sql
    ) {
        search.visit(inputs, "");
    }
    search.found
}

struct Search {
    kind: ValueType,
    /// The field names on the way to each listed argument.
    listed: Vec<Vec<String>>,
    /// The field names on the way to the current value.
    names: Vec<String>,
    found: BTreeSet<String>,
}

impl Search {
    fn visit(&mut self, value: &Value, at: &str) {
        // One more than the maximum makes the input unreadable.
        if self.found.len() > VALUES_MAX || self.listed.contains(&self.names) {
            return;
        }
        match value {
            Value::Object(fields) if !fields.contains_key("$secret") => {
                for (name, field) in fields {
                    self.names.push(name.clone());
                    self.visit(field, &pointer::join(at, name));
                    self.names.pop();
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(item, &format!("{at}/{index}"));
                }
            }
            Value::String(text) if !text.is_empty() && self.is_target(text) => {
                self.found.insert(at.to_owned());
            }
            Value::Object(_)
            | Value::String(_)
            | Value::Null
            | Value::Bool(_)
            | Value::Number(_) => {}
        }
    }

    fn is_target(&self, text: &str) -> bool {
        let mut names = self.names.iter().rev().map(String::as_str);
        let name = names.next().unwrap_or_default();
        let meaning = Meaning::of_field(names.next().unwrap_or_default(), name);
        if matches!(meaning, Meaning::Text | Meaning::Secret) {
            return false;
        }
        match self.kind {
            ValueType::Email => {
                meaning == Meaning::Recipient || email::addresses(text).any(|it| it.is_ok())
            }
            ValueType::Account => meaning == Meaning::Account || is_iban(&normalize_account(text)),
            // A relative path is assumed to name one of the tool's own files.
            ValueType::Path => {
                text.starts_with(['/', '~'])
                    && (meaning == Meaning::Path || !text.contains(char::is_whitespace))
            }
            // Many tools have a `query` that is a search term.
            ValueType::Sql => is_sql(name, "") || (is_sql(name, "SQL") && sql::is_statement(text)),
            ValueType::String
            | ValueType::Integer
            | ValueType::Number
            | ValueType::Boolean
            | ValueType::Url
            | ValueType::Command => false,
        }
    }
}
