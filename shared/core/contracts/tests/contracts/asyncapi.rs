//! The `AsyncAPI` document is complete and consistent.

use std::{collections::BTreeSet, sync::LazyLock};

use apidocs::{asyncapi, openapi};
use contracts::{
    event::EventName,
    ids::ExecutionId,
    problem::Code,
    registry::{OperationName, event_key, event_schema},
    subject::{Shard, Subject},
};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::schemas::references;

static DOCUMENT: LazyLock<Value> = LazyLock::new(asyncapi::document);

fn part(path: &str) -> &'static Map<String, Value> {
    let found = DOCUMENT.pointer(path).and_then(Value::as_object);
    found.expect(path)
}

fn target(reference: &Value) -> &'static Value {
    let reference = reference["$ref"].as_str().unwrap();
    DOCUMENT.pointer(&reference[1..]).expect(reference)
}

#[test]
fn every_reference_resolves() {
    let references = references(&DOCUMENT);
    assert!(references.len() > 500, "{}", references.len());
    for reference in &references {
        let pointer = reference.strip_prefix('#').expect(reference);
        assert!(DOCUMENT.pointer(pointer).is_some(), "{reference}");
    }
    // Every component is referenced.
    let referred: BTreeSet<&str> = references.into_iter().collect();
    for section in ["schemas", "messages", "parameters", "securitySchemes"] {
        for name in part(&format!("/components/{section}")).keys() {
            let reference = format!("#/components/{section}/{name}");
            assert!(referred.contains(reference.as_str()), "{reference}");
        }
    }
}

/// `AsyncAPI` ignores the sibling fields of a reference.
#[test]
fn references_have_no_sibling_fields() {
    fn walk(value: &Value) {
        match value {
            Value::Object(fields) => {
                let is_reference = fields.get("$ref").is_some_and(Value::is_string);
                assert!(!is_reference || fields.len() == 1, "{value}");
                fields.values().for_each(walk);
            }
            Value::Array(items) => items.iter().for_each(walk),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    walk(&DOCUMENT);
}

#[test]
fn every_event_has_a_receive_operation() {
    for event in EventName::ALL {
        let name = format!("event.{event}");
        let operation = &part("/operations")[&name];
        assert_eq!(operation["action"], "receive", "{name}");
        let message = target(target(&operation["messages"][0]));
        assert_eq!(message["name"], event_key(event));
        assert_eq!(message["contentType"], "application/msgpack");
        assert_eq!(
            message["headers"]["allOf"][1]["properties"]["ce-type"]["const"],
            event_key(event)
        );
        assert_is(target(&message["payload"]), &event_schema(event).to_value());
        assert!(part("/channels/log/messages").contains_key(&name));

        // The channel's address is a valid subject for this event.
        let id = ExecutionId::of(Uuid::nil()).to_string();
        let address = target(&operation["channel"])["address"].as_str().unwrap();
        let stored: Subject = address
            .replacen("events.", "controlPlane.", 1)
            .replace("{workspace}", "demo")
            .replace("{shard}", &Shard::of(&id).to_string())
            .replace("{executionId}", &id)
            .replace("{id}", &id)
            .replace("{version}", "7")
            .parse()
            .expect(address);
        assert_eq!((stored.event, stored.version), (event, 7));
    }
}

#[test]
fn every_operation_has_a_request_a_response_and_an_error_response() {
    for operation in OperationName::ALL {
        let (entry, short) = (operation.entry(), operation.short_name());
        let described = &part("/operations")[&format!("operation.{short}")];
        assert_eq!(described["action"], "send", "{short}");
        assert_eq!(described["x-grant"], entry.grant.as_str());
        assert_eq!(
            target(&described["channel"])["address"],
            format!("cp.api.{{workspace}}.{{principal}}.{short}")
        );
        let request = target(target(&described["messages"][0]));
        assert_is(target(&request["payload"]), &entry.input().to_value());
        let reply = &described["reply"];
        assert_eq!(target(&reply["channel"])["address"], Value::Null);
        let [response, error] = reply["messages"].as_array().unwrap().as_slice() else {
            panic!("{short}: {reply}");
        };
        let response = target(target(response));
        assert_is(target(&response["payload"]), &entry.output().to_value());
        let error = target(target(error));
        assert_eq!(error["contentType"], "application/problem+json");
        let statuses = error["headers"]["properties"]["Cp-Status"]["enum"].clone();
        let statuses: BTreeSet<String> = serde_json::from_value(statuses).unwrap();
        for code in entry.all_errors() {
            if code == Code::MethodNotAllowed {
                continue;
            }
            assert!(statuses.contains(&code.http().to_string()), "{code}");
            let codes = described["x-errors"].as_array().unwrap();
            assert!(codes.contains(&json!(code.to_string())), "{code}");
        }
    }
}

/// Names are unique, so no entry has overwritten another.
#[test]
fn ids_are_unique() {
    let (events, operations) = (EventName::ALL.len(), OperationName::ALL.len());
    // Outcomes, three views, single executions, and the views' error.
    let received = 1 + 3 + 1 + 1;
    // The other two are the inbox and the skill call.
    assert_eq!(
        part("/operations").len(),
        events + operations + received + 2
    );
    // The other five are the log, the two kinds of replies, the inbox and the skill call.
    assert_eq!(part("/channels").len(), events + operations + received + 5);
    // Requests and responses, the error response, the inbox's two modes, and a skill call with its four replies.
    let messages = part("/components/messages");
    assert_eq!(
        messages.len(),
        events + 2 * operations + received + 1 + 2 + 5
    );
    let names = messages.values().map(|it| it["name"].as_str().unwrap());
    assert_eq!(names.collect::<BTreeSet<_>>().len(), messages.len());
    let addresses = part("/channels").values();
    let addresses: Vec<&str> = addresses.filter_map(|it| it["address"].as_str()).collect();
    let distinct: BTreeSet<_> = addresses.iter().collect();
    assert_eq!(distinct.len(), addresses.len());
}

#[test]
fn each_token_in_braces_is_a_parameter() {
    for (name, channel) in part("/channels") {
        let address = channel["address"].as_str().unwrap_or_default();
        let tokens: BTreeSet<&str> = address
            .split('.')
            .filter_map(|token| token.strip_prefix('{')?.strip_suffix('}'))
            .collect();
        let given = channel.get("parameters").and_then(Value::as_object);
        let given: BTreeSet<&str> = given
            .into_iter()
            .flat_map(|parameters| parameters.keys().map(String::as_str))
            .collect();
        assert_eq!(tokens, given, "{name}");
        assert_eq!(address.matches('{').count(), tokens.len(), "{name}");
    }
    for (name, parameter) in part("/components/parameters") {
        let Some(schema) = parameter.get("x-schema") else {
            assert!(parameter["enum"].is_array(), "{name}");
            continue;
        };
        let schema = jsonschema::options()
            .should_validate_formats(true)
            .build(schema)
            .unwrap();
        let examples = parameter["examples"].as_array().unwrap();
        assert!(examples.iter().all(|it| schema.is_valid(it)), "{name}");
        assert!(!schema.is_valid(&json!("a.b")), "{name}");
    }
}

#[test]
fn schemas_shared_with_the_http_api_are_identical() {
    let over_http = openapi::document();
    let mut shared = 0;
    for (name, schema) in part("/components/schemas") {
        if let Some(other) = over_http["components"]["schemas"].get(name) {
            assert_is(schema, other);
            shared += 1;
        }
    }
    assert!(shared > 80, "{shared}");
}

#[test]
fn the_skill_call_and_its_valid_replies_are_documented() {
    let call = &part("/operations")["skill.call"];
    assert_eq!(call["action"], "receive");
    assert_eq!(
        target(&call["channel"])["address"],
        "cp.skill.{workspace}.{name}"
    );
    let responses = call["reply"]["messages"].as_array().unwrap().iter();
    let responses = responses.map(|it| target(&target(target(it))["payload"]));
    let responses: Vec<_> = responses
        .map(|schema| jsonschema::validator_for(schema).unwrap())
        .collect();
    let matching = |response: &Value| responses.iter().filter(|it| it.is_valid(response)).count();
    for response in [
        json!({ "output": { "any": ["thing"] } }),
        json!({ "output": null }),
        json!({ "error": { "code": "CARD_DECLINED" } }),
        json!({ "error": { "code": "BUSY", "message": "later", "retryable": true } }),
        json!({ "inProgress": true }),
        json!({ "accepted": {} }),
        json!({ "accepted": { "expiresAfterMs": 60_000 } }),
    ] {
        assert_eq!(matching(&response), 1, "{response}");
    }
    for response in [
        json!({}),
        json!({ "output": 1, "error": { "code": "X" } }),
        json!({ "error": { "message": "no code" } }),
        json!({ "inProgress": false }),
        json!({ "accepted": { "expiresAfterMs": -1 } }),
        json!({ "done": true }),
    ] {
        assert_eq!(matching(&response), 0, "{response}");
    }
}

/// Asserts that a component equals a schema, ignoring the fields that components omit and the form of references.
#[track_caller]
fn assert_is(component: &Value, schema: &Value) {
    assert_eq!(plain(component), plain(schema));
}

fn plain(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut plain_fields: Map<String, Value> = fields
                .iter()
                .filter(|(name, _)| !matches!(name.as_str(), "$id" | "$schema" | "$defs"))
                .map(|(name, field)| (name.clone(), plain(field)))
                .collect();
            // The title of a schema is its key.
            if plain_fields.get("title").is_some_and(Value::is_string) {
                plain_fields.remove("title");
            }
            if let Some(Value::String(reference)) = fields.get("$ref") {
                let name = reference.rsplit('/').next().unwrap();
                plain_fields.remove("$ref");
                if plain_fields.is_empty() {
                    plain_fields.insert("of".to_owned(), name.into());
                } else {
                    let alone = json!([{ "of": name }]);
                    plain_fields.insert("allOf".to_owned(), alone);
                }
            }
            Value::Object(plain_fields)
        }
        Value::Array(items) => items.iter().map(plain).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
