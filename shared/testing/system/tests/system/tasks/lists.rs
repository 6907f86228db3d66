//! Tasks in the lists of tasks, approvals and executions.

use serde_json::{Value, json};

use super::{ATTACKER, REQUEST, Task, office};
use crate::people::{remote_users::add, users::as_user};

fn ids(page: &Value) -> Vec<&str> {
    let items = page["items"].as_array().unwrap().iter();
    items.map(|it| it["taskId"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn the_list_filters_tasks_and_hides_what_the_caller_cannot_read() {
    let office = office().await;
    let world = &office.world;
    let input = json!({ "agentId": "desktop-agent", "request": "Hi", "lifetimeMs": 1 });
    let expired = world.ask(&["--as", "agent-host", "ask", "task.open", &input.to_string()]);
    let expired = expired["taskId"].as_str().unwrap();
    let open = Task::open(&office, &["--end-user", "customer-17"]).await;
    let closed = Task::open(&office, &[]).await;
    let position = world.ask(&["task", "close", &closed.id])["position"].take();
    let words = ["task", "list", "--at-least", position.as_str().unwrap()];
    for (filter, expected) in [
        (&[][..], &[&closed.id, &open.id, expired][..]),
        (&["--status", "open"], &[open.id.as_str()]),
        (&["--status", "closed"], &[closed.id.as_str()]),
        (&["--status", "expired"], &[expired]),
        (&["--end-user", "customer-17"], &[open.id.as_str()]),
        (&["--agent", "other"], &[]),
    ] {
        assert_eq!(
            ids(&world.ask(&[&words, filter].concat())),
            expected,
            "{filter:?}"
        );
    }
    let cursor = world.ask(&["task", "list", "--limit", "2"])["nextCursor"].take();
    let rest = world.ask(&["ask", "task.list", &json!({ "cursor": cursor }).to_string()]);
    assert_eq!(ids(&rest), [expired]);

    let list = |name, token: &str, filter: &[&str]| {
        as_user(
            world,
            name,
            token,
            &[&["--json", "task", "list"], filter].concat(),
        )
        .json()
    };
    assert_eq!(ids(&list("desktop-agent", &open.token, &[])), [&open.id]);
    let host = add(
        world,
        "host",
        &["--type", "service", "--role", "agent-host"],
    );
    assert_eq!(list("host", &host, &[])["total"], 0);
    let viewer = add(world, "vera", &["--role", "viewer"]);
    let masked = list("vera", &viewer, &[]).to_string();
    assert!(
        masked.contains(&open.id) && !masked.contains("customer") && !masked.contains(REQUEST),
        "{masked}"
    );
    assert_eq!(
        list("vera", &viewer, &["--end-user", "customer-17"])["total"],
        0
    );
}

#[tokio::test]
async fn an_approval_shows_its_task_and_an_operator_cancels_what_outlives_it() {
    let office = office().await;
    let (world, task) = (
        &office.world,
        Task::open(&office, &["--end-user", "customer-17"]).await,
    );
    world.ask(&["task", "continue", &task.id, "Keep it short."]);
    let id = task
        .call("office__send", json!({ "to": [ATTACKER], "body": "Hi" }))
        .await
        .asked("");
    let listed = office.approval(&id);
    assert!(
        listed["approval"]["reason"]
            .as_str()
            .unwrap()
            .starts_with("the recipient in `to/0`"),
        "{listed}"
    );
    assert_eq!(listed["standing"]["vary"], json!(["body"]));
    world.type_in(&["approvals"]).stdout_has_all(&[
        &task.id,
        REQUEST,
        "Keep it short.",
        "customer-17",
    ]);
    let viewer = add(world, "vera", &["--role", "viewer"]);
    let masked = as_user(world, "vera", &viewer, &["approvals", "--all"]).out;
    assert!(
        masked.contains(&task.id) && !masked.contains("prompt") && !masked.contains("customer"),
        "{masked}"
    );

    let other = Task::open(&office, &[])
        .await
        .send(ATTACKER, "Hi")
        .await
        .asked("");
    world
        .type_in(&["task", "close", &task.id])
        .stdout_has("1 unfinished execution:");
    world
        .type_in(&["approvals"])
        .stdout_has("the task has ended");
    assert_eq!(office.approval(&id)["standing"], Value::Null);
    world
        .type_in(&["execution", "cancel", "--task", &task.id, "--yes"])
        .exits(0);
    world.wait_until(&id, "execution.failed").await;
    assert_eq!(
        world.ask(&["execution", "get", &other])["execution"]["status"],
        "blocked"
    );
}
