//! Tests for correcting a step's inputs, and for retrying from a given step.

use contracts::{
    event::{Event, Service},
    ids::StepId,
    plan::Status,
};
use domain::{
    execution::{
        attempt_outcome::Outcome,
        idempotency_key,
        intake::{self, Retry, RetryChanges},
    },
    record,
};
use expect_test::expect;
use serde_json::{Value, json};

use super::kit::{
    Input, World, after, assist, at, ballot, execution_id, given, step, submission, submitted, who,
    words,
};

fn corrected(mut world: World, by: &str, inputs: &Value) -> (World, Result<Vec<String>, String>) {
    let ballot = ballot("a", by);
    let now = at(world.now);
    let catalogue = &world.shop.catalogue;
    let decided = intake::correct(world.known(), &ballot, inputs, "too much", catalogue, now);
    let told = stored(&mut world, decided.map_err(|it| it.to_string()));
    (world, told)
}

fn stored(world: &mut World, decided: Result<Vec<Event>, String>) -> Result<Vec<String>, String> {
    let events = decided?;
    for event in &events {
        world.store(event.clone(), Service::Intake, None);
    }
    Ok(events.iter().map(words).collect())
}

/// Requests a retry from a given step, with changed inputs.
fn retried(
    world: &mut World,
    confirm: &[&str],
    from: Option<&str>,
    inputs: &Value,
) -> Result<Vec<String>, String> {
    let ids = |ids: &[&str]| {
        ids.iter()
            .map(|id| id.parse().unwrap())
            .collect::<Vec<StepId>>()
    };
    let (confirm, by) = (ids(confirm), who("ann"));
    let known = world.known();
    let asked = Retry {
        run: known.run_id().unwrap(),
        confirm: &confirm,
        by: &by,
        reason: Some("again"),
    };
    let changes = RetryChanges {
        from: from.map(|id| id.parse().unwrap()),
        inputs: serde_json::from_value(inputs.clone()).unwrap(),
    };
    let decided = intake::retry_with_changes(
        known,
        &asked,
        &changes,
        &world.shop.catalogue,
        at(world.now),
    );
    stored(world, decided.map_err(|it| it.to_string()))
}

#[test]
fn corrected_inputs_are_evaluated_and_approved_again() {
    let blocked = given(&[step("a")]).says("a", assist()).driven();
    let (world, told) = corrected(blocked, "ann", &json!({ "value": 5 }));
    assert_eq!(told, Ok(vec!["execution.step.corrected".to_owned()]));
    let (world, again) = corrected(world, "ann", &json!({ "value": 5.0 }));
    assert_eq!(again, Ok(Vec::new()));
    let world = world
        .when_approved("a", "bob")
        .then_refused("NO_OPEN_BLOCK")
        .when_woken(1)
        .then(["a proposed: InputsKnown"])
        .when(Input::Verifier)
        .when_woken(1)
        .then(["a blocked"])
        .when_approved("a", "ann")
        .then_refused("REQUESTER_CANNOT_APPROVE")
        .when_approved("a", "bob")
        .when_woken(1)
        .then(["a started #1"]);
    let run = world.known().run().unwrap();
    let planned = run
        .evaluated
        .compiled
        .plan
        .step(&"a".parse().unwrap())
        .unwrap();
    let inputs = world.known().effective_for(planned).inputs().unwrap();
    assert_eq!(inputs, json!({ "value": 5 }));
    let summary = &record::record(world.known()).steps.unwrap()[0];
    assert_eq!(summary.corrected.as_ref().unwrap().reason, "too much");
}

#[test]
fn a_correction_requires_an_eligible_approver_and_valid_inputs() {
    let blocked = || given(&[step("a")]).says("a", assist()).driven();
    let refused = |by, inputs: Value| corrected(blocked(), by, &inputs).1.unwrap_err();
    expect!["the requester cannot vote on their own request: another approver must vote"]
        .assert_eq(&refused("sam", json!({})));
    expect!["`eve` is not eligible to vote on this step"].assert_eq(&refused("eve", json!({})));
    let with_reference = json!({ "value": { "$from": "/steps/b/output" } });
    expect!["the inputs do not match the action's schema; see the findings"]
        .assert_eq(&refused("ann", with_reference));
    let running = given(&[step("a")]).driven();
    expect!["step `a` is not waiting for approval"]
        .assert_eq(&corrected(running, "ann", &json!({})).1.unwrap_err());
}

#[test]
fn dollar_fields_in_a_correction_are_data() {
    let blocked = |with: &Value| {
        let mut step = step("a");
        step["with"] = json!({ "$literal": with });
        given(&[step]).says("a", assist()).driven()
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
    given(&steps)
        .driven()
        .when_succeeded("a")
        .when_succeeded("d")
        .when_woken(1)
        .when_succeeded("b")
        .when_woken(1)
        .when_failed("c")
        .when_woken(1)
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
        .when(Input::Verifier)
        .when_woken(1)
        .then(["c started #2"]);
    expect!["the inputs of step `b` cannot be changed because it has completed or has an unknown outcome: use `from` to rerun a completed step, or resolve the unknown outcome first"]
        .assert_eq(&retried(&mut failed(), &[], None, &json!({ "b": {} })).unwrap_err());
}

#[test]
fn a_retry_from_a_step_repeats_completed_steps() {
    let mut world = failed();
    expect!["steps `a`, `b` were already completed: list each step to repeat in `confirm`; steps that required approval must be approved again"]
        .assert_eq(&retried(&mut world, &[], Some("a"), &json!({})).unwrap_err());
    let told = retried(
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
    .assert_eq(&told.join("\n"));
    // The result of the earlier, completed attempt is redelivered.
    let late = Outcome::completed(json!({ "value": "old" }));
    let world = world
        .when_woken(1)
        .then(["run 2 started", "a proposed: InputsKnown"])
        .when(Input::Result("a".parse().unwrap(), 1, late))
        .then_refused("AlreadyFinished")
        .when(Input::Verifier)
        .when_woken(1)
        .then(["a started #2"]);
    let id: StepId = "a".parse().unwrap();
    let key = |generation| idempotency_key(execution_id(), &id, generation);
    let started = world
        .log
        .iter()
        .rev()
        .find_map(|recorded| match &recorded.event {
            Event::StepStarted(event) => Some(event.idempotency_key),
            _ => None,
        });
    assert_eq!(started, Some(key(1)));
    assert_ne!(key(0), key(1));
    world
        .when_succeeded("a")
        .when_woken(1)
        .then(["b started #2"])
        .when_succeeded("b")
        .when_woken(1)
        .when_succeeded("c")
        .when_woken(1)
        .then(["completed"])
        .is(Status::Completed);
}

#[test]
fn a_retry_from_a_step_is_rejected_for_a_running_or_cancelled_execution() {
    let mut running = submitted(submission(Some(super::kit::draft(&[step("a")])))).driven();
    assert!(retried(&mut running, &["a"], Some("a"), &json!({})).is_err());
    let mut cancelled = failed_by_people();
    expect!["the run ended with `CANCELLED`: a retry would bypass that decision"]
        .assert_eq(&retried(&mut cancelled, &["a"], Some("a"), &json!({})).unwrap_err());
}

fn failed_by_people() -> World {
    given(&[step("a"), after("b", &["a"])])
        .driven()
        .when_succeeded("a")
        .when(Input::Cancel("sam"))
        .when_woken(1)
        .then(["failed: CANCELLED"])
}

#[test]
fn a_retry_from_a_compensation_resumes_the_rollback() {
    let mut undone = step("a");
    undone["compensate"] = json!({ "uses": "ops/act" });
    let mut world = given(&[undone, after("b", &["a"])])
        .says("a-undo", assist())
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .when_failed("b")
        .when_woken(1)
        .when_rejected("a-undo", "ann")
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
    retried(&mut world, &[], Some("a-undo"), &json!({})).unwrap();
    assert_eq!(world.known().status(), Status::Stopping);
}

#[test]
fn the_same_correction_from_another_user_is_not_a_duplicate() {
    let blocked = given(&[step("a")]).says("a", assist()).driven();
    let inputs = json!({ "value": 5 });
    let (world, told) = corrected(blocked, "ann", &inputs);
    assert_eq!(told.unwrap().len(), 1);
    let (world, told) = corrected(world, "ann", &inputs);
    assert_eq!(told, Ok(Vec::new()));
    corrected(world, "eve", &inputs).1.unwrap_err();
}
