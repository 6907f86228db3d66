//! Requesters see the inputs and outputs of their own executions, and of no others.

use contracts::{
    facts::Actor,
    plan::{Mode, Start},
};
use domain::execution::intake::Submission;
use serde_json::{Value, json};

use super::{
    in_process::{AUDITOR, Caller, READER, World},
    story::{actor, chained, submission},
};

/// Runs an execution requested by `actor` to completion.
async fn done(world: &World, actor: Actor) -> String {
    let submission = Submission {
        actor,
        ..submission(Start::Auto, Mode::Autonomous, &chained())
    };
    world.story.submitted_as(&submission).await.to_string()
}

fn on_behalf_of(name: &str, via: &str) -> Actor {
    Actor {
        via: Some(via.parse().unwrap()),
        ..actor(name, &["intent.submit"])
    }
}

#[tokio::test]
async fn requester_can_read_payloads_of_only_their_own_executions() {
    let world = World::with_policy().await;
    let own = [
        done(&world, actor(READER, &["intent.submit"])).await,
        // The desk submitted the first on behalf of the reader, and the reader submitted the second on behalf of
        // Maria.
        done(&world, on_behalf_of(READER, "desk")).await,
        done(&world, on_behalf_of("maria", READER)).await,
    ];
    let others = [
        done(&world, actor("sam", &["intent.submit"])).await,
        done(&world, on_behalf_of("maria", "desk")).await,
    ];
    let projector = world.projector().await;
    let (reader, auditor) = (projector.caller(READER), projector.caller(AUDITOR));
    reader.list(&world.story).await;

    for id in &own {
        let path = format!("/v1/executions/{id}?includePayloads=true");
        let got = reader.ok(&path).await;
        assert_eq!(got, auditor.ok(&path).await);
        let hello = json!({ "message": "hello" });
        let of = |step: &str| json!({ "stepId": step, "inputs": hello, "output": hello });
        assert_eq!(got["values"], json!([of("repeat"), of("say")]));
        let trace = format!("/v1/executions/{id}/trace?includePayloads=true");
        let trace = reader.ok(&trace).await;
        assert_eq!(trace["entries"][0]["payload"]["executionId"], **id);
        assert!(feed_events(&reader, id).await.iter().all(is_whole), "{id}");
    }
    for id in &others {
        for path in ["?includePayloads=true", "/trace?includePayloads=true"] {
            let target = format!("/v1/executions/{id}{path}");
            reader.get_fails(&target, 403, "FORBIDDEN").await;
        }
        let plain = reader.ok(&format!("/v1/executions/{id}")).await;
        assert!(plain.get("values").is_none(), "{plain:#}");
        assert!(!feed_events(&reader, id).await.iter().any(is_whole), "{id}");
    }

    // The same applies to a feed that starts partway through, and to the workspace feed.
    let mut whole = reader.watch(&own[0], None).await;
    let (third, _) = whole.some(3).await.pop().unwrap();
    let mut rest = reader.watch(&own[0], Some(&third)).await;
    assert!(rest.all().await.iter().all(|(_, event)| is_whole(event)));
    let mut all = reader.open("/v1/events", Some("v1")).await;
    for _ in 0..own.len() + others.len() {
        loop {
            let (_, event) = all.next().await.unwrap();
            let id = event["correlationid"]
                .as_str()
                .unwrap_or_default()
                .to_owned();
            if own.contains(&id) || others.contains(&id) {
                assert_eq!(is_whole(&event), own.contains(&id), "{event:#}");
            }
            if event["type"] == "controlPlane.execution.completed" {
                break;
            }
        }
    }
    // The same applies to live events.
    let now = done(&world, actor(READER, &["intent.submit"])).await;
    let event = loop {
        let (_, event) = all.next().await.unwrap();
        if event["correlationid"] == now {
            break event;
        }
    };
    assert!(is_whole(&event), "{event:#}");
    projector.stop().await;
}

async fn feed_events(caller: &Caller, id: &str) -> Vec<Value> {
    let events = caller.watch(id, None).await.all().await;
    events.into_iter().map(|(_, event)| event).collect()
}

fn is_whole(event: &Value) -> bool {
    event["masked"] != true
}
