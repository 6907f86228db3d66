//! The arguments of a tool, as its schema describes them.

use std::{collections::BTreeSet, sync::LazyLock};

use compiler::schema::types;
use contracts::{limit::InputType, pointer, rule::Condition, visible::ValueType};
use serde_json::{Value, json};
use skills::meaning;

/// The depth to which `$ref` and alternatives are followed in a schema, which may be recursive.
const SCHEMA_DEPTH_MAX: usize = 6;

/// Returns the start of a name as part of a Cedar identifier.
pub(crate) fn identifier(name: &str) -> String {
    let replace = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    name.chars().take(40).map(replace).collect()
}

/// Returns the pointer for a name such as `message.to`.
pub(crate) fn nested_pointer(name: &str) -> String {
    name.split('.')
        .fold(String::new(), |at, it| pointer::join(&at, it))
}

/// An argument of one action.
pub struct Argument<'a> {
    pub pointer: String,
    /// The alternatives for one value. They are unknown if the list is empty.
    schemas: Vec<&'a Value>,
}

impl<'a> Argument<'a> {
    /// Finds an argument such as `path` or `edits.oldText` in an action's input schema.
    pub fn find(root: &'a Value, name: &str) -> Option<Self> {
        let is_whole = field_names(root).contains(name);
        let names: Vec<&str> = if is_whole {
            vec![name]
        } else {
            name.split('.').collect()
        };
        let mut schemas = alternatives(root, root, 0);
        let mut at = String::new();
        for (depth, name) in names.into_iter().enumerate() {
            let items = list_items(root, &schemas);
            if !items.is_empty() {
                at.push_str("/*");
                schemas = items;
            }
            let fields: Vec<_> = schemas
                .iter()
                .filter_map(|it| it.get("properties"))
                .collect();
            let found = fields.iter().filter_map(|it| it.get(name));
            schemas = found.flat_map(|it| alternatives(root, it, 0)).collect();
            // A nested object without declared fields may have any.
            if schemas.is_empty() && (depth == 0 || !fields.is_empty()) {
                return None;
            }
            at = pointer::join(&at, name);
        }
        let items = list_items(root, &schemas);
        schemas.extend(items);
        Some(Self {
            pointer: at,
            schemas,
        })
    }

    /// Returns the argument that a condition suggests, if no known tool has it.
    pub(crate) fn assumed(name: &str, condition: &Condition) -> Self {
        static TEXT: LazyLock<Value> = LazyLock::new(|| json!({ "type": "string" }));
        let is_text = match condition {
            Condition::Values(values) => values.iter().all(|it| it.kind() == InputType::String),
            Condition::Tests(tests) => tests.min.is_none() && tests.max.is_none(),
        };
        Self {
            pointer: nested_pointer(name),
            schemas: Vec::from_iter(is_text.then(|| &*TEXT)),
        }
    }

    pub(crate) fn types(&self) -> BTreeSet<&str> {
        let all = self.schemas.iter().flat_map(|it| types(it));
        all.filter(|it| !["array", "null"].contains(it)).collect()
    }

    pub(crate) fn may_be(&self, kind: ValueType) -> bool {
        let types = self.types();
        let wanted: &[&str] = match kind {
            ValueType::Integer => &["integer", "number"],
            ValueType::Number => &["integer", "number", "string"],
            ValueType::Boolean => &["boolean"],
            ValueType::String
            | ValueType::Account
            | ValueType::Path
            | ValueType::Url
            | ValueType::Email
            | ValueType::Sql
            | ValueType::Command => &["string"],
        };
        types.is_empty() || wanted.iter().any(|it| types.contains(it))
    }

    pub fn is_path(&self) -> bool {
        meaning::may_name_path(&self.pointer) && self.types().iter().eq(&["string"])
    }

    pub(crate) fn is_sql(&self) -> bool {
        let description = self
            .schemas
            .iter()
            .find_map(|it| it.get("description")?.as_str());
        meaning::is_sql(&self.pointer, description.unwrap_or_default())
            && self.may_be(ValueType::Sql)
            && self.listed_values().is_none()
    }

    pub(crate) fn is_url(&self) -> bool {
        let has_format = |it: &&Value| {
            it.get("format")
                .is_some_and(|it| it == "uri" || it == "url")
        };
        meaning::names_url(&self.pointer) || self.schemas.iter().any(has_format)
    }

    /// Returns the values that the schema lists, if it accepts no others.
    pub(crate) fn listed_values(&self) -> Option<Vec<&Value>> {
        let scalars = self
            .schemas
            .iter()
            .filter(|it| types(it).iter().any(|it| !["array", "null"].contains(it)));
        let lists: Option<Vec<_>> = scalars.map(|it| it.get("enum")?.as_array()).collect();
        Some(lists?.into_iter().flatten().collect::<Vec<_>>()).filter(|it| !it.is_empty())
    }
}

/// Returns the names of an action's top-level arguments.
pub fn field_names(root: &Value) -> BTreeSet<&str> {
    let objects = alternatives(root, root, 0).into_iter();
    let fields = objects.filter_map(|it| it.get("properties")?.as_object());
    fields
        .flat_map(|it| it.keys().map(String::as_str))
        .collect()
}

/// Returns a schema, and those that it refers to or combines.
fn alternatives<'a>(root: &'a Value, schema: &'a Value, depth: usize) -> Vec<&'a Value> {
    let mut all = vec![schema];
    if depth < SCHEMA_DEPTH_MAX {
        let target = schema
            .get("$ref")
            .and_then(|it| root.pointer(it.as_str()?.strip_prefix('#')?));
        let branches = ["anyOf", "oneOf", "allOf"]
            .iter()
            .filter_map(|it| schema.get(it)?.as_array());
        all.extend(
            branches
                .flatten()
                .chain(target)
                .flat_map(|it| alternatives(root, it, depth + 1)),
        );
    }
    all
}

fn list_items<'a>(root: &'a Value, schemas: &[&'a Value]) -> Vec<&'a Value> {
    let items = schemas.iter().filter_map(|it| it.get("items"));
    items.flat_map(|it| alternatives(root, it, 0)).collect()
}
