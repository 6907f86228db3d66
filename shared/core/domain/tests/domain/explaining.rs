//! Tests for the explanation of an execution in each state.

use std::fmt::Write as _;

use contracts::operations::explanation::Explained;
use domain::record::{explanation, progress::Progress};
use expect_test::expect;

use super::kit::{
    DAY, SECOND, World, assist, given, given_running, paused, states::states, step, wait,
};

fn explained(world: &World) -> Vec<Explained> {
    let mut record = world.record();
    Progress::of(&world.log).annotate(&mut record);
    explanation::explain_execution(&record)
}

/// Returns the explanations of a state, each with its suggested next action.
fn rendered(world: &World) -> String {
    let mut rendered = String::new();
    for explained in explained(world) {
        let next = explained.next.unwrap_or_default();
        let line = format!("- {:?}: {} {next}", explained.kind, explained.text);
        writeln!(rendered, "{}", line.trim_end()).unwrap();
    }
    rendered
}

#[test]
fn every_state_is_explained() {
    let mut page = String::new();
    for (name, world) in states() {
        if world.state.valid_state().is_some() {
            write!(page, "{name}\n{}", rendered(&world)).unwrap();
        }
    }
    expect![[r"
        received
        - Working: The plan is being compiled.
        received, stopping
        - Stopping: Stopping: cancelled by `sam`: no reason given.
        awaiting a draft
        - Draft: The execution has been waiting for a draft from an external planner since 2023-11-14T22:13:20.000Z (until 2023-11-14T23:13:20.000Z). Submit a draft.
        drafted
        - Working: The plan is being compiled.
        draft rejected
        - Working: The plan is being compiled.
        compiled
        - Working: The plan is being evaluated.
        verified
        - Working: The execution is about to start.
        verified, manual start
        - Start: The execution has been waiting for a manual start since 2023-11-14T22:13:20.000Z (until 2023-11-21T22:13:20.000Z). Start or cancel the execution.
        verified, in observe mode
        - Working: The execution is about to finish.
        verified, blocked
        - Working: The plan is being rejected.
        verified, stopping
        - Stopping: Stopping: cancelled by `sam`: no reason given.
        a is blocked
        - Approval: Step `a` has been waiting for one approval from anyone with the `execution.approve` grant since 2023-11-14T22:13:20.000Z (until 2023-11-14T23:13:20.000Z): a human decides. Approve or reject the step. `sam` is the requester and cannot vote.
        a is proposed
        - Working: Step `a` is being evaluated with its resolved inputs.
        a is running
        - Working: Step `a` has been running since 2023-11-14T22:13:20.000Z (until 2023-11-14T22:13:50.000Z).
        a is accepted
        - Completion: Step `a` was accepted by its worker and has been waiting for its result since 2023-11-14T22:13:20.000Z (until 2023-11-14T22:13:20.000Z). The person or system doing the work must report the result.
        a is waiting for a retry
        - Retry: Step `a` will be retried at 2023-11-14T22:13:20.907Z after failing with `BROKEN`.
        a is completed, b is not
        - Working: The next step is about to start.
        all steps are completed
        - Working: The next step is about to start.
        a is running, paused
        - Paused: Paused by `ann` at 2023-11-14T22:13:20.000Z. Resume the execution. Until then, no new steps start, but votes still count.
        - Working: Step `a` has been running since 2023-11-14T22:13:20.000Z (until 2023-11-14T22:13:50.000Z).
        a is running, stopping
        - Stopping: Stopping: cancelled by `sam`: no reason given.
        - Working: Step `a` has been running since 2023-11-14T22:13:20.000Z (until 2023-11-14T22:13:50.000Z).
        a has failed, stopping
        - Stopping: Stopping: step `a` failed with `BROKEN`: no message.
        rejected by policy
        - Rejected: The plan was rejected at 2023-11-14T22:13:20.000Z: forbidden. Fix the cause, then submit the intent again.
        completed
        - Completed: Completed at 2023-11-14T22:13:20.000Z.
        failed
        - Failed: Failed with `STEP_FAILED` at 2023-11-14T22:13:20.000Z: step `a` failed with `BROKEN`: no message. Fix the cause, then retry the execution. Completed steps are not repeated.
        failed, a has an unknown outcome
        - Failed: Failed with `STEP_FAILED` at 2023-11-14T22:13:20.000Z: step `a` may already have taken effect: attempt 1 failed with `TIMEOUT`, and the outcome is unknown; step `a` failed with `TIMEOUT`: the step timed out waiting for a response: the limit (`timeoutMs`) is 30000 ms. Check whether the step took effect, and resolve it. Unless you disable resuming, the plan then continues without repeating completed steps.
        - InDoubt: Step `a` may already have taken effect: attempt 1 failed with `TIMEOUT`, and the outcome is unknown. Check whether the step took effect, and resolve it.
        cancelled
        - Failed: Failed with `CANCELLED` at 2023-11-14T22:13:20.000Z: cancelled by `sam`: no reason given. Completed and not compensated: `a`. The execution cannot be retried. A new intent would repeat the completed steps, so submit only the remaining work, or reverse them manually.
        retried
        - Working: The execution is about to start.
    "]].assert_eq(&page);
}

#[test]
fn a_pause_is_listed_before_other_waits() {
    let world = given(&[step("a"), step("b"), wait("c", DAY)])
        .with_verdict("a", assist())
        .at(SECOND)
        .started();
    let world = paused(world.at(2 * SECOND));
    expect![[r"
        - Paused: Paused by `ann` at 2023-11-14T22:13:22.000Z. Resume the execution. Until then, no new steps start, but votes still count.
        - Approval: Step `a` has been waiting for one approval from anyone with the `execution.approve` grant since 2023-11-14T22:13:21.000Z (until 2023-11-14T23:13:21.000Z): a human decides. Approve or reject the step. `sam` is the requester and cannot vote.
        - Time: Step `c` has been waiting on a timer since 2023-11-14T22:13:21.000Z (until 2023-11-15T22:13:21.000Z).
        - Working: Step `b` has been running since 2023-11-14T22:13:21.000Z (until 2023-11-14T22:13:51.000Z).
    "]].assert_eq(&rendered(&world));
    let operations = explained(&world).remove(0).operations;
    assert_eq!(operations, ["controlPlane.execution.resume"]);
}

#[test]
fn a_retry_is_suggested_only_if_it_is_possible() {
    let failed = given_running(&[step("a")]).after_failure("a");
    let cancelled = given_running(&[step("a")])
        .when_cancelled()
        .after_success("a");
    for (world, operation) in [
        (failed, "controlPlane.execution.retry"),
        (cancelled, "controlPlane.intent.submit"),
    ] {
        let last = explained(&world).remove(0);
        assert_eq!(last.operations, [operation], "{last:#?}");
    }
}
