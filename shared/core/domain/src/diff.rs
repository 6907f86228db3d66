//! The differences between two JSON documents.

use contracts::pointer::join;
use serde_json::Value;

/// A value that differs between the documents. A side is `None` if that document lacks the value.
pub struct Difference<'a> {
    /// A JSON Pointer.
    pub path: String,
    pub before: Option<&'a Value>,
    pub after: Option<&'a Value>,
}

/// Returns the first `max` differences.
pub fn between<'a>(before: &'a Value, after: &'a Value, max: usize) -> Vec<Difference<'a>> {
    let mut found = Vec::new();
    compare("", Some(before), Some(after), max, &mut found);
    found
}

fn compare<'a>(
    path: &str,
    before: Option<&'a Value>,
    after: Option<&'a Value>,
    max: usize,
    found: &mut Vec<Difference<'a>>,
) {
    if before == after || found.len() >= max {
        return;
    }
    match (before, after) {
        (Some(Value::Object(before)), Some(Value::Object(after))) => {
            let added = after.keys().filter(|key| !before.contains_key(*key));
            for key in before.keys().chain(added) {
                compare(
                    &join(path, key),
                    before.get(key),
                    after.get(key),
                    max,
                    found,
                );
            }
        }
        (Some(Value::Array(before)), Some(Value::Array(after))) => {
            for index in 0..before.len().max(after.len()) {
                let path = join(path, &index.to_string());
                compare(&path, before.get(index), after.get(index), max, found);
            }
        }
        (before, after) => found.push(Difference {
            path: path.to_owned(),
            before,
            after,
        }),
    }
}
