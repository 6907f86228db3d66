//! Tests for steps that run in their caller: when a step starts, and what the holder of a token may do.

use contracts::{bundle::Bundle, canonical::Digest, operations::intent::Join};
use domain::execution::intake::{
    self, CLAIM_MS, CallProgress, Report, ReportedFailure, Resumption,
};
use serde_json::{Value, json};

use super::kit::{
    DAY, MINUTE, SECOND, World, actor, assist, draft, given, registry, reported_failure, step,
};

const OFFERED: &str = "execution.step.offered";

fn local() -> Value {
    json!({ "id": "a", "uses": "local/act", "retry": { "maxAttempts": 5 } })
}

fn submitted() -> World {
    given(&[local()]).catalogue(|it| it.install("local", "1.0.0", &registry::ops()))
}

fn offered() -> World {
    submitted()
        .started()
        .then(["run 1 started", OFFERED])
        .then_idempotent()
}

fn claimed(mut world: World, token: &str) -> World {
    let (state, hash) = (world.execution(), Digest::of(token.as_bytes()));
    let events = intake::claim(state, hash, Some(hash), state.requester(), world.time()).unwrap();
    world.store_all(events);
    world
}

fn running() -> World {
    claimed(offered(), "one")
        .when_woken(1)
        .then(["a started #1"])
}

fn progress(world: &World, token: &str) -> CallProgress {
    intake::call_progress(
        world.execution(),
        Digest::of(token.as_bytes()),
        world.time(),
    )
}

fn reported(mut world: World, result: Result<Value, ReportedFailure>) -> World {
    let report = Report {
        step: "a".parse().unwrap(),
        token_hash: Digest::of(b"one"),
        by: world.execution().requester().clone(),
        result,
    };
    world.store_all(intake::report(world.execution(), &report, world.time()).unwrap());
    world
}

fn is_joinable(world: &World) -> bool {
    intake::is_joinable(world.execution(), Join::Always, world.time())
}

#[test]
fn only_the_first_claim_runs_the_step() {
    let world = claimed(claimed(offered(), "one"), "two")
        .when_woken(1)
        .then(["a started #1"]);
    assert!(matches!(progress(&world, "one"), CallProgress::Started(_)));
    assert_eq!(progress(&world, "two"), CallProgress::Taken);
    let world = reported(world, Ok(Value::Null))
        .when_woken(2)
        .then(["a completed #1", "completed"]);
    assert_eq!(progress(&world, "one"), CallProgress::Used);
    assert!(!is_joinable(&world));
}

#[test]
fn only_the_requester_can_claim() {
    let world = offered();
    assert!(
        intake::claim(
            world.execution(),
            Digest::of(b"one"),
            None,
            &actor("bob"),
            world.time()
        )
        .is_err()
    );
}

#[test]
fn a_hold_that_is_placed_while_the_caller_is_away_applies() {
    let world = claimed(offered().catalogue(|it| it.hold("all")), "one");
    assert_eq!(
        progress(&world.when_woken(1).then(["held: a by all"]), "one"),
        CallProgress::Delayed
    );
}

#[test]
fn an_expired_claim_starts_nothing() {
    let world = claimed(offered(), "one")
        .when_timer_at(1, CLAIM_MS.cast_signed())
        .then_nothing();
    assert_eq!(progress(&world, "two"), CallProgress::Claimable);
}

#[test]
fn a_call_is_not_allowed_again_after_a_delay_or_a_cancellation() {
    assert_eq!(
        progress(&running().at(CLAIM_MS.cast_signed()), "one"),
        CallProgress::Withdrawn
    );
    assert_eq!(
        progress(&running().when_cancelled(), "one"),
        CallProgress::Withdrawn
    );
}

#[test]
fn an_offer_expires_and_lasts_longer_after_an_approval() {
    let expired = offered()
        .when_timer_at(1, 15 * MINUTE)
        .then(["failed: DEADLINE_EXCEEDED"]);
    assert!(!is_joinable(&expired));
    submitted()
        .with_verdict("a", assist())
        .started()
        .after_approval("a", "bob")
        .when_timer_at(1, DAY - 1)
        .then_nothing()
        .when_timer_at(1, DAY)
        .then(["failed: DEADLINE_EXCEEDED"]);
}

#[test]
fn a_missing_report_is_an_unknown_outcome_and_is_never_retried() {
    // Another executor does not take the attempt over.
    let world = running().when_delivered(2, "a").then_nothing();
    assert_eq!(world.waits().len(), 1);
    let world = world
        .when_timer_at(2, 30 * SECOND)
        .then(["a failed #1: TIMEOUT", "failed: STEP_FAILED"]);
    assert!(is_joinable(&world) && world.record().may_have_been_done.is_some());
    let failure = ReportedFailure {
        may_have_been_done: true,
        ..reported_failure()
    };
    let world = reported(world, Err(failure));
    assert!(is_joinable(&world) && world.record().may_have_been_done.is_some());
    assert!(!is_joinable(&reported(running(), Err(reported_failure()))));
}

#[test]
fn a_cancelled_call_waits_for_its_report() {
    let world = running().when_cancelled().when_woken(1).then_nothing();
    assert_eq!(world.waits().len(), 1);
    reported(world, Ok(json!(1)))
        .when_woken(1)
        .then(["a completed #1", "failed: CANCELLED"]);
}

#[test]
fn an_absent_caller_loses_its_turn_for_a_slot() {
    let limited = Bundle {
        concurrency: [("local".to_owned(), 1)].into(),
        ..Bundle::default()
    };
    let world = submitted()
        .catalogue(|it| it.activate_bundle(limited))
        .started();
    let turn = |world: &World| world.step("a").offer.as_ref().unwrap().offered.turn_until;
    assert!(turn(&world).is_some());
    let world = world
        .when_timer_at(1, CLAIM_MS.cast_signed())
        .then([OFFERED])
        .then_idempotent();
    assert_eq!(turn(&world), None);
}

#[test]
fn a_step_that_runs_in_its_caller_must_be_the_only_one() {
    let error = submitted()
        .registry
        .compile(&draft(&[local(), step("b")]))
        .unwrap_err();
    assert!(error.findings[0].message.contains("runs in its caller"));
}

fn resumption(world: &World, call: &str) -> Resumption {
    intake::resumption(world.execution(), Digest::of(call.as_bytes()))
}

/// Returns an approved step that its caller has started and handed back.
fn interrupted() -> World {
    let approved = submitted()
        .with_verdict("a", assist())
        .started()
        .after_approval("a", "bob");
    let failure = ReportedFailure {
        code: Some("CALLER_INTERRUPTED".to_owned()),
        retryable: true,
        ..reported_failure()
    };
    let world = reported(claimed(approved, "one").when_woken(1), Err(failure));
    assert_eq!(progress(&world, "two"), CallProgress::Processing);
    world.when_woken(1).then_idempotent()
}

#[test]
fn an_interrupted_call_runs_again_under_its_approval_unless_it_is_held() {
    let world = interrupted().when_timer_at(1, DAY - MINUTE).then_nothing();
    assert_eq!(progress(&world, "one"), CallProgress::Used);
    assert_eq!(resumption(&world, "one"), Resumption::Continue);
    claimed(world, "two").when_woken(1).then(["a started #2"]);
    claimed(interrupted().catalogue(|it| it.hold("all")), "two")
        .when_woken(1)
        .then(["held: a by all"]);
}

#[test]
fn a_call_that_resumes_after_its_offer_expired_is_submitted_again() {
    let world = interrupted()
        .when_timer_at(1, DAY)
        .then(["failed: DEADLINE_EXCEEDED"]);
    assert_eq!(resumption(&world, "one"), Resumption::Resubmit);
    assert!(!is_joinable(&world) && world.record().may_have_been_done.is_none());
}

#[test]
fn a_resumed_call_keeps_its_execution_if_it_may_have_taken_effect() {
    let completed = reported(running(), Ok(Value::Null)).when_woken(1);
    let timed_out = running().when_timer_at(1, 30 * SECOND);
    for world in [running(), completed, timed_out] {
        assert_eq!(resumption(&world, "one"), Resumption::Continue);
        assert_eq!(resumption(&world, "two"), Resumption::Unrelated);
    }
    let failed = reported(running(), Err(reported_failure()));
    assert_eq!(resumption(&failed, "one"), Resumption::Resubmit);
}
