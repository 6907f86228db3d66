//! Parses operation inputs into typed values, or reports all validation errors.

use std::{collections::BTreeMap, sync::LazyLock};

use axum::{extract::Query, http::Uri};
use compiler::{
    input::{DUPLICATE_MEMBER, invalid, pointer},
    schema::{
        self,
        findings::{INVALID_VALUE, finding, validate_document},
    },
};
use contracts::{
    problem::{Code, Problem},
    registry::{Operation, OperationName},
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// Validation of skill manifests, which have additional rules.
pub use skills::review;

/// Parses the input of an operation.
///
/// If parsing fails, the input is validated against the published schema so that all errors are reported, not only
/// the first. Inputs with nested documents are always validated, because the parser alone would accept an array in
/// place of an object.
pub fn parse<T: DeserializeOwned>(
    operation: &Operation,
    input: Map<String, Value>,
) -> Result<T, Problem> {
    // The most frequent operation has one nested document, which only channels send.
    let is_flat =
        operation.key == OperationName::IntentSubmit.entry().key && !input.contains_key("message");
    let input = Value::Object(input);
    if !is_flat && let Some(schema) = NESTED_INPUT_SCHEMAS.get(operation.key) {
        let findings = validate_document(schema, &input);
        if !findings.is_empty() {
            return Err(invalid(findings));
        }
    }
    serde_path_to_error::deserialize(&input).map_err(|error| {
        let schema = operation.input().to_value();
        let mut findings = validate_document(&schema, &input);
        let path = pointer(error.path());
        if findings.is_empty() {
            findings.push(finding(path, INVALID_VALUE, error.inner().to_string()));
        }
        invalid(findings)
    })
}

/// The schemas of inputs that contain nested objects of a named type.
static NESTED_INPUT_SCHEMAS: LazyLock<BTreeMap<&'static str, Value>> = LazyLock::new(|| {
    let holds_document = |schema: &Value| {
        let definitions = schema.get("$defs").and_then(Value::as_object);

        let mut definitions = definitions.into_iter().flat_map(Map::values);
        definitions.any(|definition| definition.get("properties").is_some())
    };
    let schemas = OperationName::ALL.map(|name| {
        let entry = name.entry();
        (entry.key, entry.input().to_value())
    });
    let with_documents = schemas
        .into_iter()
        .filter(|(_, schema)| holds_document(schema));
    with_documents.collect()
});

/// Reads an input from a query string, converting values to the types in the schema. A list is specified by
/// repeating the parameter or by separating values with commas.
pub fn from_query(operation: &Operation, uri: &Uri) -> Result<Map<String, Value>, Problem> {
    let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri)
        .map_err(|_| Problem::new(Code::InvalidInput, "malformed query string"))?;
    let schema = operation.input().to_value();
    let mut input: Map<String, Value> = Map::new();
    let mut duplicates = Vec::new();
    for (name, text) in pairs {
        let field_schema = schema.pointer("/properties").and_then(|all| all.get(&name));
        if field_schema.is_some_and(is_list) {
            let values = text.split(',').map(|value| value.trim().into());
            let field = input.entry(name).or_insert(Value::Array(Vec::new()));
            if let Value::Array(all) = field {
                all.extend(values);
            }
            continue;
        }
        let path = contracts::pointer::join("", &name);
        if input
            .insert(name, coerce_value(field_schema, text))
            .is_some()
        {
            duplicates.push(finding(
                path,
                DUPLICATE_MEMBER,
                "duplicate query parameter".to_owned(),
            ));
        }
    }
    if duplicates.is_empty() {
        Ok(input)
    } else {
        Err(invalid(duplicates))
    }
}

/// Returns `true` if the schema accepts a list of strings.
fn is_list(schema: &Value) -> bool {
    let choices = schema.get("anyOf").and_then(Value::as_array);
    schema::types(schema).contains(&"array")
        || choices.is_some_and(|choices| choices.iter().any(is_list))
}

fn coerce_value(schema: Option<&Value>, text: String) -> Value {
    let types = schema.map(schema::types).unwrap_or_default();
    let read: Option<Value> = if types.contains(&"integer") {
        text.parse::<u64>().ok().map(Value::from)
    } else if types.contains(&"boolean") {
        text.parse::<bool>().ok().map(Value::from)
    } else {
        None
    };
    // A value that cannot be converted stays a string and fails validation later.
    read.unwrap_or(Value::String(text))
}
