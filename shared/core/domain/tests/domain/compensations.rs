//! Tests for compensation after a run fails or is cancelled: its order, its approvals, and how uncompensated steps
//! are reported.

use contracts::{operations::execution::WaitingFor, plan::Status};
use domain::execution::waits;
use expect_test::{Expect, expect};
use serde_json::{Value, json};

use super::kit::{
    DAY, Input, Registry, SECOND, World, after, assist, at, blocked, describe_findings, draft,
    given, given_running, retrying, step, step_with, wait,
};

/// A step that is compensated by `ops/act`.
fn compensable_after(id: &str, needs: &[&str]) -> Value {
    let mut step = after(id, needs);
    step["compensate"] = json!({ "uses": "ops/act", "retry": { "maxAttempts": 1 } });
    step
}

/// `a` and `b` have completed, and `c` has failed.
fn failed() -> World {
    given_running(&[
        compensable_after("a", &[]),
        compensable_after("b", &["a"]),
        after("c", &["b"]),
    ])
    .after_success("a")
    .after_success("b")
    .when_failed("c")
}

#[test]
fn steps_are_compensated_in_reverse_order_of_completion() {
    let world = failed()
        .when_woken(1)
        .then(["b-undo started #1"])
        .then_idempotent()
        .has_status(Status::Stopping)
        .after_success("b-undo")
        .then(["b compensated", "a-undo started #1"])
        .after_success("a-undo")
        .then(["a compensated", "failed: STEP_FAILED"])
        .then_idempotent()
        .has_status(Status::Failed);
    assert_eq!(world.summary("a").status.as_str(), "compensated");
    assert_eq!(world.summary("a-undo").status.as_str(), "completed");
    assert_eq!(world.summary("c").status.as_str(), "failed");
    assert_eq!(world.retry(&[]).unwrap_err().code(), "RETRY_NOT_PERMITTED");
}

#[test]
fn a_successful_run_compensates_nothing() {
    let world = given_running(&[compensable_after("a", &[])])
        .then(["run 1 started", "a started #1"])
        .after_success("a")
        .then(["completed"]);
    assert_eq!(world.summary("a-undo").status.as_str(), "skipped");
}

#[test]
fn a_run_with_no_effects_can_be_retried() {
    let world = given_running(&[compensable_after("a", &[])])
        .after_failure("a")
        .then(["failed: STEP_FAILED"]);
    assert_eq!(world.retry(&[]).unwrap().len(), 1);
}

#[test]
fn a_cancelled_run_compensates_once_no_steps_are_running() {
    given_running(&[compensable_after("a", &[]), compensable_after("b", &[])])
        .when_succeeded("a")
        .after_cancellation()
        .then_nothing()
        .after_success("b")
        .then(["b-undo started #1"]);
}

#[test]
fn compensation_starts_immediately_if_no_result_is_outstanding() {
    let mut late = wait("b", DAY);
    late["needs"] = json!(["a"]);
    given_running(&[compensable_after("a", &[]), late])
        .after_success("a")
        .catalogue(|registry| registry.hold("skill:core.wait"))
        .after_cancellation()
        .then(["b failed #1: CANCELLED", "a-undo started #1"]);
    // The executor itself stops the run, and no step is running.
    given(&[compensable_after("a", &[]), after("b", &["a"])])
        .with_verdict("b", assist())
        .started()
        .after_success("a")
        .then(["b blocked"])
        .when_timer_at(1, DAY)
        .then(["stopping: APPROVAL_EXPIRED", "a-undo started #1"]);
}

#[test]
fn a_failed_compensation_does_not_prevent_the_others() {
    let world = failed()
        .when_woken(1)
        .after_failure("b-undo")
        .then(["a-undo started #1"])
        .after_success("a-undo")
        .then(["a compensated", "failed: STEP_FAILED"]);
    assert_eq!(world.summary("b").status.as_str(), "completed");
    expect!["step `b` completed and was not compensated: `BROKEN`; step `c` failed with `BROKEN`: no message"
    ]
    .assert_eq(&world.failure_message());
}

#[test]
fn a_compensation_is_retried() {
    let mut a = compensable_after("a", &[]);
    a["compensate"]["retry"] = retrying("x", 3)["retry"].clone();
    let world = given_running(&[a, after("b", &["a"])])
        .after_success("a")
        .after_failure("b")
        .when_failed("a-undo")
        .then(["a-undo failed #1: BROKEN, again"])
        .when_woken(1)
        .then_nothing();
    assert_eq!(world.waits().len(), 1);
    world
        .when_timer_at(1, 10 * SECOND)
        .then(["a-undo started #2"]);
}

#[test]
fn a_compensation_can_be_voted_on_while_the_run_is_stopping() {
    let awaiting_vote = || {
        let world = given(&[
            compensable_after("a", &[]),
            compensable_after("b", &["a"]),
            after("c", &["b"]),
        ])
        .with_verdict("b-undo", assist())
        .started()
        .after_success("a")
        .after_success("b")
        .after_failure("c")
        .then(["b-undo blocked"]);
        assert_eq!(world.summary("b-undo").status.as_str(), "blocked");
        assert_eq!(world.record().waiting_for, Some(vec![WaitingFor::Approval]));
        world
    };
    awaiting_vote()
        .after_approval("b-undo", "ann")
        .then(["b-undo started #1"]);
    let rejected = awaiting_vote()
        .after_rejection("b-undo", "ann")
        .then(["a-undo started #1"])
        .after_success("a-undo");
    expect!["step `b` completed and was not compensated: rejected by `ann`: no; step `c` failed with `BROKEN`: no message"]
        .assert_eq(&rejected.failure_message());
    let world = awaiting_vote();
    assert_eq!(world.waits().len(), 1);
    world
        .when_timer_at(1, DAY)
        .then(["b-undo skipped", "a-undo started #1"]);
}

#[test]
fn compensating_an_unknown_outcome_requires_approval() {
    let world = given_running(&[compensable_after("a", &[])])
        .after_timeout("a", 1)
        .then(["a-undo proposed: InputsKnown"])
        .after_evaluation()
        .then(["a-undo blocked"]);
    let steps = world.record().steps.unwrap();
    let reason = &steps[1].approval.as_ref().unwrap().reason;
    expect!["step `a`, which it compensates, may already have taken effect; attempt 1 failed with `TIMEOUT`, and the outcome is unknown (the error was: “the step timed out waiting for a response: the limit (`timeoutMs`) is 30000 ms”); an approver must decide whether to compensate"]
        .assert_eq(reason);
    let world = world
        .after_approval("a-undo", "ann")
        .then(["a-undo started #1"])
        .after_success("a-undo")
        .then(["a compensated", "failed: STEP_FAILED"]);
    assert_eq!(world.record().may_have_been_done, None);
}

#[test]
fn a_compensation_is_evaluated_with_its_inputs_while_the_run_is_stopping() {
    let mut a = compensable_after("a", &[]);
    a["compensate"]["with"] = json!({
        "id": { "$from": "/steps/a/output/id" },
        "other": { "$from": "/steps/b/output/id", "default": "none" },
    });
    let failed = || {
        given_running(&[a.clone(), after("b", &["a"])])
            .after_output("a", json!({ "id": 7 }))
            .after_failure("b")
            .then(["a-undo proposed: InputsKnown"])
    };
    failed()
        .when(Input::Verifier)
        .then(["a-undo evaluated: autonomous"])
        .when_woken(1)
        .then(["a-undo started #1"]);
    let world = failed()
        .with_verdict("a-undo", blocked())
        .after_evaluation()
        .then(["a-undo skipped", "failed: STEP_FAILED"]);
    expect!["step `a` completed and was not compensated: policy blocks step `a-undo`: forbidden; step `b` failed with `BROKEN`: no message"]
        .assert_eq(&world.failure_message());
}

#[test]
fn a_hold_delays_compensation_but_a_pause_does_not() {
    let held = failed()
        .catalogue(|registry| registry.hold("all"))
        .when_woken(1)
        .then(["held: b-undo by all"])
        .then_idempotent();
    assert!(waits::hold_recheck_at(&held.state, at(0)).is_some());
    held.catalogue(|registry| registry.lift("all"))
        .when_timer(1)
        .then(["b-undo started #1"]);
    let paused =
        given_running(&[compensable_after("a", &[]), after("b", &["a"])]).when_succeeded("a");
    super::kit::paused(paused)
        .after_cancellation()
        .then(["a-undo started #1"]);
}

/// Returns the compensation steps, each with the step that it reverses and its inputs.
fn planned(steps: &[Value]) -> String {
    let Ok(compiled) = Registry::standard().compile(&draft(steps)) else {
        return describe_findings(steps);
    };
    let lines: Vec<String> = (compiled.plan.steps.iter())
        .filter_map(|step| Some((step, step.undoes.as_ref()?)))
        .map(|(step, undoes)| format!("{} undoes {undoes} {}", step.id, step.with))
        .collect();
    lines.join("\n")
}

#[track_caller]
fn check(steps: &[Value], expected: &Expect) {
    expected.assert_eq(&planned(steps));
}

#[test]
fn each_list_item_is_compensated_separately() {
    let mut refunds = compensable_after("refund", &[]);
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
    let mut b = compensable_after("b", &["a"]);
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
    let mut dependent = after("b", &["a-undo"]);
    dependent["when"] = json!("steps[\"a-undo\"].output == 1");
    dependent["with"] = json!({ "x": { "$from": "/steps/a-undo/output/x" } });
    check(
        &[compensable_after("a", &[]), dependent],
        &expect![[r"
            UNKNOWN_STEP /steps/1/needs/0: unknown step `a-undo`
            UNKNOWN_STEP /steps/1/when: unknown step `a-undo`
            BINDING_UNKNOWN_STEP /steps/1/with/x: unknown step `a-undo`"]],
    );
}

#[test]
fn a_compensation_is_validated_like_a_step() {
    let with = |compensate: Value| step_with("a", &json!({ "compensate": compensate }));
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
        &[compensable_after("a", &[]), step("a-undo")],
        &expect![
            "STEP_ID_DUPLICATE /steps/1/id: step ID `a-undo` is already used by /steps/0/compensate: step IDs must be unique"
        ],
    );
    check(
        &[compensable_after(&"a".repeat(60), &[])],
        &expect![
            "STEP_ID_INVALID /steps/0/id: step ID `aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa` is too long once the suffix `-undo` is appended for its compensation step: the limit is 64 characters"
        ],
    );
}
