//! The summary of one step.

use contracts::{
    events::intake::{Resolution, StepCorrected, StepResolved},
    facts::StepVerdict,
    ids::StepId,
    manifest::Effect,
    operations::execution::{Corrected, Doubt, Resolved, StepStatus, StepSummary},
    plan::{Mode, PlanStep, Verdict},
};

use super::{approval, confirmation, review, verdict};
use crate::execution::{Block, ExecutionState, Stage, Step, StepState, steps};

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
        causes: verdict
            .map(|it| it.causes.clone())
            .filter(|it| !it.is_empty()),
        trial: verdict
            .and_then(|verdict| verdict.waived.as_ref())
            .map(|_| true),
        confirmation: None,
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
        awaited_connection: None,
        connection: None,
        completed_read: None,
        repeated_after_unknown: None,
        awaited_signal: None,
        awaited_answer: None,
        earlier_effects: None,
        continued: None,
        batch: None,
        item_of: plan_step.item.as_ref().map(|it| it.batch.clone()),
        provisional: is_provisional(known, plan_step).then_some(true),
    }
}

fn is_provisional(known: &ExecutionState, step: &PlanStep) -> bool {
    super::mode(known) == contracts::plan::Mode::Observe
        && step.undoes.is_none()
        && (!compiler::binding::sources(step).is_empty()
            || (step.batch.is_some() && known.task_id().is_some()))
}

pub(super) fn summarize_step(known: &ExecutionState, plan_step: &PlanStep) -> StepSummary {
    let verdict = verdict(known, &plan_step.id);
    let step = known.steps().and_then(|steps| steps.get(&plan_step.id));
    let mut summary = summarize_planned_step(known, plan_step, verdict);
    summary.confirmation = confirmation::summarize(known, step, verdict);
    let Some(step) = step else {
        return summary;
    };
    summary.attempts = step.attempts;
    summary.may_have_been_done = summarize_unknown_outcome(step);
    summary.continued = step.continued.as_ref().map(|_| true);
    let may_resolve = (step.may_be_resolved() || step.is_failed_or_skipped())
        && known
            .check_resolution(&plan_step.id, Resolution::NotDone, known.rules)
            .is_ok();
    summary.may_resolve = may_resolve.then_some(true);
    summary.resolved = step.resolved.as_deref().map(summarize_resolution);
    summary.corrected = step.corrected.as_deref().map(summarize_correction);
    summary.earlier_effects = Some(step.earlier_effects.clone()).filter(|it| !it.is_empty());
    summary.inputs_digest = inputs_digest(step);
    let requested = step
        .open_block()
        .and_then(|it| it.opened.connection.as_ref());
    summary.connection = requested.or(step.connection.as_ref()).cloned();
    add_delay(known, step, &mut summary);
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
            let ends_at = steps::is_wait_only(plan_step)
                .then(|| steps::wait_ends_at(known, plan_step, attempt.started_at));
            let question = attempt.question.as_ref().filter(|it| it.is_open(known));
            summary.awaited_answer = question.map(|it| it.asked.question_id.clone());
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
                .and_then(|it| it.verdict.facts.step(&plan_step.id));
            summary.completed_read = facts
                .is_some_and(|it| it.effect == Effect::Read)
                .then_some(true);
            summary.output_deviations = u32::try_from(*deviations).ok().filter(|count| *count > 0);
        }
        StepState::Failed { code, message, .. } => {
            summary.status = StepStatus::Failed;
            summary.error_code = Some(code.clone());
            summary.error_message = describe_late_failure(step, code).or_else(|| message.clone());
        }
        StepState::Skipped { reason } => {
            summary.status = StepStatus::Skipped;
            summary.skipped_because = Some(describe_skip(known, step, reason));
        }
    }
    prefix_unknown_outcome(&mut summary);
    add_batch(known, step, &mut summary);
    summary
}

/// Describes the error in a report that arrived after the step had failed with `code`.
fn describe_late_failure(step: &Step, code: &str) -> Option<String> {
    let report = step.last_report()?;
    let reported = report.error_code.as_deref().filter(|it| *it != code)?;
    Some(format!(
        "its worker later reported `{reported}`: {}",
        report.error.as_deref().unwrap_or("no message")
    ))
}

fn describe_skip(known: &ExecutionState, step: &Step, reason: &str) -> String {
    if super::rollback::missed_late_success(known, step) {
        format!("the success of its step was not known yet ({reason})")
    } else {
        reason.to_owned()
    }
}

/// Adds the progress of a batch, and derives its status from its items.
fn add_batch(known: &ExecutionState, step: &Step, summary: &mut StepSummary) {
    let reversed = step
        .compensates
        .as_ref()
        .and_then(|it| review::batch_progress(known, known.step(it)?));
    if reversed.is_some_and(|it| it.compensated > 0 && it.completed == 0) {
        summary.status = StepStatus::Completed;
    }
    summary.batch = review::batch_progress(known, step);
    if !step.is_started_batch() {
        return;
    }
    let Some(progress) = &summary.batch else {
        return;
    };
    let is_read = known
        .evaluated_plan()
        .is_some_and(|it| it.verdict.facts.is_read(&summary.id));
    summary.completed_read = is_read.then_some(true);
    summary.verdict = summary
        .verdict
        .max(step.block.as_ref().map(|_| Verdict::Assist));
    if progress.compensated > 0 && progress.completed == 0 {
        summary.status = StepStatus::Compensated;
    } else if step.result().is_none() && summary.approval.is_none() {
        summary.status = if is_stopped(known, step) {
            StepStatus::Failed
        } else {
            StepStatus::Started
        };
    }
}

/// Prefixes the step's error message with a note about its unknown outcome, for clients that show only the message.
fn prefix_unknown_outcome(summary: &mut StepSummary) {
    if let Some(unknown) = &summary.may_have_been_done {
        let later = summary.error_message.take();
        let later = later.map_or_else(String::new, |message| format!("; {message}"));
        summary.error_message = Some(format!("{}{later}", unknown.message));
    }
}

/// Returns whether a step is displayed as failed, although it was still waiting when its run stopped.
pub(super) fn is_unfinished_failure(known: &ExecutionState, id: &StepId, step: &Step) -> bool {
    matches!(
        step.state,
        StepState::Pending | StepState::Proposed { .. } | StepState::RetryWait { .. }
    ) && !step.compensated
        && is_stopped(known, step)
        && unfinished_step_error(known, id, step).is_some()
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

/// Adds the slot, account or caller that a step waits for, unless it could not start anyway.
fn add_delay(known: &ExecutionState, step: &Step, summary: &mut StepSummary) {
    let is_paused = known.stop.is_none() && known.run().is_some_and(|run| run.paused);
    if known.is_finished() || is_paused || !known.may_progress(step) {
        return;
    }
    summary.queued = step.awaited_slot().cloned();
    if let Some(request) = step.awaited_connection() {
        summary.awaited_connection = Some(request.need.clone());
        summary.due_at = Some(request.expires_at);
    }
    if let Some(offer) = step.open_offer() {
        summary.awaits_caller = Some(true);
        summary.due_at = Some(offer.offered.expires_at);
    }
}
