//! Operator tasks: bulk operations, explaining why an execution is waiting, incidents, and service health.

use client::context::Context;
use contracts::{
    event::Service,
    events::{RULES_VERSION, host::IncidentRaised},
    ids::WorkspaceId,
    record::{Cause, seal},
    subject::AggregateId,
    time::Timestamp,
};
use journal::{
    Aggregates as _, Connection as _,
    jetstream::{ConnectOptions, JetStreamJournal},
    layout::StreamCount,
};
use serde_json::{Value, json};

use crate::{cli::HELLO_MESSAGE, world::World};

/// Stores an incident for an execution, as the executor does for a message that it cannot handle, and returns its
/// ID. The execution must not have an incident yet.
pub async fn raised(world: &World, execution: &str) -> String {
    let context = Context::read(&world.path("context.json")).unwrap();
    let user = Service::Executor.as_str();
    let password = world.file(&format!("secrets/{user}.password"));
    let options = ConnectOptions::new(&context.nats_url, user)
        .streams(StreamCount::try_new(context.streams).unwrap())
        .credentials(user, password.trim_end());
    let journal = JetStreamJournal::connect(&options).await.unwrap();
    let workspace: WorkspaceId = context.workspace.clone();
    let now = Timestamp::from_millis(1_760_000_000_000);
    let event = IncidentRaised {
        code: "POISON_MESSAGE".to_owned(),
        cause: "it cannot be read".to_owned(),
        about: format!("{workspace}/execution/{execution}"),
        event_id: None,
        service: user.to_owned(),
        raised_at: now,
        rules: RULES_VERSION,
    };
    let aggregate = AggregateId::incident(workspace, execution);
    let (writer, cause) = (Service::Executor, Cause::default());
    let (envelope, _) = seal(&aggregate, None, event.into(), writer, &cause, now).unwrap();
    journal.append(&envelope).await.unwrap();
    journal.close().await;
    format!("{execution}:1")
}

fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    let found = value.pointer(pointer).and_then(Value::as_str);
    found.unwrap_or_else(|| panic!("no `{pointer}`: {value:#}"))
}

#[tokio::test]
async fn an_operator_can_explain_and_cancel_executions_and_resolve_incidents() {
    let world = World::up().await;
    let mut waiting = Vec::new();
    for words in ["one", "two", "three"] {
        waiting.push(world.submit_blocked(words, HELLO_MESSAGE).await);
    }
    let [one, two, three] = waiting.as_slice() else {
        panic!("{waiting:?}");
    };
    let position = world.ask(&["execution", "get", three])["position"].clone();
    let position = position.as_str().unwrap();
    let listed = ["execution", "list", "--at-least", position];
    assert_eq!(world.ask(&listed)["total"], 3);

    let explained = world.ask(&["execution", "explain", one]);
    let first = &explained["explanation"][0];
    assert_eq!(first["kind"], "approval", "{explained:#}");
    assert_eq!(first["stepId"], "hello");
    assert!(text(first, "/text").contains("has been waiting for one approval"));
    world
        .type_in(&["execution", "explain", one])
        .stdout_has(&format!("execution approve {one} hello"));

    // Filters require confirmation of the matches, and there is no terminal to prompt on.
    let cancel = ["execution", "cancel", "--text", "t"];
    let counted = world.ask(&[cancel.as_slice(), &["--dry-run"]].concat());
    assert_eq!(counted["total"], 2, "{counted:#}");
    world
        .type_in(&cancel)
        .exits(2)
        .stdout_has("2 executions matched");
    let done = world.ask(&[cancel.as_slice(), &["--yes", "--reason", "over"]].concat());
    let outcomes = done["outcomes"].as_array().unwrap();
    assert_eq!(outcomes.len(), 2);
    assert!(outcomes.iter().all(|it| it["result"] == "done"), "{done:#}");
    for id in [two, three] {
        world.wait_until(id, "execution.failed").await;
    }
    // One of these has finished, and the other is still paused by the command.
    world
        .type_in(&["execution", "pause", one, two])
        .exits(1)
        .stdout_has("RUN_ENDED");
    assert_eq!(
        world.ask(&["execution", "get", one])["execution"]["status"],
        "paused"
    );
    world.type_in(&["execution", "cancel"]).exits(2);

    let incident = raised(&world, one).await;
    let open = ["incident", "list", "--execution", one];
    let listed = loop {
        let listed = world.ask(&open);
        if listed["total"] == 1 {
            break listed;
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(text(&listed, "/items/0/incidentId"), incident);
    assert_eq!(text(&listed, "/items/0/executionId"), one);
    let resolve = ["incident", "resolve", &incident, "--reason", "repaired"];
    let resolved = world.ask(&resolve);
    assert_eq!(world.ask(&resolve)["resolvedAt"], resolved["resolvedAt"]);
    let at_least = ["--at-least", text(&resolved, "/position")];
    let listed = world.ask(&[open.as_slice(), &at_least].concat());
    assert_eq!((&listed["total"], &listed["open"]), (&json!(0), &json!(0)));
    let listed = world.ask(&[open.as_slice(), &at_least, &["--resolved"]].concat());
    assert_eq!(text(&listed, "/items/0/resolvedBy"), "admin");
    assert_eq!(text(&listed, "/items/0/reason"), "repaired");

    // An incident that is not about an execution wakes nothing up, so resolving it has no further effect.
    let other = raised(&world, "shop.refund").await;
    world.ask(&["incident", "resolve", &other]);

    let health = world.ask(&["ask", "health.get"]);
    for service in health["services"].as_array().unwrap() {
        assert_eq!(service["state"], "running", "{health:#}");
        let waits = text(service, "/service") != "projector";
        assert_eq!(service["waiting"].is_u64(), waits, "{health:#}");
    }
    let stopped = world.submit(&["last", "--draft", HELLO_MESSAGE]);
    world.wait_until(&stopped, "execution.completed").await;
    assert_eq!(world.ask(&["incident", "list"])["open"], 0);
}
