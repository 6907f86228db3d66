use contracts::{canonical::Digest, event::Event, position::StreamId, problem::Code};
use host::clock::{Ambient as _, System};
use journal::Streams as _;
use serde_json::{Value, json};
use testkit::time::poll;

use super::{
    cases::{echo, intent},
    in_process::{WORKSPACE, World, a_moment, memory},
};

#[tokio::test]
async fn an_intent_becomes_an_execution() {
    let world = World::alone().await;
    let input = json!({
        "workspaceId": WORKSPACE,
        "text": "say hello",
        "actorId": "sam",
        "channelKey": "mail",
        "metadata": { "playbook": "greet", "params": { "who": "Ada" } },
        "draft": echo(),
        "start": "manual",
        "mode": "assist",
        "deadlineAt": "2999-01-01T00:00:00+01:00",
    });
    let response = world.submit(&input).await;
    assert_eq!(response.status, 201);
    assert_eq!(response.header("content-type"), Some("application/json"));
    let execution = response.text("executionId");
    let location = format!("/v1/executions/{execution}");
    assert_eq!(response.header("location"), Some(location.as_str()));
    assert_eq!(response.body["status"], "received");
    assert!(response.text("position").starts_with("v1.00-"));

    let history = world.history(&execution).await;
    let [recorded] = history.as_slice() else {
        panic!("{history:#?}");
    };
    let Event::IntentReceived(received) = &recorded.event else {
        panic!("{recorded:#?}");
    };
    assert_eq!(response.text("intentId"), received.intent_id.to_string());
    assert_eq!(
        response.text("receivedAt"),
        received.received_at.to_string()
    );
    assert_eq!(
        received.deadline_at.unwrap().to_string(),
        "2998-12-31T23:00:00.000Z"
    );
    let stored = recorded.event.to_json().unwrap();
    for field in ["text", "channelKey", "metadata", "draft", "start", "mode"] {
        assert_eq!(stored[field], input[field], "{field}");
    }
    assert_eq!(stored["actor"]["id"], "sam");
    assert_eq!(stored["actor"]["type"], "user");
    assert!(
        received.actor.grants.contains("plan.verify"),
        "the event records the grants held at submission"
    );
}

#[tokio::test]
async fn start_defaults_to_auto_and_mode_to_autonomous() {
    let world = World::alone().await;
    let input = json!({ "workspaceId": WORKSPACE, "text": "hello" });
    let execution = world.submit(&input).await.text("executionId");
    let stored = world.first_event(&execution).await;
    assert_eq!(
        (&stored["start"], &stored["mode"]),
        (&json!("auto"), &json!("autonomous"))
    );
    assert_eq!(stored.get("draft"), None);
}

/// The short name and the full key refer to the same operation.
#[tokio::test]
async fn operation_can_be_called_by_its_full_key() {
    let world = World::alone().await;
    let short = world.submit(&intent(echo())).await;
    let full = world.submit(&intent(echo())).await;
    assert_eq!(short.status, full.status);
    let path = "/v1/controlPlane.intent.submit";
    let response = world.post("sam", path, &intent(echo())).await;
    assert_eq!(response.status, 201);
}

#[tokio::test]
async fn repeated_request_with_the_same_key_returns_the_same_execution() {
    let world = World::alone().await;
    let key = "order 4711/refund";
    let first = world.submit_once(key, &intent(echo())).await;
    a_moment().await;
    let again = world.submit_once(key, &intent(echo())).await;
    assert_eq!((first.status, again.status), (201, 200));
    assert_eq!(first.body, again.body);
    assert_eq!(first.header("location"), again.header("location"));
    world.assert_only_received(&first).await;
}

/// Two requests can arrive so close together that their events are byte-identical.
#[tokio::test]
async fn only_one_of_two_intakes_racing_on_a_key_creates_the_execution() {
    let log = memory();
    let (one, other) = (World::alone_on(&log).await, World::alone_on(&log).await);
    for number in 0..100 {
        let key = format!("at once {number}");
        let key = key.as_str();
        let input = intent(echo());
        let (first, second) =
            tokio::join!(one.submit_once(key, &input), other.submit_once(key, &input));
        let mut responses = [first.status, second.status];
        responses.sort_unstable();
        assert_eq!(responses, [200, 201], "{number}");
        assert_eq!(first.body, second.body);
    }
}

/// The optimistic concurrency check for a new aggregate does not see events that have left the live window.
#[tokio::test]
async fn key_of_an_archived_execution_does_not_start_a_new_one() {
    let log = memory();
    let world = World::alone_on(&log).await;
    let key = "of long ago";
    let input = intent(echo());
    let call = || world.submit_once(key, &input);
    let first = call().await;
    // One event stays live.
    world.submit(&input).await;
    let stream = StreamId::Log(0);
    let end = log.last_sequence(stream).await.unwrap();
    assert_eq!(log.archive(stream, end), end - 1);
    a_moment().await;
    let again = call().await;
    assert_eq!((first.status, again.status), (201, 200));
    assert_eq!(first.body, again.body);
    assert_eq!(log.last_sequence(stream).await.unwrap(), end);
    let other = json!({ "workspaceId": WORKSPACE, "text": "another" });
    let conflict = world.submit_once(key, &other).await;
    conflict.is(Code::IdempotencyConflict);
}

/// The same request can be written as JSON in many ways, and only its content is compared.
#[tokio::test]
async fn equivalent_body_counts_as_the_same_request() {
    let world = World::alone().await;
    let key = "spelt";
    let plain = json!({ "workspaceId": WORKSPACE, "text": "hello" });
    let explicit = json!({
        "text": "hello", "workspaceId": WORKSPACE, "actorId": "sam", "start": "auto",
        "mode": "autonomous", "draft": null,
    });
    let first = world.submit_once(key, &plain).await;
    a_moment().await;
    let again = world.submit_once(key, &explicit).await;
    again.has_status(200);
    assert_eq!(first.body, again.body);
}

#[tokio::test]
async fn different_body_with_the_same_key_is_a_conflict() {
    let world = World::alone().await;
    let key = "k";
    let first = world.submit_once(key, &intent(echo())).await;
    for (field, value) in [
        ("text", json!("another text")),
        ("channelKey", json!("mail")),
        ("metadata", json!({ "a": 1 })),
        ("draft", json!({ "steps": [] })),
        ("start", json!("manual")),
        ("mode", json!("observe")),
        ("deadlineAt", json!("2999-01-01T00:00:00Z")),
    ] {
        let mut other = intent(echo());
        other[field] = value;
        let response = world.submit_once(key, &other).await;
        response.is(Code::IdempotencyConflict);
    }
    world.assert_only_received(&first).await;
}

#[tokio::test]
async fn idempotency_keys_are_scoped_to_the_sender() {
    let world = World::alone().await;
    let sam = world.submit_once("k", &intent(echo())).await;
    let header = [("idempotency-key", "k")];
    let mut input = intent(echo());
    let proxy = world
        .call_with("proxy", "intent.submit", &input, &header)
        .await;
    input["workspaceId"] = json!("elsewhere");
    let eve = world
        .call_with("eve", "intent.submit", &input, &header)
        .await;
    let other = world.submit_once("l", &intent(echo())).await;
    let ids = [&sam, &proxy, &eve, &other].map(|response| response.text("executionId"));
    for (index, id) in ids.iter().enumerate() {
        assert!(!ids[..index].contains(id), "{ids:?}");
    }
}

#[tokio::test]
async fn each_request_without_a_key_creates_an_execution() {
    let world = World::alone().await;
    let first = world.submit(&intent(echo())).await;
    let second = world.submit(&intent(echo())).await;
    assert_ne!(first.text("executionId"), second.text("executionId"));
}

#[tokio::test]
async fn concurrent_requests_with_the_same_key_create_one_execution() {
    let world = World::alone().await;
    let input = intent(echo());
    let key = "raced";
    let requests = (0..32).map(|_| world.submit_once(key, &input));
    let responses = futures::future::join_all(requests).await;
    let first = responses[0].text("executionId");
    assert!(responses.iter().all(|it| it.text("executionId") == first));
    assert!(responses.iter().any(|response| response.status == 201));
    assert_eq!(world.names(&first).await, ["intent.received"]);
}

#[tokio::test]
async fn a_key_is_one_to_255_printable_characters() {
    let world = World::alone().await;
    let longest = "k".repeat(255);
    for valid in [
        "k",
        "a b",
        "\"quoted\"",
        "8e03978e-40d5-43dd-bc93-6894a57f9324",
        &longest,
    ] {
        world.submit_once(valid, &intent(echo())).await.ok();
    }
    let too_long = "k".repeat(256);
    for bad in [
        vec![""],
        vec![&too_long],
        vec!["tab\tinside"],
        vec!["ümlaut"],
        vec!["a", "b"],
    ] {
        let keys: Vec<_> = bad.iter().map(|key| ("idempotency-key", *key)).collect();
        let response = world
            .call_with("sam", "intent.submit", &intent(echo()), &keys)
            .await;
        response.is(Code::InvalidIdempotencyKey);
    }
}

#[tokio::test]
async fn deadline_must_be_in_the_future() {
    let world = World::alone().await;
    let mut input = intent(echo());
    input["deadlineAt"] = json!("2020-01-01T00:00:00Z");
    for headers in [vec![], vec![("idempotency-key", "late")]] {
        let response = world
            .call_with("sam", "intent.submit", &input, &headers)
            .await;
        response.has_findings(Code::InvalidInput, &["INVALID_VALUE /deadlineAt"]);
    }
}

/// A caller that never received the response may retry at any later time.
#[tokio::test]
async fn retry_after_the_deadline_returns_the_original_response() {
    let world = World::alone().await;
    let mut input = intent(echo());
    let key = "k";
    // On a busy machine the deadline can pass before the first request arrives. A rejection does not consume the key.
    let mut lead_ms = 400;
    let (first, deadline) = loop {
        let deadline = System.now().plus_ms(lead_ms);
        input["deadlineAt"] = json!(deadline);
        let response = world.submit_once(key, &input).await;
        if matches!(response.status, 200 | 201) || System.now() < deadline {
            break (response, deadline);
        }
        response.has_findings(Code::InvalidInput, &["INVALID_VALUE /deadlineAt"]);
        lead_ms *= 2;
    };
    first.ok();
    poll("the deadline", async || System.now() > deadline).await;
    let again = world.submit_once(key, &input).await;
    again.has_status(200);
    assert_eq!(first.body, again.body);
}

#[tokio::test]
async fn intent_text_length_is_limited() {
    let world = World::alone().await;
    let mut input = intent(echo());
    input["text"] = json!("ä".repeat(32 * 1024));
    world.submit(&input).await.ok();
    input["text"] = json!("ä".repeat(32 * 1024) + "!");
    let response = world.submit(&input).await;
    response.has_findings(Code::InvalidInput, &["INVALID_VALUE /text"]);
}

#[tokio::test]
async fn large_metadata_is_accepted() {
    let world = World::alone().await;
    let mut input = intent(echo());
    input["metadata"] = json!({ "notes": "x".repeat(900 * 1024) });
    let execution = world.submit(&input).await.text("executionId");
    let stored = world.first_event(&execution).await;
    assert_eq!(stored["metadata"], input["metadata"]);
}

#[tokio::test]
async fn workspace_must_match_the_credential() {
    let world = World::alone().await;
    let mut input = intent(echo());
    input["workspaceId"] = json!("elsewhere");
    world.submit(&input).await.is(Code::WorkspaceMismatch);
}

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const PARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

async fn trace_of(input: &Value, headers: &[(&str, &str)]) -> String {
    let world = World::alone().await;
    let response = world
        .call_with("sam", "intent.submit", input, headers)
        .await;
    let history = world.history(&response.text("executionId")).await;
    let trace = history[0].attributes.traceparent.clone().unwrap();
    // Replace the derived parts with markers to distinguish them from the parts supplied in the request.
    let digest = Digest::of(response.text("executionId").as_bytes()).to_string();
    trace
        .replace(&digest[..32], "(derived)")
        .replace(&history[0].id().uuid().simple().to_string()[..16], "(own)")
}

#[tokio::test]
async fn execution_continues_the_callers_trace() {
    let mut input = intent(echo());
    // The event has its own span in the caller's trace.
    let expected = format!("00-{TRACE}-(own)-01");
    assert_eq!(trace_of(&input, &[("traceparent", PARENT)]).await, expected);
    input["traceId"] = json!("0af7651916cd43dd8448eb211c80319c");
    assert_eq!(trace_of(&input, &[("traceparent", PARENT)]).await, expected);
}

#[tokio::test]
async fn trace_id_in_the_body_is_used_without_a_valid_header() {
    let mut input = intent(echo());
    input["traceId"] = json!(TRACE);
    let expected = format!("00-{TRACE}-(own)-01");
    assert_eq!(trace_of(&input, &[]).await, expected);
    assert_eq!(
        trace_of(&input, &[("traceparent", "nonsense")]).await,
        expected
    );
}

#[tokio::test]
async fn trace_id_is_derived_from_the_execution_if_none_is_usable() {
    let mut input = intent(echo());
    for unusable in [json!(null), json!("order-4711"), json!("0".repeat(32))] {
        input["traceId"] = unusable;
        assert_eq!(trace_of(&input, &[]).await, "00-(derived)-(own)-01");
    }
    let two = [("traceparent", PARENT), ("traceparent", PARENT)];
    assert_eq!(
        trace_of(&intent(echo()), &two).await,
        "00-(derived)-(own)-01"
    );
}
