//! Tests for compensation after a run fails or is cancelled: its order, its approvals, and how uncompensated steps
//! are reported.

use compiler::compile::{Source, compile};
use contracts::{events::planner::PlanSource, operations::execution::WaitingFor, plan::Status};
use domain::{
    execution::{attempt_outcome::Outcome, intake, waits},
    record,
};
use expect_test::{Expect, expect};
use serde_json::{Value, json};

use super::kit::{
    DAY, Input, SECOND, Shop, World, after, assist, at, blocked, draft, given, step, tried, wait,
    who, workspace,
};

/// A step that is compensated by `ops/act`.
fn undone(id: &str, needs: &[&str]) -> Value {
    let mut step = after(id, needs);
    step["compensate"] = json!({ "uses": "ops/act", "retry": { "maxAttempts": 1 } });
    step
}

fn failure(world: &World) -> String {
    let failure = record::record(world.known()).failure;
    failure.and_then(|it| it.message).unwrap_or_default()
}

fn status(world: &World, id: &str) -> String {
    let steps = record::record(world.known()).steps.unwrap_or_default();
    let step = steps.iter().find(|step| step.id.as_str() == id).unwrap();
    step.status.as_str().to_owned()
}

/// `a` and `b` have completed, and `c` has failed.
fn failed() -> World {
    given(&[undone("a", &[]), undone("b", &["a"]), after("c", &["b"])])
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .when_succeeded("b")
        .when_woken(1)
        .when_failed("c")
}

/// Returns the number of events that a retry request produces.
fn retry(world: &World) -> Result<usize, &'static str> {
    let known = world.known();
    let (run, now) = (known.run_id().unwrap(), at(world.now));
    let decided = intake::retry(known, run, &[], &who("ann"), None, now);
    decided.map(|events| events.len()).map_err(|it| it.code())
}

#[test]
fn steps_are_compensated_in_reverse_order_of_completion() {
    let world = failed()
        .when_woken(1)
        .then(["b-undo started #1"])
        .again()
        .then_nothing()
        .is(Status::Stopping)
        .when_succeeded("b-undo")
        .when_woken(1)
        .then(["b undone", "a-undo started #1"])
        .when_succeeded("a-undo")
        .when_woken(1)
        .then(["a undone", "failed: STEP_FAILED"])
        .again()
        .then_nothing()
        .is(Status::Failed);
    assert_eq!(status(&world, "a"), "compensated");
    assert_eq!(status(&world, "a-undo"), "completed");
    assert_eq!(status(&world, "c"), "failed");
    assert_eq!(retry(&world), Err("RETRY_NOT_PERMITTED"));
}

#[test]
fn a_successful_run_compensates_nothing() {
    let world = given(&[undone("a", &[])])
        .driven()
        .then(["run 1 started", "a started #1"])
        .when_succeeded("a")
        .when_woken(1)
        .then(["completed"]);
    assert_eq!(status(&world, "a-undo"), "skipped");
}

#[test]
fn a_run_with_no_effects_can_be_retried() {
    let world = given(&[undone("a", &[])])
        .driven()
        .when_failed("a")
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
    assert_eq!(retry(&world), Ok(1));
}

#[test]
fn a_cancelled_run_compensates_once_no_steps_are_running() {
    given(&[undone("a", &[]), undone("b", &[])])
        .driven()
        .when_succeeded("a")
        .when(Input::Cancel("sam"))
        .when_woken(1)
        .then_nothing()
        .when_succeeded("b")
        .when_woken(1)
        .then(["b-undo started #1"]);
}

#[test]
fn compensation_starts_immediately_if_no_result_is_outstanding() {
    let mut late = wait("b", DAY);
    late["needs"] = json!(["a"]);
    given(&[undone("a", &[]), late])
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .catalogue(|shop| shop.hold("skill:core.wait"))
        .when(Input::Cancel("sam"))
        .when_woken(1)
        .then(["b failed #1: CANCELLED", "a-undo started #1"]);
    // The executor itself stops the run, and no step is running.
    given(&[undone("a", &[]), after("b", &["a"])])
        .says("b", assist())
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .then(["b blocked"])
        .at(DAY)
        .when_timer(1)
        .then(["stopping: APPROVAL_EXPIRED", "a-undo started #1"]);
}

#[test]
fn a_failed_compensation_does_not_prevent_the_others() {
    let world = failed()
        .when_woken(1)
        .when_failed("b-undo")
        .when_woken(1)
        .then(["a-undo started #1"])
        .when_succeeded("a-undo")
        .when_woken(1)
        .then(["a undone", "failed: STEP_FAILED"]);
    assert_eq!(status(&world, "b"), "completed");
    expect!["step `b` completed and was not compensated: `BROKEN`; step `c` failed with `BROKEN`: no message"
    ]
    .assert_eq(&failure(&world));
}

#[test]
fn a_compensation_is_retried() {
    let mut a = undone("a", &[]);
    a["compensate"]["retry"] = tried("x", 3)["retry"].clone();
    let world = given(&[a, after("b", &["a"])])
        .driven()
        .when_succeeded("a")
        .when_woken(1)
        .when_failed("b")
        .when_woken(1)
        .when_failed("a-undo")
        .then(["a-undo failed #1: BROKEN, again"])
        .when_woken(1)
        .then_nothing();
    assert_eq!(world.waits().len(), 1);
    world
        .at(10 * SECOND)
        .when_timer(1)
        .then(["a-undo started #2"]);
}

#[test]
fn a_compensation_can_be_voted_on_while_the_run_is_stopping() {
    let asked = || {
        let world = given(&[undone("a", &[]), undone("b", &["a"]), after("c", &["b"])])
            .says("b-undo", assist())
            .driven()
            .when_succeeded("a")
            .when_woken(1)
            .when_succeeded("b")
            .when_woken(1)
            .when_failed("c")
            .when_woken(1)
            .then(["b-undo blocked"]);
        assert_eq!(status(&world, "b-undo"), "blocked");
        assert_eq!(
            record::record(world.known()).waiting_for,
            Some(vec![WaitingFor::Approval])
        );
        world
    };
    asked()
        .when_approved("b-undo", "ann")
        .when_woken(1)
        .then(["b-undo started #1"]);
    let rejected = asked()
        .when_rejected("b-undo", "ann")
        .when_woken(1)
        .then(["a-undo started #1"])
        .when_succeeded("a-undo")
        .when_woken(1);
    expect!["step `b` completed and was not compensated: rejected by `ann`: no; step `c` failed with `BROKEN`: no message"]
        .assert_eq(&failure(&rejected));
    let world = asked();
    assert_eq!(world.waits().len(), 1);
    world
        .at(DAY)
        .when_timer(1)
        .then(["b-undo skipped", "a-undo started #1"]);
}

#[test]
fn compensating_an_unknown_outcome_requires_approval() {
    let lost = Outcome::Failed(domain::execution::attempt_outcome::Failure::timed_out());
    let world = given(&[undone("a", &[])])
        .driven()
        .when(Input::Result("a".parse().unwrap(), 1, lost))
        .when_woken(1)
        .then(["a-undo proposed: InputsKnown"])
        .when(Input::Verifier)
        .when_woken(1)
        .then(["a-undo blocked"]);
    let steps = record::record(world.known()).steps.unwrap();
    let reason = &steps[1].approval.as_ref().unwrap().reason;
    expect!["step `a`, which it compensates, may already have taken effect: attempt 1 failed with `TIMEOUT`, and the outcome is unknown (the error was: “the step timed out waiting for a response”); an approver must decide whether to compensate"]
        .assert_eq(reason);
    let world = world
        .when_approved("a-undo", "ann")
        .when_woken(1)
        .then(["a-undo started #1"])
        .when_succeeded("a-undo")
        .when_woken(1)
        .then(["a undone", "failed: STEP_FAILED"]);
    assert_eq!(record::record(world.known()).may_have_been_done, None);
}

#[test]
fn a_compensation_is_evaluated_with_its_inputs_while_the_run_is_stopping() {
    let mut a = undone("a", &[]);
    a["compensate"]["with"] = json!({
        "id": { "$from": "/steps/a/output/id" },
        "other": { "$from": "/steps/b/output/id", "default": "none" },
    });
    let failed = || {
        given(&[a.clone(), after("b", &["a"])])
            .driven()
            .when(Input::Result(
                "a".parse().unwrap(),
                1,
                Outcome::completed(json!({ "id": 7 })),
            ))
            .when_woken(1)
            .when_failed("b")
            .when_woken(1)
            .then(["a-undo proposed: InputsKnown"])
    };
    failed()
        .when(Input::Verifier)
        .then(["a-undo judged: autonomous"])
        .when_woken(1)
        .then(["a-undo started #1"]);
    let world = failed()
        .says("a-undo", blocked())
        .when(Input::Verifier)
        .when_woken(1)
        .then(["a-undo skipped", "failed: STEP_FAILED"]);
    expect!["step `a` completed and was not compensated: policy blocks step `a-undo`: forbidden; step `b` failed with `BROKEN`: no message"]
        .assert_eq(&failure(&world));
}

#[test]
fn a_hold_delays_compensation_but_a_pause_does_not() {
    let held = failed()
        .catalogue(|shop| shop.hold("all"))
        .when_woken(1)
        .then(["held: b-undo by all"])
        .again()
        .then_nothing();
    assert!(waits::hold_recheck_at(&held.state, at(0)).is_some());
    held.catalogue(|shop| shop.lift("all"))
        .when_timer(1)
        .then(["b-undo started #1"]);
    let paused = given(&[undone("a", &[]), after("b", &["a"])])
        .driven()
        .when_succeeded("a");
    super::kit::paused(paused)
        .when(Input::Cancel("sam"))
        .when_woken(1)
        .then(["a-undo started #1"]);
}

/// Returns the compensation steps, each with the step that it reverses and its inputs.
fn planned(steps: &[Value]) -> String {
    let draft = draft(steps);
    let source = Source::Draft {
        draft: &draft,
        origin: PlanSource::Intent,
    };
    let lines: Vec<String> = match compile(source, &workspace(), &Shop::stocked().catalogue) {
        Ok(compiled) => (compiled.plan.steps.iter())
            .filter_map(|step| Some((step, step.undoes.as_ref()?)))
            .map(|(step, undoes)| format!("{} undoes {undoes} {}", step.id, step.with))
            .collect(),
        Err(refused) => (refused.findings.iter())
            .map(|found| format!("{} {}: {}", found.code, found.path, found.message))
            .collect(),
    };
    lines.join("\n")
}

#[track_caller]
fn check(steps: &[Value], expected: &Expect) {
    expected.assert_eq(&planned(steps));
}

#[test]
fn each_list_item_is_compensated_separately() {
    let mut refunds = undone("refund", &[]);
    refunds["forEach"] = json!([{ "order": "A-1" }, { "order": "A-2" }]);
    refunds["compensate"]["with"] = json!({
        "order": { "$item": "/order" },
        "all": { "$from": "/steps/refund/output" },
        "text": { "$text": "{{/steps/refund/output/id}} of {{/item/order}}" },
    });
    check(
        &[refunds],
        &expect![[r#"
            refund-undo-0 undoes refund-0 {"order":"A-1","all":{"$from":"/steps/refund-0/output"},"text":{"$text":"{{/steps/refund-0/output/id}} of A-1"}}
            refund-undo-1 undoes refund-1 {"order":"A-2","all":{"$from":"/steps/refund-1/output"},"text":{"$text":"{{/steps/refund-1/output/id}} of A-2"}}"#]],
    );
}

#[test]
fn a_compensation_can_only_use_outputs_that_are_available_by_then() {
    let mut b = undone("b", &["a"]);
    b["compensate"]["with"] = json!({
        "a": { "$from": "/steps/a/output/id" },
        "b": { "$from": "/steps/b/output/id" },
        "c": { "$from": "/steps/c/output/id" },
        "d": { "$text": "{{/steps/c/output/id|none}} {{/steps/e/output/id}}" },
        "own": { "$from": "/steps/b-undo/output/id" },
    });
    check(
        &[step("a"), b, step("c")],
        &expect![[r"
            BINDING_MAY_BE_ABSENT /steps/1/compensate/with/c: step `c` may not have run when `b` is compensated: provide a default, or add it to the `needs` of `b`
            BINDING_UNKNOWN_STEP /steps/1/compensate/with/d: unknown step `e`
            SELF_DEPENDENCY /steps/1/compensate/with/own: step `b-undo` references `/id` of its own output"]],
    );
}

#[test]
fn steps_cannot_depend_on_a_compensation() {
    let mut taking = after("b", &["a-undo"]);
    taking["when"] = json!("steps[\"a-undo\"].output == 1");
    taking["with"] = json!({ "x": { "$from": "/steps/a-undo/output/x" } });
    check(
        &[undone("a", &[]), taking],
        &expect![[r"
            UNKNOWN_STEP /steps/1/needs/0: unknown step `a-undo`
            UNKNOWN_STEP /steps/1/when: unknown step `a-undo`
            BINDING_UNKNOWN_STEP /steps/1/with/x: unknown step `a-undo`"]],
    );
}

#[test]
fn a_compensation_is_validated_like_a_step() {
    let with = |compensate: Value| {
        let mut step = step("a");
        step["compensate"] = compensate;
        step
    };
    check(
        &[with(json!("ops/act"))],
        &expect![
            "COMPENSATE_INVALID /steps/0/compensate: `compensate` must be an object whose `uses` and `with` specify how to reverse the step"
        ],
    );
    check(
        &[with(
            json!({ "uses": "ops/none", "when": "true", "timeoutMs": 0 }),
        )],
        &expect![[r"
            TIMEOUT_INVALID /steps/0/compensate/timeoutMs: `timeoutMs` must be an integer from 1 to 900000
            UNKNOWN_ACTION /steps/0/compensate/uses: skill `ops` has no action `none`; available actions: act, lookup, refund
            UNKNOWN_MEMBER /steps/0/compensate/when: unknown field `when` in `compensate`: expected one of `uses`, `with`, `retry`, `timeoutMs`"]],
    );
    check(
        &[undone("a", &[]), step("a-undo")],
        &expect![
            "STEP_ID_DUPLICATE /steps/1/id: step ID `a-undo` is already used by /steps/0/compensate: step IDs must be unique"
        ],
    );
    check(
        &[undone(&"a".repeat(60), &[])],
        &expect![
            "STEP_ID_INVALID /steps/0/id: step ID `aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa` is too long once the suffix `-undo` is appended for its compensation step"
        ],
    );
}
