//! Tests for manually resolving a step of a failed run, and for how the execution then resumes.

use contracts::{
    event::Event,
    events::{executor::StepProposed, intake::Resolution},
    ids::RunId,
    plan::Status,
};
use domain::{
    execution::{
        StepState,
        intake::{self, Rejection, ResolutionRequest},
    },
    record::explanation,
};
use serde_json::{Value, json};

use super::kit::{
    Input, World, after, assist, bound, describe, given_bank, given_blocked, given_running,
    resolution_request, step, timed_out,
};

fn pay(id: &str) -> Value {
    json!({ "id": id, "uses": "bank/pay" })
}

fn payment(resolution: Resolution, by: &str) -> ResolutionRequest {
    resolution_request("pay", resolution, by)
}

/// A payment that timed out, followed by a step that uses its output.
fn in_doubt() -> World {
    given_bank(&[pay("pay"), bound("note", "pay")])
        .started()
        .after_timeout("pay", 1)
        .then(["failed: STEP_FAILED"])
}

/// A payment that was approved and then timed out.
fn approved_in_doubt() -> World {
    given_bank(&[pay("pay")])
        .with_verdict("pay", assist())
        .started()
        .after_approval("pay", "ann")
        .after_timeout("pay", 1)
}

/// Resolves a step as the intake service does: the resolution is stored before the execution resumes.
fn resolve(
    mut world: World,
    request: &ResolutionRequest,
) -> Result<(World, Vec<String>), Rejection> {
    let now = world.time();
    let mut events = intake::resolve(world.execution(), request, &world.registry.catalogue, now)?;
    world.store_all(events.clone());
    let resolved = world.step(request.step.as_str()).resolved.as_ref();
    let run = resolved.expect("the resolution is recorded").run_id;
    let (by, reason) = (&request.by, &request.reason);
    let resumed = intake::resume_after_resolution(world.execution(), run, by, reason, now)?;
    world.store_all(resumed.clone());
    events.extend(resumed);
    Ok((world, events.iter().map(describe).collect()))
}

const RESOLVED: &str = "execution.step.resolved";
const RETRIED: &str = "execution.retry.requested";

#[track_caller]
fn resolved(world: World, request: &ResolutionRequest) -> World {
    let (world, events) = resolve(world, request).unwrap();
    assert_eq!(events, [RESOLVED, RETRIED]);
    world.has_status(Status::Verified)
}

#[track_caller]
fn error_code(world: &World, request: &ResolutionRequest) -> String {
    let rejection = resolve(world.clone(), request).map(|(_, events)| events);
    rejection.unwrap_err().code().to_owned()
}

#[test]
fn a_step_resolved_as_done_is_not_called_again() {
    let world = resolved(in_doubt(), &payment(Resolution::Done, "ann"))
        .when_woken(1)
        .then(["run 2 started", "note proposed: InputsKnown"]);
    let proposed: StepProposed = world.last();
    assert_eq!(proposed.inputs, json!({ "value": 7 }));
    world
        .after_evaluation()
        .then(["note started #1"])
        .after_success("note")
        .then(["completed"]);
}

/// Policy evaluates later steps with the output that the user supplied.
#[test]
fn a_resolution_does_not_bypass_policy() {
    resolved(
        in_doubt().with_verdict("note", super::kit::blocked()),
        &payment(Resolution::Done, "ann"),
    )
    .when_woken(1)
    .when(Input::Verifier)
    .then(["note evaluated: blocked"])
    .when_woken(1)
    .then(["failed: POLICY_BLOCKED"]);
}

#[test]
fn a_step_resolved_as_not_done_runs_again_with_no_unknown_outcome() {
    let world = resolved(in_doubt(), &payment(Resolution::NotDone, "ann"))
        .when_woken(1)
        .then(["run 2 started", "pay started #2"]);
    assert!(world.step("pay").unknown_outcomes.is_empty());
    let keys = world.log.iter().filter_map(|it| match &it.event {
        Event::StepStarted(event) => Some(event.idempotency_key),
        _ => None,
    });
    let keys: Vec<_> = keys.collect();
    assert_eq!(keys.len(), 2);
    assert_eq!(keys[0], keys[1]);
}

/// An approval covers one payment. It still covers a payment that was not made, but not a second one.
#[test]
fn approval_is_required_again_only_if_the_step_may_take_effect_twice() {
    resolved(approved_in_doubt(), &payment(Resolution::NotDone, "bob"))
        .when_woken(1)
        .then(["run 2 started", "pay started #2"]);
    resolved(approved_in_doubt(), &payment(Resolution::Retry, "bob"))
        .when_woken(1)
        .then(["run 2 started", "pay proposed: InputsKnown"])
        .after_evaluation()
        .then(["pay blocked"]);
}

#[test]
fn the_requester_cannot_resolve_a_step_that_required_approval() {
    let approved = approved_in_doubt();
    for resolution in [Resolution::Done, Resolution::NotDone, Resolution::Retry] {
        for by in ["sam", "sam/eve", "ann/sam"] {
            let code = error_code(&approved, &payment(resolution, by));
            assert_eq!(code, "MAY_NOT_RESOLVE", "{by}");
        }
    }
    resolved(in_doubt(), &payment(Resolution::Done, "sam"));
    let agent = payment(Resolution::Done, "bot");
    assert_eq!(error_code(&in_doubt(), &agent), "MAY_NOT_RESOLVE");
}

#[test]
fn the_first_resolution_counts() {
    let done = payment(Resolution::Done, "ann");
    let world = resolved(in_doubt(), &done);
    let same = ResolutionRequest {
        reason: "I saw it too".to_owned(),
        ..payment(Resolution::Done, "bob")
    };
    for world in [world.clone(), world.when_woken(1)] {
        assert_eq!(resolve(world.clone(), &done).unwrap().1, [""; 0]);
        assert_eq!(resolve(world.clone(), &same).unwrap().1, [""; 0]);
        let other = resolve(world, &payment(Resolution::NotDone, "bob")).map(|(_, events)| events);
        let error = other.unwrap_err();
        assert_eq!(error.code(), "ALREADY_RESOLVED");
        let message = error.to_string();
        assert!(message.contains("`ann` already reported"), "{message}");
        assert!(
            message.contains("was done: it is in the books"),
            "{message}"
        );
    }
}

/// The request is retried after a crash between the two events.
#[test]
fn repeating_a_recorded_resolution_resumes_the_execution() {
    let request = payment(Resolution::Done, "ann");
    let mut world = in_doubt();
    let events = intake::resolve(
        world.execution(),
        &request,
        &world.registry.catalogue,
        world.time(),
    );
    world.store_all(events.unwrap());
    let (world, events) = resolve(world.has_status(Status::Failed), &request).unwrap();
    assert_eq!(events, [RETRIED]);
    world.has_status(Status::Verified);
}

#[test]
fn the_execution_resumes_once_every_unknown_outcome_is_resolved() {
    let world = given_bank(&[pay("one"), pay("two")])
        .started()
        .when(timed_out("one", 1))
        .after_timeout("two", 1);
    let run = world.execution().run_id().unwrap();
    let (world, events) =
        resolve(world, &resolution_request("one", Resolution::Retry, "ann")).unwrap();
    assert_eq!(events, [RESOLVED]);
    let open = intake::unresolved_steps(world.execution(), run);
    assert_eq!(open, ["two".parse().unwrap()]);
    let (world, events) =
        resolve(world, &resolution_request("two", Resolution::Done, "ann")).unwrap();
    assert_eq!(events, [RESOLVED, RETRIED]);
    assert!(intake::unresolved_steps(world.execution(), run).is_empty());
    world
        .when_woken(1)
        .then(["run 2 started", "one proposed: InputsKnown"])
        .after_evaluation()
        .then(["one started #2"]);
}

/// A new failure needs a new resolution, unless the request specifies the earlier run.
#[test]
fn a_later_failure_needs_a_new_resolution() {
    let not_done = payment(Resolution::NotDone, "ann");
    let first = in_doubt().execution().run_id();
    let world = resolved(in_doubt(), &not_done)
        .when_woken(1)
        .after_timeout("pay", 2)
        .then(["failed: STEP_FAILED"]);
    let late = ResolutionRequest {
        run: first,
        ..not_done.clone()
    };
    assert_eq!(resolve(world.clone(), &late).unwrap().1, [""; 0]);
    resolved(world, &payment(Resolution::Done, "bob"))
        .when_woken(1)
        .then(["run 3 started", "note proposed: InputsKnown"]);
}

#[test]
fn a_supplied_output_must_match_the_action_schema() {
    let lookup = json!({
        "id": "a", "uses": "ops/lookup", "with": { "order": "7" }, "retry": { "maxAttempts": 1 },
    });
    let failed = given_running(&[lookup]).after_failure("a");
    let wrong = ResolutionRequest {
        output: Some(json!({ "name": 7, "total": "much", "lines": ["a"] })),
        ..resolution_request("a", Resolution::Done, "ann")
    };
    let error = resolve(failed.clone(), &wrong).map(|(_, events)| events);
    let error = error.unwrap_err();
    assert_eq!(error.code(), "INVALID_INPUT");
    let paths: Vec<_> = error.findings().iter().map(|it| it.path.as_str()).collect();
    assert_eq!(paths, ["/output/name", "/output/total"]);
    let right = ResolutionRequest {
        output: Some(json!({ "name": "Ada", "total": 12 })),
        ..wrong
    };
    resolved(failed, &right)
        .when_woken(1)
        .then(["run 2 started", "completed"]);
}

#[test]
fn only_a_step_that_failed_or_has_an_unknown_outcome_can_be_resolved() {
    let done = |step: &str| resolution_request(step, Resolution::Done, "ann");
    let running = given_running(&[step("a"), after("b", &["a"])]);
    assert_eq!(error_code(&running, &done("a")), "NOT_FAILED");
    assert_eq!(error_code(&running, &done("z")), "STEP_NOT_FOUND");
    let failed = running.after_failure("a");
    assert_eq!(error_code(&failed, &done("b")), "NOTHING_TO_RESOLVE");
    let other = ResolutionRequest {
        run: failed
            .execution()
            .run_id()
            .map(|run| RunId { number: 7, ..run }),
        ..done("a")
    };
    assert_eq!(error_code(&failed, &other), "RUN_NOT_FOUND");
    let expired = given_blocked(assist())
        .when_timer_at(1, super::kit::HOUR)
        .then(["failed: APPROVAL_EXPIRED"]);
    assert_eq!(error_code(&expired, &done("a")), "NOTHING_TO_RESOLVE");
}

#[test]
fn after_a_cancellation_an_outcome_is_recorded_and_nothing_resumes() {
    let cancelled = given_bank(&[pay("pay")])
        .started()
        .when_cancelled()
        .after_timeout("pay", 1)
        .then(["failed: CANCELLED"]);
    let steps = cancelled.record().steps.unwrap();
    assert_eq!(steps[0].may_resolve, Some(true));
    let code = error_code(&cancelled, &payment(Resolution::Retry, "ann"));
    assert_eq!(code, "RETRY_NOT_PERMITTED");
    for resolution in [Resolution::Done, Resolution::NotDone] {
        let (world, events) = resolve(cancelled.clone(), &payment(resolution, "ann")).unwrap();
        assert_eq!(events, [RESOLVED]);
        assert_eq!(world.record().may_have_been_done, None);
        world
            .when_woken(1)
            .then_nothing()
            .has_status(Status::Failed);
    }
}

#[test]
fn the_record_shows_who_resolved_a_step_and_why() {
    let failed = in_doubt().record().steps.unwrap();
    let may: Vec<_> = failed.iter().map(|step| step.may_resolve).collect();
    assert_eq!(may, [None, Some(true)]);
    let world = resolved(in_doubt(), &payment(Resolution::Done, "ann/bob"));
    let record = world.record();
    assert_eq!(record.may_have_been_done, None);
    let steps = record.steps.as_deref().unwrap();
    let resolution = steps[1].resolved.as_ref().unwrap();
    assert_eq!(
        (resolution.by.as_str(), resolution.run_id.number),
        ("bob", 1)
    );
    assert_eq!(resolution.reason, "it is in the books");
    let explanations = explanation::explain_execution(&record);
    let texts: Vec<_> = explanations.iter().map(|it| it.text.as_str()).collect();
    let expected =
        "`bob` reported at 2023-11-14T22:13:20.000Z that step `pay` was done: it is in the books.";
    assert!(texts.contains(&expected), "{texts:#?}");
}

/// A late response from the worker does not change the resolution.
#[test]
fn a_late_result_is_rejected() {
    let world = resolved(in_doubt(), &payment(Resolution::Done, "ann"))
        .when_woken(1)
        .when(super::kit::succeeded("pay", 1))
        .then_rejected("AlreadyFinished");
    let StepState::Completed { output, .. } = &world.step("pay").state else {
        panic!("the step stays completed");
    };
    assert_eq!(**output, json!({ "value": 7 }));
}
