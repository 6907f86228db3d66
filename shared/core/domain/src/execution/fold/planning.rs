//! The events that precede a run: drafts, plans and plan verdicts.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "an event is illegal in every stage that is not listed"
)]

use std::sync::Arc;

use contracts::{
    events::{
        intake::{ExecutionStartRequested, PlanDrafted, PlanVerificationRequested},
        planner::{DraftRequested, PlanCompiled, PlanRejected, RejectionCause},
        verifier::PlanVerified,
    },
    plan::Verdict,
};

use super::legal::{FoldResult, illegal_in_status};
use crate::execution::{
    planning::DRAFTS_MAX,
    state::{EvaluatedPlan, ExecutionState, Stage, VerifiedPlan},
};

/// Rejects planning and verification events while the execution is stopping.
fn check_not_stopping(known: &ExecutionState) -> FoldResult {
    if known.stop.is_some() {
        return Err("planning cannot continue while the execution is stopping".to_owned());
    }
    Ok(())
}

pub(super) fn draft_requested(known: &mut ExecutionState, event: &DraftRequested) -> FoldResult {
    check_not_stopping(known)?;
    let attempt = match known.stage {
        Stage::Received => 1,
        Stage::DraftRejected { attempt, .. } if attempt < DRAFTS_MAX => attempt + 1,
        _ => return illegal_in_status(known),
    };
    if event.attempt != attempt {
        return Err(format!("expected draft attempt {attempt}"));
    }
    known.stage = Stage::AwaitingDraft {
        attempt,
        expires_at: event.expires_at,
    };
    Ok(())
}

pub(super) fn drafted(known: &mut ExecutionState, event: &Arc<PlanDrafted>) -> FoldResult {
    check_not_stopping(known)?;
    let Stage::AwaitingDraft { attempt, .. } = known.stage else {
        return illegal_in_status(known);
    };
    known.drafted_by = Some(event.by.clone());
    known.stage = Stage::Drafted {
        attempt,
        draft: Arc::clone(event),
    };
    Ok(())
}

pub(super) fn compiled(known: &mut ExecutionState, event: &Arc<PlanCompiled>) -> FoldResult {
    check_not_stopping(known)?;
    match known.stage {
        Stage::Received | Stage::Drafted { .. } => {
            let batches = event.plan.steps.iter().filter(|it| it.batch.is_some());
            known.batches = batches.map(|it| it.id.clone()).collect();
            known.stage = Stage::Compiled {
                compiled: Arc::clone(event),
            };
            Ok(())
        }
        _ => illegal_in_status(known),
    }
}

/// Accepts a rejection only in the state that matches its cause.
pub(super) fn rejected(known: &mut ExecutionState, event: &PlanRejected) -> FoldResult {
    check_not_stopping(known)?;
    let evaluated = match (&known.stage, event.cause, event.is_final) {
        (Stage::Drafted { attempt, .. }, RejectionCause::Compile, false)
            if *attempt < DRAFTS_MAX =>
        {
            known.stage = Stage::DraftRejected {
                attempt: *attempt,
                findings: event.findings.clone(),
            };
            return Ok(());
        }
        (Stage::Received | Stage::Drafted { .. }, RejectionCause::Compile, true)
        | (Stage::AwaitingDraft { .. }, RejectionCause::DraftTimeout, true) => None,
        (Stage::Verified(verified), RejectionCause::Policy, true)
            if verified.evaluated.verdict.verdict == Verdict::Blocked =>
        {
            Some(verified.evaluated.clone())
        }
        _ => return illegal_in_status(known),
    };
    known.stage = Stage::Rejected {
        cause: event.cause,
        findings: event.findings.clone(),
        evaluated,
    };
    Ok(())
}

pub(super) fn verified(known: &mut ExecutionState, event: &Arc<PlanVerified>) -> FoldResult {
    check_not_stopping(known)?;
    let Stage::Compiled { compiled } = &known.stage else {
        return illegal_in_status(known);
    };
    if event.plan_id != compiled.plan_id {
        return Err("the verdict refers to a different plan".to_owned());
    }
    known.stage = Stage::Verified(VerifiedPlan {
        evaluated: EvaluatedPlan {
            compiled: Arc::clone(compiled),
            verdict: Arc::clone(event),
        },
        start: None,
        retried: None,
    });
    Ok(())
}

pub(super) fn verification_requested(
    known: &mut ExecutionState,
    event: &PlanVerificationRequested,
) -> FoldResult {
    check_not_stopping(known)?;
    match &known.stage {
        Stage::Verified(verified)
            if verified.start.is_none() && verified.evaluated.compiled.plan_id == event.plan_id =>
        {
            known.stage = Stage::Compiled {
                compiled: Arc::clone(&verified.evaluated.compiled),
            };
            Ok(())
        }
        _ => illegal_in_status(known),
    }
}

/// Accepts a manual start. Its mode must be at least as strict as the intent's mode.
pub(super) fn start_requested(
    known: &mut ExecutionState,
    event: &ExecutionStartRequested,
) -> FoldResult {
    check_not_stopping(known)?;
    let intent = &known.intent;
    match &mut known.stage {
        Stage::Verified(verified)
            if verified.mode(intent).is_none()
                && verified.evaluated.compiled.plan_id == event.plan_id
                && verified.evaluated.verdict.verdict != Verdict::Blocked
                && event.mode >= intent.mode =>
        {
            verified.start = Some(event.mode);
            Ok(())
        }
        _ => illegal_in_status(known),
    }
}
