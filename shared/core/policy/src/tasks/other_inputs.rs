//! Inspects the inputs that select no target: whether the schema lists them, and whether they carry text.

use std::collections::BTreeMap;

use contracts::{pointer, truncate};
use domain::task::{
    targets::{SensitiveValue, Targets},
    values,
};
use serde_json::{Map, Value};

use crate::signals::is_reference;

/// The maximum number of schemas that are consulted for one value. References can form cycles.
const SCHEMAS_MAX: usize = 64;

/// The maximum length of the reported name of an input, which the agent chose.
const NAME_CHARS_MAX: usize = 40;

pub(super) fn inspect(values: Vec<SensitiveValue>, schema: &Value, inputs: &Value) -> Targets {
    let mut inspector = Inspector {
        root: schema,
        found: Targets {
            values,
            ..Targets::default()
        },
    };
    let schemas = inspector.expand([schema].into_iter());
    inspector.visit(inputs, "", &schemas);
    inspector.found
}

struct Inspector<'a> {
    root: &'a Value,
    found: Targets,
}

impl<'a> Inspector<'a> {
    /// Adds the schemas that these refer to or combine.
    fn expand(&self, schemas: impl Iterator<Item = &'a Value>) -> Vec<&'a Value> {
        let mut rest: Vec<_> = schemas.collect();
        let mut all = Vec::new();
        while all.len() < SCHEMAS_MAX
            && let Some(schema) = rest.pop()
        {
            let reference = schema.get("$ref").and_then(Value::as_str);
            rest.extend(reference.and_then(|it| self.root.pointer(it.strip_prefix('#')?)));
            for keyword in ["allOf", "anyOf", "oneOf"] {
                rest.extend(
                    schema
                        .get(keyword)
                        .and_then(Value::as_array)
                        .into_iter()
                        .flatten(),
                );
            }
            rest.extend(["then", "else"].iter().filter_map(|it| schema.get(it)));
            all.push(schema);
        }
        all
    }

    fn visit(&mut self, value: &Value, at: &str, schemas: &[&'a Value]) {
        match value {
            Value::Object(_) if is_reference(value) => self.found.has_content = true,
            Value::Object(fields) => self.visit_fields(fields, at, schemas),
            Value::Array(items) => {
                let schemas = self.expand(schemas.iter().filter_map(|it| it.get("items")));
                for (index, item) in items.iter().enumerate() {
                    self.visit(item, &format!("{at}/{index}"), &schemas);
                }
            }
            Value::String(text) => {
                let is_choice = schemas.iter().any(|schema| {
                    let choices = schema.get("enum").and_then(Value::as_array);
                    choices.is_some_and(|it| it.contains(value))
                });
                if !text.is_empty() && !is_choice && !self.has_target(at) {
                    self.found.has_content = true;
                    values::add_distinctive(text, &mut self.found.content);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn visit_fields(&mut self, fields: &Map<String, Value>, at: &str, schemas: &[&'a Value]) {
        let lists = || {
            schemas
                .iter()
                .filter_map(|it| it.get("properties")?.as_object())
        };
        let has_list = lists().any(|it| !it.is_empty());
        let stated = fields.iter().filter(|(_, it)| !it.is_null());
        for (name, field) in stated.collect::<BTreeMap<_, _>>() {
            let at = pointer::join(at, name);
            let own = self.expand(lists().filter_map(|it| it.get(name)));
            if own.is_empty() && !self.has_target(&at) {
                if has_list {
                    self.found.unlisted.get_or_insert_with(|| printable(&at));
                } else {
                    self.found.is_free_form = true;
                }
            }
            self.visit(field, &at, &own);
        }
    }

    /// Returns whether an input is a target, or contains one.
    fn has_target(&self, at: &str) -> bool {
        let targets = self.found.values.iter();
        targets
            .filter(|it| it.kind.base() != "links")
            .filter_map(|it| it.at.strip_prefix(at))
            .any(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

fn printable(pointer: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/_-".contains(c);
    truncate::chars(pointer, NAME_CHARS_MAX).replace(|c| !is_plain(c), "?")
}
