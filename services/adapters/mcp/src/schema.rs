//! Converts schemas to a form that MCP clients and model APIs accept. Some clients and APIs reject the whole tool
//! list because of one unusual schema. Ordinary schemas are listed unchanged, and the planner always validates
//! against the original.

use serde_json::{Map, Value, json};

type Object = Map<String, Value>;

/// Keywords that model APIs reject at the top level of an input schema.
const COMBINATORS: [&str; 3] = ["allOf", "anyOf", "oneOf"];

/// The maximum number of references and combinator branches followed from the top level of a schema.
const MERGED_MAX: usize = 64;

/// Flattens an input schema into a single object with properties.
pub fn input(original: &Value) -> Object {
    let mut schema = original.as_object().cloned().unwrap_or_default();
    let mut parts = Vec::new();
    collect_parts(original, original, true, &mut parts);
    if !parts.is_empty() {
        merge(&mut schema, &parts);
    }
    for keyword in COMBINATORS.iter().chain(&["$ref", "enum", "const", "not"]) {
        schema.shift_remove(*keyword);
    }
    schema.insert("type".to_owned(), json!("object"));
    repair_properties(&mut schema);
    schema
}

/// Returns the output schema, or `None` if it does not describe an object or clients cannot compile it.
pub fn output(original: &Value) -> Option<Object> {
    let mut schema = original.as_object()?.clone();
    if schema.get("type") != Some(&json!("object")) || !is_portable(original, original) {
        return None;
    }
    // Clients cache validators by `$id`, so two tools with the same one would share a schema.
    schema.shift_remove("$id");
    repair_properties(&mut schema);
    Some(schema)
}

/// Collects the subschemas that `schema` references or combines. Each is paired with a flag that is true if it
/// always applies (`$ref`, `allOf`) and false if it is an alternative (`anyOf`, `oneOf`).
fn collect_parts<'a>(
    root: &'a Value,
    schema: &'a Value,
    applies: bool,
    parts: &mut Vec<(&'a Value, bool)>,
) {
    let target = schema.get("$ref").and_then(|it| resolve(root, it));
    let branches = COMBINATORS.iter().flat_map(|keyword| {
        let branches = schema.get(keyword).and_then(Value::as_array);
        let applies = applies && *keyword == "allOf";
        branches.into_iter().flatten().map(move |it| (it, applies))
    });
    for part in target.map(|it| (it, applies)).into_iter().chain(branches) {
        let is_known = parts.iter().any(|(known, _)| std::ptr::eq(*known, part.0));
        if !is_known && parts.len() < MERGED_MAX {
            parts.push(part);
            collect_parts(root, part.0, part.1, parts);
        }
    }
}

/// Merges the properties of the subschemas into `schema`. A property that has different definitions accepts any of
/// them.
fn merge(schema: &mut Object, parts: &[(&Value, bool)]) {
    let own = Value::Object(schema.clone());
    let mut variants: Vec<(&String, Vec<&Value>)> = Vec::new();
    let mut required: Vec<&Value> = Vec::new();
    for (part, applies) in [(&own, true)].iter().chain(parts) {
        let properties = part.get("properties").and_then(Value::as_object);
        for (name, variant) in properties.into_iter().flatten() {
            match variants.iter_mut().find(|(known, _)| *known == name) {
                Some((_, known)) if known.contains(&variant) => {}
                Some((_, known)) => known.push(variant),
                None => variants.push((name, vec![variant])),
            }
        }
        if !applies {
            continue;
        }
        let names = part.get("required").and_then(Value::as_array);
        for name in names.into_iter().flatten() {
            if !required.contains(&name) {
                required.push(name);
            }
        }
    }
    let properties = variants
        .into_iter()
        .map(|(name, variants)| match variants[..] {
            [only] => (name.clone(), only.clone()),
            _ => (name.clone(), json!({ "anyOf": variants })),
        });
    schema.insert("properties".to_owned(), properties.collect());
    if !required.is_empty() {
        schema.insert("required".to_owned(), json!(required));
    }
}

/// Replaces the boolean schemas of top-level properties with equivalent objects.
fn repair_properties(schema: &mut Object) {
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    for property in properties.into_iter().flat_map(Map::values_mut) {
        if let Value::Bool(accepts) = property {
            *property = if *accepts {
                json!({})
            } else {
                json!({ "not": {} })
            };
        }
    }
}

fn resolve<'a>(root: &'a Value, reference: &Value) -> Option<&'a Value> {
    root.pointer(reference.as_str()?.strip_prefix('#')?)
}

/// Returns whether every reference is a local pointer, and every pattern is valid in JavaScript's Unicode
/// mode. The TypeScript SDK compiles all output schemas when it lists the tools.
fn is_portable(root: &Value, part: &Value) -> bool {
    match part {
        Value::Array(items) => items.iter().all(|item| is_portable(root, item)),
        Value::Object(fields) => fields.iter().all(|(name, value)| match (&**name, value) {
            ("$ref", Value::String(_)) => resolve(root, value).is_some(),
            ("pattern", Value::String(pattern)) => is_portable_pattern(pattern),
            ("patternProperties", Value::Object(patterns)) => {
                patterns.keys().all(|it| is_portable_pattern(it)) && is_portable(root, value)
            }
            _ => is_portable(root, value),
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
    }
}

/// Rejects common syntax from other regex dialects: inline flags, `(?P<name>`, and escapes such as `\A` or `\_`.
fn is_portable_pattern(pattern: &str) -> bool {
    let mut rest = pattern.chars();
    let mut is_in_class = false;
    while let Some(c) = rest.next() {
        match c {
            '\\' => match rest.next() {
                Some('-') if is_in_class => {}
                Some(next) if r"^$\.*+?()[]{}|/bBdDsSwWfnrtvcxupPk0123456789".contains(next) => {}
                Some(_) | None => return false,
            },
            '[' => is_in_class = true,
            ']' => is_in_class = false,
            '(' if !is_in_class => {
                let group = rest.as_str().strip_prefix('?');
                if group.is_some_and(|group| !group.starts_with([':', '=', '!', '<'])) {
                    return false;
                }
            }
            _ => {}
        }
    }
    true
}
