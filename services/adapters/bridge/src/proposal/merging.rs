//! Three-way merge and comparison of JSON documents.

use contracts::pointer::join;
use serde::Serialize;
use serde_json::{Map, Value};

/// Fields whose values a diff shows in full. Edits to these fields are kept even if the new proposal lacks the
/// field.
const ATOMIC_FIELDS: [&str; 3] = [
    "/definition/amount",
    "/definition/targets",
    "/definition/retry",
];

const UNITS: [&str; 2] = ["minor", "decimal"];

/// The path of the route list. Diffs omit the list, because it is derived from the actions.
const ROUTES: &str = "/tools/http/routes";

/// Fields whose arrays are sets.
const SETS: [&str; 3] = ["/labels", "/required", "/amount/unknownIf"];

/// Server settings whose values are never shown, because they may contain a literal secret.
const CONFIDENTIAL: [&str; 5] = [
    "/clientSecret",
    "/headers",
    "/query",
    "/auth",
    "/environment",
];

/// A value that differs between two documents. `from` is absent if the value was added, and `to` is absent if it
/// was removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    pub path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<Value>,
}

/// Applies the edits between `base` and `edited` to `new`. If `edited` and `new` both changed a value, `edited`
/// wins, unless `new` removed the value.
pub fn merge(
    path: &str,
    base: Option<&Value>,
    edited: Option<&Value>,
    new: Option<&Value>,
) -> Option<Value> {
    if edited == base {
        return new.cloned();
    }
    if new == base {
        return edited.cloned();
    }
    let is_one_of = |suffixes: &[&str]| suffixes.iter().any(|it| path.ends_with(it));
    match (edited, new) {
        (Some(Value::Object(edited)), Some(Value::Object(new))) => {
            let fields = names(new, edited).filter_map(|name| {
                let base = base.and_then(|base| base.get(name));
                let merged = merge(&join(path, name), base, edited.get(name), new.get(name))?;
                Some((name.clone(), merged))
            });
            let mut fields: Map<_, _> = fields.collect();
            // An amount has one unit. The two sides may each have added a different one.
            if path.ends_with("/definition/amount")
                && UNITS.iter().all(|it| fields.contains_key(*it))
            {
                fields
                    .retain(|name, _| edited.contains_key(name) || !UNITS.contains(&name.as_str()));
            }
            Some(fields.into())
        }
        (Some(Value::Array(edited)), Some(Value::Array(new))) if is_one_of(&SETS) => {
            let base = base.and_then(Value::as_array);
            let is_old = |item: &Value| base.is_some_and(|base| base.contains(item));
            let kept = edited.iter().filter(|it| new.contains(it) || !is_old(it));
            let added = new.iter().filter(|it| !edited.contains(it) && !is_old(it));
            Some(kept.chain(added).cloned().collect())
        }
        (_, None) if !is_one_of(&ATOMIC_FIELDS) => None,
        _ => edited.cloned(),
    }
}

/// Appends the differences between two documents.
pub fn compare(path: &str, from: Option<&Value>, to: Option<&Value>, changes: &mut Vec<Change>) {
    match (from, to) {
        _ if from == to || path.ends_with(ROUTES) => {}
        (Some(Value::Object(from)), Some(Value::Object(to))) => {
            for name in names(from, to) {
                compare(&join(path, name), from.get(name), to.get(name), changes);
            }
        }
        _ => {
            let is_secret = path.contains("/server")
                && CONFIDENTIAL.iter().any(|it| path.contains(it))
                && !is_file_name(path);
            let is_small = ATOMIC_FIELDS.iter().any(|it| path.ends_with(it));
            let shown = |value: &Value| {
                if is_secret {
                    Value::from("(not shown)")
                } else if value.is_object() && !is_small {
                    Value::from("{…}")
                } else {
                    value.clone()
                }
            };
            changes.push(Change {
                path: path.to_owned(),
                from: from.map(shown),
                to: to.map(shown),
            });
        }
    }
}

/// Returns whether a path points to the name of a secret file, rather than to a header or variable named `file`.
fn is_file_name(path: &str) -> bool {
    let setting = path.strip_suffix("/file");
    setting.is_some_and(|setting| !CONFIDENTIAL.iter().any(|it| setting.ends_with(it)))
}

fn names<'a>(
    first: &'a Map<String, Value>,
    second: &'a Map<String, Value>,
) -> impl Iterator<Item = &'a String> {
    let others = second.keys().filter(|name| !first.contains_key(*name));
    first.keys().chain(others)
}
