//! Finds fields that were mistyped while a value was edited. An open schema accepts them, and the tool then
//! ignores them: `dryrun` in place of `dryRun` turns a preview into a real change.

use contracts::wording::slips;
use serde_json::Value;

use super::{Described, at, join};

/// The most added and removed fields of one object that are compared.
const FIELDS_MAX: usize = 32;

/// Longer names are not compared.
const NAME_BYTES_MAX: usize = 64;

/// The location of each undeclared field of `edited` that replaces a declared field of `original` with a similar
/// name, together with that name.
pub fn fields<'a>(schema: &Value, original: &'a Value, edited: &Value) -> Vec<(String, &'a str)> {
    let is_declared = |pointer: &str| matches!(at(schema, pointer), Described::As(_));
    let mut found = Vec::new();
    let mut open = vec![(String::new(), original, edited)];
    while let Some((pointer, original, edited)) = open.pop() {
        if let (Some(old), Some(new)) = (original.as_array(), edited.as_array()) {
            let items = old.iter().zip(new).enumerate();
            open.extend(items.map(|(at, (old, new))| (format!("{pointer}/{at}"), old, new)));
        }
        let (Some(old), Some(new)) = (original.as_object(), edited.as_object()) else {
            continue;
        };
        let removed = old.keys().filter(|name| !new.contains_key(*name));
        let removed = removed.filter(|name| is_declared(&join(&pointer, name)));
        let removed: Vec<_> = removed.take(FIELDS_MAX).collect();
        let added = new.keys().filter(|name| !old.contains_key(*name));
        for name in added.take(FIELDS_MAX) {
            let location = join(&pointer, name);
            let similar = removed.iter().find(|it| is_similar(it, name));
            if let Some(similar) = similar.filter(|_| !is_declared(&location)) {
                found.push((location, similar.as_str()));
            }
        }
        let kept = old
            .iter()
            .filter_map(|(name, old)| Some((name, old, new.get(name)?)));
        open.extend(kept.map(|(name, old, new)| (join(&pointer, name), old, new)));
    }
    found
}

fn is_similar(one: &str, other: &str) -> bool {
    let allowed = (one.len() / 3).min(2);
    one.len().max(other.len()) <= NAME_BYTES_MAX
        && slips(&one.to_lowercase(), &other.to_lowercase()) <= allowed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_undeclared_name_in_place_of_a_similar_declared_one_is_misspelt() {
        let edit = json!({ "properties": { "oldText": {}, "toId": {}, "toIds": {} } });
        let schema =
            json!({ "properties": { "dryRun": {}, "edits": { "items": edit }, "labels": {} } });
        let original = json!({ "dryRun": true, "edits": [{ "oldText": "a", "toId": 1 }], "labels": { "team": 1 } });
        let edited = json!({
            "dry_run": true, "note": "", "edits": [{ "oldTxet": "a", "toIds": [1] }], "labels": { "teams": 1 },
        });
        let expected = [("/dry_run", "dryRun"), ("/edits/0/oldTxet", "oldText")];
        let expected = expected.map(|(location, name)| (location.to_owned(), name));
        assert_eq!(fields(&schema, &original, &edited), expected);
    }
}
