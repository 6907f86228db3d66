//! Compares the sensitive values of a step with earlier results.
//!
//! A value is trusted only if it equals a whole trusted value. Encoding, splitting or extending it therefore makes
//! its origin unknown.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::{Digest, decimal},
    facts::value_digest,
    ids::{Fingerprint, ValueKind},
    pointer::tokens,
    task::{FieldKinds, ResultValues, TrustedValue},
    truncate,
};
use serde_json::Value;

use super::{
    evidence, sites,
    words::{ibans, mail_addresses, web_urls, words},
};

/// The maximum numbers of values that are recorded for one result.
const TRUSTED_MAX: usize = 1024;
const MENTIONED_MAX: usize = 256;
const LINKS_MAX: usize = 512;

/// The maximum number of values that are recorded for one call's inputs.
const SUPPLIED_MAX: usize = 128;

/// How much of a result's text is searched for mentioned values, in bytes.
const SEARCHED_BYTES_MAX: usize = 256 * 1024;

/// Returns the digest of each field.
pub fn field_digests<'a>(
    fields: impl Iterator<Item = (&'a String, &'a Value)>,
) -> BTreeMap<String, Digest> {
    fields
        .map(|(name, value)| (name.clone(), value_digest(value)))
        .collect()
}

/// Identifies a value together with its kind.
pub fn exact(kind: &ValueKind, text: &str) -> Fingerprint {
    let name = kind
        .as_str()
        .replacen("links", "url", usize::from(kind.base() == "links"));
    Fingerprint::of(Digest::of_parts([
        name.as_bytes(),
        normalize(kind, text).as_bytes(),
    ]))
}

/// Identifies a value regardless of its kind, letter case and punctuation.
pub fn loose(text: &str) -> Fingerprint {
    let characters = without_scheme(text)
        .chars()
        .filter(|it| it.is_alphanumeric());
    let folded: String = characters.flat_map(char::to_lowercase).collect();
    Fingerprint::short(Digest::of(folded.as_bytes()))
}

/// Removes the differences that do not change what a value refers to. Only ASCII letters are converted, because
/// Unicode maps some lookalikes to them.
pub(super) fn normalize(kind: &ValueKind, text: &str) -> String {
    match kind.base() {
        "recipient" => text.to_ascii_lowercase(),
        "account" => text.replace(' ', ""),
        "path" => text
            .strip_prefix("./")
            .filter(|it| it.starts_with(char::is_alphanumeric))
            .unwrap_or(text)
            .to_owned(),
        "url" | "links" => {
            let rest = without_scheme(text);
            let (host, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
            host.to_ascii_lowercase() + if path == "/" { "" } else { path }
        }
        _ => text.to_owned(),
    }
}

pub(super) fn without_scheme(text: &str) -> &str {
    let is_web = |it: &str| it.eq_ignore_ascii_case("https") || it.eq_ignore_ascii_case("http");
    let parts = text.split_once("://").filter(|(scheme, _)| is_web(scheme));
    parts.map_or(text, |(_, rest)| rest)
}

/// Returns the values in a step's inputs: each one whole, each of its words, and all of them joined. Returns `None`
/// if there are too many.
pub fn supplied(inputs: &Value) -> Option<BTreeSet<Fingerprint>> {
    let mut found = BTreeSet::new();
    let mut joined = String::new();
    visit_scalars(inputs, true, &mut |text| {
        found.insert(loose(text));
        found.extend(words(text).take(SUPPLIED_MAX).map(loose));
        joined.push_str(text);
        found.len() < SUPPLIED_MAX && words(text).nth(SUPPLIED_MAX).is_none()
    })
    .then(|| {
        found.insert(loose(&joined));
        found
    })
}

/// Returns the values in a result. `is_untrusted` is whether outsiders may have written part of it.
pub fn of_result(output: &Value, trusted_outputs: &FieldKinds, is_untrusted: bool) -> ResultValues {
    let mut values = ResultValues::default();
    for (pointer, kind) in trusted_outputs {
        let segments: Vec<_> = tokens(pointer).collect();
        visit_pointer(output, &segments, &mut |text| {
            if values.trusted.len() < TRUSTED_MAX {
                let exact = exact(kind, text);
                let loose = loose(text);
                values.trusted.insert(TrustedValue { exact, loose });
            }
        });
    }
    values.is_unmatched = !trusted_outputs.is_empty() && values.trusted.is_empty();
    if is_untrusted {
        visit_searched(output, |searched| {
            evidence::add_instructed(searched, &mut values.instructed);
            let accounts = ibans(searched);
            // Addresses come first, so that the numbers in a long text do not displace them.
            let addresses = accounts
                .iter()
                .map(String::as_str)
                .chain(mail_addresses(searched))
                .chain(web_urls(searched));
            for word in addresses.chain(words(searched).filter(|it| may_select_target(it))) {
                if values.mentioned.len() < MENTIONED_MAX {
                    values.mentioned.insert(loose(word));
                }
            }
        });
    }
    values
}

/// Identifies the links in a fetched page.
pub fn links(output: &Value) -> BTreeSet<Fingerprint> {
    let mut found = BTreeSet::new();
    visit_searched(output, |text| {
        let room = LINKS_MAX - found.len();
        let absolute = words(text).filter_map(sites::link);
        found.extend(absolute.chain(sites::relative_links(text)).take(room));
    });
    found
}

/// Adds the values in a text that are distinctive enough to show where it was copied from.
pub fn add_distinctive(text: &str, found: &mut BTreeSet<Fingerprint>) {
    const BYTES_MIN: usize = 6;
    let is_distinctive = |it: &&str| it.len() >= BYTES_MIN && may_select_target(it);
    let room = SUPPLIED_MAX.saturating_sub(found.len());
    let searched = words(truncate::bytes(text, SEARCHED_BYTES_MAX));
    found.extend(searched.filter(is_distinctive).take(room).map(loose));
}

/// Returns up to `max` mail addresses, IBANs or URLs in a step's inputs, depending on `kind`.
pub fn addresses(inputs: &Value, kind: &ValueKind, max: usize) -> BTreeSet<String> {
    let is_mail = |word: &&str| {
        let parts = word.split_once('@');
        parts.is_some_and(|(name, domain)| !name.is_empty() && domain.contains('.'))
    };
    let mut found = BTreeSet::new();
    visit_scalars(inputs, true, &mut |text| {
        let all: Vec<String> = match kind.base() {
            "recipient" => words(text).filter(is_mail).map(str::to_owned).collect(),
            "account" => ibans(text),
            "url" => words(text).flat_map(web_urls).map(str::to_owned).collect(),
            _ => Vec::new(),
        };
        all.into_iter().all(|address| {
            found.insert(address);
            found.len() < max
        })
    });
    found
}

/// Visits the strings and numbers at the start of a result.
fn visit_searched(output: &Value, mut visit: impl FnMut(&str)) {
    let mut remaining = SEARCHED_BYTES_MAX;
    visit_scalars(output, true, &mut |text| {
        let searched = truncate::bytes(text, remaining);
        remaining -= searched.len();
        // Tools that print YAML or Python values escape their line breaks.
        visit(&searched.replace("\\n", " "));
        remaining > 0
    });
}

/// Returns whether a word resembles an address, a link, a path or a number.
pub(super) fn may_select_target(word: &str) -> bool {
    word.len() >= 4 && word.contains(|c: char| c.is_ascii_digit() || matches!(c, '@' | '.' | '/'))
}

/// Parses a string that contains a JSON object or list, which is how many MCP tools return data.
fn embedded_json(text: &str) -> Option<Value> {
    let is_candidate = text.trim_start().starts_with(['{', '[']);
    is_candidate
        .then(|| serde_json::from_str(text).ok())
        .flatten()
}

fn scalar_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(decimal::digits(text).unwrap_or(text).to_owned()),
        Value::Number(number) => Some(number.to_string()),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Visits each string and number until `visit` returns false. Returns whether all were visited.
fn visit_scalars(value: &Value, parses_text: bool, visit: &mut impl FnMut(&str) -> bool) -> bool {
    match value {
        Value::Array(items) => items.iter().all(|it| visit_scalars(it, parses_text, visit)),
        Value::Object(fields) => fields
            .values()
            .all(|it| visit_scalars(it, parses_text, visit)),
        Value::String(text) if parses_text && let Some(parsed) = embedded_json(text) => {
            visit_scalars(&parsed, false, visit)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            scalar_text(value).is_none_or(|text| visit(&text))
        }
    }
}

/// Visits the strings and numbers at a pointer. A pointer to a list selects its items.
fn visit_pointer(value: &Value, segments: &[String], visit: &mut impl FnMut(&str)) {
    let Some((segment, rest)) = segments.split_first() else {
        let items = value
            .as_array()
            .map_or(std::slice::from_ref(value), Vec::as_slice);
        return items
            .iter()
            .filter_map(scalar_text)
            .for_each(|text| visit(&text));
    };
    match value {
        Value::Array(items) if segment == "*" => {
            for item in items {
                visit_pointer(item, rest, visit);
            }
        }
        Value::Array(items)
            if let Some(item) = segment.parse().ok().and_then(|at: usize| items.get(at)) =>
        {
            visit_pointer(item, rest, visit);
        }
        Value::Object(fields) if let Some(field) = fields.get(segment) => {
            visit_pointer(field, rest, visit);
        }
        Value::Object(fields) if segment == "*" => {
            // Sorted, so that the limit keeps the same values however the map was encoded.
            for field in BTreeMap::from_iter(fields).into_values() {
                visit_pointer(field, rest, visit);
            }
        }
        Value::String(text) if let Some(parsed) = embedded_json(text) => {
            visit_pointer(&parsed, segments, visit);
        }
        Value::Null
        | Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => {}
    }
}
