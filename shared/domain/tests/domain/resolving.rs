//! Tests for manually resolving a step of a failed run, and for how the execution then resumes.

use contracts::{
    event::{Event, Service},
    events::intake::Resolution,
    ids::RunId,
    plan::Status,
};
use domain::{
    execution::{
        StepState,
        intake::{self, Rejection, ResolutionRequest},
    },
    record::{self, explanation},
};
use serde_json::{Value, json};

use super::kit::{
    Input, World, after, assist, at, bound, draft, given, shop::bank, silent, step, submission,
    submitted, who, words,
};

fn paying(steps: &[Value]) -> World {
    submitted(submission(Some(draft(steps))))
        .catalogue(|shop| shop.install("bank", "1.0.0", &bank()))
}

fn pay(id: &str) -> Value {
    json!({ "id": id, "uses": "bank/pay" })
}

/// A payment that timed out, followed by a step that uses its output.
fn in_doubt() -> World {
    paying(&[pay("pay"), bound("note", "pay")])
        .driven()
        .when(silent("pay", 1))
        .when_woken(1)
        .then(["failed: STEP_FAILED"])
}

fn answer(step: &str, resolution: Resolution, by: &str) -> ResolutionRequest {
    ResolutionRequest {
        step: step.parse().unwrap(),
        run: None,
        resolution,
        output: (resolution == Resolution::Done).then(|| json!({ "value": 7 })),
        by: who(by),
        reason: "it is in the books".to_owned(),
    }
}

/// Resolves a step as the intake service does: the resolution is stored before the execution resumes.
fn say(mut world: World, answer: &ResolutionRequest) -> Result<(World, Vec<String>), Rejection> {
    let now = at(world.now);
    let mut said = Vec::new();
    let catalogue = world.shop.catalogue.clone();
    for event in intake::resolve(world.known(), answer, &catalogue, now)? {
        said.push(words(&event));
        world.store(event, Service::Intake, None);
    }
    let run = world.step(answer.step.as_str()).resolved.as_ref();
    let run = run.expect("the resolution is recorded").run_id;
    for event in
        intake::resume_after_resolution(world.known(), run, &answer.by, &answer.reason, now)?
    {
        said.push(words(&event));
        world.store(event, Service::Intake, None);
    }
    Ok((world, said))
}

const RESOLVED: &str = "execution.step.resolved";
const RETRIED: &str = "execution.retry.requested";

#[track_caller]
fn said(world: World, answer: &ResolutionRequest) -> World {
    let (world, events) = say(world, answer).unwrap();
    assert_eq!(events, [RESOLVED, RETRIED]);
    world.is(Status::Verified)
}

#[track_caller]
fn refused(world: &World, answer: &ResolutionRequest) -> String {
    let rejection = say(world.clone(), answer).map(|(_, events)| events);
    rejection.unwrap_err().code().to_owned()
}

#[test]
fn a_step_resolved_as_done_is_not_called_again() {
    let world = said(in_doubt(), &answer("pay", Resolution::Done, "ann"))
        .when_woken(1)
        .then(["run 2 started", "note proposed: InputsKnown"]);
    let Some(Event::StepProposed(proposed)) = world.log.last().map(|last| &last.event) else {
        panic!("the note is proposed last");
    };
    assert_eq!(proposed.inputs, json!({ "value": 7 }));
    world
        .when(Input::Verifier)
        .when_woken(1)
        .then(["note started #1"])
        .when_succeeded("note")
        .when_woken(1)
        .then(["completed"]);
}

/// Policy evaluates later steps with the output that the user supplied.
#[test]
fn a_resolution_does_not_bypass_policy() {
    said(
        in_doubt().says("note", super::kit::blocked()),
        &answer("pay", Resolution::Done, "ann"),
    )
    .when_woken(1)
    .when(Input::Verifier)
    .then(["note judged: blocked"])
    .when_woken(1)
    .then(["failed: POLICY_BLOCKED"]);
}

#[test]
fn a_step_resolved_as_not_done_runs_again_with_no_unknown_outcome() {
    let world = said(in_doubt(), &answer("pay", Resolution::NotDone, "ann"))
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
    let failed = || {
        paying(&[pay("pay")])
            .says("pay", assist())
            .driven()
            .when_approved("pay", "ann")
            .when_woken(1)
            .when(silent("pay", 1))
            .when_woken(1)
    };
    said(failed(), &answer("pay", Resolution::NotDone, "bob"))
        .when_woken(1)
        .then(["run 2 started", "pay started #2"]);
    said(failed(), &answer("pay", Resolution::Retry, "bob"))
        .when_woken(1)
        .then(["run 2 started", "pay proposed: InputsKnown"])
        .when(Input::Verifier)
        .when_woken(1)
        .then(["pay blocked"]);
}

#[test]
fn the_requester_cannot_resolve_a_step_that_required_approval() {
    let approved = paying(&[pay("pay")])
        .says("pay", assist())
        .driven()
        .when_approved("pay", "ann")
        .when_woken(1)
        .when(silent("pay", 1))
        .when_woken(1);
    for resolution in [Resolution::Done, Resolution::NotDone, Resolution::Retry] {
        for by in ["sam", "sam/eve", "ann/sam"] {
            let code = refused(&approved, &answer("pay", resolution, by));
            assert_eq!(code, "MAY_NOT_RESOLVE", "{by}");
        }
    }
    said(in_doubt(), &answer("pay", Resolution::Done, "sam"));
    let agent = answer("pay", Resolution::Done, "bot");
    assert_eq!(refused(&in_doubt(), &agent), "MAY_NOT_RESOLVE");
}

#[test]
fn the_first_resolution_counts() {
    let done = answer("pay", Resolution::Done, "ann");
    let world = said(in_doubt(), &done);
    let same = ResolutionRequest {
        reason: "I saw it too".to_owned(),
        ..answer("pay", Resolution::Done, "bob")
    };
    for world in [world.clone(), world.when_woken(1)] {
        assert_eq!(say(world.clone(), &done).unwrap().1, [""; 0]);
        assert_eq!(say(world.clone(), &same).unwrap().1, [""; 0]);
        let other =
            say(world, &answer("pay", Resolution::NotDone, "bob")).map(|(_, events)| events);
        let told = other.unwrap_err();
        assert_eq!(told.code(), "ALREADY_RESOLVED");
        let told = told.to_string();
        assert!(told.contains("`ann` already reported"), "{told}");
        assert!(told.contains("was done: it is in the books"), "{told}");
    }
}

/// The request is retried after a crash between the two events.
#[test]
fn repeating_a_recorded_resolution_resumes_the_execution() {
    let answer = answer("pay", Resolution::Done, "ann");
    let mut world = in_doubt();
    let events = intake::resolve(world.known(), &answer, &world.shop.catalogue, at(world.now));
    for event in events.unwrap() {
        world.store(event, Service::Intake, None);
    }
    let (world, events) = say(world.is(Status::Failed), &answer).unwrap();
    assert_eq!(events, [RETRIED]);
    world.is(Status::Verified);
}

#[test]
fn the_execution_resumes_once_every_unknown_outcome_is_resolved() {
    let world = paying(&[pay("one"), pay("two")])
        .driven()
        .when(silent("one", 1))
        .when(silent("two", 1))
        .when_woken(1);
    let run = world.known().run_id().unwrap();
    let (world, events) = say(world, &answer("one", Resolution::Retry, "ann")).unwrap();
    assert_eq!(events, [RESOLVED]);
    let open = intake::unresolved_steps(world.known(), run);
    assert_eq!(open, ["two".parse().unwrap()]);
    let (world, events) = say(world, &answer("two", Resolution::Done, "ann")).unwrap();
    assert_eq!(events, [RESOLVED, RETRIED]);
    assert!(intake::unresolved_steps(world.known(), run).is_empty());
    world
        .when_woken(1)
        .then(["run 2 started", "one proposed: InputsKnown"])
        .when(Input::Verifier)
        .when_woken(1)
        .then(["one started #2"]);
}

/// A new failure needs a new resolution, unless the request specifies the earlier run.
#[test]
fn a_later_failure_needs_a_new_resolution() {
    let not_done = answer("pay", Resolution::NotDone, "ann");
    let first = in_doubt().known().run_id();
    let world = said(in_doubt(), &not_done)
        .when_woken(1)
        .when(silent("pay", 2))
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
    let late = ResolutionRequest {
        run: first,
        ..not_done.clone()
    };
    assert_eq!(say(world.clone(), &late).unwrap().1, [""; 0]);
    said(world, &answer("pay", Resolution::Done, "bob"))
        .when_woken(1)
        .then(["run 3 started", "note proposed: InputsKnown"]);
}

#[test]
fn a_supplied_output_must_match_the_action_schema() {
    let lookup = json!({
        "id": "a", "uses": "ops/lookup", "with": { "order": "7" }, "retry": { "maxAttempts": 1 },
    });
    let failed = given(&[lookup]).driven().when_failed("a").when_woken(1);
    let wrong = ResolutionRequest {
        output: Some(json!({ "name": 7, "total": "much", "lines": ["a"] })),
        ..answer("a", Resolution::Done, "ann")
    };
    let refused = say(failed.clone(), &wrong).map(|(_, events)| events);
    let refused = refused.unwrap_err();
    assert_eq!(refused.code(), "INVALID_INPUT");
    let places: Vec<_> = refused
        .findings()
        .iter()
        .map(|it| it.path.as_str())
        .collect();
    assert_eq!(places, ["/output/name", "/output/total"]);
    let right = ResolutionRequest {
        output: Some(json!({ "name": "Ada", "total": 12 })),
        ..wrong
    };
    said(failed, &right)
        .when_woken(1)
        .then(["run 2 started", "completed"]);
}

#[test]
fn only_a_step_that_failed_or_has_an_unknown_outcome_can_be_resolved() {
    let done = |step: &str| answer(step, Resolution::Done, "ann");
    let running = given(&[step("a"), after("b", &["a"])]).driven();
    assert_eq!(refused(&running, &done("a")), "NOT_FAILED");
    assert_eq!(refused(&running, &done("z")), "STEP_NOT_FOUND");
    let failed = running.when_failed("a").when_woken(1);
    assert_eq!(refused(&failed, &done("b")), "NOTHING_TO_RESOLVE");
    let other = ResolutionRequest {
        run: failed
            .known()
            .run_id()
            .map(|run| RunId { number: 7, ..run }),
        ..done("a")
    };
    assert_eq!(refused(&failed, &other), "RUN_NOT_FOUND");
    let unheard = given(&[step("a")])
        .says("a", assist())
        .driven()
        .at(super::kit::HOUR)
        .when_timer(1)
        .then(["failed: APPROVAL_EXPIRED"]);
    assert_eq!(refused(&unheard, &done("a")), "NOTHING_TO_RESOLVE");
}

#[test]
fn after_a_cancellation_an_outcome_is_recorded_and_nothing_resumes() {
    let cancelled = paying(&[pay("pay")])
        .driven()
        .when(Input::Cancel("sam"))
        .when(silent("pay", 1))
        .when_woken(1)
        .then(["failed: CANCELLED"]);
    let steps = record::record(cancelled.known()).steps.unwrap();
    assert_eq!(steps[0].may_resolve, Some(true));
    let code = refused(&cancelled, &answer("pay", Resolution::Retry, "ann"));
    assert_eq!(code, "RETRY_NOT_PERMITTED");
    for resolution in [Resolution::Done, Resolution::NotDone] {
        let (world, events) = say(cancelled.clone(), &answer("pay", resolution, "ann")).unwrap();
        assert_eq!(events, [RESOLVED]);
        assert_eq!(record::record(world.known()).may_have_been_done, None);
        world.when_woken(1).then_nothing().is(Status::Failed);
    }
}

#[test]
fn the_record_shows_who_resolved_a_step_and_why() {
    let failed = record::record(in_doubt().known()).steps.unwrap();
    let may: Vec<_> = failed.iter().map(|step| step.may_resolve).collect();
    assert_eq!(may, [None, Some(true)]);
    let world = said(in_doubt(), &answer("pay", Resolution::Done, "ann/bob"));
    let record = record::record(world.known());
    assert_eq!(record.may_have_been_done, None);
    let steps = record.steps.as_deref().unwrap();
    let said = steps[1].resolved.as_ref().unwrap();
    assert_eq!((said.by.as_str(), said.run_id.number), ("bob", 1));
    assert_eq!(said.reason, "it is in the books");
    let told = explanation::explain_execution(&record);
    let told: Vec<_> = told.iter().map(|it| it.text.as_str()).collect();
    let said =
        "`bob` reported at 2023-11-14T22:13:20.000Z that step `pay` was done: it is in the books.";
    assert!(told.contains(&said), "{told:#?}");
}

/// A late response from the worker does not change the resolution.
#[test]
fn a_late_result_is_rejected() {
    let world = said(in_doubt(), &answer("pay", Resolution::Done, "ann"))
        .when_woken(1)
        .when(super::kit::succeeded("pay", 1))
        .then_refused("AlreadyFinished");
    let StepState::Completed { output, .. } = &world.step("pay").state else {
        panic!("the step stays completed");
    };
    assert_eq!(**output, json!({ "value": 7 }));
}
