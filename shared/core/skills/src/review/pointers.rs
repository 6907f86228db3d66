//! Finds the pointers of targets, sensitive inputs and trusted outputs that can match nothing.

use contracts::{
    manifest::ActionDefinition,
    pointer::{join, tokens},
    wording::edit_distance,
};
use serde_json::Value;

use crate::shape::Shape;

/// The number of fields that a message suggests.
const LISTED_MAX: usize = 12;

/// What a pointer refers to. In an output, it can also enter a string that contains JSON, and `*` also matches a map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Input,
    Output,
}

/// Returns a message for each such pointer, with the field of the action that contains it.
pub fn unmatched(action: &ActionDefinition) -> Vec<(&'static str, String)> {
    let mut found = Vec::new();
    for (field, kinds, schema, side) in [
        (
            "targets",
            action.targets.as_ref(),
            &action.input,
            Side::Input,
        ),
        (
            "sensitiveInputs",
            action.sensitive_inputs.as_ref(),
            &action.input,
            Side::Input,
        ),
        (
            "trustedOutputs",
            Some(&action.trusted_outputs),
            &action.output,
            Side::Output,
        ),
    ] {
        let pointers = kinds.into_iter().flatten();
        found.extend(pointers.filter_map(|it| Some((field, mismatch(schema, it.0, side)?))));
    }
    found
}

/// Explains why a pointer can match nothing. Returns `None` if the schema allows a match.
pub fn mismatch(schema: &Value, pointer: &str, side: Side) -> Option<String> {
    let root = Shape::of(schema);
    let fields = root.fields();
    let is_unstructured = side == Side::Output
        && fields.contains_key("text")
        && fields.contains_key("structuredContent");
    let cause = if is_unstructured && !fields.contains_key(tokens(pointer).next()?.as_str()) {
        format!("the tool has no output schema, so write `/text{pointer}` for JSON in its text")
    } else {
        follow(root, pointer, side)?
    };
    Some(format!("`{pointer}` matches nothing: {cause}"))
}

fn follow(mut shape: Shape<'_>, pointer: &str, side: Side) -> Option<String> {
    let mut at = String::new();
    for token in tokens(pointer) {
        let types = shape.types();
        let is_conditional = ["if", "dependentSchemas"]
            .iter()
            .any(|it| shape.keyword(it).next().is_some());
        if is_conditional || (side == Side::Output && types.contains(&"string")) {
            return None;
        }
        let mut fields = shape.fields();
        let is_list = types.contains(&"array") || shape.items().is_some();
        let is_object = types.contains(&"object") || !fields.is_empty() || shape.is_open();
        shape = if is_list && (token == "*" || token.parse::<usize>().is_ok()) {
            shape.items()?
        } else if is_object && token == "*" {
            if side == Side::Input {
                return Some("`*` selects the items of a list, but this input is an object: mark the object or its fields".to_owned());
            }
            shape.entries()?
        } else if let Some(field) = fields.remove(token.as_str()) {
            field
        } else if is_object {
            let is_listed = shape.keyword("properties").next().is_some();
            if is_listed && (side == Side::Input || !shape.is_open()) {
                return Some(suggest(&shape, &at, &token));
            }
            shape.entries()?
        } else if is_list {
            return Some(format!("`{at}` is a list: write `{at}/*/{token}`"));
        } else {
            return (!types.is_empty()).then(|| format!("`{at}` is a single value: write `{at}`"));
        };
        at = join(&at, &token);
    }
    // An object among the inputs may be marked on purpose, so that it always has an unknown origin.
    let (value, lists) = shape.innermost_items();
    let types = value.types();
    let is_object =
        types.contains(&"object") && types.iter().all(|it| matches!(*it, "object" | "null"));
    (side == Side::Output && is_object).then(|| {
        format!(
            "it selects an object: add a field, as in `{at}{}/id`",
            "/*".repeat(lists)
        )
    })
}

fn suggest(object: &Shape<'_>, at: &str, unknown: &str) -> String {
    let mut names: Vec<_> = object.fields().into_keys().collect();
    if names.is_empty() {
        return "the schema lists no fields".to_owned();
    }
    names.sort_by_cached_key(|it| edit_distance(it, unknown));
    let listed = names.iter().take(LISTED_MAX);
    let listed: Vec<_> = listed.map(|it| format!("`{}`", join(at, it))).collect();
    format!("use one of {}", listed.join(", "))
}
