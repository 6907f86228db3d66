//! Tests for comments, and for signals that arrive before or after the step that waits for them.

use contracts::{
    event::{Event, Service},
    operations::execution::WaitingFor,
    plan::Status,
};
use domain::{execution::intake, record};
use expect_test::expect;
use serde_json::{Value, json};

use super::kit::{DAY, World, actor, at, given, given_running, step};

fn gate(within_ms: Option<i64>) -> Value {
    let mut with = json!({ "name": "delivered" });
    if let Some(ms) = within_ms {
        with["withinMs"] = json!(ms);
    }
    json!({ "id": "gate", "uses": "core.signal/wait", "with": with })
}

fn signalled(mut world: World, name: &str, data: &Value) -> World {
    world.store_all(world.signal(name, Some(data), "ann").unwrap());
    world
}

fn output(world: &World) -> Option<&Value> {
    world.step("gate").output()
}

#[test]
fn a_step_waits_for_its_signal() {
    let world = given_running(&[gate(None)])
        .then(["run 1 started", "gate started #1"])
        .then_idempotent();
    let waits = world.record().waiting_for;
    assert_eq!(waits, Some(vec![WaitingFor::Signal]));
    let world = signalled(world, "delivered", &json!({ "door": 7 }))
        .when_woken(2)
        .then(["gate completed #1", "completed"]);
    assert_eq!(output(&world), Some(&json!({ "data": { "door": 7 } })));
}

#[test]
fn a_signal_that_arrives_before_its_step_counts() {
    let early = signalled(given(&[gate(None), step("b")]), "delivered", &json!(null));
    let world = early.started().then([
        "run 1 started",
        "b started #1",
        "gate started #1",
        "gate completed #1",
    ]);
    assert_eq!(output(&world), Some(&json!({ "data": null })));
}

#[test]
fn a_step_fails_if_its_signal_never_arrives() {
    let waiting = given_running(&[gate(Some(5000))]);
    assert_eq!(waiting.waits()[0].due, at(5000));
    waiting
        .when_timer_at(1, 5000)
        .then(["gate failed #1: NO_SIGNAL", "failed: STEP_FAILED"]);
    // The default timeout is 30 days.
    let patient = given_running(&[gate(None)]);
    assert_eq!(patient.waits()[0].due, at(30 * DAY));
}

#[test]
fn a_cancelled_run_stops_waiting_for_signals() {
    given_running(&[gate(None)])
        .after_cancellation()
        .then(["gate failed #1: CANCELLED", "failed: CANCELLED"])
        .has_status(Status::Failed);
}

#[test]
fn the_first_signal_with_a_given_name_counts() {
    let world = signalled(given(&[gate(None)]), "delivered", &json!(1));
    let again = |name: &str, data: &Value| {
        let decided = world.signal(name, Some(data), "bob");
        decided
            .map(|events| events.len())
            .map_err(|it| it.to_string())
    };
    assert_eq!(again("delivered", &json!(1.0)), Ok(0));
    assert_eq!(again("delivered-2", &json!(2)), Ok(1));
    expect![
        "`ann` already sent the signal `delivered` with different data at 2023-11-14T22:13:20.000Z"
    ]
    .assert_eq(&again("delivered", &json!(2)).unwrap_err());
}

#[test]
fn an_execution_accepts_at_most_100_signals() {
    let mut world = given(&[gate(None)]);
    for number in 0..100 {
        world = signalled(world, &format!("m-{number}"), &json!(number));
    }
    let error = world.signal("one-more", None, "ann").unwrap_err();
    expect!["the execution has reached the limit of 100 signals"].assert_eq(&error.to_string());
}

#[test]
fn the_record_shows_the_latest_comments() {
    let mut world = given(&[step("a")]);
    for number in 0..60 {
        let text = format!("comment {number}");
        let events = intake::comment(world.execution(), &text, &actor("sam"), at(0)).unwrap();
        world.store(events[0].clone(), Service::Intake, None);
    }
    let mut record = world.record();
    record::progress::Progress::of(&world.log).annotate(&mut record);
    let comments = record.comments.unwrap();
    assert_eq!(comments.len(), 50);
    assert_eq!(comments[0].text, "comment 10");
    assert!(matches!(world.log[60].event, Event::ExecutionCommented(_)));
}

#[test]
fn a_late_signal_does_not_count_although_the_timer_has_not_fired() {
    let mut world = given_running(&[gate(Some(5000))]);
    let name = "delivered".parse().unwrap();
    let late = domain::execution::intake::signal(
        world.execution(),
        &name,
        None,
        world.execution().requester(),
        at(5001),
    );
    world.store_all(late.unwrap());
    world
        .when_timer_at(1, 6000)
        .then(["gate failed #1: NO_SIGNAL", "failed: STEP_FAILED"]);
}
