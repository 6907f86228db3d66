//! Dialects, files and references: an operation is either imported completely or skipped with a reason.

use std::fs;

use bridge::http::import::{self, Options};
use serde_json::{Map, json};

use super::{accepts, action, described, document, http, imported, only, with_body};
use crate::cli::assert_contains;

#[test]
fn each_schema_dialect_keeps_its_meaning() {
    let name = json!({ "$ref": "#/components/schemas/Name" });
    for (schema, valid, invalid) in [
        (
            json!({ "type": "string", "enum": [1], "nullable": true }),
            json!([null, "1"]),
            json!(1),
        ),
        (
            json!({ "allOf": [name], "x-nullable": true }),
            json!([null, "a"]),
            json!(1),
        ),
        (
            json!({ "minimum": 0, "exclusiveMinimum": true }),
            json!([0.5]),
            json!(0),
        ),
        (
            json!({ "type": ["integer", "null"], "exclusiveMaximum": 1 }),
            json!([null]),
            json!(1),
        ),
        (
            json!({ "type": "integer", "maximum": i64::MAX }),
            json!([i64::MAX]),
            json!("1"),
        ),
        (
            json!({ "$ref": "#name", "maxLength": 1 }),
            json!(["a"]),
            json!("ab"),
        ),
        (
            json!({ "items": [name], "additionalItems": false }),
            json!([["a"]]),
            json!(["a", "b"]),
        ),
        (
            json!({ "oneOf": [name, { "type": "string" }] }),
            json!(["a"]),
            json!(1),
        ),
        (
            json!({ "type": "string", "pattern": "(" }),
            json!(["a"]),
            json!(1),
        ),
        (
            json!({ "required": ["id", "example"], "properties": { "id": { "readOnly": true }, "example": name } }),
            json!([{ "example": "a" }]),
            json!({ "example": 1 }),
        ),
        (
            json!({ "properties": { "$ref": "#/x-fields" } }),
            json!([{ "a": "a" }]),
            json!({ "a": 1 }),
        ),
    ] {
        let mut document = with_body("application/json", &json!({ "schema": schema }));
        document["x-fields"] = json!({ "a": name });
        document["components"]["schemas"]["Name"] = json!({ "$anchor": "name", "type": "string" });
        let described = described(&document);
        let run = action(&described, "run");
        for body in valid.as_array().unwrap() {
            assert!(accepts(run, &json!({ "body": body })), "{schema}: {body}");
        }
        assert!(!accepts(run, &json!({ "body": invalid })), "{schema}");
        assert_eq!(
            described.notes.len(),
            usize::from(schema.get("pattern").is_some())
        );
    }
}

#[test]
fn a_long_cycle_of_references_is_validated_and_outlined() {
    let reference =
        |number: usize| json!({ "$ref": format!("#/components/schemas/S{}", number % 300) });
    let schemas = (0..300).map(|number| {
        let properties = json!({ "n": { "type": "integer" }, "next": reference(number + 1) });
        (format!("S{number}"), json!({ "properties": properties }))
    });
    let content = json!({ "content": { "application/json": { "schema": reference(0) } } });
    let operation = json!({ "requestBody": content, "responses": { "200": content } });
    let mut document = document("post", "/", operation);
    document["components"]["schemas"] = schemas.collect::<Map<_, _>>().into();
    let described = described(&document);
    let run = action(&described, "run");
    assert!(!accepts(run, &json!({ "body": { "next": { "n": "1" } } })));
    let second = &run.output["properties"]["body"]["properties"]["next"]["properties"];
    assert_eq!(second["n"], json!({ "type": "integer" }));
    assert!(run.output.to_string().len() < 1000);
}

#[test]
fn references_resolve_only_to_local_files_below_the_root() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir_all(directory.path().join("api/parts")).unwrap();
    for (name, text) in [
        (
            "api/root.yaml",
            "\u{feff}swagger: 2.0\r\nhost: shop.example\r\nbasePath: /v1\r\npaths:\r\n  \
             /a: { $ref: parts/a.yaml }\r\n  /b: { get: { $ref: ../outside.json } }\r\n  \
             /c: { $ref: missing.yaml }\r\n  /d: { get: { $ref: 'https://shop.example/d' } }\r\n  \
             /e: { $ref: '#/paths/~1e' }",
        ),
        (
            "api/parts/a.yaml",
            "get: { operationId: a, parameters: [$ref: 'my%20id.yaml#/id'] }",
        ),
        (
            "api/parts/my id.yaml",
            "base: &base { in: query, maximum: 18446744073709552000 }\nid: { <<: *base, name: id, type: integer }",
        ),
        (
            "outside.json",
            r#"{"operationId": "b", "summary": "\ud83d\udc4b"}"#,
        ),
    ] {
        fs::write(directory.path().join(name), text).unwrap();
    }
    let root = directory.path().join("api/root.yaml");
    let mut options = Options::default();
    let described = import::read(&root, &options).unwrap();
    assert_eq!(http(&described).server.url, "https://shop.example/v1");
    assert_eq!(
        action(&described, "a").input["properties"]["id"],
        json!({ "type": "integer" })
    );
    let skipped = &described.discovered.skipped;
    let expected = [
        ("GET /b", "--ref-root"),
        ("/c", "cannot read `missing.yaml`"),
        ("GET /d", "not a local file"),
        ("/e", "circular"),
    ];
    assert_eq!(skipped.len(), expected.len());
    for (skipped, (name, reason)) in skipped.iter().zip(expected) {
        assert!(
            skipped.name == name && skipped.reason.contains(reason),
            "{skipped:?}"
        );
    }
    options.reference_root = Some(directory.path().to_owned());
    let described = import::read(&root, &options).unwrap();
    assert_eq!(action(&described, "b").description.as_deref(), Some("👋"));
}

#[test]
fn long_and_repeated_ids_get_distinct_stable_names() {
    let mut document = document("delete", "/cache", json!({}));
    document["paths"]["/cache"]["patch"] = json!({ "operationId": "run" });
    document["paths"]["/cache"]["get"] = json!({ "operationId": "x".repeat(100) });
    let all = described(&document);
    assert_eq!(all.discovered.actions.len(), 3);
    let options = only("patch /cache");
    let one = imported(&document.to_string(), &options).unwrap();
    let actions: Vec<_> = http(&one).actions.iter().collect();
    assert_eq!((actions.len(), actions[0].1.method.as_str()), (1, "PATCH"));
    assert_eq!(&http(&all).actions[actions[0].0], actions[0].1);
}

#[test]
fn servers_have_variables_and_can_differ_by_operation() {
    let own = json!({ "servers": [{ "url": "https://files.example" }] });
    let mut document = document("get", "/", own);
    let region = json!({ "default": "eu", "enum": ["eu", "us"] });
    document["servers"] =
        json!([{ "url": "https://{region}.example", "variables": { "region": region } }]);
    let read = |region: Option<&str>, url: Option<&str>| {
        let options = Options {
            server_variables: region
                .iter()
                .map(|it| ("region".to_owned(), (*it).to_owned()))
                .collect(),
            url: url.map(str::to_owned),
            ..Options::default()
        };
        imported(&document.to_string(), &options).map(|described| {
            let api = http(&described);
            json!([api.server.url, api.actions.values().next().unwrap().server])
        })
    };
    assert_eq!(
        read(None, None),
        Ok(json!(["https://eu.example", "https://files.example"]))
    );
    assert_eq!(read(Some("us"), None).unwrap()[0], "https://us.example");
    assert_eq!(
        read(None, Some("https://test.example")),
        Ok(json!(["https://test.example", null]))
    );
    assert!(read(Some("mars"), None).unwrap_err().contains("`eu`, `us`"));
}

#[test]
fn an_unusable_document_is_rejected_with_the_cause() {
    let shop = document("get", "/", json!({})).to_string();
    let error = imported(&shop, &only("other")).unwrap_err();
    assert_contains(&error, "the most similar are `run`");
    for (text, cause) in [
        ("swagger: '1.2'", "its version is `1.2`"),
        ("[1, 2]", "no `openapi` or `swagger` field"),
        ("{\"a\": ", "invalid JSON"),
        ("a: [", "invalid YAML"),
        ("openapi: 3.1.0\npaths: {}", "--url"),
    ] {
        let error = imported(text, &Options::default()).unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn the_marks_of_secrets_are_kept() {
    let properties = json!({ "pin": { "writeOnly": true }, "phrase": { "format": "password" } });
    let content =
        json!({ "content": { "application/json": { "schema": { "properties": properties } } } });
    let mut document = with_body("application/json", &json!({}));
    document["paths"] = json!({ "/run": { "post": { "operationId": "run", "requestBody": content, "responses": { "200": content } } } });
    let described = described(&document);
    let run = action(&described, "run");
    for schema in [&run.input, &run.output] {
        assert_contains(&schema.to_string(), &properties.to_string());
    }
}
