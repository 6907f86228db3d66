//! Finds misspelled fields in a new or edited value. A schema that allows additional fields accepts them, and the
//! tool then ignores them: `dryrun` instead of `dryRun` turns a preview into a real change.

use contracts::{pointer::join, wording::edit_distance};
use serde_json::{Map, Value};

/// Maximum number of name comparisons for one value.
const COMPARISONS_MAX: usize = 10_000;

/// Maximum length of a name that is compared, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// Maximum number of alternatives and referenced schemas inspected for one value.
const SCHEMAS_MAX: usize = 64;

/// Finds the undeclared fields that `edited` adds to `original` and that resemble a declared field missing from
/// `edited`. Returns each field's path and the declared name.
pub fn fields<'a>(schema: &'a Value, original: &Value, edited: &Value) -> Vec<(String, &'a str)> {
    let mut found = Vec::new();
    let mut comparisons = 0;
    let mut pending = vec![(String::new(), vec![schema], original, edited)];
    while let Some((pointer, schemas, original, edited)) = pending.pop() {
        if schemas.is_empty() || original == edited {
            continue;
        }
        let schemas = expand_schemas(schema, schemas);
        if let Some(new) = edited.as_array() {
            let of_items: Vec<_> = schemas.iter().filter_map(|it| it.get("items")).collect();
            let items = new
                .iter()
                .enumerate()
                .map(|(at, new)| (at, (original.get(at).unwrap_or(&Value::Null), new)));
            pending.extend(
                items.map(|(at, (old, new))| {
                    (format!("{pointer}/{at}"), of_items.clone(), old, new)
                }),
            );
        }
        let Some(new) = edited.as_object() else {
            continue;
        };
        let declarations = |name: &str| -> Vec<&Value> {
            let all = schemas
                .iter()
                .filter_map(|it| it.get("properties")?.get(name));
            all.collect()
        };
        let declared = schemas
            .iter()
            .filter_map(|it| it.get("properties")?.as_object());
        let absent = declared
            .flat_map(Map::keys)
            .filter(|name| !new.contains_key(*name));
        let added = new
            .keys()
            .filter(|name| original.get(*name).is_none() && declarations(name).is_empty());
        for name in added {
            comparisons += absent.clone().count();
            if comparisons > COMPARISONS_MAX {
                return found;
            }
            let similar = absent.clone().find(|it| is_similar(it, name));
            found.extend(similar.map(|similar| (join(&pointer, name), similar.as_str())));
        }
        let fields = new
            .iter()
            .map(|(name, new)| (name, original.get(name).unwrap_or(&Value::Null), new));
        pending.extend(
            fields.map(|(name, old, new)| (join(&pointer, name), declarations(name), old, new)),
        );
    }
    found
}

/// Adds the schemas that `schemas` refer to or are composed of.
fn expand_schemas<'a>(root: &'a Value, mut schemas: Vec<&'a Value>) -> Vec<&'a Value> {
    for next in 0..SCHEMAS_MAX {
        let Some(&schema) = schemas.get(next) else {
            break;
        };
        let target = schema
            .get("$ref")
            .and_then(|it| root.pointer(it.as_str()?.strip_prefix('#')?));
        let parts = ["allOf", "anyOf", "oneOf"]
            .into_iter()
            .filter_map(|it| schema.get(it)?.as_array());
        schemas.extend(target.into_iter().chain(parts.flatten()));
        schemas.truncate(SCHEMAS_MAX);
    }
    schemas
}

fn is_similar(one: &str, other: &str) -> bool {
    let allowed = (one.len() / 3).min(2);
    one.len().max(other.len()) <= NAME_BYTES_MAX
        && edit_distance(&one.to_lowercase(), &other.to_lowercase()) <= allowed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_new_undeclared_name_that_resembles_a_declared_one_is_misspelt() {
        let edit = json!({ "properties": { "oldText": {}, "toId": {}, "toIds": {} } });
        let edits =
            json!({ "anyOf": [{ "items": { "$ref": "#/$defs/edit" } }, { "type": "null" }] });
        let properties =
            json!({ "dryRun": {}, "edits": edits, "labels": { "additionalProperties": {} } });
        let schema = json!({ "properties": properties, "$defs": { "edit": edit } });
        let original = json!({ "edits": [{ "oldText": "a", "toId": 1 }], "labels": { "team": 1 } });
        let edited = json!({
            "dry_run": true, "note": "", "edits": [{ "oldTxet": "a", "toIds": [1] }], "labels": { "teams": 1 },
        });
        let expected = [("/dry_run", "dryRun"), ("/edits/0/oldTxet", "oldText")];
        let expected = expected.map(|(location, name)| (location.to_owned(), name));
        assert_eq!(fields(&schema, &original, &edited), expected);
    }
}
