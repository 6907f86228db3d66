//! Tests for identical requests, and for the requester's reports that determine whether they join an execution.

use contracts::{
    event::Service,
    events::intake::CallerState::{self, Collected, Disconnected, Waiting},
    operations::intent::Join,
    plan::Status,
};
use domain::{
    execution::intake::{self, JOIN_WINDOW_MS},
    record,
};

use super::kit::{HOUR, Input, World, assist, at, given, retried, step, tried, who};

/// Reports as the requester, and returns the number of events.
fn report(world: &mut World, state: CallerState) -> usize {
    let events = intake::report_caller(world.known(), state, &who("sam"), at(world.now)).unwrap();
    let count = events.len();
    for event in events {
        world.store(event, Service::Intake, None);
    }
    count
}

fn joins(world: &World) -> bool {
    intake::is_joinable(world.known(), Join::Always, at(world.now))
}

fn blocked() -> World {
    given(&[step("a")]).says("a", assist()).driven()
}

fn completed() -> World {
    let world = given(&[step("a")])
        .driven()
        .when_succeeded("a")
        .when_woken(1);
    world.is(Status::Completed)
}

#[test]
fn a_result_can_be_joined_until_it_is_collected() {
    let mut world = completed().at(HOUR);
    let ended_at = record::record(world.known()).updated_at;
    assert!(joins(&world));
    assert_eq!(report(&mut world, Collected), 1);
    assert!(!joins(&world));
    assert_eq!(report(&mut world, Collected), 0);
    let record = record::record(world.known());
    assert_eq!(record.collected_at, Some(at(HOUR)));
    assert_eq!(record.updated_at, ended_at);
}

#[test]
fn the_join_window_starts_when_the_execution_finishes() {
    let window = i64::try_from(JOIN_WINDOW_MS).unwrap();
    assert!(joins(&blocked().at(2 * window)));
    assert!(joins(&completed().at(window - 1)));
    assert!(!joins(&completed().at(window)));
}

#[test]
fn an_unfinished_execution_cannot_be_collected() {
    let mut world = blocked();
    assert_eq!(report(&mut world, Collected), 0);
    assert!(joins(&world));
}

#[test]
fn a_rejection_is_delivered_once() {
    let mut world = blocked()
        .when_rejected("a", "ann")
        .when_woken(1)
        .is(Status::Failed);
    assert!(joins(&world));
    report(&mut world, Collected);
    assert!(!joins(&world));
}

#[test]
fn a_cancelled_execution_is_joined_only_if_a_step_was_called() {
    assert!(!joins(&blocked().when(Input::Cancel("sam"))));
    let in_flight = given(&[step("a")]).driven().when(Input::Cancel("sam"));
    assert!(joins(&in_flight));
    assert!(joins(
        &in_flight
            .when_succeeded("a")
            .when_woken(1)
            .is(Status::Failed)
    ));
}

#[test]
fn a_retry_makes_a_collected_execution_joinable_again() {
    let mut world = given(&[tried("a", 1)])
        .driven()
        .when_failed("a")
        .when_woken(1)
        .is(Status::Failed);
    report(&mut world, Collected);
    assert!(!joins(&world));
    let world = retried(world);
    assert!(joins(&world));
    assert_eq!(record::record(world.known()).collected_at, None);
}

#[test]
fn a_read_joins_only_an_execution_that_requires_approval() {
    let joins = |world: World| intake::is_joinable(world.known(), Join::IfApprovalRequired, at(0));
    assert!(joins(blocked()));
    assert!(!joins(given(&[step("a")]).driven()));
    assert!(!joins(completed()));
}

#[test]
fn a_disconnected_caller_is_shown_until_it_returns_and_changes_no_decision() {
    let shown = |world: &World| record::record(world.known()).caller_disconnected_at;
    let mut world = blocked().at(5);
    assert_eq!(report(&mut world, Waiting), 0);
    assert_eq!(report(&mut world, Disconnected), 1);
    assert_eq!(report(&mut world, Disconnected), 0);
    assert_eq!(shown(&world), Some(at(5)));
    assert_eq!(report(&mut world, Waiting), 1);
    assert_eq!(shown(&world), None);
    report(&mut world, Disconnected);
    let world = world
        .when_approved("a", "ann")
        .when_woken(1)
        .then(["a started #1"]);
    let mut world = world
        .when_succeeded("a")
        .when_woken(1)
        .is(Status::Completed);
    assert_eq!(shown(&world), None);
    assert_eq!(report(&mut world, Disconnected), 0);
}

#[test]
fn only_the_requester_can_report_the_caller_state() {
    let world = completed();
    let rejection = intake::report_caller(world.known(), Collected, &who("ann"), at(0));
    assert_eq!(rejection.unwrap_err().code(), "FORBIDDEN");
}

#[test]
fn a_client_that_reconnects_for_each_poll_does_not_fill_the_history() {
    let mut world = blocked();
    for _ in 0..600 {
        report(&mut world, Disconnected);
        report(&mut world, Waiting);
    }
    assert!(world.log.len() <= 1001, "{}", world.log.len());
}
