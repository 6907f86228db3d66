//! The read view of an execution: the response of `controlPlane.execution.get`.
//!
//! * [`waiting`]: the external input that an execution is waiting for
//! * [`progress`]: when each step was blocked, started and finished
//! * [`explanation`]: a plain-language explanation of the execution's state
//! * [`review`]: what approvers are shown
//! * [`values`]: the inputs and outputs of steps
//! * `rollback`: the status of a rollback

pub mod explanation;
pub mod progress;
pub mod review;
mod rollback;
pub mod values;
pub mod waiting;

use std::collections::BTreeMap;

use contracts::{
    events::{
        intake::{Resolution, StepCorrected, StepResolved},
        planner::RejectionCause,
    },
    facts::StepVerdict,
    hold::{HeldSteps, Hold},
    ids::StepId,
    manifest::Effect,
    operations::execution::{
        Corrected, Doubt, ExecutionRecord, Failure, GetOutput, Resolved, StepStatus, StepSummary,
    },
    plan::{Finding, Mode, PlanStep, RiskTier, Status, Verdict},
    position::Positions,
    record::RecordedEvent,
    time::Timestamp,
};

pub use self::review::{approval, open_approvals};
use crate::execution::{
    Block, Execution, ExecutionState, Stage, Step, StepState, Stop, intake, running, steps,
};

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
        values: Some(values::of(known, events)),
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
    ExecutionRecord {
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
        intent_id: Some(intent.intent_id),
        plan_id: compiled.map(|compiled| compiled.plan_id),
        run_id: known.run_id(),
        risk_tier: strictest.map(|(_, tier)| tier),
        requires_approval: strictest.map(|(verdict, _)| verdict == Verdict::Assist),
        lane: None,
        text: Some(intent.text.clone()),
        actor: Some(intent.actor.clone()),
        channel_key: intent.channel_key.clone(),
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
            steps.map(|step| summarize_step(known, step)).collect()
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
        caller_disconnected_at: known.caller_disconnected_at(),
        collected_at: known.collected_at(),
        due_at: due_at(known),
        stopping: known
            .stop
            .as_ref()
            .filter(|_| !known.is_finished())
            .map(failure_from_stop),
        may_retry: may_retry(known),
        failure: failure(known),
        findings: findings(known).map(<[Finding]>::to_vec),
        version: Some(known.head.version),
    }
}

/// Returns the strictest of the current step verdicts.
fn strictest_verdict(known: &ExecutionState) -> Option<(Verdict, RiskTier)> {
    let evaluated = known.evaluated_plan()?;
    let verdicts = evaluated
        .verdict
        .steps
        .keys()
        .filter_map(|id| verdict(known, id));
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
fn verdict<'a>(known: &'a ExecutionState, id: &StepId) -> Option<&'a StepVerdict> {
    let evaluation = known
        .steps()
        .and_then(|steps| steps.get(id)?.evaluation.as_ref());
    match evaluation {
        Some(evaluation) => Some(&evaluation.event.verdict),
        None => known.evaluated_plan()?.verdict.steps.get(id),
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
                ];
                Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
            },
            step_id: stop.step.clone(),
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
    }
}

/// Returns whether a failed execution can be retried. Mirrors [`crate::execution::intake::retry`].
fn may_retry(known: &ExecutionState) -> Option<bool> {
    let Stage::Failed { stop, run, .. } = &known.stage else {
        return None;
    };
    let is_below_limit = known.head.version < known.rules.events_max();
    let can_resume = run.as_ref().is_some_and(|run| !run.has_compensated());
    let resumes_rollback = !intake::retried_compensations(known, None).is_empty();
    Some(((can_resume && stop.code.may_retry()) || resumes_rollback) && is_below_limit)
}

fn summarize_resolution(said: &StepResolved) -> Resolved {
    Resolved {
        resolution: said.resolution,
        by: said.by.acting_principal().clone(),
        at: said.resolved_at,
        reason: said.reason.clone(),
        run_id: said.run_id,
    }
}

fn summarize_correction(correction: &StepCorrected) -> Corrected {
    Corrected {
        by: correction.by.acting_principal().clone(),
        at: correction.corrected_at,
        reason: correction.reason.clone(),
    }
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

/// Returns the summary of a step that has no state yet.
fn summarize_planned_step(
    known: &ExecutionState,
    plan_step: &PlanStep,
    verdict: Option<&StepVerdict>,
) -> StepSummary {
    StepSummary {
        awaits_caller: None,
        id: plan_step.id.clone(),
        uses: plan_step.uses.clone(),
        action: plan_step.action.clone(),
        status: if known.stop.is_some() || known.is_finished() {
            StepStatus::Skipped
        } else {
            StepStatus::Pending
        },
        attempts: 0,
        may_have_been_done: None,
        verdict: verdict.map(|verdict| verdict.verdict),
        tier: verdict.map(|verdict| verdict.tier),
        reasons: verdict.map(|verdict| verdict.reasons.clone()),
        inputs_digest: None,
        approval: None,
        next_attempt_at: None,
        due_at: None,
        error_code: None,
        error_message: None,
        order: None,
        needs: None,
        after: (!plan_step.after.is_empty()).then(|| plan_step.after.clone()),
        when: plan_step.when.as_ref().map(|when| when.cel.clone()),
        undoes: plan_step.undoes.clone(),
        skipped_because: None,
        blocked_at: None,
        started_at: None,
        ended_at: None,
        votes: None,
        may_resolve: None,
        resolved: None,
        corrected: None,
        output_deviations: None,
        awaits_tool: None,
        queued: None,
        completed_read: None,
        repeated_after_unknown: None,
        awaited_signal: None,
        earlier_effects: None,
    }
}

fn summarize_step(known: &ExecutionState, plan_step: &PlanStep) -> StepSummary {
    let verdict = verdict(known, &plan_step.id);
    let step = known.steps().and_then(|steps| steps.get(&plan_step.id));
    let mut summary = summarize_planned_step(known, plan_step, verdict);
    let Some(step) = step else {
        return summary;
    };
    summary.attempts = step.attempts;
    summary.may_have_been_done = summarize_unknown_outcome(step);
    let resolvable = known.check_resolution(&plan_step.id, Resolution::NotDone, known.rules);
    summary.may_resolve = resolvable.is_ok().then_some(true);
    summary.resolved = step.resolved.as_deref().map(summarize_resolution);
    summary.corrected = step.corrected.as_deref().map(summarize_correction);
    summary.earlier_effects = Some(step.earlier_effects.clone()).filter(|it| !it.is_empty());
    summary.inputs_digest = inputs_digest(step);
    let is_paused = known.stop.is_none() && known.run().is_some_and(|run| run.paused);
    let is_active = !known.is_finished() && !is_paused && known.may_progress(step);
    summary.queued = step.awaited_slot().filter(|_| is_active).cloned();
    if let Some(offer) = step.open_offer().filter(|_| is_active) {
        summary.awaits_caller = Some(true);
        summary.due_at = Some(offer.offered.expires_at);
    }
    summary.approval =
        review::block_awaiting_votes(known, step).map(|block| approval(known, block));
    match &step.state {
        _ if step.compensated => summary.status = StepStatus::Compensated,
        StepState::Pending | StepState::Proposed { .. } | StepState::RetryWait { .. }
            if is_stopped(known, step) =>
        {
            if let Some((code, message)) = unfinished_step_error(known, &plan_step.id, step) {
                summary.status = StepStatus::Failed;
                summary.error_code = Some(code);
                summary.error_message = message;
            }
        }
        StepState::Pending if summary.approval.is_some() => summary.status = StepStatus::Blocked,
        StepState::Pending if is_permitted(known, step, verdict) => {
            summary.status = StepStatus::Permitted;
        }
        StepState::Pending => {
            if known
                .run()
                .is_some_and(|run| run.is_unfinished_compensation(&plan_step.id))
            {
                summary.status = StepStatus::Pending;
            }
        }
        StepState::Proposed { .. } => summary.status = StepStatus::Proposed,
        StepState::Started(attempt) => {
            summary.status = StepStatus::Started;
            let is_wait = steps::is_wait_only(plan_step);
            let ends_at = is_wait.then(|| steps::wait_ends_at(known, plan_step, attempt));
            summary.awaited_signal = known.effective_for(plan_step).signal_name();
            summary.due_at = Some(ends_at.unwrap_or(attempt.timeout_at));
        }
        StepState::Accepted { expires_at, .. } => {
            summary.status = StepStatus::Waiting;
            summary.due_at = Some(*expires_at);
        }
        StepState::RetryWait { at } => {
            summary.status = StepStatus::RetryWait;
            summary.next_attempt_at = Some(*at);
            if let Some(failure) = &step.failure {
                summary.error_code = Some(failure.error_code.clone());
                summary.error_message.clone_from(&failure.error_message);
                summary.awaits_tool = failure.unavailable.and(failure.unsent.then_some(true));
            }
        }
        StepState::Completed {
            deviations,
            was_repeated,
            ..
        } => {
            summary.repeated_after_unknown = was_repeated.then_some(true);
            summary.status = StepStatus::Completed;
            let facts = known
                .evaluated_plan()
                .and_then(|it| it.verdict.facts.steps.get(&plan_step.id));
            summary.completed_read = facts
                .is_some_and(|it| it.effect == Effect::Read)
                .then_some(true);
            summary.output_deviations = u32::try_from(*deviations).ok().filter(|count| *count > 0);
        }
        StepState::Failed { code, message, .. } => {
            summary.status = StepStatus::Failed;
            summary.error_code = Some(code.clone());
            summary.error_message.clone_from(message);
        }
        StepState::Skipped { reason } => {
            summary.status = StepStatus::Skipped;
            summary.skipped_because = Some(reason.to_string());
        }
    }
    prefix_unknown_outcome(&mut summary);
    summary
}

/// Prefixes the step's error message with a note about its unknown outcome, for clients that show only the message.
fn prefix_unknown_outcome(summary: &mut StepSummary) {
    if let Some(unknown) = &summary.may_have_been_done {
        let later = summary.error_message.take();
        let later = later.map_or_else(String::new, |message| format!("; {message}"));
        summary.error_message = Some(format!("{}{later}", unknown.message));
    }
}

/// Returns whether a step can no longer start without a retry.
fn is_stopped(known: &ExecutionState, step: &Step) -> bool {
    known.is_finished() || (known.stop.is_some() && !known.may_progress(step))
}

/// Returns the error for a step that was unfinished when its run stopped, or `None` if the run never reached it.
fn unfinished_step_error(
    known: &ExecutionState,
    id: &StepId,
    step: &Step,
) -> Option<(String, Option<String>)> {
    let ended_by = match &known.stage {
        Stage::Failed { stop, .. } => Some(stop),
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Running(_)
        | Stage::Rejected { .. }
        | Stage::Completed { .. } => known.stop.as_ref(),
    };
    if let Some(why) = ended_by.filter(|why| why.step.as_ref() == Some(id)) {
        return Some((why.code.as_str().to_owned(), Some(why.message.clone())));
    }
    let failure = step.failure.as_ref()?;
    Some((failure.error_code.clone(), failure.error_message.clone()))
}

fn summarize_unknown_outcome(step: &Step) -> Option<Doubt> {
    Some(Doubt {
        attempts: step.unknown_outcomes.keys().copied().collect(),
        since: step
            .unknown_outcomes
            .values()
            .map(|unknown| unknown.since)
            .min()?,
        message: step.describe_unknown_outcome()?,
    })
}

fn is_permitted(known: &ExecutionState, step: &Step, verdict: Option<&StepVerdict>) -> bool {
    let Stage::Running(run) = &known.stage else {
        return false;
    };
    let is_final = step.evaluation.is_some() || verdict.is_some_and(|verdict| !verdict.dynamic);
    let autonomous = run.mode == Mode::Autonomous
        && verdict.is_some_and(|verdict| verdict.verdict == Verdict::Autonomous);
    let approved = step.block.as_ref().is_some_and(Block::has_quorum);
    known.may_progress(step) && is_final && (autonomous || approved)
}

fn inputs_digest(step: &Step) -> Option<contracts::canonical::Digest> {
    let of_block = || step.block.as_ref().map(|block| block.opened.inputs_digest);
    match &step.state {
        StepState::Proposed { inputs_digest, .. } => Some(*inputs_digest),
        StepState::Started(attempt) => Some(attempt.inputs_digest),
        StepState::Pending
        | StepState::Accepted { .. }
        | StepState::RetryWait { .. }
        | StepState::Completed { .. }
        | StepState::Failed { .. }
        | StepState::Skipped { .. } => of_block().or_else(|| {
            let evaluation = step.evaluation.as_ref();
            evaluation.map(|evaluation| evaluation.event.inputs_digest)
        }),
    }
}
