//! A set of secrets, and how it masks a view.

use std::{borrow::Cow, collections::BTreeSet, mem};

use contracts::{canonical::decimal, masked::MASK};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use crate::{
    cards,
    credentials::{self, is_credential_field},
    occurrences::{Patterns, SEARCHED_BYTES_MIN},
    schema::{self, Field},
};

/// The fields of events and responses that contain data from users or tools. Only these are masked, so that a requester
/// cannot hide a status, a principal or an action by using it as a password.
const CONTENT_FIELDS: &[&str] = &[
    "bundleInputs",
    "cause",
    "cloudEvent",
    "data",
    "declined",
    "description",
    "disabledBecause",
    "draft",
    "error",
    "errorMessage",
    "fields",
    "inputs",
    "inputsPreview",
    "laterRequests",
    "latestRequest",
    "message",
    "metadata",
    "next",
    "note",
    "prefix",
    "problem",
    "reason",
    "reasons",
    "request",
    "response",
    "skippedBecause",
    "text",
    "until",
    "when",
    "with",
    "words",
];

/// The fields of events and responses that contain a tool's result.
const RESULT_FIELDS: &[&str] = &["native", "output"];

/// The field and value that every MCP result has.
const MCP_TAG: (&str, &str) = ("type", "text");

/// The approximate memory used by one pattern.
const PATTERN_BYTES: usize = 96;

/// Known secrets. Even an empty set masks recognizable credentials.
#[derive(Clone, Default)]
pub struct Secrets {
    patterns: Patterns,
    /// The field names and values of secrets that are too short to search for.
    short: BTreeSet<(String, String)>,
    /// Present if the execution uses a personal account, whose results are then masked as a whole. It has the parts
    /// of those results and errors that the inputs of later steps, reasons and explanations repeat.
    personal: Option<Patterns>,
}

impl Secrets {
    /// Estimates the memory in use. It grows with every new secret.
    pub fn memory_size(&self) -> usize {
        let personal = self.personal.as_ref().map_or(0, |it| it.len() + 1);
        (self.patterns.len() + self.short.len() + personal) * PATTERN_BYTES
    }

    /// Returns whether no secret is known, apart from personal results.
    pub fn is_empty(&self) -> bool {
        self.patterns.len() == 0 && self.short.is_empty()
    }

    /// Returns whether the results of a personal account are masked.
    pub const fn has_personal_results(&self) -> bool {
        self.personal.is_some()
    }

    /// Returns the secrets to mask for the person whose account is used.
    pub fn for_account_owner(&self) -> Cow<'_, Self> {
        if self.personal.is_none() {
            return Cow::Borrowed(self);
        }
        Cow::Owned(Self {
            personal: None,
            ..self.clone()
        })
    }

    pub(crate) fn mask_personal_results(&mut self) {
        self.personal.get_or_insert_default();
    }

    pub(crate) fn add_personal(&mut self, field: Field<'_>) {
        for_each_scalar(field, &mut |name, text| {
            if (name, text) != MCP_TAG {
                self.add_personal_message(text);
            }
        });
    }

    /// Adds what a tool has reported, if the execution uses a personal account.
    pub(crate) fn add_personal_message(&mut self, text: &str) {
        if let Some(messages) = &mut self.personal
            && text.trim().len() >= SEARCHED_BYTES_MIN
        {
            messages.add(text.trim());
        }
    }

    /// Adds the parts of a value that its schema marks as secret.
    pub fn add_marked(&mut self, schema: &Value, value: &Value) {
        for field in schema::marked_fields(schema, value) {
            self.add(field);
        }
    }

    /// Adds the recognizable credentials in a value, so that they are also masked where they appear without context.
    pub fn add_credentials(&mut self, value: &Value) {
        for_each_scalar(("", value), &mut |name, text| {
            if is_credential_field(name, text) {
                self.add_text(name, text);
            }
            self.add_credentials_in(text);
        });
    }

    pub(crate) fn add_credentials_in(&mut self, text: &str) {
        for credential in credentials::find(text).filter_map(|it| text.get(it)) {
            self.add_text("", credential);
        }
    }

    pub(crate) fn add(&mut self, field: Field<'_>) {
        for_each_scalar(field, &mut |name, text| {
            if (name, text) != MCP_TAG {
                self.add_text(name, text);
            }
        });
    }

    fn add_text(&mut self, name: &str, text: &str) {
        if text.trim().len() >= SEARCHED_BYTES_MIN {
            self.patterns.add(text.trim());
        } else if !text.is_empty() {
            // A correction lists the value as `before` or `after`.
            self.short
                .extend([name, "before", "after"].map(|it| (it.to_owned(), text.to_owned())));
        }
    }

    /// Masks a text. Like the other masking methods, returns whether it contained a secret.
    pub fn mask_text(&self, text: &mut String) -> bool {
        self.masked(text).map(|masked| *text = masked).is_some()
    }

    fn masked(&self, text: &str) -> Option<String> {
        let mut ranges = self.patterns.find(text);
        ranges.extend(self.personal.iter().flat_map(|it| it.find(text)));
        ranges.extend(credentials::find(text));
        ranges.sort_by_key(|it| it.start);
        let mut masked = String::new();
        let mut end = None;
        for range in ranges {
            if end.is_none_or(|end| range.start > end) {
                masked.extend([
                    text.get(end.unwrap_or(0)..range.start).unwrap_or_default(),
                    MASK,
                ]);
            }
            end = end.max(Some(range.end));
        }
        Some(masked + text.get(end?..).unwrap_or_default())
    }

    /// Masks data from a user or a tool. A masked number becomes a string.
    pub fn mask_data(&self, value: &mut Value) -> bool {
        self.mask_field("", value)
    }

    /// Like [`Self::mask_data`], for a tool's result. That of a personal account is masked as a whole.
    pub fn mask_result(&self, value: &mut Value) -> bool {
        if self.personal.is_none() {
            return self.mask_data(value);
        }
        *value = MASK.into();
        true
    }

    fn mask_field(&self, name: &str, value: &mut Value) -> bool {
        if let Value::Array(items) = value {
            return any_of_all(items.iter_mut().map(|it| self.mask_field(name, it)));
        }
        if let Value::Object(fields) = value {
            let number = cards::name_of_number(fields);
            let has_values = any_of_all(fields.iter_mut().map(|(name, it)| {
                self.mask_field(if name == "number" { number } else { name }, it)
            }));
            return self.mask_names(fields) || has_values;
        }
        let masked = scalar_text(value)
            .filter(|it| !it.is_empty())
            .and_then(|text| {
                let is_short = text.trim().len() < SEARCHED_BYTES_MIN
                    && self.short.contains(&(name.to_owned(), text.to_string()));
                if is_short || is_credential_field(name, &text) {
                    Some(MASK.to_owned())
                } else {
                    self.masked(&text)
                }
            });
        masked.map(|it| *value = it.into()).is_some()
    }

    /// Masks field names that are credentials. Known secrets are not searched for, because a password such as `items`
    /// would change the structure of a view.
    fn mask_names(&self, fields: &mut Map<String, Value>) -> bool {
        let is_credential = |name: &String| credentials::find(name).next().is_some();
        let found = fields.keys().any(is_credential);
        if found {
            for (index, (name, value)) in mem::take(fields).into_iter().enumerate() {
                let masked = if is_credential(&name) {
                    self.masked(&name)
                } else {
                    None
                };
                fields.insert(masked.map_or(name, |it| format!("{it} {index}")), value);
            }
        }
        found
    }

    /// Masks the content of an event's payload or of a response.
    pub fn mask_fields(&self, fields: &mut Map<String, Value>) -> bool {
        let is_batch = fields.contains_key("maxItems");
        any_of_all(fields.iter_mut().map(|(name, value)| {
            if RESULT_FIELDS.contains(&name.as_str()) {
                return self.mask_result(value);
            }
            let is_content = CONTENT_FIELDS.contains(&name.as_str())
                || (name == "items" && is_batch)
                || (name == "failure" && value.is_string());
            if is_content {
                self.mask_data(value)
            } else {
                self.mask_document(value)
            }
        }))
    }

    fn mask_document(&self, value: &mut Value) -> bool {
        match value {
            Value::Object(fields) => self.mask_fields(fields),
            Value::Array(items) => any_of_all(items.iter_mut().map(|it| self.mask_document(it))),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
        }
    }

    /// Like [`Self::mask_fields`], for a typed view. After an error, the view is unchanged and must not be shown.
    pub fn mask<T: Serialize + DeserializeOwned>(&self, view: &mut T) -> serde_json::Result<bool> {
        let mut document = serde_json::to_value(&*view)?;
        let found = self.mask_document(&mut document);
        if found {
            *view = serde_json::from_value(document)?;
        }
        Ok(found)
    }
}

/// Like [`Iterator::any`], but consumes every item.
fn any_of_all(results: impl Iterator<Item = bool>) -> bool {
    results.filter(|it| *it).count() > 0
}

pub(crate) fn scalar_text(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(decimal::digits(text).unwrap_or(text).into()),
        Value::Number(number) => Some(number.to_string().into()),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Visits strings and numbers, except for the names and pointers in bindings.
fn for_each_scalar((name, value): Field<'_>, visit: &mut impl FnMut(&str, &str)) {
    let is_reference = ["$from", "$item", "$param", "$secret"].contains(&name);
    if !is_reference && let Some(text) = scalar_text(value) {
        visit(name, &text);
    }
    for item in value.as_array().into_iter().flatten() {
        for_each_scalar((name, item), visit);
    }
    if let Some(fields) = value.as_object() {
        let number = cards::name_of_number(fields);
        for (name, field) in fields {
            for_each_scalar((if name == "number" { number } else { name }, field), visit);
        }
    }
}
