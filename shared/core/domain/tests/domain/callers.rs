//! Tests for identical requests, and for the requester's reports that determine whether they join an execution.

use contracts::{
    canonical::Digest,
    events::intake::CallerState::{self, Collected, Disconnected, Waiting},
    ids::Fingerprint,
    operations::intent::Join,
    plan::Status,
};
use domain::execution::intake::{self, JOIN_WINDOW_MS};

use super::kit::{
    HOUR, World, actor, assist, at, given, given_blocked, given_running, retried, retrying, step,
};

/// Reports as the requester, and returns the number of events.
fn report(world: &mut World, state: CallerState) -> usize {
    let events = intake::report_caller(
        world.execution(),
        (state, None),
        &actor("sam"),
        world.time(),
    )
    .unwrap();
    let count = events.len();
    world.store_all(events);
    count
}

fn joins(world: &World) -> bool {
    intake::is_joinable(world.execution(), Join::Always, world.time())
}

fn completed() -> World {
    let world = given_running(&[step("a")]).after_success("a");
    world.has_status(Status::Completed)
}

#[test]
fn a_result_can_be_joined_until_it_is_collected() {
    let mut world = completed().at(HOUR);
    let ended_at = world.record().updated_at;
    assert!(joins(&world));
    assert_eq!(report(&mut world, Collected), 1);
    assert!(!joins(&world));
    assert_eq!(report(&mut world, Collected), 0);
    let record = world.record();
    assert_eq!(record.collected_at, Some(at(HOUR)));
    assert_eq!(record.updated_at, ended_at);
}

#[test]
fn the_join_window_starts_when_the_execution_finishes() {
    let window = i64::try_from(JOIN_WINDOW_MS).unwrap();
    assert!(joins(&given_blocked(assist()).at(2 * window)));
    assert!(joins(&completed().at(window - 1)));
    assert!(!joins(&completed().at(window)));
}

#[test]
fn an_unfinished_execution_cannot_be_collected() {
    let mut world = given_blocked(assist());
    assert_eq!(report(&mut world, Collected), 0);
    assert!(joins(&world));
}

#[test]
fn a_rejection_is_delivered_once() {
    let mut world = given_blocked(assist())
        .after_rejection("a", "ann")
        .has_status(Status::Failed);
    assert!(joins(&world));
    report(&mut world, Collected);
    assert!(!joins(&world));
}

#[test]
fn a_cancelled_execution_is_joined_only_if_a_step_was_called() {
    assert!(!joins(&given_blocked(assist()).when_cancelled()));
    let in_flight = given_running(&[step("a")]).when_cancelled();
    assert!(joins(&in_flight));
    assert!(joins(
        &in_flight.after_success("a").has_status(Status::Failed)
    ));
}

#[test]
fn a_retry_makes_a_collected_execution_joinable_again() {
    let mut world = given_running(&[retrying("a", 1)])
        .after_failure("a")
        .has_status(Status::Failed);
    report(&mut world, Collected);
    assert!(!joins(&world));
    let world = retried(world);
    assert!(joins(&world));
    assert_eq!(world.record().collected_at, None);
}

#[test]
fn a_read_joins_only_an_execution_that_requires_approval() {
    let joins =
        |world: World| intake::is_joinable(world.execution(), Join::IfApprovalRequired, at(0));
    assert!(joins(given_blocked(assist())));
    assert!(!joins(given_running(&[step("a")])));
    assert!(!joins(completed()));
}

#[test]
fn a_disconnected_caller_is_shown_until_it_returns_and_changes_no_decision() {
    let shown = |world: &World| world.record().caller_disconnected_at;
    let mut world = given_blocked(assist()).at(5);
    assert_eq!(report(&mut world, Waiting), 0);
    assert_eq!(report(&mut world, Disconnected), 1);
    assert_eq!(report(&mut world, Disconnected), 0);
    assert_eq!(shown(&world), Some(at(5)));
    assert_eq!(report(&mut world, Waiting), 1);
    assert_eq!(shown(&world), None);
    report(&mut world, Disconnected);
    let world = world.after_approval("a", "ann").then(["a started #1"]);
    let mut world = world.after_success("a").has_status(Status::Completed);
    assert_eq!(shown(&world), None);
    assert_eq!(report(&mut world, Disconnected), 0);
}

#[test]
fn only_the_requester_can_report_the_caller_state() {
    let world = completed();
    let rejection =
        intake::report_caller(world.execution(), (Collected, None), &actor("ann"), at(0));
    assert_eq!(rejection.unwrap_err().code(), "FORBIDDEN");
}

#[test]
fn a_client_that_reconnects_for_each_poll_does_not_fill_the_history() {
    let mut world = given_blocked(assist());
    for _ in 0..600 {
        report(&mut world, Disconnected);
        report(&mut world, Waiting);
    }
    assert!(world.log.len() <= 1001, "{}", world.log.len());
}

#[test]
fn polls_interrupt_a_pending_verdict_only_once() {
    let mut world = given(&[step("a")])
        .evaluated()
        .catalogue(|it| it.activate("other"))
        .when_woken(1);
    let recorded = ["first", "second", "third"].map(|poll| {
        let request = Fingerprint::of(Digest::of(poll.as_bytes()));
        let report = (Waiting, Some(&request));
        let events =
            intake::report_caller(world.execution(), report, &actor("sam"), world.time()).unwrap();
        let count = events.len();
        world.store_all(events);
        count
    });
    assert_eq!(recorded, [1, 0, 0]);
}
