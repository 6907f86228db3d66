//! The call that a worker receives matches its published description.

use std::collections::BTreeSet;

use apidocs::asyncapi;
use serde_json::{Map, Value, json};
use testkit::assert_contains;

use super::{
    api_client::{Api, submission},
    pipeline::{World, one_step},
    worker::{reply, shop_calls},
};

#[tokio::test]
async fn call_matches_the_asyncapi_description() {
    let (world, _services) = World::running(1).await;
    let mut calls = shop_calls(&world.journal).await;
    let api = Api::open(&world, "intake").await;
    let intent = submission(&one_step("pay", "test.shop/refund"));
    let parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let headers = [
        ("traceparent", parent),
        ("tracestate", "shop=1"),
        ("tracestate", "desk=a b"),
    ];
    let submitted = api.submit(&headers, &intent).await;
    let id = submitted.text("executionId").parse().unwrap();
    world.approve(id, "pay").await;

    let call = calls.next().await.unwrap();
    let document = asyncapi::document();
    let schema = &document["components"]["schemas"]["SkillCall"];
    let body: Map<String, Value> = serde_json::from_slice(&call.payload).unwrap();
    let described = schema["properties"].as_object().unwrap();
    assert_eq!(
        body.keys().collect::<BTreeSet<_>>(),
        described.keys().collect::<BTreeSet<_>>()
    );
    let headers = &document["components"]["messages"]["skill.call"]["headers"];
    let described = headers["properties"].as_object().unwrap();
    let sent: BTreeSet<&str> = call.headers.iter().map(|(name, _)| name.as_str()).collect();
    assert!(
        sent.iter().all(|name| described.contains_key(*name)),
        "{sent:?}"
    );
    for name in headers["required"].as_array().unwrap() {
        assert!(sent.contains(name.as_str().unwrap()), "{name}: {sent:?}");
    }
    let header = |wanted: &str| {
        let mut found = call.headers.iter().filter(|(name, _)| name == wanted);
        found.next().map(|(_, value)| value.as_str())
    };
    let trace = header("traceparent").unwrap();
    assert_contains(trace, "-4bf92f3577b34da6a3ce929d0e0e4736-");
    assert_eq!(header("tracestate"), Some("shop=1,desk=a b"));
    let inbox = call.reply.clone().unwrap();
    assert!(inbox.starts_with("_INBOX_executor."), "{inbox}");

    let output = json!({ "output": { "did": "refund", "with": body["inputs"] } });
    call.respond(reply(&output)).await.unwrap();
    let history = world.completed(id).await;
    // Only the vote, which this test stores directly, has no trace.
    let traced = history.iter().map(|event| &event.attributes);
    let traced: Vec<_> = traced.filter(|it| it.traceparent.is_some()).collect();
    assert_eq!(traced.len(), history.len() - 1);
    for attributes in traced {
        assert_eq!(attributes.tracestate.as_deref(), Some("shop=1,desk=a b"));
    }
}
