//! Deduplication of identical requests.
//!
//! A client that repeats a request may have lost the response, or may want the action performed again. To
//! distinguish the two cases, the client reports when it has collected a result. Until that report, an identical
//! request joins the earlier execution instead of starting a new one.

use contracts::{
    canonical::Digest,
    events::{
        RULES_VERSION,
        executor::FailureCode,
        intake::{CallerReported, CallerState, ReportedOutcome},
    },
    facts::{Actor, StepFacts},
    ids::{ExecutionId, Fingerprint, PrincipalId, WorkspaceId},
    operations::intent::Join,
    task::{RepeatedCall, RepeatedOutcome},
    time::Timestamp,
};
use uuid::Uuid;

use super::{
    calls::is_settled_with_caller,
    rejection::{Decision, check_open},
    requester::check_requester,
    submission::derive_uuid,
};
use crate::{
    execution::{
        state::{Caller, ExecutionState, Stage},
        step::{Step, StepState},
    },
    record,
};

/// How long an identical request can still join a finished execution whose result was not collected. One day covers
/// an overnight approval.
pub const JOIN_WINDOW_MS: u64 = 24 * 60 * 60 * 1000;

/// Disconnects are recorded only while the execution has fewer events than this. Some clients open a new session
/// for each poll, and their disconnects would otherwise reach the event limit and stop the execution.
const DISCONNECTS_UNTIL_VERSION: u64 = 1000;

/// Derives the execution ID for the `number`th identical request from a sender. Numbers start at 1 and have no
/// gaps, so concurrent requests derive the same ID, and only the first append to the log creates the execution.
pub fn repetition_id(
    workspace: &WorkspaceId,
    sender: &PrincipalId,
    request: &Digest,
    number: u64,
) -> ExecutionId {
    /// A project-specific namespace, generated randomly once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x6c41_e9b3_2f7d_4a58_b0c6_91d4_7e35_a8f2);
    let request = request.to_string();
    let number = number.to_string();
    let parts = [workspace.as_str(), sender.as_str(), &request, &number];
    ExecutionId::of(derive_uuid(&NAMESPACE, parts))
}

/// Returns whether an identical request joins this execution instead of starting a new one.
pub fn is_joinable(known: &ExecutionState, join: Join, now: Timestamp) -> bool {
    if join == Join::IfApprovalRequired && record::record(known).requires_approval != Some(true) {
        return false;
    }
    let mut steps = known.steps().into_iter().flatten();
    // After `execution retry`, a step waits to start again.
    let has_started = |step: &Step| step.tries > 0 || (step.attempts > 0 && known.is_finished());
    if join == Join::IfNotStarted && steps.any(|(_, step)| has_started(step)) {
        return false;
    }
    if is_settled_with_caller(known) {
        return false;
    }
    if is_cancelled_without_effect(known) {
        return false;
    }
    !known.is_finished()
        || (known.collected_at().is_none() && now.since_ms(known.updated_at()) < JOIN_WINDOW_MS)
}

/// Returns whether the execution was cancelled before any step could take effect. It then has no result to collect.
fn is_cancelled_without_effect(known: &ExecutionState) -> bool {
    let is_cancelled = known.stop_with_code(FailureCode::Cancelled).is_some();
    let mut steps = known.steps().into_iter().flatten();
    is_cancelled && !steps.any(|(_, step)| step.may_have_taken_effect())
}

/// Returns the call that an identical request after this execution repeats, if only a vote may allow that again.
pub fn repeated_call(known: &ExecutionState) -> Option<RepeatedCall> {
    let has_paid = known.effective_steps().any(|step| {
        let moves_money = step
            .facts()
            .or_else(|| step.planned_facts())
            .is_some_and(StepFacts::moves_money);
        moves_money && step.state.is_some_and(Step::may_have_taken_effect)
    });
    let outcome = if has_paid {
        RepeatedOutcome::Paid
    } else if known
        .stop_with_code(FailureCode::ApprovalRejected)
        .is_some()
    {
        RepeatedOutcome::Rejected
    } else if known.is_cancelled_by_other {
        RepeatedOutcome::Cancelled
    } else {
        // An attempt that expired or was denied changes nothing.
        let mut steps = known.steps().into_iter().flatten();
        let has_run = steps.any(|(_, step)| step.may_have_taken_effect());
        return if has_run { None } else { known.intent.repeats };
    };
    Some(RepeatedCall {
        execution_id: known.id,
        outcome,
        is_plan: known.compiled().is_some_and(|it| it.plan.steps.len() > 1),
    })
}

/// Returns what a request repeats if only its environment keeps it from joining this execution. That difference may be
/// irrelevant to the tool, so the request must not run if the outcome is unknown.
pub fn unjoined_call(known: &ExecutionState) -> Option<RepeatedCall> {
    let steps = || known.steps().into_iter().flatten().map(|it| it.1);
    let outcome = if !known.is_finished() {
        Some(RepeatedOutcome::Pending)
    } else if steps().any(|it| it.output().is_some()) {
        Some(RepeatedOutcome::TookEffect)
    } else {
        steps()
            .any(Step::may_have_taken_effect)
            .then_some(RepeatedOutcome::Unknown)
    };
    outcome
        .map(|it| RepeatedCall::new(known.id, it))
        .or_else(|| repeated_call(known))
}

/// Records whether the requester is waiting, has disconnected or has collected the result. A report that changes
/// nothing or no longer applies appends no event and is not an error, because the execution may finish or be
/// retried concurrently.
pub fn report_caller(
    known: &ExecutionState,
    (state, request_id): (CallerState, Option<&Fingerprint>),
    by: &Actor,
    now: Timestamp,
) -> Decision {
    check_requester(known, by)?;
    let earlier = known
        .requests
        .iter()
        .find(|it| Some(&it.0) == request_id)
        .map(|it| it.1);
    let is_below_limit = known.head.version < DISCONNECTS_UNTIL_VERSION;
    let is_news = request_id.is_some()
        && earlier != Some(state)
        && is_below_limit
        && !known.is_finished()
        && !(state == CallerState::Waiting && has_interrupted_decision(known));
    let is_change = match state {
        // Nobody reads the response to that request.
        _ if earlier == Some(CallerState::Disconnected) => false,
        CallerState::Disconnected | CallerState::Waiting if is_news => true,
        CallerState::Disconnected => {
            is_below_limit && check_open(known).is_ok() && known.caller == Caller::Waiting
        }
        CallerState::Waiting => check_open(known).is_ok() && known.caller != Caller::Waiting,
        CallerState::Collected => known.is_finished() && known.collected_at().is_none(),
    };
    let event = CallerReported {
        execution_id: known.id,
        state,
        request_id: request_id.cloned(),
        by: by.clone(),
        reported_at: now,
        rules: RULES_VERSION,
    };
    Ok(is_change.then(|| event.into()).into_iter().collect())
}

/// Returns whether an event has already made the planner or the verifier start its pending decision again. If each poll did so,
/// a decision that takes longer than the polling interval would never be stored.
fn has_interrupted_decision(known: &ExecutionState) -> bool {
    if matches!(
        known.stage,
        Stage::Received | Stage::Drafted { .. } | Stage::Compiled { .. }
    ) {
        return !known.requests.is_empty();
    }
    let mut steps = known.steps().into_iter().flatten();
    steps.any(|(_, it)| matches!(it.state, StepState::Proposed { version, .. } if version < known.head.version))
}

/// Returns what an in-process call repeats if it had to wait for this identical one, unless that had no effect.
pub fn overlapped_call(known: &ExecutionState) -> Option<RepeatedCall> {
    let (_, step) = super::caller_step(known)?;
    let has_succeeded = step
        .report
        .as_ref()
        .is_some_and(|it| it.outcome == ReportedOutcome::Completed);
    (has_succeeded || step.output().is_some())
        .then(|| RepeatedCall::new(known.id, RepeatedOutcome::Pending))
}
