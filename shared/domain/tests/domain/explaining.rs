//! Tests for the explanation of an execution in each state.

use std::fmt::Write as _;

use contracts::operations::explanation::Explained;
use domain::record::{self, explanation, progress::Progress};
use expect_test::expect;

use super::kit::{DAY, Input, SECOND, World, assist, given, paused, states::states, step, wait};

fn explained(world: &World) -> Vec<Explained> {
    let mut record = record::record(world.known());
    Progress::of(&world.log).annotate(&mut record);
    explanation::explain_execution(&record)
}

/// Returns the explanations of a state, each with its suggested next action.
fn told(world: &World) -> String {
    let mut told = String::new();
    for explained in explained(world) {
        let next = explained.next.unwrap_or_default();
        let line = format!("- {:?}: {} {next}", explained.kind, explained.text);
        writeln!(told, "{}", line.trim_end()).unwrap();
    }
    told
}

#[test]
fn every_state_is_explained() {
    let mut page = String::new();
    for (name, world) in states() {
        if world.state.valid_state().is_some() {
            write!(page, "{name}\n{}", told(&world)).unwrap();
        }
    }
    expect![[r"
        received
        - Working: Its plan is being made.
        received, stopping
        - Stopping: Stopping: cancelled by `sam`: no reason given.
        awaiting a draft
        - Draft: It waits for an outside planner's draft of its plan since 2023-11-14T22:13:20.000Z (until 2023-11-14T23:13:20.000Z). Offer a draft.
        drafted
        - Working: Its plan is being made.
        draft refused
        - Working: Its plan is being made.
        compiled
        - Working: Its plan is being judged.
        verified
        - Working: It is about to run.
        verified, by hand
        - Start: It waits to be started by hand since 2023-11-14T22:13:20.000Z (until 2023-11-21T22:13:20.000Z). Start it, or cancel it.
        verified, observed
        - Working: It is about to end.
        verified, blocked
        - Working: Its plan is being refused.
        verified, stopping
        - Stopping: Stopping: cancelled by `sam`: no reason given.
        a is blocked
        - Approval: Step `a` waits for one approval by someone who holds `execution.approve` since 2023-11-14T22:13:20.000Z (until 2023-11-14T23:13:20.000Z): a human decides. Approve or reject it. `sam` asked for it, and has no vote.
        a is proposed
        - Working: Step `a` is being judged with its inputs.
        a is started
        - Working: Step `a` is under way since 2023-11-14T22:13:20.000Z (until 2023-11-14T22:13:50.000Z).
        a is accepted
        - Completion: Step `a` was accepted by its worker, and waits for a report of its end since 2023-11-14T22:13:20.000Z (until 2023-11-14T22:13:20.000Z). Whoever works on it reports its end.
        a waits to be tried again
        - Retry: Step `a` is tried again at 2023-11-14T22:13:20.907Z, after `BROKEN`.
        a is completed, b is not
        - Working: Its next step is about to begin.
        all is completed
        - Working: Its next step is about to begin.
        a is started, paused
        - Paused: `ann` paused it at 2023-11-14T22:13:20.000Z. Resume it. Until then no step begins, and votes count.
        - Working: Step `a` is under way since 2023-11-14T22:13:20.000Z (until 2023-11-14T22:13:50.000Z).
        a is started, stopping
        - Stopping: Stopping: cancelled by `sam`: no reason given.
        - Working: Step `a` is under way since 2023-11-14T22:13:20.000Z (until 2023-11-14T22:13:50.000Z).
        a has failed, stopping
        - Stopping: Stopping: step `a` failed with `BROKEN`: no message.
        rejected by policy
        - Rejected: Its plan was refused at 2023-11-14T22:13:20.000Z: forbidden. Submit the intent again once the reason is removed.
        completed
        - Completed: It was completed at 2023-11-14T22:13:20.000Z.
        failed
        - Failed: It ended with `STEP_FAILED` at 2023-11-14T22:13:20.000Z: step `a` failed with `BROKEN`: no message. Retry it: what was completed is not done again.
        failed, a may have been done
        - Failed: It ended with `STEP_FAILED` at 2023-11-14T22:13:20.000Z: step `a` may have been done already: attempt 1 ended with `TIMEOUT`, and nobody knows whether its effect happened; step `a` failed with `TIMEOUT`: no answer within the time of the step. Check whether the step took effect, and resolve it. The plan then resumes, unless you disable that, and does not repeat completed steps.
        - InDoubt: Step `a` may have been done already: attempt 1 ended with `TIMEOUT`, and nobody knows whether its effect happened. Check whether its effect happened, and resolve it.
        cancelled
        - Failed: It ended with `CANCELLED` at 2023-11-14T22:13:20.000Z: cancelled by `sam`: no reason given. Completed and not undone: `a`. It cannot be retried. A new intent would repeat the completed steps, so submit only what is missing, or reverse them manually.
        retried
        - Working: It is about to run.
    "]].assert_eq(&page);
}

#[test]
fn a_pause_is_listed_before_other_waits() {
    let world = given(&[step("a"), step("b"), wait("c", DAY)])
        .says("a", assist())
        .at(SECOND)
        .driven();
    let world = paused(world.at(2 * SECOND));
    expect![[r"
        - Paused: `ann` paused it at 2023-11-14T22:13:22.000Z. Resume it. Until then no step begins, and votes count.
        - Approval: Step `a` waits for one approval by someone who holds `execution.approve` since 2023-11-14T22:13:21.000Z (until 2023-11-14T23:13:21.000Z): a human decides. Approve or reject it. `sam` asked for it, and has no vote.
        - Time: Step `c` lets time pass since 2023-11-14T22:13:21.000Z (until 2023-11-15T22:13:21.000Z).
        - Working: Step `b` is under way since 2023-11-14T22:13:21.000Z (until 2023-11-14T22:13:51.000Z).
    "]].assert_eq(&told(&world));
    let operations = explained(&world).remove(0).operations;
    assert_eq!(operations, ["controlPlane.execution.resume"]);
}

#[test]
fn a_retry_is_suggested_only_if_it_is_possible() {
    let failed = given(&[step("a")]).driven().when_failed("a").when_woken(1);
    let cancelled = given(&[step("a")])
        .driven()
        .when(Input::Cancel("sam"))
        .when_succeeded("a")
        .when_woken(1);
    for (world, operation) in [
        (failed, "controlPlane.execution.retry"),
        (cancelled, "controlPlane.intent.submit"),
    ] {
        let last = explained(&world).remove(0);
        assert_eq!(last.operations, [operation], "{last:#?}");
    }
}
