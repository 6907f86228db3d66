use contracts::problem::Code;
use serde_json::{Value, json};
use testkit::http::{self, JSON, Response};

use super::{
    cases::{UNKNOWN_ID, bundle, echo, installation, intent, manifest},
    in_process::{WORKSPACE, World},
};

const SUBMIT: &str = "/v1/intent.submit";

async fn send(world: &World, path: &str, media_type: &str, body: &[u8]) -> Response {
    let headers = [("content-type", media_type)];
    world.send("sam", path, &headers, body).await
}

async fn submit(world: &World, body: &str) -> Response {
    send(world, SUBMIT, JSON, body.as_bytes()).await
}

#[tokio::test]
async fn body_must_be_a_single_json_object() {
    let world = World::alone().await;
    for body in [
        "",
        " ",
        "{",
        "null",
        "[]",
        "\"text\"",
        "42",
        "{} {}",
        "{}x",
        "{'a':1}",
        "{\"a\":01}",
        "{\"a\":1e999}",
        "{\"a\":NaN}",
        "{\"a\":\"\\ud800\"}",
    ] {
        submit(&world, body).await.is(Code::InvalidJson);
    }
    // A byte order mark, which some editors write, is ignored.
    let marked = format!("\u{feff}{}", intent(echo()));
    submit(&world, &marked).await.ok();
    let not_utf8 = b"{\"workspaceId\":\"acme\",\"text\":\"\xff\xfe\"}";
    let response = send(&world, SUBMIT, JSON, not_utf8).await;
    response.is(Code::InvalidJson);
}

/// JSON parsers disagree on which duplicate field wins, so intake accepts neither.
#[tokio::test]
async fn duplicate_field_is_rejected_with_its_path() {
    let world = World::alone().await;
    for (body, path) in [
        (r#"{"text":"a","workspaceId":"acme","text":"b"}"#, "/text"),
        (r#"{"text":"a","metadata":{"x":1,"x":1}}"#, "/metadata/x"),
        (
            r#"{"draft":{"steps":[{},{"with":{"a/b":{"c~":0,"c~":1}}}]}}"#,
            "/draft/steps/1/with/a~1b/c~0",
        ),
        (r#"{"te\u0078t":"a","text":"b"}"#, "/text"),
    ] {
        let response = submit(&world, body).await;
        let expected = format!("DUPLICATE_MEMBER {path}");
        response.has_findings(Code::InvalidJson, &[&expected]);
    }
}

/// A number that other parsers would round is rejected, and whole numbers are stored so that every parser reads an
/// integer.
#[tokio::test]
async fn numbers_are_stored_exactly_or_rejected() {
    let world = World::alone().await;
    let draft = |number: &str| {
        let with = format!(r#"{{"n":[{number}]}}"#);
        format!(
            r#"{{"workspaceId":"acme","text":"a","draft":{{"steps":[{{"id":"a","uses":"core.echo/echo","with":{with}}}]}}}}"#
        )
    };
    let as_text = r#"{"workspaceId":"acme","text":1.000000000000000001}"#;
    let response = submit(&world, as_text).await;
    response.has_findings(Code::InvalidInput, &["NUMBER_NOT_EXACT /text"]);
    for (sent, stored) in [
        ("20000.0", "20000"),
        ("2e4", "20000"),
        ("-0.0", "0"),
        ("0.1", "0.1"),
    ] {
        let response = submit(&world, &draft(sent)).await;
        let event = world.first_event(&response.text("executionId")).await;
        let found = &event["draft"]["steps"][0]["with"]["n"][0];
        assert_eq!(found.to_string(), stored, "{sent}");
    }
}

#[tokio::test]
async fn depth_is_bounded() {
    let world = World::alone().await;
    let nested = |levels: usize| {
        let (open, close) = ("[".repeat(levels), "]".repeat(levels));
        format!(r#"{{"workspaceId":"acme","text":"hi","metadata":{{"x":{open}{close}}}}}"#)
    };
    submit(&world, &nested(62)).await.ok();
    submit(&world, &nested(63)).await.is(Code::TooDeep);
    submit(&world, &nested(100_000)).await.is(Code::TooDeep);
    let objects = format!("{}1{}", "{\"a\":".repeat(50_000), "}".repeat(50_000));
    submit(&world, &objects).await.is(Code::TooDeep);
}

/// Such a body is small on the wire but large in memory.
#[tokio::test]
async fn the_number_of_values_is_bounded() {
    let world = World::alone().await;
    // The body itself, its three fields and the list also count.
    for (values, code) in [(19_995, None), (19_996, Some(Code::BodyTooLarge))] {
        let items = vec!["[]"; values].join(",");
        let body = format!(r#"{{"workspaceId":"acme","text":"hi","metadata":{{"x":[{items}]}}}}"#);
        let response = submit(&world, &body).await;
        match code {
            Some(code) => drop(response.is(code)),
            None => drop(response.ok()),
        }
    }
}

#[tokio::test]
async fn only_json_media_types_are_accepted() {
    let world = World::alone().await;
    let body = intent(echo()).to_string();
    for valid in [
        "application/json",
        "Application/JSON; charset=UTF-8",
        "application/json;charset=\"utf-8\"",
    ] {
        send(&world, SUBMIT, valid, body.as_bytes()).await.ok();
    }
    for invalid in [
        "",
        "text/plain",
        "application/x-www-form-urlencoded",
        "application/jsonp",
        "application/json; charset=utf-16",
        "application/cloudevents+json",
        "multipart/form-data",
    ] {
        let response = send(&world, SUBMIT, invalid, body.as_bytes()).await;
        response.is(Code::UnsupportedMediaType);
    }
    let compressed = [("content-type", JSON), ("content-encoding", "gzip")];
    for headers in [&[][..], &compressed] {
        let response = world.send("sam", SUBMIT, headers, body.as_bytes()).await;
        response.is(Code::UnsupportedMediaType);
    }
}

#[tokio::test]
async fn unknown_paths_and_methods_are_rejected() {
    let world = World::alone().await;
    for path in [
        "/",
        "/v1",
        "/v1/",
        "/v1/intent",
        "/v1/intent.Submit",
        "/v1/intent.submit/",
        "/v2/intent.submit",
        "/v1/controlPlane.controlPlane.intent.submit",
        "/v1/execution.lane.get",
        "/v1/intent%2Esubmit",
        "/v1/execution.get",
        "/v1/..%2f..%2fetc%2fpasswd",
        "/v1/%ff",
    ] {
        send(&world, path, JSON, b"{}").await.is(Code::NotFound);
    }
    for method in ["GET", "PUT", "DELETE", "PATCH", "HEAD", "OPTIONS"] {
        let head = format!(
            "{method} /v1/intent.submit HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n"
        );
        let response = http::raw(world.address, &head, b"").await;
        assert_eq!(response.status, 405, "{method}");
        assert_eq!(response.header("allow"), Some("POST"));
        if method != "HEAD" {
            response.is(Code::MethodNotAllowed);
        }
    }
}

#[tokio::test]
async fn all_validation_errors_are_reported_together() {
    let world = World::alone().await;
    let input = json!({
        "text": 42,
        "actorId": "no spaces allowed",
        "deadlineAt": "soon",
        "metadata": [],
        "mode": "reckless",
        "priority": 1,
    });
    let response = world.submit(&input).await;
    response.has_findings(
        Code::InvalidInput,
        &[
            "INVALID_VALUE /actorId",
            "INVALID_VALUE /deadlineAt",
            "WRONG_TYPE /metadata",
            "INVALID_VALUE /mode",
            "UNKNOWN_MEMBER /priority",
            "WRONG_TYPE /text",
            "MISSING_MEMBER /workspaceId",
        ],
    );
}

/// Each case has one error. It is reported at the changed path, or at the suffix below it.
#[tokio::test]

async fn input_of_every_command_is_validated() {
    let world = World::alone().await;
    let id = UNKNOWN_ID;
    let compile = ("plan.compile", json!({ "executionId": id, "intentId": id }));
    let plan = json!({ "executionId": id, "planId": id });
    let (verify, start) = (("plan.verify", plan.clone()), ("execution.start", plan));
    let cancel = json!({ "executionId": id, "cancelledBy": "sam" });
    let cancel = ("execution.cancel", cancel);
    let install = ("skill.install", installation(&manifest("1.0.0")));
    let disable = json!({ "skillKey": "a", "disabledBy": "sam" });
    let disable = ("skill.disable", disable);
    let activate = ("policy.activate", json!({ "bundle": bundle() }));
    let (invalid, unknown, wrong_type) = ("INVALID_VALUE", "UNKNOWN_MEMBER", "WRONG_TYPE");
    let signature = "/manifest/signature/signature";
    let not_after = "/bundle/trust/publishers/0/keys/0/notAfter";
    for ((operation, valid), path, value, code, suffix) in [
        (
            &compile,
            "/executionId",
            json!(id.to_uppercase()),
            invalid,
            "",
        ),
        (&compile, "/intentId", json!(null), wrong_type, ""),
        (&verify, "/planId", json!("x"), invalid, ""),
        (&start, "/mode", json!("fast"), invalid, ""),
        (&cancel, "/cancelledBy", json!(""), invalid, ""),
        (&cancel, "/force", json!(true), unknown, ""),
        (&install, "/version", json!("one"), invalid, ""),
        (&install, "/version", json!("1.0.0x"), invalid, ""),
        (&install, "/manifest/extra", json!(1), unknown, ""),
        (&install, "/manifest/skill/extra", json!(1), unknown, ""),
        (
            &install,
            "/manifest/publisher",
            json!({ "id": "x" }),
            "MISSING_MEMBER",
            "/provenance",
        ),
        (&install, signature, json!(7), wrong_type, ""),
        (&disable, "/skillKey", json!("a b"), invalid, ""),
        (
            &activate,
            "/bundle/thresholds",
            json!({ "x": "y" }),
            wrong_type,
            "/x",
        ),
        (&activate, "/bundle/policy", json!({}), unknown, ""),
        (&activate, not_after, json!("never"), invalid, ""),
    ] {
        let mut input = valid.clone();
        let (parent, name) = path.rsplit_once('/').unwrap();
        input.pointer_mut(parent).unwrap()[name] = value;
        let response = world.call("sam", operation, &input).await;
        response.has_findings(Code::InvalidInput, &[&format!("{code} {path}{suffix}")]);
    }
}

/// Responses may end up in logs, so they echo only a short, printable part of the input.
#[tokio::test]
async fn findings_do_not_echo_long_or_invisible_input() {
    let world = World::alone().await;
    let mut input = intent(echo());
    input["actorId"] = json!(format!("{}\u{202e}\u{0}", "x ".repeat(5000)));
    let response = world.submit(&input).await;
    response.is(Code::InvalidInput);
    assert!(response.body.to_string().len() < 1000, "{response:#?}");
}

/// The response to a body with many errors stays short enough to read.
#[tokio::test]
async fn findings_are_bounded() {
    let world = World::alone().await;
    let mut many = serde_json::Map::new();
    for number in 0..15_000 {
        many.insert(format!("m{number}"), json!(0));
    }
    let long = "x".repeat(500_000);
    let twice = format!(r#"{{"{long}":1,"{long}":1}}"#);
    for body in [
        Value::Object(many).to_string(),
        json!({ long.as_str(): 1 }).to_string(),
        twice,
    ] {
        let response = submit(&world, &body).await;
        assert_eq!(response.status, 400);
        let findings = response.findings();
        assert!((1..=100).contains(&findings.len()), "{}", findings.len());
        let length = response.body.to_string().len();
        assert!(length < 40_000, "{length}");
    }
}

#[tokio::test]
async fn problem_includes_the_trace_id_and_the_execution() {
    let world = World::alone().await;
    let id = UNKNOWN_ID;
    let trace = [(
        "traceparent",
        "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
    )];
    let input = json!({ "executionId": id, "cancelledBy": "sam" });
    let response = world
        .call_with("sam", "execution.cancel", &input, &trace)
        .await;
    response.is(Code::ExecutionNotFound);
    assert_eq!(response.body["traceId"], "4bf92f3577b34da6a3ce929d0e0e4736");
    assert_eq!(response.body["instance"], format!("/v1/executions/{id}"));
    assert_eq!(response.header("cache-control"), Some("no-store"));
}

/// A skill name is encoded once before it is used in a subject.
#[tokio::test]
async fn names_cannot_address_another_subject() {
    let world = World::alone().await;
    for key in ["acme.*", ">", "acme.orders.>", "a.b.c", "ümlaut", "%2e"] {
        let input = json!({ "skillKey": key, "disabledBy": "sam" });
        world.disable(&input).await.is(Code::SkillNotFound);
    }
    for workspace in ["acme.execution", "*", ">", "ACME", ""] {
        let input = json!({ "workspaceId": workspace, "text": WORKSPACE });
        let response = world.submit(&input).await;
        response.has_findings(Code::InvalidInput, &["INVALID_VALUE /workspaceId"]);
    }
}

/// An array in place of an object is rejected, because other parsers would see a different document.
#[tokio::test]
async fn array_is_rejected_where_an_object_is_expected() {
    let world = World::alone().await;
    let mut input = installation(&manifest("1.0.0"));
    input["manifest"]["compatibility"] = json!([null, null]);
    let response = world.install(&input).await;
    response.has_findings(Code::InvalidInput, &["WRONG_TYPE /manifest/compatibility"]);
}
