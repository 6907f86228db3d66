//! The call that a worker receives matches its published description.

use std::collections::BTreeSet;

use apidocs::asyncapi;
use contracts::event::EventName;
use journal::request::{Reply, skill_subject};
use serde_json::{Map, Value, json};

use super::{
    api_client::{Door, SAM},
    world::{World, names, workspace},
};

#[tokio::test]
async fn call_matches_the_asyncapi_description() {
    let (world, _services) = World::running(1).await;
    let subject = skill_subject(&workspace(), "shop");
    let mut calls = world.journal.serve(&subject, "shop").await.unwrap();
    let door = Door::open(&world, "intake").await;
    let intent = json!({
        "workspaceId": "demo",
        "text": "refund this order",
        "draft": { "steps": [
            { "id": "pay", "uses": "test.shop/refund", "with": { "order": "7" } },
        ]},
    });
    let traced = door
        .request(SAM, "intent.submit", None, &intent)
        .header(
            "traceparent",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        )
        .header("tracestate", "shop=1")
        .header("tracestate", "desk=a b");
    let answer: Value = traced.send().await.unwrap().json().await.unwrap();
    let id = answer["executionId"].as_str().unwrap().parse().unwrap();
    world.until(id, EventName::StepBlocked).await;
    world.approve(id, "pay").await.unwrap();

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
    assert!(
        trace.contains("-4bf92f3577b34da6a3ce929d0e0e4736-"),
        "{trace}"
    );
    assert_eq!(header("tracestate"), Some("shop=1,desk=a b"));
    let reply = call.reply.clone().unwrap();
    assert!(reply.starts_with("_INBOX_executor."), "{reply}");

    let output = json!({ "output": { "did": "refund", "with": body["inputs"] } });
    let reply = Reply {
        headers: Vec::new(),
        payload: output.to_string().into_bytes().into(),
    };
    call.respond(reply).await.unwrap();
    let history = world.finished(id).await;
    assert_eq!(names(&history).last().unwrap(), "execution.completed");
    // Only the vote, which this test stores directly, has no trace.
    let traced = history.iter().map(|event| &event.attributes);
    let traced: Vec<_> = traced.filter(|it| it.traceparent.is_some()).collect();
    assert_eq!(traced.len(), history.len() - 1);
    for attributes in traced {
        assert_eq!(attributes.tracestate.as_deref(), Some("shop=1,desk=a b"));
    }
}
