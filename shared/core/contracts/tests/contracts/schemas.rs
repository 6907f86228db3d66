//! The files under `schemas/` match the code.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    fs,
    path::{Path, PathBuf},
};

use apidocs::{asyncapi, capabilities, openapi};
use contracts::{
    event::EventName,
    registry::{OperationName, event_key, event_schema, examples},
};
use serde_json::{Map, Value};

const COMMAND: &str = "UPDATE_EXPECT=1 cargo test --test contracts";

#[test]
fn operation_schemas_match_the_committed_files() {
    let operations = OperationName::ALL.map(OperationName::entry);
    let inputs = operations.map(|it| (format!("{}.input", it.key), it.input().to_value()));
    let outputs = operations.map(|it| (format!("{}.output", it.key), it.output().to_value()));
    assert_committed("operations", inputs.into_iter().chain(outputs));
}

#[test]
fn event_schemas_match_the_committed_files() {
    let schemas = EventName::ALL.map(|event| (event_key(event), event_schema(event).to_value()));
    assert_committed("events", schemas);
}

#[test]
fn the_http_api_documents_match_the_committed_files() {
    let documents = [
        ("capabilities", capabilities::document()),
        ("openapi", openapi::document()),
    ];
    assert_committed("http", documents);
}

/// The responses to these examples are tested against a running system in the crate `system`.
#[test]
fn every_example_input_matches_its_schema() {
    for name in OperationName::ALL {
        let entry = name.entry();
        let example = Value::Object(examples::input(name));
        let schema = entry.input().to_value();
        let validator = jsonschema::validator_for(&schema).unwrap();
        let errors: Vec<_> = validator.iter_errors(&example).collect();
        assert!(errors.is_empty(), "{}: {errors:?}", entry.key);
    }
}

#[test]
fn the_asyncapi_document_matches_the_committed_file() {
    assert_committed("nats", [("asyncapi", asyncapi::document())]);
}

/// Two different definitions with the same name would collapse into one component of an API description.
#[test]
fn definition_names_are_unambiguous() {
    let mut defined: BTreeMap<String, Value> = BTreeMap::new();
    for schema in all_schemas() {
        let definitions = schema.get("$defs").and_then(Value::as_object);
        for (name, definition) in definitions.into_iter().flatten() {
            let known = defined.entry(name.clone()).or_insert(definition.clone());
            assert_eq!(known, definition, "`{name}`");
        }
    }
    assert!(defined.len() > 50, "{}", defined.len());
}

#[test]
fn every_reference_in_the_openapi_document_resolves() {
    let document = openapi::document();
    let references = references(&document);
    assert!(references.len() > 100, "{}", references.len());
    for reference in references {
        let pointer = reference.strip_prefix('#').expect(reference);
        assert!(document.pointer(pointer).is_some(), "{reference}");
    }
    let ids = document["paths"].as_object().unwrap().values();
    let ids: Vec<&str> = ids
        .flat_map(|methods| methods.as_object().unwrap().values())
        .map(|method| method["operationId"].as_str().unwrap())
        .collect();
    let distinct: BTreeSet<_> = ids.iter().collect();
    assert_eq!(distinct.len(), ids.len(), "{ids:?}");
}

/// Returns the schemas of all operations and events.
fn all_schemas() -> impl Iterator<Item = Value> {
    let operations = OperationName::ALL.map(OperationName::entry).into_iter();
    operations
        .flat_map(|operation| [operation.input(), operation.output()])
        .chain(EventName::ALL.map(event_schema))
        .map(schemars::Schema::to_value)
}

/// Returns every `$ref` in a document.
pub(super) fn references(document: &Value) -> Vec<&str> {
    fn walk<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
        match value {
            Value::Object(fields) => {
                for (name, field) in fields {
                    match field.as_str().filter(|_| name == "$ref") {
                        Some(text) => found.push(text),
                        None => walk(field, found),
                    }
                }
            }
            Value::Array(items) => items.iter().for_each(|item| walk(item, found)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    let mut found = Vec::new();
    walk(document, &mut found);
    found
}

#[test]
fn every_schema_is_valid_and_has_a_unique_id() {
    let mut ids = BTreeSet::new();
    for schema in all_schemas() {
        assert!(jsonschema::meta::is_valid(&schema), "{schema}");
        jsonschema::validator_for(&schema).unwrap();
        let id = schema["$id"].as_str().unwrap();
        assert!(ids.insert(id.to_owned()), "duplicate schema ID `{id}`");
    }
}

#[test]
fn fields_marked_as_personal_data_match_the_registry() {
    for operation in OperationName::ALL.map(OperationName::entry) {
        for (schema, listed) in [
            (operation.input(), operation.pii),
            (operation.output(), operation.output_pii),
        ] {
            let expected: BTreeSet<_> = listed.iter().map(ToString::to_string).collect();
            assert_eq!(marked(&schema.to_value()), expected, "{}", operation.key);
        }
    }
    let intent = event_schema(EventName::IntentReceived).to_value();
    let expected = ["text", "confirmation/prefix", "cloudEvent"].map(str::to_owned);
    assert_eq!(marked(&intent), BTreeSet::from(expected));
}

/// Returns the paths of the fields that a schema marks with `x-pii`.
fn marked(root: &Value) -> BTreeSet<String> {
    fn walk(root: &Value, schema: &Value, path: &[&str], found: &mut BTreeSet<String>) {
        if schema.get("x-pii") == Some(&Value::Bool(true)) {
            found.insert(path.join("/"));
        }
        if let Some(reference) = schema.get("$ref").and_then(Value::as_str) {
            let target = root.pointer(reference.strip_prefix('#').unwrap()).unwrap();
            walk(root, target, path, found);
        }
        for alternative in schema["anyOf"].as_array().into_iter().flatten() {
            walk(root, alternative, path, found);
        }
        if let Some(items) = schema.get("items") {
            walk(root, items, &[path, &["*"]].concat(), found);
        }
        if let Some(Value::Object(properties)) = schema.get("properties") {
            for (name, property) in properties {
                walk(root, property, &[path, &[name.as_str()]].concat(), found);
            }
        }
    }
    let mut found = BTreeSet::new();
    walk(root, root, &[], &mut found);
    found
}

/// Compares the files in a directory with the generated schemas, named without `.json`, or updates them.
#[track_caller]
fn assert_committed(folder: &str, schemas: impl IntoIterator<Item = (impl Display, Value)>) {
    let files: BTreeMap<String, Value> = schemas
        .into_iter()
        .map(|(name, schema)| (format!("{name}.json"), schema))
        .collect();
    #[expect(
        clippy::disallowed_methods,
        reason = "an environment variable enables update mode"
    )]
    let update = std::env::var("UPDATE_EXPECT").is_ok_and(|value| value == "1");
    let folder = PathBuf::from("../../../schemas").join(folder);
    let committed = committed(&folder);
    let mut differing = Vec::new();
    for (name, schema) in &files {
        let text = pretty(schema);
        if committed.get(name) != Some(&text) {
            differing.push(name.as_str());
            if update {
                fs::create_dir_all(&folder).unwrap();
                fs::write(folder.join(name), text).unwrap();
            }
        }
    }
    for name in committed.keys().filter(|name| !files.contains_key(*name)) {
        differing.push(name);
        if update {
            fs::remove_file(folder.join(name)).unwrap();
        }
    }
    assert!(
        update || differing.is_empty(),
        "outdated files: {differing:?} in {}; regenerate them with: {COMMAND}",
        folder.display()
    );
}

fn committed(folder: &Path) -> BTreeMap<String, String> {
    let Ok(entries) = fs::read_dir(folder) else {
        return BTreeMap::new();
    };
    entries
        .map(|entry| entry.unwrap().path())
        .map(|path: PathBuf| {
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            (name, fs::read_to_string(path).unwrap())
        })
        .collect()
}

/// Formats a schema with sorted keys, regardless of the features that `serde_json` was built with.
fn pretty(schema: &Value) -> String {
    fn sorted(value: &Value) -> Value {
        match value {
            Value::Object(fields) => {
                let fields: BTreeMap<_, _> = fields.iter().collect();
                let fields = fields.into_iter().map(|(key, item)| {
                    let mut item = sorted(item);
                    if let (true, Value::Array(names)) = (key == "required", &mut item) {
                        names.sort_by_key(Value::to_string);
                    }
                    (key.clone(), item)
                });
                Value::Object(fields.collect::<Map<_, _>>())
            }
            Value::Array(items) => items.iter().map(sorted).collect(),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
        }
    }
    format!("{:#}\n", sorted(schema))
}
