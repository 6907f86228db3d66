//! Compares the registry and the generated schemas with the reference contract, field by field.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    event::EventName,
    registry::{
        CAPABILITIES, Kind, Operation, OperationName, Section, UNIMPLEMENTED, event_key,
        event_schema,
    },
};
use serde_json::Value;
use testkit::reference::{Type, reference};

fn served() -> impl Iterator<Item = &'static Operation> {
    OperationName::ALL
        .into_iter()
        .map(OperationName::entry)
        .filter(|operation| operation.section == Section::Reference)
}

#[test]
fn the_fixture_is_complete() {
    let reference = reference();
    assert_eq!(reference.operations.len(), 20);
    assert_eq!(reference.not_served.len(), 3);
    assert_eq!(reference.events.len(), 10);
    assert_eq!(reference.capabilities.len(), 5);
}

#[test]
fn every_baseline_operation_is_served_and_the_rest_are_recognized() {
    let reference = reference();
    let keys: BTreeSet<_> = served().map(|operation| operation.key).collect();
    let expected: BTreeSet<_> = reference.operations.keys().map(String::as_str).collect();
    assert_eq!(keys, expected);

    let known: BTreeSet<_> = UNIMPLEMENTED
        .iter()
        .map(|row| format!("{} {} {}", row.kind.as_str(), row.key, row.version))
        .collect();
    assert_eq!(known, reference.not_served);
}

#[test]
fn operation_metadata_matches_the_reference() {
    let reference = reference();
    for operation in served() {
        let expected = &reference.operations[operation.key];
        let key = operation.key;
        assert_eq!(
            expected.head,
            [operation.kind.as_str(), key, operation.version]
        );
        let capability = format!("{} 1.0.0", operation.capability.unwrap());
        assert_eq!(expected.all("capability"), [capability], "{key}");
        // Fields that this implementation adds may contain personal data too.
        let pii = expected.all("pii");
        let mut pii = pii.iter().flat_map(|text| text.split(", "));
        assert!(pii.all(|path| operation.pii.contains(&path)), "{key}");
        assert_eq!(
            operation.idempotent,
            !expected.all("idempotent").is_empty(),
            "{key}"
        );
        assert_eq!(operation.idempotent, operation.kind == Kind::Query, "{key}");

        let errors: BTreeSet<_> = operation
            .errors
            .iter()
            .map(|code| format!("{code} {}", code.http()))
            .collect();
        for error in expected.all("error") {
            assert!(errors.contains(error), "{key} lacks the error {error}");
        }
        let emits: BTreeSet<_> = operation.emits.iter().copied().map(event_key).collect();
        for event in expected.all("emits") {
            assert!(emits.contains(event), "{key} does not emit {event}");
        }
    }
}

#[test]
fn an_operation_has_the_fields_of_the_reference() {
    let reference = reference();
    let mut errors = Vec::new();
    for operation in served() {
        let expected = &reference.operations[operation.key];
        for (side, schema) in [("input", operation.input()), ("output", operation.output())] {
            let schema = schema.to_value();
            let at = format!("{} {side}", operation.key);
            errors.extend(mismatches(
                &schema,
                &expected.fields(side),
                &at,
                side == "input",
            ));
        }
    }
    assert!(errors.is_empty(), "{errors:#?}");
}

#[test]
fn an_event_has_the_fields_of_the_reference() {
    let reference = reference();
    let ours: BTreeSet<_> = EventName::ALL
        .into_iter()
        .filter(|event| event.section() == Section::Reference)
        .map(event_key)
        .collect();
    assert_eq!(ours, reference.events.keys().cloned().collect());

    let mut errors = Vec::new();
    for event in EventName::ALL {
        let Some(expected) = reference.events.get(&event_key(event)) else {
            continue;
        };
        assert_eq!(expected.head[2], "1.0.0");
        let schema = event_schema(event).to_value();
        let fields = expected.fields("payload");
        errors.extend(mismatches(&schema, &fields, &event_key(event), false));
    }
    assert!(errors.is_empty(), "{errors:#?}");
}

#[test]
fn events_always_contain_the_fields_that_the_reference_requires() {
    let reference = reference();
    for event in EventName::ALL {
        let Some(expected) = reference.events.get(&event_key(event)) else {
            continue;
        };
        // The schema of the Rust type, before it is adapted for publication. Fields that the type requires are
        // always written.
        let schema = event.schema().to_value();
        let always = required(&schema);
        for (name, field) in expected.fields("payload") {
            assert!(
                !field.required || always.contains(name.as_str()),
                "{event}: {name}"
            );
        }
    }
}

#[test]
fn capabilities_match_the_reference() {
    let reference = reference();
    assert_eq!(CAPABILITIES.len(), reference.capabilities.len());
    for capability in &CAPABILITIES {
        let expected = &reference.capabilities[capability.key];
        assert_eq!(expected.head[2..], [capability.version, capability.kind]);
        let requires: Vec<_> = capability
            .requires
            .iter()
            .map(|row| format!("{} {}: {}", row.key, row.version, row.reason))
            .collect();
        assert_eq!(expected.all("requires"), requires);
        let provides: Vec<_> = capability
            .provides
            .iter()
            .map(|row| format!("{} {} {}", row.surface.as_str(), row.key, row.version))
            .collect();
        assert_eq!(expected.all("provides"), provides);
    }
}

/// Compares a generated schema with the reference contract, collecting all mismatches instead of stopping at the
/// first. A `closed` schema must reject unknown fields.
fn mismatches(root: &Value, expected: &Fields, at: &str, closed: bool) -> Vec<String> {
    let mut comparison = Comparison {
        root,
        models: reference().models,
        closed,
        errors: Vec::new(),
    };
    comparison.model(root, expected, at);
    comparison.errors
}

type Fields = BTreeMap<String, Type>;

struct Comparison<'a> {
    root: &'a Value,
    models: BTreeMap<String, Fields>,
    closed: bool,
    errors: Vec<String>,
}

impl Comparison<'_> {
    fn model(&mut self, schema: &Value, expected: &Fields, at: &str) {
        if self.closed && schema.get("additionalProperties") != Some(&Value::Bool(false)) {
            self.errors.push(format!("{at}: accepts unknown fields"));
        }
        let required = required(schema);
        let wanted: BTreeSet<_> = expected
            .iter()
            .filter(|(_, field)| field.required)
            .map(|(name, _)| name.as_str())
            .collect();
        if required != wanted {
            self.errors
                .push(format!("{at}: requires {required:?}, not {wanted:?}"));
        }
        for (name, field) in expected {
            let at = format!("{at}.{name}");
            match schema.pointer(&format!("/properties/{name}")) {
                Some(property) => self.field(property, field, &at),
                None => self.errors.push(format!("{at}: missing")),
            }
        }
    }

    fn field(&mut self, schema: &Value, expected: &Type, at: &str) {
        let (mut schema, null) = self.resolve(schema);
        if null && expected.required {
            self.errors.push(format!("{at}: may be null"));
        }
        if expected.list {
            if types(&schema) != ["array"] {
                self.errors.push(format!("{at}: not a list"));
                return;
            }
            schema = self.resolve(&schema["items"]).0;
        }
        let types = types(&schema);
        let model = self.models.get(&expected.name).cloned();
        let matches = match expected.name.as_str() {
            "ID" | "String" => {
                types == ["string"] && schema.get("format") != Some(&"date-time".into())
            }
            "DateTime" => types == ["string"] && schema["format"] == "date-time",
            "Int" => types == ["integer"],
            "Boolean" => types == ["boolean"],
            "JSONObject" => types == ["object"] && schema["additionalProperties"] == true,
            _ => types == ["object"] && model.is_some(),
        };
        if !matches {
            self.errors
                .push(format!("{at}: not {}: {schema}", expected.name));
        }
        if let Some(fields) = model {
            self.model(&schema, &fields, at);
        }
    }

    /// Resolves references and removes `null` from the alternatives.
    fn resolve(&self, schema: &Value) -> (Value, bool) {
        let mut schema = schema.clone();
        let mut null = false;
        loop {
            if let Some(reference) = schema.get("$ref").and_then(Value::as_str) {
                let pointer = reference.strip_prefix('#').unwrap();
                schema = self.root.pointer(pointer).unwrap().clone();
            } else if let Some(any) = schema.get("anyOf").and_then(Value::as_array) {
                let (nulls, others): (Vec<_>, Vec<_>) =
                    any.iter().cloned().partition(|one| one["type"] == "null");
                null |= !nulls.is_empty();
                let [one] = others.as_slice() else {
                    return (schema, null);
                };
                schema = one.clone();
            } else {
                if let Some(names) = schema.get_mut("type").and_then(Value::as_array_mut) {
                    let before = names.len();
                    names.retain(|name| name != "null");
                    null |= names.len() < before;
                }
                return (schema, null);
            }
        }
    }
}

fn required(schema: &Value) -> BTreeSet<&str> {
    let names = schema["required"].as_array().into_iter().flatten();
    names.map(|name| name.as_str().unwrap()).collect()
}

/// Returns the distinct JSON types that a schema allows.
fn types(schema: &Value) -> Vec<String> {
    let mut found = BTreeSet::new();
    match schema.get("type") {
        Some(Value::String(name)) => {
            found.insert(name.clone());
        }
        Some(Value::Array(names)) => {
            found.extend(names.iter().map(|name| name.as_str().unwrap().to_owned()));
        }
        _ => {}
    }
    if let Some(alternatives) = schema.get("oneOf").and_then(Value::as_array) {
        found.extend(alternatives.iter().flat_map(types));
    }
    found.into_iter().collect()
}
