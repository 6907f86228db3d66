//! Validates responses and stored events against the schemas in `schemas/` and the fields of the reference
//! contract. A field that the schemas do not define is also an error.

use std::{
    collections::BTreeMap,
    fs,
    sync::{LazyLock, OnceLock},
};

use contracts::{
    envelope::{Attributes, Headers},
    event::EventName,
    registry::{OperationName, Section, event_key},
};
use journal::stored::Raw;
use jsonschema::Validator;
use serde_json::{Value, json};
use testkit::reference::{Reference, Type, reference};

static REFERENCE: LazyLock<Reference> = LazyLock::new(reference);

/// Returns the validator of an operation's output. It is built on first use, because most tests need only a few.
fn answer_validator(operation: OperationName) -> &'static Validator {
    static VALIDATORS: LazyLock<BTreeMap<OperationName, OnceLock<Validator>>> =
        LazyLock::new(|| {
            OperationName::ALL
                .map(|name| (name, OnceLock::new()))
                .into()
        });
    let file = format!("operations/{}.output.json", operation.entry().key);
    VALIDATORS[&operation].get_or_init(|| closed(published(&file)))
}

/// Returns the validator of an event's payload, which is also built on first use.
fn event_validator(event: EventName) -> &'static Validator {
    static VALIDATORS: LazyLock<BTreeMap<EventName, OnceLock<Validator>>> =
        LazyLock::new(|| EventName::ALL.map(|name| (name, OnceLock::new())).into());
    let file = format!("events/{}.json", event_key(event));
    VALIDATORS[&event].get_or_init(|| closed(published(&file)))
}

static PROBLEM: LazyLock<Validator> = LazyLock::new(|| {
    let mut document = published("http/openapi.json");
    let components = document["components"].take();
    closed(json!({ "$ref": "#/components/schemas/Problem", "components": components }))
});

static HEADERS: LazyLock<Validator> = LazyLock::new(|| {
    let mut document = published("nats/asyncapi.json");
    closed(document["components"]["schemas"]["EventHeaders"].take())
});

/// Reads a committed schema.
fn published(file: &str) -> Value {
    let schemas = testkit::repository_path("schemas");
    let text = fs::read_to_string(schemas.join(file));
    serde_json::from_str(&text.unwrap_or_else(|error| panic!("{file}: {error}"))).unwrap()
}

/// Builds a validator that rejects unknown fields. The published schemas allow them so that fields can be added
/// later.
fn closed(mut schema: Value) -> Validator {
    close(&mut schema);
    jsonschema::options()
        .should_validate_formats(true)
        .build(&schema)
        .unwrap()
}

fn close(schema: &mut Value) {
    match schema {
        Value::Object(members) => {
            // An object schema has both `type` and `properties`. Without `type`, `properties` is a field name.
            let is_model = members.get("properties").is_some_and(Value::is_object)
                && members.contains_key("type");
            if is_model && !members.contains_key("additionalProperties") {
                members.insert("additionalProperties".to_owned(), Value::Bool(false));
            }
            members.values_mut().for_each(close);
        }
        Value::Array(items) => items.iter_mut().for_each(close),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Returns the path of each field that is unknown, missing, or does not match the published schema, with the reason.
pub fn answer_errors(operation: OperationName, answer: &Value) -> Vec<String> {
    let entry = operation.entry();
    let mut faults = faults(answer_validator(operation), answer);
    if entry.section == Section::Reference {
        let fields = REFERENCE.operations[entry.key].fields("output");
        model(answer, &fields, "", &mut faults);
    }
    faults
}

/// Panics if a response has any [`answer_errors`].
#[track_caller]
pub fn check_answer(operation: OperationName, answer: &Value) {
    let faults = answer_errors(operation, answer);
    assert!(
        faults.is_empty(),
        "the response to `{}` does not match the published schema: {faults:#?}\n{answer:#}",
        operation.entry().key
    );
}

/// Validates a problem response, like [`check_answer`].
#[track_caller]
pub fn check_problem(problem: &Value) {
    let faults = faults(&PROBLEM, problem);
    assert!(
        faults.is_empty(),
        "the problem does not match the published schema: {faults:#?}\n{problem:#}"
    );
}

/// Validates a stored event and its headers, like [`check_answer`], and returns the event name.
#[track_caller]
pub fn check_event(raw: &Raw) -> EventName {
    let headers = Headers::from_wire(raw.headers.iter().map(|(name, value)| (name, value)));
    let headers = headers.unwrap_or_else(|error| panic!("{}: {error}", raw.subject));
    let fields: Value = headers
        .iter()
        .map(|(name, value)| (name.to_owned(), json!(value)))
        .collect();
    let found = faults(&HEADERS, &fields);
    assert!(
        found.is_empty(),
        "the headers of `{}` do not match the published schema: {found:#?}\n{fields:#}",
        raw.subject
    );
    let attributes = Attributes::from_headers(&headers);
    let attributes = attributes.unwrap_or_else(|error| panic!("{}: {error}", raw.subject));
    let event = attributes.event;
    assert_eq!(headers.get("ce-type"), Some(event_key(event).as_str()));
    assert!(
        raw.subject.ends_with(&format!(".{event}")),
        "{}: {event}",
        raw.subject
    );
    let is_first = raw.subject.ends_with(&format!(".1.{event}"));
    assert_eq!(attributes.prev_hash.is_none(), is_first, "{}", raw.subject);
    let payload: Value = rmp_serde::from_slice(&raw.payload).unwrap();
    let mut faults = faults(event_validator(event), &payload);
    if event.section() == Section::Reference {
        let fields = REFERENCE.events[&event_key(event)].fields("payload");
        model(&payload, &fields, "", &mut faults);
    }
    assert!(
        faults.is_empty(),
        "`{event}` does not match the published schema: {faults:#?}\n{payload:#}"
    );
    event
}

fn faults(validator: &Validator, value: &Value) -> Vec<String> {
    let errors = validator.iter_errors(value);
    errors
        .map(|error| format!("{}: {error}", error.instance_path()))
        .collect()
}

/// Checks that the fields required by the reference are present and that every field has the right type.
fn model(value: &Value, fields: &BTreeMap<String, Type>, at: &str, faults: &mut Vec<String>) {
    let Some(members) = value.as_object() else {
        faults.push(format!("{at}: expected an object"));
        return;
    };
    for (name, field) in fields {
        let at = format!("{at}/{name}");
        match members.get(name) {
            None if field.required => faults.push(format!("{at}: required by the reference")),
            None => {}
            Some(Value::Array(items)) if field.list => {
                for (index, item) in items.iter().enumerate() {
                    of_type(item, &field.name, &format!("{at}/{index}"), faults);
                }
            }
            Some(_) if field.list => faults.push(format!("{at}: expected a list")),
            Some(value) => of_type(value, &field.name, &at, faults),
        }
    }
}

fn of_type(value: &Value, name: &str, at: &str, faults: &mut Vec<String>) {
    let fits = match name {
        "ID" | "String" => value.is_string(),
        "DateTime" => value.as_str().is_some_and(|text| {
            let parsed: Result<contracts::time::Timestamp, _> = text.parse();
            parsed.is_ok()
        }),
        "Int" => value.is_u64(),
        "Boolean" => value.is_boolean(),
        "JSONObject" => value.is_object(),
        _ => {
            let Some(fields) = REFERENCE.models.get(name) else {
                panic!("the reference has no model `{name}`");
            };
            model(value, fields, at, faults);
            return;
        }
    };
    if !fits {
        faults.push(format!("{at}: expected {name}, found {value}"));
    }
}
