//! The named schemas of an API description.

use std::collections::BTreeMap;

use contracts::registry::OperationName;
use schemars::Schema;
use serde_json::{Value, json};

const DEFINITIONS: &str = "#/$defs/";
const COMPONENTS: &str = "#/components/schemas/";

/// Schemas keyed by name. A definition shared by several schemas becomes one component.
#[derive(Default)]
pub(super) struct Components(BTreeMap<String, Value>);

impl Components {
    /// Adds a schema and returns a reference to it. Its definitions become components too.
    pub fn add(&mut self, name: &str, schema: Schema) -> Value {
        let schema = self.inline(schema);
        self.0.insert(name.to_owned(), schema);
        reference(name)
    }

    /// Returns the schema inline and adds its definitions as components.
    pub fn inline(&mut self, schema: Schema) -> Value {
        let mut schema = schema.to_value();
        if let Value::Object(fields) = &mut schema {
            for keyword in ["$id", "$schema", "title"] {
                fields.remove(keyword);
            }
            if let Some(Value::Object(definitions)) = fields.remove("$defs") {
                for (name, mut definition) in definitions {
                    rewrite_references(&mut definition);
                    self.0.insert(name, definition);
                }
            }
        }
        rewrite_references(&mut schema);
        schema
    }

    pub fn define(&mut self, name: &str, schema: Value) {
        self.0.insert(name.to_owned(), schema);
    }

    pub fn into_schemas(self) -> BTreeMap<String, Value> {
        self.0
    }

    /// Returns a reference to an operation's input schema without the fields that are path parameters.
    pub fn input_without_path_parameters(
        &mut self,
        operation: OperationName,
        in_path: &[&str],
    ) -> Value {
        let name = component_name(operation, "Input");
        if in_path.is_empty() {
            return reference(&name);
        }
        let mut schema = self.0.get(&name).cloned().unwrap_or_default();
        if let Some(Value::Object(properties)) = schema.get_mut("properties") {
            properties.retain(|field, _| !in_path.contains(&field.as_str()));
        }
        if let Some(Value::Array(required)) = schema.get_mut("required") {
            required.retain(|it| it.as_str().is_none_or(|it| !in_path.contains(&it)));
        }
        let name = component_name(operation, "Body");
        self.0.insert(name.clone(), schema);
        reference(&name)
    }
}

pub(super) fn reference(name: &str) -> Value {
    json!({ "$ref": format!("{COMPONENTS}{name}") })
}

/// Returns an object with one more field.
pub(super) fn with_field(mut object: Value, name: &str, value: impl Into<Value>) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.insert(name.to_owned(), value.into());
    }
    object
}

pub(super) fn rewrite_references(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                if name == "$ref"
                    && let Some(reference) = field.as_str()
                    && let Some(definition) = reference.strip_prefix(DEFINITIONS)
                {
                    *field = format!("{COMPONENTS}{definition}").into();
                } else {
                    rewrite_references(field);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(rewrite_references),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Returns the name of an operation's component, such as `IntentSubmitInput`.
pub(super) fn component_name(operation: OperationName, side: &str) -> String {
    pascal_case(operation.short_name()) + side
}

/// Turns `intent.submit` into `IntentSubmit`.
pub(super) fn pascal_case(dotted: &str) -> String {
    let mut name = String::new();
    for part in dotted.split('.') {
        let mut letters = part.chars();
        name.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        name.extend(letters);
    }
    name
}
