//! Calls that run in their caller: claiming the step, and what the caller may do in each state.

use contracts::{
    canonical::Digest,
    events::{
        RULES_VERSION,
        executor::FailureCode,
        intake::{ReportedOutcome, StepClaimed},
    },
    facts::Actor,
    operations::call::CALL_FIELD,
    plan::PlanStep,
    step_error::StepError,
    time::Timestamp,
};

use super::{rejection::Decision, requester::check_requester};
use crate::{
    execution::{state::ExecutionState, step::Step},
    record,
};

/// How long a claim is valid, and how long after the step's start its caller can still be allowed to run it.
pub const CLAIM_MS: u64 = 10_000;

/// The state of a call, for the holder of one token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallProgress {
    /// A service acts next.
    Processing,
    /// The call is waiting for an approver, an operator, a free slot or another caller.
    Delayed,
    Claimable,
    /// The step can start under this token until the given time.
    Claimed(Timestamp),
    /// The step has started under this token. A report is due by the given time.
    Started(Timestamp),
    /// The step has started under this token, but too long ago, or the execution has been stopped since.
    Withdrawn,
    /// The step has started under another token.
    Taken,
    /// The holder of this token has already run the step, or can no longer do so.
    Used,
    Finished,
}

/// What an execution means for a resumed call that has the same action and inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resumption {
    /// The call has neither submitted nor run the execution.
    Unrelated,
    /// The execution has the call's result, or will have it.
    Continue,
    /// The call had no effect, and needs another execution: this one has expired, has failed or ran for another call.
    Resubmit,
}

/// Returns the step of an execution that runs in its caller.
pub fn caller_step(known: &ExecutionState) -> Option<(&PlanStep, &Step)> {
    let mut planned = known.compiled()?.plan.steps.iter();
    let planned = planned.find(|it| it.runs_in_caller)?;
    Some((planned, known.steps()?.get(&planned.id)?))
}

pub fn call_progress(known: &ExecutionState, token_hash: Digest, now: Timestamp) -> CallProgress {
    let step = caller_step(known).map(|(_, step)| step);
    let attempt = step
        .filter(|it| it.report.is_none())
        .and_then(Step::attempt);
    if let Some(attempt) = attempt.filter(|it| it.token_hash == token_hash) {
        let until = attempt.timeout_at.min(attempt.started_at.plus_ms(CLAIM_MS));
        return if known.stop.is_none() && now < until {
            CallProgress::Started(attempt.timeout_at)
        } else {
            CallProgress::Withdrawn
        };
    }
    if step.is_some_and(|it| it.tokens.values().any(|hash| *hash == token_hash)) {
        return CallProgress::Used;
    }
    if attempt.is_some() || step.is_some_and(|it| it.was_reported) {
        return CallProgress::Taken;
    }
    if known.is_finished() {
        return CallProgress::Finished;
    }
    let offer = if known.stop.is_none() {
        step.and_then(|it| it.offer.as_ref())
    } else {
        None
    };
    match offer.and_then(|it| it.valid_claim(now)) {
        Some(claim) if claim.token_hash == token_hash => CallProgress::Claimed(claim.expires_at),
        Some(_) => CallProgress::Processing,
        None if known.run().is_some_and(|run| run.paused) => CallProgress::Delayed,
        None if offer.is_some_and(|it| now < it.offered.expires_at) => CallProgress::Claimable,
        None if record::waiting::waiting_for(known).is_empty() => CallProgress::Processing,
        None => CallProgress::Delayed,
    }
}

/// Claims an offered step. If the step is not claimable, nothing is appended, because its state may have changed since
/// the caller saw the offer.
pub fn claim(
    known: &ExecutionState,
    token_hash: Digest,
    call_digest: Option<Digest>,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    check_requester(known, by)?;
    if call_progress(known, token_hash, now) != CallProgress::Claimable {
        return Ok(Vec::new());
    }
    let step = caller_step(known).zip(known.run_id());
    let event = step.map(|((planned, _), run_id)| StepClaimed {
        execution_id: known.id,
        run_id,
        step_id: planned.id.clone(),
        token_hash,
        call_digest,
        by: by.clone(),
        claimed_at: now,
        expires_at: now.plus_ms(CLAIM_MS),
        rules: RULES_VERSION,
    });
    Ok(event.into_iter().map(Into::into).collect())
}

pub fn resumption(known: &ExecutionState, call_digest: Digest) -> Resumption {
    let step = caller_step(known).map(|(_, step)| step);
    let has_started = step.is_some_and(|it| it.call_digest == Some(call_digest));
    let submitted_for = known
        .intent
        .metadata
        .as_ref()
        .and_then(|it| it.get(CALL_FIELD)?.as_str());
    if !has_started && submitted_for != Some(call_digest.to_string().as_str()) {
        return Resumption::Unrelated;
    }
    let has_failed = |step: &Step| {
        step.was_reported
            && step
                .last_report()
                .is_some_and(|it| it.outcome == ReportedOutcome::Failed)
    };
    let continues = if step.is_some_and(|it| it.may_have_taken_effect() && !has_failed(it)) {
        has_started
    } else {
        !is_settled_with_caller(known)
    };
    if continues {
        Resumption::Continue
    } else {
        Resumption::Resubmit
    }
}

/// Returns whether a failure only hands the step back, for its caller to run it again under the same approval.
pub fn is_interruption(code: &str, retryable: bool) -> bool {
    retryable && code == StepError::CallerInterrupted.as_str()
}

/// Returns whether the last attempt of a step ended with an interruption.
pub fn is_interrupted(step: &Step) -> bool {
    step.failure.as_ref().is_some_and(|it| {
        it.attempt == step.attempts && is_interruption(&it.error_code, it.retryable)
    })
}

/// Returns whether a call has no result left for its caller: the caller reported a known outcome, or never ran the
/// step before its offer expired.
pub(super) fn is_settled_with_caller(known: &ExecutionState) -> bool {
    let has_expired = known
        .stop_with_code(FailureCode::DeadlineExceeded)
        .is_some();
    caller_step(known).is_some_and(|(_, step)| {
        step.was_reported || (has_expired && (step.attempts == 0 || is_interrupted(step)))
    })
}
