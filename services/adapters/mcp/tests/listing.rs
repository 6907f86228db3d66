//! Names and schemas of tools, as agents see them.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

use mcp::{
    catalogue::{extract_skill, qualify_name},
    schema,
};
use serde_json::{Value, json};

#[test]
fn each_action_has_a_unique_tool_name_that_maps_back_to_its_skill() {
    let long = "a".repeat(70);
    let mut names = Vec::new();
    for (skill, name) in [
        ("support.refunds", "refund"),
        ("support_refunds", "refund"),
        ("support..refunds", "refund"),
        ("support", "refunds__refund"),
        ("support", "_refunds"),
        ("support", "read.file"),
        ("support", "read_file"),
        (long.as_str(), "refund"),
        ("büro", "refund"),
    ] {
        let tool = qualify_name(&skill.parse().unwrap(), name);
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-');
        assert!(tool.len() <= 64 && tool.bytes().all(allowed), "{tool}");
        let led = extract_skill(&tool);
        assert!(led.is_none_or(|led| led.as_str() == skill), "{tool}");
        names.push(tool);
    }
    assert_eq!(names.first().unwrap(), "support_refunds__refund");
    names.sort();
    let all = names.len();
    names.dedup();
    assert_eq!(names.len(), all, "{names:?}");
}

fn input(original: &Value) -> Value {
    schema::input(original).into()
}

#[test]
fn an_ordinary_schema_is_listed_unchanged() {
    let ordinary = json!({
        "type": "object", "required": ["id"], "additionalProperties": false,
        "properties": { "id": { "anyOf": [{ "$ref": "#/$defs/id" }, { "type": "null" }] } },
        "$defs": { "id": { "type": "string", "pattern": r"^(?:\d+|[a-z\-]\.)$" } },
    });
    assert_eq!(input(&ordinary), ordinary);
    assert_eq!(schema::output(&ordinary).map(Value::from), Some(ordinary));
}

#[test]
fn top_level_combinators_become_properties() {
    let original = json!({
        "$ref": "#/$defs/base",
        "oneOf": [
            { "properties": { "key": { "type": "string" } }, "required": ["key"] },
            { "properties": { "key": { "type": "integer" }, "any": true, "none": false } },
        ],
        "$defs": { "base": { "properties": { "id": {} }, "required": ["id"], "allOf": [{ "$ref": "#/$defs/base" }] } },
    });
    let expected = json!({
        "type": "object", "required": ["id"], "$defs": original["$defs"],
        "properties": { "id": {} },
    });
    let mut listed = input(&original);
    let key = listed["properties"].as_object_mut().unwrap().remove("key");
    assert_eq!(
        key,
        Some(json!({ "anyOf": [{ "type": "string" }, { "type": "integer" }] }))
    );
    for (name, form) in [("any", json!({})), ("none", json!({ "not": {} }))] {
        assert_eq!(
            listed["properties"].as_object_mut().unwrap().remove(name),
            Some(form)
        );
    }
    assert_eq!(listed, expected);
    assert_eq!(input(&json!(true)), json!({ "type": "object" }));
}

#[test]
fn an_output_schema_that_clients_cannot_compile_is_omitted() {
    for property in [
        json!({ "$ref": "#/$defs/missing" }),
        json!({ "$ref": "https://example.com/schema" }),
        json!({ "pattern": "(?i)yes" }),
        json!({ "pattern": r"a\_b" }),
        json!({ "patternProperties": { "(?P<name>a)": {} } }),
    ] {
        let original = json!({ "type": "object", "properties": { "a": property } });
        assert_eq!(schema::output(&original), None, "{property}");
    }
    assert_eq!(schema::output(&json!({ "type": "array" })), None);
}
