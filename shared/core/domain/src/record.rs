//! The read view of an execution: the response of `controlPlane.execution.get`.
//!
//! * [`waiting`]: the external input that an execution is waiting for
//! * [`progress`]: when each step was blocked, started and finished
//! * [`explanation`]: a plain-language explanation of the execution's state
//! * [`review`]: what approvers are shown
//! * [`values`]: the inputs and outputs of steps
//! * [`confirmation`]: what a host has reported about the confirmation of a call
//! * `step`: the summary of one step
//! * `rollback`: the status of a rollback

pub mod confirmation;
pub mod explanation;
pub mod impact;
pub mod progress;
pub mod review;
mod rollback;
mod step;
pub mod values;
pub mod waiting;

use std::collections::BTreeMap;

use contracts::{
    events::executor::FailureCode,
    events::planner::RejectionCause,
    facts::StepVerdict,
    hold::{HeldSteps, Hold},
    ids::StepId,
    operations::execution::{ExecutionRecord, Failure, GetOutput},
    plan::{Finding, Mode, RiskTier, Status, Verdict},
    position::Positions,
    record::RecordedEvent,
    time::Timestamp,
};

pub use self::review::{approval, open_approvals};
use crate::execution::{Execution, ExecutionState, Stage, Step, Stop, intake, running, steps};

/// The failure code of an execution with a corrupt history.
pub const CORRUPT: &str = "AGGREGATE_CORRUPT";

/// Returns the record for a whole history, or `None` if it does not start with a valid execution event. Events
/// after an illegal one are ignored.
pub fn from_events(events: &[RecordedEvent]) -> Option<ExecutionRecord> {
    match Execution::fold(events) {
        Execution::NeverReceived => None,
        Execution::Valid(known) => Some(record(&known)),
        Execution::Corrupt(corruption) => {
            let legal = events
                .iter()
                .take_while(|event| event.version() < corruption.version);
            let last_valid = record(Execution::fold(legal).valid_state()?);
            let illegal = events
                .iter()
                .find(|event| event.version() == corruption.version);
            let at = illegal.map_or(last_valid.updated_at, RecordedEvent::time);
            Some(corrupt_record(
                last_valid,
                corruption.version,
                at,
                corruption.to_string(),
            ))
        }
    }
}

/// Returns the response for a valid execution, with payloads. `known` is the fold of `events`.
pub fn with_payloads(
    known: &ExecutionState,
    events: &[RecordedEvent],
    position: Positions,
) -> GetOutput {
    let mut execution = record(known);
    progress::Progress::of(events).annotate(&mut execution);
    GetOutput {
        explanation: Some(explanation::explain_execution(&execution)),
        execution,
        summary: None,
        calls: None,
        values: Some(values::of(known, events)),
        secrets_masked: None,
        lacks_planner: None,
        position: Some(position),
    }
}

/// Returns the record of an execution whose history is illegal from `version` on. It shows the
/// state before that version.
pub fn corrupt_record(
    last_valid: ExecutionRecord,
    version: u64,
    at: Timestamp,
    message: String,
) -> ExecutionRecord {
    ExecutionRecord {
        waiting_for: None,
        held: None,
        status: Status::Corrupt,
        updated_at: at,
        failure: Some(Failure {
            code: CORRUPT.to_owned(),
            message: Some(message),
            step_id: None,
            by_restore: None,
        }),
        version: Some(version),
        ..last_valid
    }
}

/// Returns the record of an execution with a legal history.
pub fn record(known: &ExecutionState) -> ExecutionRecord {
    let intent = &known.intent;
    let compiled = known.compiled();
    let strictest = strictest_verdict(known);
    let mut record = ExecutionRecord {
        execution_id: known.id,
        status: known.status(),
        created_at: intent.received_at,
        updated_at: known.updated_at(),
        may_have_been_done: {
            let steps: Vec<_> = steps_with_unknown_outcome(known)
                .map(|(id, _)| id.clone())
                .collect();
            (!steps.is_empty()).then_some(steps)
        },
        unchecked: Some(Vec::from_iter(steps::unchecked_steps(known))).filter(|it| !it.is_empty()),
        intent_id: Some(intent.intent_id),
        plan_id: compiled.map(|compiled| compiled.plan_id),
        run_id: known.run_id(),
        risk_tier: strictest.map(|(_, tier)| tier),
        requires_approval: strictest.map(|(verdict, _)| verdict == Verdict::Assist),
        lane: None,
        text: Some(intent.text.clone()),
        actor: Some(intent.actor.clone()),
        channel_key: intent.channel_key.clone(),
        message: crate::task::thread::source_message(intent),
        cloud_event: intent.cloud_event.clone(),
        start: Some(intent.start),
        mode: Some(mode(known)),
        deadline_at: intent.deadline_at,
        schedule: intent.schedule.clone(),
        task_id: known.task_id(),
        plan_hash: compiled.map(|compiled| compiled.deterministic_hash),
        verdict: strictest.map(|(verdict, _)| verdict),
        policy_version: known
            .evaluated_plan()
            .and_then(|evaluated| evaluated.verdict.policy_version),
        steps: compiled.map(|compiled| {
            let steps = compiled.plan.steps.iter();
            steps
                .map(|step| step::summarize_step(known, step))
                .collect()
        }),
        not_undone: rollback::steps_without_compensation(known),
        unfinished_compensations: rollback::unfinished_compensations(known),
        waiting_for: {
            let waits: Vec<_> = waiting::waiting_for(known).into_iter().collect();
            (!waits.is_empty()).then_some(waits)
        },
        paused: None,
        held: held_steps(known),
        comments: (!known.comments.is_empty()).then(|| review::comments(known).collect()),
        is_restored: (known.is_under_review && !known.is_finished()).then_some(true),
        caller_disconnected_at: known.caller_disconnected_at(),
        collected_at: known.collected_at(),
        due_at: due_at(known),
        stopping: if known.is_finished() {
            None
        } else {
            known.stop.as_ref().map(failure_from_stop)
        },
        may_retry: may_retry(known),
        failure: failure(known),
        warnings: compiled
            .map(|it| it.warnings.clone())
            .filter(|it| !it.is_empty()),
        findings: findings(known).map(<[Finding]>::to_vec),
        version: Some(known.head.version),
    };
    confirmation::set_failure_code(&mut record);
    record
}

/// Returns the strictest of the current step verdicts.
fn strictest_verdict(known: &ExecutionState) -> Option<(Verdict, RiskTier)> {
    let evaluated = known.evaluated_plan()?;
    let verdicts = evaluated
        .compiled
        .plan
        .steps
        .iter()
        .filter(|it| {
            it.item.is_none() || known.step(&it.id).is_some_and(|it| it.evaluation.is_some())
        })
        .filter_map(|it| verdict(known, &it.id));
    let (verdict, tier) = verdicts
        .map(|verdict| (verdict.verdict, verdict.tier))
        .reduce(|(verdict, tier), (other, other_tier)| (verdict.max(other), tier.max(other_tier)))
        .unwrap_or((evaluated.verdict.verdict, evaluated.verdict.risk_tier));
    // Mode `assist` and corrections require approval even for steps that policy would allow.
    let mut steps = known.steps().into_iter().flatten();
    let assisted =
        mode(known) == Mode::Assist || steps.any(|(_, it)| it.retained_approval.is_some());
    let verdict = if assisted {
        verdict.max(Verdict::Assist)
    } else {
        verdict
    };
    Some((verdict, tier))
}

/// Returns the current policy verdict on a step: the verdict on its last proposal, or else the plan's verdict.
pub fn verdict<'a>(known: &'a ExecutionState, id: &StepId) -> Option<&'a StepVerdict> {
    let evaluation = known
        .steps()
        .and_then(|steps| steps.get(id)?.evaluation.as_ref());
    match evaluation {
        Some(evaluation) => Some(&evaluation.event.verdict),
        None => known.evaluated_plan()?.verdict.step(id),
    }
}

fn mode(known: &ExecutionState) -> Mode {
    match &known.stage {
        Stage::Running(run) | Stage::Failed { run: Some(run), .. } => run.mode,
        Stage::Completed { mode, .. } => *mode,
        Stage::Verified(verified) => verified.start.unwrap_or(known.intent.mode),
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Rejected { .. }
        | Stage::Failed { run: None, .. } => known.intent.mode,
    }
}

fn failure(known: &ExecutionState) -> Option<Failure> {
    match &known.stage {
        Stage::Failed { stop, .. } => Some(Failure {
            code: stop.code.as_str().to_owned(),
            message: {
                // Include unknown outcomes and failed compensations, because some clients show only this message.
                let unknown = steps_with_unknown_outcome(known)
                    .next()
                    .map(|(id, unknown)| format!("step `{id}` {unknown}"));
                let parts = [
                    unknown,
                    rollback::describe_failed_compensation(known),
                    Some(stop.message.clone()),
                    describe_late_successes(known),
                    describe_unrecorded_calls(known),
                ];
                Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
            },
            step_id: stop.step.clone(),
            by_restore: (stop.code == FailureCode::Cancelled)
                .then_some(known.is_cancelled_by_restore || may_have_unrecorded_calls(known)),
        }),
        Stage::Rejected {
            cause, findings, ..
        } => {
            let (code, message) = describe_rejection(*cause);
            let first = findings.first().map(|finding| finding.message.clone());
            Some(Failure {
                code: code.to_owned(),
                message: Some(first.unwrap_or_else(|| message.to_owned())),
                step_id: None,
                by_restore: None,
            })
        }
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Running(_)
        | Stage::Completed { .. } => None,
    }
}

/// Lists the steps whose success became known after the run had failed, which its failure message does not reflect.
fn describe_late_successes(known: &ExecutionState) -> Option<String> {
    let late = known
        .steps()?
        .iter()
        .filter(|(_, it)| it.completed_after_run && it.output().is_some() && !it.compensated);
    let late: Vec<_> = late.map(|(id, _)| format!("`{id}`")).collect();
    (!late.is_empty())
        .then(|| format!("a late report confirmed the success of {}", late.join(", ")))
}

/// Returns whether a restored execution can have made calls for which it has no steps that could show this.
fn may_have_unrecorded_calls(known: &ExecutionState) -> bool {
    let has_unfinished_batch = |steps: &BTreeMap<StepId, Step>| {
        steps
            .values()
            .any(|it| it.batch.is_some() && it.output().is_none())
    };
    known.is_under_review && known.steps().is_none_or(has_unfinished_batch)
}

fn describe_unrecorded_calls(known: &ExecutionState) -> Option<String> {
    (may_have_unrecorded_calls(known) || !steps::unchecked_steps(known).is_empty())
        .then(|| contracts::wording::CANCELLED_BY_RESTORE.to_owned())
}

/// Returns the holds that block steps. None are reported while the run is paused.
fn held_steps(known: &ExecutionState) -> Option<Vec<HeldSteps>> {
    let Stage::Running(run) = &known.stage else {
        return None;
    };
    if run.paused && known.stop.is_none() {
        return None;
    }
    let mut steps: BTreeMap<&Hold, Vec<StepId>> = BTreeMap::new();
    for (id, step) in run
        .steps
        .iter()
        .filter(|(_, step)| known.may_progress(step))
    {
        if let Some(hold) = step.awaited_hold() {
            steps.entry(hold).or_default().push(id.clone());
        }
    }
    let held = steps.into_iter().map(|(hold, steps)| HeldSteps {
        hold: hold.clone(),
        steps,
    });
    let held: Vec<_> = held.collect();
    (!held.is_empty()).then_some(held)
}

/// Returns the deadline for a draft or a manual start.
fn due_at(known: &ExecutionState) -> Option<Timestamp> {
    match &known.stage {
        Stage::AwaitingDraft { expires_at, .. } => Some(*expires_at),
        Stage::Verified(verified) if verified.mode(&known.intent).is_none() => {
            Some(running::start_deadline(verified))
        }
        Stage::Received
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Running(_)
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => None,
    }
}

fn failure_from_stop(stop: &Stop) -> Failure {
    Failure {
        code: stop.code.as_str().to_owned(),
        message: Some(stop.message.clone()),
        step_id: stop.step.clone(),
        by_restore: None,
    }
}

/// Returns whether a failed execution can be retried. Mirrors [`crate::execution::intake::retry`].
fn may_retry(known: &ExecutionState) -> Option<bool> {
    let Stage::Failed { stop, run, .. } = &known.stage else {
        return None;
    };
    let is_below_limit = known.head.version < known.events_max();
    let can_resume = run.as_ref().is_some_and(|run| !run.has_compensated());
    let resumes_rollback = !intake::retried_compensations(known, None).is_empty();
    Some(((can_resume && stop.code.may_retry()) || resumes_rollback) && is_below_limit)
}

/// Returns the steps with an unknown outcome, each with an explanation.
fn steps_with_unknown_outcome(known: &ExecutionState) -> impl Iterator<Item = (&StepId, String)> {
    let steps = known.steps().into_iter().flatten();
    steps.filter_map(|(id, step)| Some((id, step.describe_unknown_outcome()?)))
}

const fn describe_rejection(cause: RejectionCause) -> (&'static str, &'static str) {
    match cause {
        RejectionCause::Compile => ("compile", "the draft does not compile"),
        RejectionCause::DraftTimeout => ("draft_timeout", "no draft was submitted in time"),
        RejectionCause::Policy => ("policy", "policy blocks the plan"),
    }
}

fn findings(known: &ExecutionState) -> Option<&[Finding]> {
    match &known.stage {
        Stage::Rejected { findings, .. } | Stage::DraftRejected { findings, .. } => Some(findings),
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Running(_)
        | Stage::Completed { .. }
        | Stage::Failed { .. } => None,
    }
}
