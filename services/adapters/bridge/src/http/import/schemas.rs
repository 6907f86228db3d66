//! Translates the input schemas of Swagger 2.0, OpenAPI 3.0 and 3.1 to self-contained JSON Schema 2020-12. Each
//! dialect is recognized by its syntax, because real documents mix them.
//!
//! A translated schema never rejects what the API accepts. A constraint that cannot be preserved is left for the
//! API to validate and is reported in a note.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque},
    rc::Rc,
};

use serde_json::{Map, Value, json};

use super::{
    constraints::{self, Patterns},
    document::Node,
};
use crate::proposal::{Size, truncate_text};

/// The maximum nesting depth of subschemas, not counting references. A manifest has at most 64 levels, and a
/// subschema takes up to four.
const DEPTH_MAX: usize = 22;

/// The size limits for one action's definitions: a third of the limits for a manifest.
const DEFINITIONS_VALUES_MAX: usize = 6_000;
const DEFINITIONS_BYTES_MAX: usize = 300_000;

/// The maximum number of schemas inspected to list the fields of one object.
const COMPOSED_MAX: usize = 256;

const SUBSCHEMAS: [&str; 9] = [
    "additionalProperties",
    "unevaluatedProperties",
    "unevaluatedItems",
    "propertyNames",
    "contains",
    "not",
    "if",
    "then",
    "else",
];

/// Translates each referenced schema once, however many operations use it.
#[derive(Default)]
pub struct Translator<'a> {
    /// Definition names, keyed by target and by whether binary strings are treated as files.
    names: HashMap<(usize, bool), String>,
    used_names: HashSet<String>,
    sources: HashMap<String, (Node<'a>, bool)>,
    definitions: HashMap<String, Result<Rc<Definition>, String>>,
    patterns: Patterns,
}

struct Definition {
    schema: Value,
    size: Size,
    dependencies: SchemaDependencies,
}

/// The definitions that translated schemas reference, and notes on the constraints they omit.
#[derive(Default)]
pub struct SchemaDependencies {
    references: BTreeSet<String>,
    pub notes: BTreeSet<String>,
}

#[derive(Clone, Copy)]
struct Context<'c> {
    has_files: bool,
    depth: usize,
    /// The read-only fields declared by the enclosing schema, if this schema is one of its `allOf`, `anyOf` or
    /// `oneOf` items.
    read_only: &'c [&'c str],
}

impl<'a> Translator<'a> {
    /// Translates a schema. With `has_files`, binary strings become file inputs.
    pub fn translate(
        &mut self,
        schema: Node<'a>,
        has_files: bool,
        dependencies: &mut SchemaDependencies,
    ) -> Result<Value, String> {
        let context = Context {
            has_files,
            depth: 0,
            read_only: &[],
        };
        self.schema(schema, context, dependencies)
    }

    /// Returns the referenced definitions in breadth-first order. Definitions that exceed the size limit are
    /// replaced with a schema that accepts any value.
    pub fn definitions(
        &mut self,
        dependencies: &mut SchemaDependencies,
    ) -> Result<Map<String, Value>, String> {
        let mut pending: VecDeque<String> = dependencies.references.iter().cloned().collect();
        let mut all = Map::new();
        let mut size = Size::default();
        while let Some(name) = pending.pop_front() {
            if all.contains_key(&name) {
                continue;
            }
            let definition = self.definition(&name)?;
            let total = size + definition.size;
            if total.values > DEFINITIONS_VALUES_MAX || total.bytes > DEFINITIONS_BYTES_MAX {
                let note =
                    "the input schema is too large, so some parts are validated only by the API";
                dependencies.notes.insert(note.to_owned());
                all.insert(name, json!({}));
                continue;
            }
            size = total;
            pending.extend(definition.dependencies.references.iter().cloned());
            dependencies
                .notes
                .extend(definition.dependencies.notes.iter().cloned());
            all.insert(name, definition.schema.clone());
        }
        Ok(all)
    }

    fn definition(&mut self, name: &str) -> Result<Rc<Definition>, String> {
        if let Some(known) = self.definitions.get(name) {
            return known.clone();
        }
        let source = self.sources.get(name).copied();
        let (source, has_files) = source.ok_or_else(|| format!("unknown schema `{name}`"))?;
        let mut needs = SchemaDependencies::default();
        let schema = self.translate(source, has_files, &mut needs);
        let definition = schema.map(|schema| {
            Rc::new(Definition {
                size: Size::of(&schema),
                schema,
                dependencies: needs,
            })
        });
        self.definitions.insert(name.to_owned(), definition.clone());
        definition
    }

    /// Returns the definition name for a reference. The name needs no escaping in a JSON pointer.
    fn name(&mut self, reference: &str, target: Node<'a>, has_files: bool) -> String {
        let name = self.names.entry((target.id(), has_files));
        let name = name.or_insert_with(|| {
            let fragment = reference.split_once('#').map(|(_, fragment)| fragment);
            let last = fragment.and_then(|it| it.rsplit('/').find(|token| !token.is_empty()));
            let last = last.unwrap_or_else(|| target.file_stem());
            let base = last.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "_");
            let mut name = base.clone();
            let mut number = 1;
            while !self.used_names.insert(name.clone()) {
                number += 1;
                name = format!("{base}_{number}");
            }
            self.sources.insert(name.clone(), (target, has_files));
            name
        });
        name.clone()
    }

    fn schema(
        &mut self,
        node: Node<'a>,
        context: Context<'_>,
        dependencies: &mut SchemaDependencies,
    ) -> Result<Value, String> {
        if node.value.is_boolean() {
            return Ok(node.value.clone());
        }
        if context.depth > DEPTH_MAX {
            let message = "the input schema is too deeply nested, so some parts are validated only by the API";
            dependencies.notes.insert(message.to_owned());
            return Ok(json!({}));
        }
        if context.has_files && is_binary(node) {
            return Ok(file(node.text("description")));
        }
        let mut schema = constraints::translate(node, &mut self.patterns, &mut dependencies.notes);
        if let Some(reference) = node.reference() {
            let name = self.name(reference, node.follow(reference)?, context.has_files);
            schema.insert("$ref".to_owned(), format!("#/$defs/{name}").into());
            dependencies.references.insert(name);
        }
        let mut read_only = context.read_only.to_vec();
        if node.get("required").is_some() || node.get("allOf").is_some() {
            let is_read_only = |it: &Node| it.is_true("readOnly");
            read_only.extend(fields(node).into_iter().filter_map(|(name, field)| {
                composed_schemas(field)
                    .iter()
                    .any(is_read_only)
                    .then_some(name)
            }));
        }
        // A required field that is read-only is required only in responses.
        let required = node.items("required").filter_map(|it| it.value.as_str());
        let required: BTreeSet<&str> = required.filter(|it| !read_only.contains(it)).collect();
        if !required.is_empty() {
            schema.insert("required".to_owned(), json!(required));
        }
        let composed_context = Context {
            depth: context.depth + 1,
            read_only: &read_only,
            ..context
        };
        self.compositions(node, composed_context, &mut schema, dependencies)?;
        let nested_context = Context {
            read_only: &[],
            ..composed_context
        };
        self.subschemas(node, nested_context, &mut schema, dependencies)?;
        Ok(with_null(node, schema))
    }

    fn compositions(
        &mut self,
        node: Node<'a>,
        context: Context<'_>,
        schema: &mut Map<String, Value>,
        dependencies: &mut SchemaDependencies,
    ) -> Result<(), String> {
        let mut all = self.list(node, "allOf", context, dependencies)?;
        // Treat `oneOf` as `anyOf`. Its alternatives often overlap, because the API distinguishes them by a
        // discriminator.
        for keyword in ["anyOf", "oneOf"] {
            let alternatives = self.list(node, keyword, context, dependencies)?;
            if alternatives.is_empty() {
                continue;
            }
            if schema.contains_key("anyOf") {
                all.push(json!({ "anyOf": alternatives }));
            } else {
                schema.insert("anyOf".to_owned(), alternatives.into());
            }
        }
        if !all.is_empty() {
            schema.insert("allOf".to_owned(), all.into());
        }
        Ok(())
    }

    fn subschemas(
        &mut self,
        node: Node<'a>,
        context: Context<'_>,
        schema: &mut Map<String, Value>,
        dependencies: &mut SchemaDependencies,
    ) -> Result<(), String> {
        let mut tuple = self.list(node, "prefixItems", context, dependencies)?;
        tuple.extend(self.list(node, "items", context, dependencies)?);
        if !tuple.is_empty() {
            schema.insert("prefixItems".to_owned(), tuple.into());
        }
        let is_old_tuple = node.get("items").is_some_and(|it| it.value.is_array());
        let rest = ["items", "additionalItems"].get(usize::from(is_old_tuple));
        let single = SUBSCHEMAS.iter().map(|keyword| (keyword, *keyword));
        for (from, to) in rest.map(|from| (from, "items")).into_iter().chain(single) {
            if let Some(subschema) = node.get(from) {
                schema.insert(
                    to.to_owned(),
                    self.schema(subschema, context, dependencies)?,
                );
            }
        }
        for (from, to) in [
            ("properties", "properties"),
            ("patternProperties", "patternProperties"),
            ("dependentSchemas", "dependentSchemas"),
            ("dependencies", "dependentSchemas"),
        ] {
            let mut named = Map::new();
            for (name, subschema) in node.section(from)?.into_iter().flat_map(Node::fields) {
                let subschema = match subschema.value {
                    fields if fields.is_array() => json!({ "required": fields }),
                    _ => self.schema(subschema, context, dependencies)?,
                };
                named.insert(name.to_owned(), subschema);
            }
            if !named.is_empty() {
                schema.insert(to.to_owned(), named.into());
            }
        }
        Ok(())
    }

    fn list(
        &mut self,
        node: Node<'a>,
        keyword: &str,
        context: Context<'_>,
        dependencies: &mut SchemaDependencies,
    ) -> Result<Vec<Value>, String> {
        let parts = node.items(keyword);
        parts
            .map(|it| self.schema(it, context, dependencies))
            .collect()
    }
}

/// Adds null to a schema that is marked as nullable.
pub fn with_null(node: Node<'_>, mut schema: Map<String, Value>) -> Value {
    if !node.is_true("nullable") && !node.is_true("x-nullable") {
        return schema.into();
    }
    let opaque = ["$ref", "allOf", "anyOf", "not", "const"];
    if opaque.iter().any(|keyword| schema.contains_key(*keyword)) {
        return json!({ "anyOf": [schema, { "type": "null" }] });
    }
    for (keyword, null) in [("type", json!("null")), ("enum", Value::Null)] {
        if let Some(allowed) = schema.get_mut(keyword) {
            let list = allowed.as_array().cloned();
            let mut list = list.unwrap_or_else(|| vec![allowed.take()]);
            if !list.contains(&null) {
                list.push(null);
            }
            *allowed = list.into();
        }
    }
    schema.into()
}

/// Returns a schema and the schemas that it references or is composed of.
pub fn composed_schemas(schema: Node<'_>) -> Vec<Node<'_>> {
    let mut found = vec![schema];
    let mut next = 0;
    while next < COMPOSED_MAX
        && let Some(node) = found.get(next).copied()
    {
        next += 1;
        let target = node.reference().and_then(|it| node.follow(it).ok());
        let parts = ["allOf", "anyOf", "oneOf"].into_iter();
        for part in target
            .into_iter()
            .chain(parts.flat_map(|it| node.items(it)))
        {
            if found.iter().all(|seen| seen.id() != part.id()) {
                found.push(part);
            }
        }
    }
    found
}

/// Returns the fields that an object may have.
pub fn fields(schema: Node<'_>) -> BTreeMap<&str, Node<'_>> {
    let parts = composed_schemas(schema).into_iter().rev();
    parts.flat_map(|part| part.entries("properties")).collect()
}

/// Returns whether a schema describes a file or a list of files.
pub fn is_file(schema: Node<'_>) -> bool {
    let parts = composed_schemas(schema);
    let items = parts.iter().filter_map(|part| part.get("items"));
    let mut all = parts
        .iter()
        .copied()
        .chain(items.flat_map(composed_schemas));
    all.any(is_binary)
}

/// Returns whether a schema declares no type and therefore accepts any JSON value.
pub fn is_untyped(schema: Node<'_>) -> bool {
    let is_typed = |part: &Node<'_>| {
        let keywords = ["type", "items", "prefixItems", "format"];
        keywords.into_iter().any(|it| part.get(it).is_some())
    };
    !composed_schemas(schema).iter().any(is_typed)
}

fn is_binary(schema: Node<'_>) -> bool {
    let encoding = schema.text("contentEncoding");
    let is_scalar = schema.text("type").is_none_or(|kind| kind == "string");
    schema.text("type") == Some("file")
        || (is_scalar && schema.text("format") == Some("binary"))
        || encoding == Some("binary")
        || (is_scalar && encoding.is_none() && schema.get("contentMediaType").is_some())
}

/// Standard base64, with optional padding and line breaks.
const BASE64: &str =
    r"^(?:(?:[A-Za-z0-9+/][\r\n]*){4})*(?:(?:[A-Za-z0-9+/][\r\n]*){2,3}={0,2}[\r\n]*)?$";

/// Returns the schema of a file input.
pub fn file(description: Option<&str>) -> Value {
    let usage = "Pass text as a string, or an object with either `text` or `base64`.";
    let description = description.map_or(usage.to_owned(), |it| {
        format!("{} {usage}", truncate_text(it.trim()))
    });
    let text = json!({ "type": "string" });
    json!({
        "description": description,
        "type": ["string", "object"],
        "properties": {
            "text": text,
            "base64": { "type": "string", "pattern": BASE64 },
            "filename": text,
            "contentType": text,
        },
        "additionalProperties": false,
        "if": { "required": ["base64"] },
        "then": { "properties": { "text": false } },
        "else": { "required": ["text"] },
    })
}
