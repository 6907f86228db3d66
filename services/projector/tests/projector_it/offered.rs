//! `action.list`: the available actions, and whether a worker is connected for each.

use journal::{Messaging as _, permissions::CONNECTIONS_QUERY, request::Reply};
use serde_json::{Value, json};

use super::{
    in_process::{NOBODY, READER, STRANGER, World},
    queries::column,
    skills::{install, manifest, trusting},
};

fn uses(list: &Value) -> Vec<String> {
    column(list, "uses")
}

#[tokio::test]
async fn actions_of_installed_and_enabled_skills_are_listed() {
    let world = World::new();
    world.story.activate(&trusting()).await;
    for version in ["1.9.0", "1.10.0", "2.0.0"] {
        world.story.install(&install(manifest(version))).await;
    }
    world.story.disable(&install(manifest("2.0.0"))).await;
    let (projector, caller) = world.projector_for(READER).await;
    let list = caller.ok("/v1/actions").await;
    assert_eq!(
        uses(&list),
        [
            "acme.orders/look",
            "core.date/wait",
            "core.echo/echo",
            "core.fail/fail",
            "core.signal/wait",
            "core.wait/wait"
        ]
    );
    let look = &list["items"][0];
    assert_eq!(look["version"], "1.10.0");
    assert_eq!(look["effect"], "read");
    assert_eq!(look["input"], json!({ "type": "object" }));
    // This test has no broker to report connected workers.
    assert!(look.get("isServed").is_none(), "{look:#}");
    assert_eq!(list["items"][1]["isServed"], true);

    let found = caller.ok("/v1/actions?text=COMPLETES").await;
    assert_eq!(uses(&found), ["core.signal/wait", "core.wait/wait"]);
    assert_eq!(found["total"], 2);
    let of_skill = caller.ok("/v1/action.list?skillKey=core.echo").await;
    assert_eq!(uses(&of_skill), ["core.echo/echo"]);
    let first = caller.ok("/v1/actions?limit=3").await;
    let next = first["nextCursor"].as_str().unwrap();
    let second = caller
        .ok(&format!("/v1/actions?limit=3&cursor={next}"))
        .await;
    assert_eq!([uses(&first), uses(&second)].concat(), uses(&list));
    assert!(second.get("nextCursor").is_none());

    let others = projector.caller(STRANGER).ok("/v1/actions").await;
    assert_eq!(
        uses(&others),
        [
            "core.date/wait",
            "core.echo/echo",
            "core.fail/fail",
            "core.signal/wait",
            "core.wait/wait"
        ]
    );
    let nobody = projector.caller(NOBODY);
    nobody.get_fails("/v1/actions", 403, "FORBIDDEN").await;
    projector.stop().await;
}

#[tokio::test]
async fn worker_availability_is_queried_from_the_broker() {
    let world = World::new();
    world.story.activate(&trusting()).await;
    world.story.install(&install(manifest("1.0.0"))).await;
    let mut requests = world
        .journal
        .serve(CONNECTIONS_QUERY, "broker")
        .await
        .unwrap();
    // In a cluster, each server knows only its own connections.
    let cases = [
        (json!({}), 1, json!(true)),
        (json!({}), 0, json!(false)),
        (json!({ "cluster": "c" }), 2, json!(true)),
        (json!({ "cluster": "c" }), 0, Value::Null),
    ];
    let responses = cases.clone();
    let broker = tokio::spawn(async move {
        for (server, count, _) in responses {
            let request = requests.next().await.unwrap();
            let query: Value = serde_json::from_slice(&request.payload).unwrap();
            assert_eq!(query["filter_subject"], "cp.skill.acme.orders");
            let response = json!({ "server": server, "data": { "num_connections": count } });
            let reply = Reply {
                payload: response.to_string().into(),
                ..Reply::default()
            };
            request.respond(reply).await.unwrap();
        }
    });
    let (projector, caller) = world.projector_for(READER).await;
    for (server, count, expected) in cases {
        let list = caller.ok("/v1/actions?skillKey=acme.orders").await;
        assert_eq!(list["items"][0]["isServed"], expected, "{server} {count}");
    }
    broker.await.unwrap();
    projector.stop().await;
}
