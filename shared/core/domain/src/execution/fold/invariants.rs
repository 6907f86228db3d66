//! What holds for every valid state, whatever its history contains. An event that would break one of these rules is
//! illegal and makes the execution corrupt, so a failed assertion here is a bug in the fold.
//!
//! The checks run after each event, and take constant time.

use contracts::{
    events::executor::CompletionOutcome,
    plan::{Mode, Verdict},
};

use crate::execution::{
    planning::DRAFTS_MAX,
    state::{Caller, EvaluatedPlan, ExecutionState, Run, Stage},
};

pub(super) fn check(known: &ExecutionState) {
    if known.is_finished() {
        assert!(
            known.stop.is_none(),
            "a finished execution is no longer stopping"
        );
    } else {
        assert!(
            !matches!(known.caller, Caller::Collected { .. }),
            "only the result of a finished execution is collected"
        );
    }
    match &known.stage {
        Stage::AwaitingDraft { attempt, .. } | Stage::Drafted { attempt, .. } => {
            assert!(
                (1..=DRAFTS_MAX).contains(attempt),
                "the number of drafts is bounded"
            );
        }
        Stage::DraftRejected { attempt, .. } => {
            assert!(
                *attempt < DRAFTS_MAX,
                "the rejection of the last draft is final"
            );
        }
        Stage::Verified(verified) => {
            if let Some(retried) = &verified.retried {
                assert!(retried.number > 1, "a retry follows an earlier run");
            }
            if verified.start.is_some() {
                check_allowed(&verified.evaluated);
            }
        }
        Stage::Running(run) | Stage::Failed { run: Some(run), .. } => check_run(run),
        Stage::Completed {
            mode,
            outcome,
            evaluated,
            ..
        } => {
            check_allowed(evaluated);
            assert_eq!(
                *mode == Mode::Observe,
                *outcome == CompletionOutcome::Observed,
                "an execution is observed exactly if its mode is `observe`"
            );
        }
        // These stages hold no plan that may run.
        Stage::Received
        | Stage::Compiled { .. }
        | Stage::Rejected { .. }
        | Stage::Failed { run: None, .. } => {}
    }
}

fn check_run(run: &Run) {
    check_allowed(&run.evaluated);
    assert!(run.number >= 1, "run numbers start at 1");
    assert_ne!(run.mode, Mode::Observe, "mode `observe` runs nothing");
    assert!(
        run.was_paused || !run.paused,
        "a run remembers that it was paused"
    );
}

fn check_allowed(evaluated: &EvaluatedPlan) {
    assert_eq!(
        evaluated.verdict.plan_id, evaluated.compiled.plan_id,
        "a plan starts only under its own verdict"
    );
    assert_ne!(
        evaluated.verdict.verdict,
        Verdict::Blocked,
        "a blocked plan never starts"
    );
}
