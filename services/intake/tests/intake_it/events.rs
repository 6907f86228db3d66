//! Intents submitted as `CloudEvents` over HTTP.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{event::Event, problem::Code};
use serde_json::{Value, json};
use testkit::http::{self, Response};

use super::{
    cases::{echo, intent, merged, refund},
    in_process::World,
};

const STRUCTURED: &str = "application/cloudevents+json";
const BATCH: &str = "application/cloudevents-batch+json";

pub fn event(id: &str, data: &Value) -> Value {
    json!({
        "specversion": "1.0",
        "id": id,
        "source": "/orders/desk",
        "type": "controlPlane.intent.submit",
        "datacontenttype": "application/json",
        "data": data,
    })
}

async fn post(
    world: &World,
    who: &str,
    kind: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Response {
    let headers = [&[("content-type", kind)], headers].concat();
    world.send(who, "/v1/events", &headers, body).await
}

async fn send(world: &World, kind: &str, sent: &Value) -> Response {
    post(world, "sam", kind, &[], &serde_json::to_vec(sent).unwrap()).await
}

const ATTRIBUTES: [(&str, &str); 4] = [
    ("CE-SpecVersion", "1.0"),
    ("ce-id", "1"),
    ("ce-source", "/orders/desk"),
    ("ce-type", "controlPlane.intent.submit"),
];

#[tokio::test]
async fn event_creates_one_execution_across_content_modes_and_retries() {
    let world = World::new().await;
    let sent = intent(echo());
    let first = send(&world, STRUCTURED, &event("1", &sent)).await;
    first.has_status(201);
    let execution = first.text("executionId");
    let place = format!("/v1/executions/{execution}");
    assert_eq!(first.header("location"), Some(place.as_str()));

    let body = serde_json::to_vec(&sent).unwrap();
    let binary = post(&world, "sam", "application/json", &ATTRIBUTES, &body).await;
    let mut encoded = event("1", &Value::Null);
    encoded.as_object_mut().unwrap().remove("data");
    encoded["data_base64"] = STANDARD.encode(&body).into();
    for again in [
        binary,
        send(&world, STRUCTURED, &event("1", &sent)).await,
        send(&world, STRUCTURED, &encoded).await,
    ] {
        again.has_status(200);
        assert_eq!(again.text("executionId"), execution);
    }
    assert_eq!(world.count(&execution, "intent.received").await, 1);

    send(&world, STRUCTURED, &event("1", &intent(refund())))
        .await
        .is(Code::IdempotencyConflict);
    let mut elsewhere = event("1", &sent);
    elsewhere["source"] = "/orders/shop".into();
    let other = send(&world, STRUCTURED, &elsewhere).await;
    assert_ne!(other.text("executionId"), execution);
    let other = send(&world, STRUCTURED, &event("2", &sent)).await;
    assert_ne!(other.text("executionId"), execution);
}

#[tokio::test]
async fn percent_encoded_headers_match_structured_attributes() {
    let world = World::new().await;
    let mut sent = event("ürsprung 1", &intent(echo()));
    sent["source"] = "/orders/caf\u{e9}".into();
    let first = send(&world, STRUCTURED, &sent).await;
    let body = serde_json::to_vec(&intent(echo())).unwrap();
    for id in [
        "%C3%BCrsprung%201",
        r#""%C3%BCrsprung%201""#,
        r#""%C3%BCr\sprung 1""#,
    ] {
        let headers = [
            ("ce-specversion", "1.0"),
            ("ce-type", "controlPlane.intent.submit"),
            ("ce-id", id),
            ("ce-source", "/orders/caf%c3%a9"),
        ];
        let again = post(&world, "sam", "application/json", &headers, &body).await;
        assert_eq!(again.text("executionId"), first.text("executionId"), "{id}");
    }
}

#[tokio::test]
async fn event_traceparent_takes_precedence_over_the_request_header() {
    let world = World::new().await;
    let own = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let other = "00-11111111111111111111111111111111-2222222222222222-01";
    let mut sent = event("1", &intent(echo()));
    sent["traceparent"] = own.into();
    let body = serde_json::to_vec(&sent).unwrap();
    let response = post(&world, "sam", STRUCTURED, &[("traceparent", other)], &body).await;
    let history = world.history(&response.text("executionId")).await;
    let stored = history[0].attributes.traceparent.as_deref().unwrap();
    assert_eq!(stored.split('-').nth(1), own.split('-').nth(1));
}

#[tokio::test]
async fn batch_accepts_valid_events_and_reports_the_rejected_ones() {
    let world = World::new().await;
    let ids = ["1", "2", "3"];
    let sent: Vec<Value> = ids.map(|id| event(id, &intent(echo()))).into();
    let response = send(&world, BATCH, &json!(sent)).await;
    response.has_status(200);
    let items = response.body["items"].as_array().unwrap();
    let taken: Vec<_> = items.iter().map(|item| item["id"].clone()).collect();
    assert_eq!(taken, ids);
    let alone = send(&world, STRUCTURED, &sent[1]).await;
    assert_eq!(alone.body["executionId"], items[1]["executionId"]);

    let mut faulty = sent.clone();
    faulty[0]["type"] = "com.example.order".into();
    faulty[2]["data"]["txet"] = "?".into();
    faulty[2]["data"]["text"] = 7.into();
    faulty.push(event("2", &intent(refund())));
    faulty.push(event("4", &intent(echo())));
    faulty.push(json!("nonsense"));
    let response = send(&world, BATCH, &json!(faulty)).await;
    response.has_findings(
        Code::BatchIncomplete,
        &[
            "INVALID_VALUE /0/type",
            "WRONG_TYPE /2/data/text",
            "UNKNOWN_MEMBER /2/data/txet",
            "IDEMPOTENCY_CONFLICT /3",
            "INVALID_JSON /5",
        ],
    );
    // The valid events in the batch were still accepted.
    let fourth = send(&world, STRUCTURED, &event("4", &intent(echo()))).await;
    fourth.has_status(200);

    let empty = send(&world, BATCH, &json!([])).await;
    assert_eq!(empty.ok()["items"], json!([]));
    send(&world, BATCH, &event("1", &intent(echo())))
        .await
        .is(Code::InvalidJson);
    let many: Vec<Value> = (0..257).map(|_| json!({})).collect();
    send(&world, BATCH, &json!(many))
        .await
        .is(Code::BodyTooLarge);
}

#[tokio::test]
async fn every_error_in_an_event_is_reported() {
    let world = World::new().await;
    let whole = event("1", &intent(echo()));
    let long = "x".repeat(2000);
    let check = async |sent: Value, findings: &[&str]| {
        let response = send(&world, STRUCTURED, &sent).await;
        assert_eq!(
            response.is(Code::InvalidInput).findings(),
            findings,
            "{sent}"
        );
    };
    let with = |field: &str, value: Value| merged(whole.clone(), json!({ field: value }));
    let missing = [
        "MISSING_MEMBER /data",
        "MISSING_MEMBER /specversion",
        "MISSING_MEMBER /type",
        "MISSING_MEMBER /id",
        "MISSING_MEMBER /source",
    ];
    check(json!({}), &missing).await;
    for (field, value, code) in [
        ("specversion", json!("0.3"), "INVALID_VALUE"),
        ("specversion", json!(1), "WRONG_TYPE"),
        ("id", json!(""), "INVALID_VALUE"),
        ("id", json!(" "), "INVALID_VALUE"),
        ("id", json!("a\u{0}b"), "INVALID_VALUE"),
        ("id", json!(long), "INVALID_VALUE"),
        ("id", Value::Null, "MISSING_MEMBER"),
        ("source", json!("a b"), "INVALID_VALUE"),
        ("source", json!(long), "INVALID_VALUE"),
        ("type", json!("com.example.order"), "INVALID_VALUE"),
        ("data", json!("text"), "WRONG_TYPE"),
        ("data_base64", json!("e30="), "DUPLICATE_MEMBER"),
        ("datacontenttype", json!("text/xml"), "INVALID_VALUE"),
    ] {
        check(with(field, value), &[&format!("{code} /{field}")]).await;
    }
    let mut encoded = with("data_base64", json!("?"));
    encoded.as_object_mut().unwrap().remove("data");
    check(encoded, &["INVALID_VALUE /data_base64"]).await;
    let missing = [
        "MISSING_MEMBER /data/text",
        "MISSING_MEMBER /data/workspaceId",
    ];
    check(with("data", json!({})), &missing).await;
    // Unknown attributes are ignored.
    let extended = with("priority", json!(7));
    send(&world, STRUCTURED, &extended).await.ok();
}

#[tokio::test]
async fn invalid_binary_mode_headers_are_reported() {
    let world = World::new().await;
    let body = serde_json::to_vec(&intent(echo())).unwrap();
    let json = "application/json";
    let bare = post(&world, "sam", json, &[], &body).await;
    bare.is(Code::InvalidInput);
    assert_eq!(bare.findings().len(), 4, "{bare:#?}");
    let mut twice = ATTRIBUTES.to_vec();
    twice.push(("ce-id", "2"));
    let twice = post(&world, "sam", json, &twice, &body).await;
    assert_eq!(twice.findings(), ["DUPLICATE_MEMBER /id"]);
    let mut odd = ATTRIBUTES.to_vec();
    odd[1] = ("ce-id", "%ff");
    let odd = post(&world, "sam", json, &odd, &body).await;
    assert_eq!(odd.findings(), ["INVALID_VALUE /id"]);
}

#[tokio::test]
async fn events_are_authorized_like_other_submissions() {
    let world = World::new().await;
    let body = serde_json::to_vec(&event("1", &intent(echo()))).unwrap();
    for (who, code) in [
        ("guest", Code::Forbidden),
        ("old", Code::Unauthenticated),
        ("eve", Code::WorkspaceMismatch),
    ] {
        post(&world, who, STRUCTURED, &[], &body).await.is(code);
    }
    let mut named = event("1", &intent(echo()));
    named["data"]["actorId"] = "ada".into();
    send(&world, STRUCTURED, &named)
        .await
        .is(Code::ActorMismatch);
    named["id"] = "2".into();
    let body = serde_json::to_vec(&named).unwrap();
    let response = post(&world, "proxy", STRUCTURED, &[], &body).await;
    let history = world.history(&response.text("executionId")).await;
    let Event::IntentReceived(received) = &history[0].event else {
        panic!("{history:#?}");
    };
    assert_eq!(received.actor.id.as_str(), "ada");
}

#[tokio::test]
async fn request_that_is_not_an_event_is_rejected() {
    let world = World::new().await;
    for (kind, body, code) in [
        (STRUCTURED, &b""[..], Code::InvalidJson),
        (STRUCTURED, b"[]", Code::InvalidJson),
        (STRUCTURED, br#"{"id":"a","id":"b"}"#, Code::InvalidJson),
        (BATCH, b"{}", Code::InvalidJson),
        ("text/plain", b"{}", Code::UnsupportedMediaType),
        (
            "application/cloudevents+xml",
            b"{}",
            Code::UnsupportedMediaType,
        ),
    ] {
        post(&world, "sam", kind, &[], body).await.is(code);
    }
    http::get(world.address, "/v1/events")
        .await
        .is(Code::MethodNotAllowed);
}
