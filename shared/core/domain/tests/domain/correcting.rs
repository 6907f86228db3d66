//! Tests for correcting a step's inputs, and for retrying from a given step.

use contracts::{events::executor::StepStarted, ids::StepId, plan::Status};
use domain::execution::{
    attempt_outcome::Outcome,
    idempotency_key,
    intake::{self, Decision, Retry, RetryChanges},
};
use expect_test::expect;
use serde_json::{Value, json};

use super::kit::{
    World, actor, after, assist, attempt_result, ballot, compensable, describe, execution_id,
    given, given_blocked, given_running, step,
};

fn corrected(mut world: World, by: &str, inputs: &Value) -> (World, Result<Vec<String>, String>) {
    let decided = world.correct(&ballot("a", by), inputs);
    let events = stored(&mut world, decided);
    (world, events)
}

fn stored(world: &mut World, decided: Decision) -> Result<Vec<String>, String> {
    let events = decided.map_err(|it| it.to_string())?;
    world.store_all(events.clone());
    Ok(events.iter().map(describe).collect())
}

/// Requests a retry from a given step, with changed inputs.
fn retried(
    world: &mut World,
    confirm: &[&str],
    from: Option<&str>,
    inputs: &Value,
) -> Result<Vec<String>, String> {
    let confirm: Vec<StepId> = confirm.iter().map(|id| id.parse().unwrap()).collect();
    let by = actor("ann");
    let state = world.execution();
    let request = Retry {
        run: state.run_id().unwrap(),
        confirm: &confirm,
        by: &by,
        reason: Some("again"),
    };
    let changes = RetryChanges {
        from: from.map(|id| id.parse().unwrap()),
        inputs: serde_json::from_value(inputs.clone()).unwrap(),
    };
    let catalogue = &world.registry.catalogue;
    let decided = intake::retry_with_changes(state, &request, &changes, catalogue, world.time());
    stored(world, decided)
}

#[test]
fn corrected_inputs_are_evaluated_and_approved_again() {
    let blocked = given_blocked(assist());
    let (world, events) = corrected(blocked, "ann", &json!({ "value": 5 }));
    assert_eq!(events, Ok(vec!["execution.step.corrected".to_owned()]));
    let (world, again) = corrected(world, "ann", &json!({ "value": 5.0 }));
    assert_eq!(again, Ok(Vec::new()));
    let world = world
        .when_approved("a", "bob")
        .then_rejected("NO_OPEN_BLOCK")
        .when_woken(1)
        .then(["a proposed: InputsKnown"])
        .after_evaluation()
        .then(["a blocked"])
        .when_approved("a", "ann")
        .then_rejected("REQUESTER_CANNOT_APPROVE")
        .after_approval("a", "bob")
        .then(["a started #1"]);
    let planned = &world.plan().steps[0];
    let inputs = world.execution().effective_for(planned).inputs().unwrap();
    assert_eq!(inputs, json!({ "value": 5 }));
    let summary = &world.record().steps.unwrap()[0];
    assert_eq!(summary.corrected.as_ref().unwrap().reason, "too much");
}

#[test]
fn a_correction_requires_an_eligible_approver_and_valid_inputs() {
    let blocked = || given_blocked(assist());
    let error_of = |by, inputs: Value| corrected(blocked(), by, &inputs).1.unwrap_err();
    expect!["the requester cannot vote on their own request: another approver must vote"]
        .assert_eq(&error_of("sam", json!({})));
    expect!["`eve` is not eligible to vote on this step"].assert_eq(&error_of("eve", json!({})));
    let with_reference = json!({ "value": { "$from": "/steps/b/output" } });
    expect!["the inputs do not match the action's schema; see the findings"]
        .assert_eq(&error_of("ann", with_reference));
    let running = given_running(&[step("a")]);
    expect!["step `a` is not waiting for approval"]
        .assert_eq(&corrected(running, "ann", &json!({})).1.unwrap_err());
}

#[test]
fn dollar_fields_in_a_correction_are_data() {
    let blocked = |with: &Value| {
        let mut step = step("a");
        step["with"] = json!({ "$literal": with });
        given(&[step]).with_verdict("a", assist()).started()
    };
    let is_accepted =
        |before: Value, after: Value| corrected(blocked(&before), "ann", &after).1.is_ok();
    let from = |mailbox: &str| json!({ "value": { "$from": format!("/steps/{mailbox}/output") } });
    assert!(is_accepted(
        json!({}),
        json!({ "value": { "$gte": 5, "$lt": 9 } })
    ));
    assert!(is_accepted(from("x"), from("y")));
    assert!(!is_accepted(json!({}), from("y")));
    assert!(!is_accepted(
        json!({}),
        json!({ "value": { "$and": [{ "$secret": "bank" }] } })
    ));
}

/// `a` and `b` have completed, `c` has failed after them, and the independent step `d` has completed.
fn failed() -> World {
    let steps = [step("a"), after("b", &["a"]), after("c", &["b"]), step("d")];
    given_running(&steps)
        .when_succeeded("a")
        .after_success("d")
        .after_success("b")
        .after_failure("c")
        .then(["failed: STEP_FAILED"])
}

#[test]
fn a_failed_run_can_be_retried_with_changed_inputs() {
    let mut world = failed();
    let inputs = json!({ "c": { "value": 2 } });
    assert_eq!(
        retried(&mut world, &[], None, &inputs),
        Ok(vec![
            "execution.step.corrected".to_owned(),
            "execution.retry.requested".to_owned()
        ])
    );
    world
        .when_woken(1)
        .then(["run 2 started", "c proposed: InputsKnown"])
        .after_evaluation()
        .then(["c started #2"]);
    expect!["the inputs of step `b` cannot be changed because it has completed or has an unknown outcome: use `from` to rerun a completed step, or first resolve the unknown outcome without resuming (`--no-resume`)"]
        .assert_eq(&retried(&mut failed(), &[], None, &json!({ "b": {} })).unwrap_err());
}

#[test]
fn a_retry_from_a_step_repeats_completed_steps() {
    let mut world = failed();
    expect!["steps `a`, `b` were already completed: list each step to repeat in `confirm`; steps that required approval must be approved again"]
        .assert_eq(&retried(&mut world, &[], Some("a"), &json!({})).unwrap_err());
    let events = retried(
        &mut world,
        &["a", "b"],
        Some("a"),
        &json!({ "a": { "value": 1 } }),
    )
    .unwrap();
    expect![[r"
        execution.step.reopened
        execution.step.reopened
        execution.step.corrected
        execution.retry.requested"]]
    .assert_eq(&events.join("\n"));
    // The result of the earlier, completed attempt is redelivered.
    let late = Outcome::completed(json!({ "value": "old" }));
    let world = world
        .when_woken(1)
        .then(["run 2 started", "a proposed: InputsKnown"])
        .when(attempt_result("a", 1, late))
        .then_rejected("AlreadyFinished")
        .after_evaluation()
        .then(["a started #2"]);
    let id: StepId = "a".parse().unwrap();
    let key = |generation| idempotency_key(execution_id(), &id, generation);
    let started: StepStarted = world.last();
    assert_eq!(started.idempotency_key, key(1));
    assert_ne!(key(0), key(1));
    world
        .after_success("a")
        .then(["b started #2"])
        .after_success("b")
        .after_success("c")
        .then(["completed"])
        .has_status(Status::Completed);
}

#[test]
fn a_retry_from_a_step_is_rejected_for_a_running_or_cancelled_execution() {
    let mut running = given_running(&[step("a")]);
    assert!(retried(&mut running, &["a"], Some("a"), &json!({})).is_err());
    let mut cancelled = cancelled_run();
    expect!["the run ended with `CANCELLED`: a retry would bypass that decision"]
        .assert_eq(&retried(&mut cancelled, &["a"], Some("a"), &json!({})).unwrap_err());
}

fn cancelled_run() -> World {
    given_running(&[step("a"), after("b", &["a"])])
        .when_succeeded("a")
        .after_cancellation()
        .then(["failed: CANCELLED"])
}

#[test]
fn a_retry_from_a_compensation_resumes_the_rollback() {
    let mut world = given(&[compensable("a"), after("b", &["a"])])
        .with_verdict("a-undo", assist())
        .started()
        .after_success("a")
        .after_failure("b")
        .after_rejection("a-undo", "ann")
        .then(["failed: STEP_FAILED"]);
    let times_of_failed_step = |log: &[contracts::record::RecordedEvent]| {
        let mut record = domain::record::from_events(log).unwrap();
        domain::record::progress::Progress::of(log).annotate(&mut record);
        let mut steps = record.steps.unwrap().into_iter();
        steps
            .find(|it| it.id.as_str() == "b")
            .map(|it| (it.started_at.unwrap(), it.ended_at.unwrap()))
    };
    let before = times_of_failed_step(&world.log);
    retried(&mut world, &[], Some("a-undo"), &json!({})).unwrap();
    assert_eq!(world.execution().status(), Status::Stopping);
    assert_eq!(times_of_failed_step(&world.log), before);
}

#[test]
fn the_same_correction_from_another_user_is_not_a_duplicate() {
    let blocked = given_blocked(assist());
    let inputs = json!({ "value": 5 });
    let (world, events) = corrected(blocked, "ann", &inputs);
    assert_eq!(events.unwrap().len(), 1);
    let (world, events) = corrected(world, "ann", &inputs);
    assert_eq!(events, Ok(Vec::new()));
    corrected(world, "eve", &inputs).1.unwrap_err();
}
