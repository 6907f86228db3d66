//! A publisher's event leads to its execution.

use contracts::{
    event::EventName,
    registry::{OperationName as Op, cloud_events},
};
use serde_json::{Value, json};
use testkit::time::poll;

use crate::support::{
    stage::{echo, intent},
    transports::{Newcomer, Plane, WORKSPACE},
};

async fn publish(plane: &Plane, source: &str, id: &str) -> String {
    let event = json!({
        "specversion": "1.0", "type": "controlPlane.intent.submit", "source": source, "id": id, "data": intent(&echo()),
    });
    let body = event.to_string().into_bytes();
    let reply = plane
        .post(
            "submitter",
            cloud_events::PATH,
            cloud_events::STRUCTURED,
            body,
        )
        .await;
    let execution = reply.text("executionId");
    plane
        .until(WORKSPACE, &execution, EventName::ExecutionCompleted)
        .await;
    execution
}

async fn search(plane: &Plane, who: &str, words: &str) -> Vec<String> {
    let reply = plane
        .ask(who, Op::ExecutionList, &json!({ "search": words }))
        .await;
    let items = reply.ok()["items"].as_array().unwrap();
    items
        .iter()
        .map(|it| it["executionId"].as_str().unwrap().to_owned())
        .collect()
}

async fn key(plane: &Plane, who: &str, execution: &str) -> Value {
    let reply = plane
        .ask(who, Op::ExecutionGet, &json!({ "executionId": execution }))
        .await;
    reply.ok()["execution"]["cloudEvent"].clone()
}

#[tokio::test]
async fn an_execution_shows_its_event_and_is_found_by_it() {
    let viewer = Newcomer {
        workspace: WORKSPACE.to_owned(),
        id: "viewer".to_owned(),
        may: &["--role", "viewer"],
    };
    let plane = Plane::open(&[], &[viewer]).await;
    let order = publish(&plane, "/shop", "order-4711").await;
    let secret = "Wal7rus9Tusk";
    let source = format!("https://billing:{secret}@example.org/invoices");
    let invoice = publish(&plane, &source, "invoice-12").await;
    poll("both are indexed", async || {
        search(&plane, "admin", "invoice-12").await == [invoice.clone()]
    })
    .await;

    for who in ["submitter", "admin"] {
        for words in ["order-4711", "/shop"] {
            assert_eq!(
                search(&plane, who, words).await,
                [order.as_str()],
                "{who}: {words}"
            );
        }
        assert_eq!(
            key(&plane, who, &order).await,
            json!({ "source": "/shop", "id": "order-4711" })
        );
    }
    plane
        .world
        .type_in(&["execution", "get", &order])
        .exits(0)
        .stdout_has("order-4711 from /shop");

    assert!(search(&plane, "admin", secret).await.is_empty());
    let masked = key(&plane, "viewer", &invoice).await;
    assert_eq!(masked["id"], "invoice-12");
    assert!(!masked.to_string().contains(secret), "{masked}");
    assert_eq!(key(&plane, "submitter", &invoice).await["source"], source);

    let plain = plane
        .ask("submitter", Op::IntentSubmit, &intent(&echo()))
        .await;
    assert_eq!(
        key(&plane, "submitter", &plain.text("executionId")).await,
        Value::Null
    );
    plane.world.replays_without_differences();
}
