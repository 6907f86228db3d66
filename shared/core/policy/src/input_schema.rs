//! Checks JSON pointers against an action's input schema.

use serde_json::Value;

/// The keywords that can define fields outside `properties`.
const EXTENSIONS: [&str; 7] = [
    "$ref",
    "allOf",
    "anyOf",
    "oneOf",
    "if",
    "dependentSchemas",
    "patternProperties",
];

/// Returns the pointers that `schema` offers where `pointer` leaves it. Returns `None` if `pointer` may be valid.
pub fn fields_instead_of(mut schema: &Value, pointer: &str) -> Option<Vec<String>> {
    let mut parent = String::new();
    for segment in pointer.split('/').skip(1) {
        if let Some(items) = schema.get("items") {
            if segment != "*" && segment.parse::<usize>().is_err() {
                return Some(vec![format!("{parent}/*/{segment}")]);
            }
            schema = items;
        } else {
            let fields = schema.get("properties")?;
            let Some(field) = fields.pointer(&format!("/{segment}")) else {
                if EXTENSIONS.iter().any(|it| schema.get(it).is_some()) {
                    return None;
                }
                return Some(
                    fields
                        .as_object()?
                        .keys()
                        .map(|it| format!("{parent}/{it}"))
                        .collect(),
                );
            };
            schema = field;
        }
        parent = format!("{parent}/{segment}");
    }
    None
}
