//! Reports by which a worker or external system delivers the result of an asynchronous step.

use contracts::{
    canonical::Digest,
    events::{
        RULES_VERSION,
        intake::{ReportedOutcome, StepReported},
    },
    facts::{Actor, facts_digest},
    ids::StepId,
    time::Timestamp,
};
use serde_json::Value;

use super::rejection::{Decision, Rejection};
use crate::execution::{
    state::{ExecutionState, Stage, VerifiedPlan},
    step::Step,
};

/// A parsed report.
#[derive(Debug, Clone, PartialEq)]
pub struct Report {
    pub step: StepId,
    /// Hash of the completion token, which only the recipient of the call knows.
    pub token_hash: Digest,
    pub by: Actor,
    pub result: Result<Value, ReportedFailure>,
}

/// A reported failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedFailure {
    pub code: Option<String>,
    pub message: Option<String>,
    pub retryable: bool,
    /// Whether the effect may have happened despite the failure.
    pub may_have_been_done: bool,
}

/// Accepts or rejects a reported result. A success is accepted for any attempt, and a failure only for the current
/// attempt. After the last attempt, or after the run has finished, a report can still resolve an unknown outcome,
/// but it does not resume the execution.
pub fn report(known: &ExecutionState, report: &Report, now: Timestamp) -> Decision {
    let run = match &known.stage {
        Stage::Running(run) | Stage::Failed { run: Some(run), .. } => run,
        Stage::Completed { .. } => {
            return Err(reject_late_report(known.step(&report.step), known, report));
        }
        // A retry is about to start. Reject the report for now: the caller can resend it once the new run has
        // started.
        Stage::Verified(VerifiedPlan {
            retried: Some(retried),
            ..
        }) if retried.steps.contains_key(&report.step) => {
            return Err(Rejection::NotRunning(known.status()));
        }
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Rejected { .. }
        | Stage::Failed { run: None, .. } => {
            return Err(Rejection::StepNotFound(report.step.clone()));
        }
    };
    let step = known
        .step(&report.step)
        .ok_or_else(|| Rejection::StepNotFound(report.step.clone()))?;
    let attempt = attempt_of(step, report)?;
    let event = StepReported {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: report.step.clone(),
        attempt,
        outcome: match report.result {
            Ok(_) => ReportedOutcome::Completed,
            Err(_) => ReportedOutcome::Failed,
        },
        // A stored `null` is read back as an absent output.
        output: report
            .result
            .as_ref()
            .ok()
            .filter(|it| !it.is_null())
            .cloned(),
        may_have_been_done: reported_failure(report)
            .is_some_and(|failed| failed.may_have_been_done),
        error: reported_failure(report).and_then(|failed| failed.message.clone()),
        error_code: reported_failure(report).and_then(|failed| failed.code.clone()),
        retryable: reported_failure(report).map(|failed| failed.retryable),
        by: Some(report.by.clone()),
        reported_at: now,
        rules: RULES_VERSION,
    };
    if let Some(earlier) = step.earlier_report(attempt) {
        return if is_same_report(earlier, &event) {
            Ok(Vec::new())
        } else {
            Err(Rejection::AlreadyReported(report.step.clone()))
        };
    }
    let counts = match report.result {
        Ok(_) => step.accepts_success(),
        Err(_) => step.accepts_failure(attempt),
    };
    if counts {
        Ok(vec![event.into()])
    } else if known.is_finished() {
        Err(Rejection::Finished(known.status()))
    } else {
        Err(Rejection::StepNotInFlight(report.step.clone()))
    }
}

impl Report {
    /// Returns the attempt of a write that an operator resolved as not done, if this is the report of its success.
    pub fn contradicted_attempt(&self, known: &ExecutionState) -> Option<u32> {
        let is_read = known.evaluated_plan()?.verdict.facts.is_read(&self.step);
        if is_read || self.result.is_err() {
            return None;
        }
        let step = known.step(&self.step)?;
        attempt_of(step, self)
            .ok()
            .filter(|it| step.not_done_attempts.contains(it))
    }
}

/// Returns the rejection for a report on a completed run. Duplicate reports are idempotent only while the run is
/// active.
fn reject_late_report(step: Option<&Step>, known: &ExecutionState, report: &Report) -> Rejection {
    match step.map(|step| attempt_of(step, report)) {
        None => Rejection::StepNotFound(report.step.clone()),
        Some(Err(rejection)) => rejection,
        Some(Ok(_)) => Rejection::Finished(known.status()),
    }
}

fn attempt_of(step: &Step, report: &Report) -> Result<u32, Rejection> {
    let mut attempts = step.tokens.iter();
    let found = attempts.find(|(_, hash)| **hash == report.token_hash);
    found
        .map(|(attempt, _)| *attempt)
        .ok_or_else(|| Rejection::TokenInvalid(report.step.clone()))
}

fn reported_failure(report: &Report) -> Option<&ReportedFailure> {
    report.result.as_ref().err()
}

fn is_same_report(one: &StepReported, other: &StepReported) -> bool {
    one.attempt == other.attempt
        && one.outcome == other.outcome
        // Compare digests, because an earlier release stored `1.0` for a number that this release reads as `1`.
        && facts_digest(&one.output) == facts_digest(&other.output)
        && one.error == other.error
        && one.error_code == other.error_code
        && one.retryable == other.retryable
&& one.may_have_been_done == other.may_have_been_done
}
