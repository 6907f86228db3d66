//! Finds arguments in a call without the skill's schema, by their names and values. Replay repeats this, so a change to it
//! needs a new rules version.

use std::collections::BTreeSet;

use contracts::{pointer, visible::ValueType};
use domain::task::is_iban;
use serde_json::Value;
use skills::{
    meaning::{Meaning, is_sql},
    words::{has_any, words},
};

use super::{email, extract::VALUES_MAX};
use crate::effect::normalize_account;

/// Searching for an address or an account sends nothing to it.
const SEARCH_NAMES: &str = "query q search filter keyword term";

/// Adapts pointers to the structure of a call. In another tool, a field with the same name may be a list, or have no fields.
pub(super) fn locate(pointers: &BTreeSet<String>, inputs: &Value) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for at in pointers {
        follow(inputs, "", &field_names(at), &mut found);
    }
    found
}

fn follow(value: &Value, at: &str, names: &[String], found: &mut BTreeSet<String>) {
    match (value, names) {
        (Value::Array(items), _) => {
            for item in items {
                follow(item, &format!("{at}/*"), names, found);
            }
        }
        (Value::Object(_), [name]) => drop(found.insert(pointer::join(at, name))),
        (Value::Object(fields), [name, rest @ ..]) => {
            let field = fields.get(name).unwrap_or(&Value::Null);
            follow(field, &pointer::join(at, name), rest, found);
        }
        _ => {}
    }
}

fn field_names(at: &str) -> Vec<String> {
    pointer::tokens(at).filter(|it| it != "*").collect()
}

/// Returns the pointers of the strings that are targets of a kind, except those at the `listed` pointers.
pub(super) fn targets<'a>(
    kind: ValueType,
    inputs: &Value,
    listed: impl Iterator<Item = &'a String>,
) -> BTreeSet<String> {
    let mut search = Search {
        kind,
        listed: listed.map(|it| field_names(it)).collect(),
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
        let is_search = has_any(words(name).pop().as_slice(), SEARCH_NAMES);
        match self.kind {
            ValueType::Email | ValueType::Account if is_search => false,
            // A value that cannot be read denies the call, so only a field with a fitting name may have one.
            ValueType::Email => {
                text.contains('@')
                    && (meaning == Meaning::Recipient
                        || email::addresses(text).all(|it| it.is_ok()))
            }
            ValueType::Account => meaning == Meaning::Account || is_iban(&normalize_account(text)),
            // A relative path is assumed to name one of the tool's own files.
            ValueType::Path if meaning == Meaning::Path => {
                text.starts_with(['/', '~']) || text.to_ascii_lowercase().starts_with("file:")
            }
            ValueType::Path => paths::argument::normalize(text, None).is_ok(),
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
