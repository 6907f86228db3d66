//! Events for manual interventions in a run: resolutions, corrections and retries.

use std::{collections::BTreeMap, sync::Arc};

use compiler::{binding::memory_size, rules::Rules};
use contracts::{
    events::{
        executor::FailureCode,
        intake::{
            ReportedOutcome, Resolution, RetryRequested, StepCorrected, StepReopened, StepResolved,
        },
    },
    ids::{RunId, StepId},
    manifest::Effect,
    operations::approval::{AlikeStatus, ChangeKind},
    record::RecordedEvent,
};

use super::{
    batches, failures,
    legal::{FoldResult, last_run},
    steps::{outcome_became_known, runnable_step, step_of_last_run},
};
use crate::execution::{
    effective::all_sources,
    influence::Influence,
    state::{ExecutionState, RetriedRun, Run, Stage, VerifiedPlan},
    step::{Rollback, Step, StepState},
    steps::item_approval_rule,
};

/// Records an operator's resolution of a step. The rollback or the next run continues from the resulting step
/// state.
pub(super) fn resolved(known: &mut ExecutionState, event: &Arc<StepResolved>) -> FoldResult {
    let version = known.head.version + 1;
    let id = &event.step_id;
    let rules = Rules::recorded(event.rules);
    let checked = known.check_resolution(id, event.resolution, rules);
    checked.map_err(|rejection| rejection.to_string())?;
    let is_rolling_back = !known.is_finished();
    let step = step_of_last_run(known, event.run_id, id)?;
    match event.resolution {
        Resolution::Done => {
            let output = Arc::new(event.output.clone().unwrap_or_default());
            step.state = StepState::Completed {
                weight: memory_size(&output),
                deviations: 0,
                was_repeated: false,
                output,
            };
            step.finished_version = version;
            step.completed_at = Some(event.resolved_at);
            step.unknown_outcomes.clear();
            step.report = None;
            step.failure = None;
            step.awaits_worker_since = None;
            step.clear_delay();
            step.block = step
                .block
                .take()
                .filter(|it| step.compensates.is_none() || it.has_quorum());
            let reason = Some(event.reason.as_str());
            let influence =
                Influence::new(ChangeKind::Output, id, &event.by, event.resolved_at, reason);
            step.influences.push(Arc::new(influence));
        }
        Resolution::NotDone => step
            .not_done_attempts
            .extend(std::mem::take(&mut step.unknown_outcomes).into_keys()),
        // The outcome of the earlier attempt stays unknown.
        Resolution::Retry => {}
    }
    step.resolved = Some(Arc::clone(event));
    step.resolved_during = is_rolling_back.then_some(Rollback::Current);
    let was_done = event.resolution == Resolution::Done && step.compensates.is_none();
    outcome_became_known(known, event.run_id, id, event.rules)?;
    let continues = event.resolution == Resolution::NotDone
        && failures::confirm(last_run(known, event.run_id)?, id);
    if (was_done || continues) && is_rolling_back {
        resume_unless_compensated(known);
    }
    Ok(())
}

/// Abandons the rollback and resumes the run, if no failed step remains and nothing has been compensated yet.
fn resume_unless_compensated(known: &mut ExecutionState) {
    let Stage::Running(run) = &mut known.stage else {
        return;
    };
    let Some(stop) = &known.stop else {
        return;
    };
    let has_failed = |(planned, step): (_, &Step)| {
        matches!(step.state, StepState::Failed { .. })
            && step.continued.is_none()
            && !run.tolerates_failed_item(planned, step)
    };
    if stop.code != FailureCode::StepFailed
        || run.has_compensated()
        || run.steps_with_state().any(has_failed)
    {
        return;
    }
    for step in run.steps.values_mut() {
        step.resolved_during = step.resolved_during.and(Some(Rollback::Abandoned));
        if step.compensates.is_some() {
            keep_denied_approval(step);
            *step = reset_for_retry(step, true, true);
        } else if matches!(step.state, StepState::Proposed { .. }) {
            // The verifier ignored the proposal while the run was stopping. Reset the step so that it is proposed
            // again, which triggers the verifier.
            step.state = StepState::Pending;
        }
    }
    run.lacks_only_replies = false;
    known.stop = None;
}

/// Replaces the inputs of a step. An open approval request for the old inputs is withdrawn.
pub(super) fn corrected(known: &mut ExecutionState, event: &Arc<StepCorrected>) -> FoldResult {
    let id = &event.step_id;
    let rules = Rules::recorded(event.rules);
    let before = known.effective(id).and_then(|it| it.inputs().ok());
    let has_failed = matches!(known.stage, Stage::Failed { .. });
    let is_compensation = known
        .run()
        .is_some_and(|run| run.is_unfinished_compensation(id));
    let batch_rule = known.run().and_then(|run| item_approval_rule(run, id));
    let step = match (has_failed, is_compensation) {
        (true, true) => step_of_last_run(known, event.run_id, id)?,
        (true, false) => step_to_change(known, event.run_id, id)?,
        (false, _) => runnable_step(known, event.run_id, id)?,
    };
    let is_pending =
        (is_compensation || step.result().is_none()) && step.unknown_outcomes.is_empty();
    if !is_pending || (!has_failed && step.open_block().is_none()) {
        return Err("the step cannot be corrected in its current state".to_owned());
    }
    let withdrawn = step.block.take();
    if rules.keep_approval_after_correction()
        && let Some(block) = withdrawn
    {
        step.retained_approval = Some(block.opened.approval.clone());
    }
    step.retained_approval = step.retained_approval.take().or(batch_rule);
    if rules.keep_inputs_while_unknown() && step.attempts > 0 && step.before_correction.is_none() {
        step.before_correction = Some(Arc::new(step.clone()));
    }
    step.corrected = Some(Arc::clone(event));
    step.correction_outdated_by = None;
    step.influences
        .push(Arc::new(Influence::correction(event, before.as_ref())));
    if let Some(item) = known.item_ref(id)
        && let Some(batch) = &mut step_of_last_run(known, event.run_id, &item.batch)?.batch
    {
        batch.corrections.insert(item.index, Arc::clone(event));
    }
    require_new_verdicts(last_run(known, event.run_id)?, rules);
    Ok(())
}

/// Resets a finished step so that it runs again with a new idempotency key and a new budget reservation.
pub(super) fn reopened(known: &mut ExecutionState, event: &StepReopened) -> FoldResult {
    if step_to_change(known, event.run_id, &event.step_id)?.is_started_batch() {
        return batches::reopen(last_run(known, event.run_id)?, &event.step_id);
    }
    let effect = known.effective(&event.step_id).and_then(|step| {
        let is_read = step
            .planned_facts()
            .is_some_and(|it| it.effect == Effect::Read);
        if is_read {
            return None;
        }
        let at = step.state?.completed_at?;
        Some(step.effect(AlikeStatus::Completed, at))
    });
    let outputs = last_outputs(known);
    let step = step_to_change(known, event.run_id, &event.step_id)?;
    if step.result().is_none() || step.compensates.is_some() {
        return Err("the step had not finished".to_owned());
    }
    // `block` is cleared below. Keep its approval requirement, so that the step still requires approval after a
    // later correction.
    let rules = Rules::recorded(event.rules);
    let kept_approval = if rules.keep_approval_after_correction() {
        step.block.as_ref().map(|it| it.opened.approval.clone())
    } else {
        None
    };
    if step.output().is_some() && rules.finish_rollbacks() {
        step.earlier_outputs = Some(Arc::new(outputs));
        step.earlier_finished_version = step.finished_version;
    }
    *step = Step {
        state: StepState::Pending,
        generation: step.generation + 1,
        reopened_after: step.attempts,
        tries: 0,
        earlier_polls: step.polls,
        continued: None,
        evaluation: None,
        block: None,
        retained_approval: kept_approval.or_else(|| step.retained_approval.clone()),
        tokens: BTreeMap::new(),
        report: None,
        failure: None,
        resolved: None,
        completed_at: None,
        ..step.clone()
    };
    step.earlier_effects.extend(effect);
    step.influences.retain(|it| it.is_correction());
    step.reservations.consume();
    let run = last_run(known, event.run_id)?;
    require_new_verdicts(run, rules);
    // The list of a batch that has not started may now change.
    for step in run
        .steps
        .values_mut()
        .filter(|it| it.batch.as_ref().is_some_and(|it| !it.is_list_fixed()))
    {
        step.evaluation = None;
    }
    if rules.keep_approval_after_correction() {
        invalidate_corrections(run, &event.step_id);
    }
    Ok(())
}

/// Withdraws the approvals of corrected steps that depend on `reopened`. A correction replaces all bindings, so
/// such a step would ignore the new output.
fn invalidate_corrections(run: &mut Run, reopened: &StepId) {
    let plan = &run.evaluated.compiled.plan;
    let corrected = run.steps.iter_mut().filter(|it| it.1.corrected.is_some());
    for (id, step) in corrected {
        let depends_on_reopened = plan
            .step(id)
            .is_some_and(|it| all_sources(plan, it).contains(reopened));
        if depends_on_reopened || step.compensates.as_ref() == Some(reopened) {
            step.correction_outdated_by = Some(reopened.clone());
            let approval = step.block.take().map(|it| it.opened.approval.clone());
            step.retained_approval = approval.or_else(|| step.retained_approval.take());
        }
    }
}

/// Returns the output of each step. A step that the same retry has already reopened contributes its previous
/// output.
fn last_outputs(known: &ExecutionState) -> BTreeMap<StepId, Arc<serde_json::Value>> {
    let steps = known.steps().into_iter().flatten();
    let outputs = steps.filter_map(|(id, step)| {
        let output = if let StepState::Completed { output, .. } = &step.state {
            output
        } else {
            step.earlier_outputs.as_ref()?.get(id)?
        };
        Some((id.clone(), Arc::clone(output)))
    });
    outputs.collect()
}

/// Marks the steps of a plan that moves money for re-evaluation, because their verdicts were based on a different
/// payment total.
fn require_new_verdicts(run: &mut Run, rules: Rules) {
    if run.evaluated.verdict.facts.flow.moves_money && rules.sum_current_amounts() {
        for step in run.steps.values_mut().filter(|it| it.compensates.is_none()) {
            step.needs_verdict = true;
        }
    }
}

/// Returns a step of a failed run so that it can be corrected or reopened. Fails if the run cannot be retried.
fn step_to_change<'a>(
    known: &'a mut ExecutionState,
    run: RunId,
    id: &StepId,
) -> FoldResult<&'a mut Step> {
    let Stage::Failed {
        stop,
        run: Some(last),
        ..
    } = &known.stage
    else {
        return Err("a step can only be changed after its run has failed".to_owned());
    };
    if !stop.code.may_retry() || last.has_compensated() {
        return Err("the run cannot resume".to_owned());
    }
    step_of_last_run(known, run, id)
}

pub(super) fn retry_requested(
    known: &mut ExecutionState,
    recorded: &RecordedEvent,
    event: &RetryRequested,
) -> FoldResult {
    batches::drop_items(known, event)?;
    let Stage::Failed {
        stop,
        run: Some(run),
        ..
    } = &known.stage
    else {
        return Err("only a failed run can be retried".to_owned());
    };
    if !event.compensations.is_empty() {
        let stop = stop.clone();
        let run = resumed_rollback(run, event)?;
        known.stop = Some(stop);
        known.stage = Stage::Running(run);
        return Ok(());
    }
    if !stop.code.may_retry() {
        return Err("a retry would bypass a decision".to_owned());
    }
    if run.has_compensated() {
        return Err("the run cannot resume because earlier steps were compensated".to_owned());
    }
    let keeps_reports = Rules::recorded(event.rules).keep_reports();
    let is_from_agent =
        crate::task::is_agent(known.requester(), known.intent.channel_key.as_deref());
    let steps = run.steps.iter().map(|(id, step)| {
        let mut step = step.clone();
        if Rules::recorded(event.rules).finish_rollbacks() {
            keep_denied_approval(&mut step);
        }
        let is_confirmed = event.confirmed.contains(id);
        let has_result = step.result().is_some() && step.compensates.is_none();
        if !has_result && !failures::stays_failed(run, id, event.run_id) {
            if is_from_agent {
                discard_batch_votes(&mut step);
            }
            step = reset_for_retry(&step, is_confirmed, keeps_reports);
        }
        if is_confirmed && is_repeated_by_worker(run, id, event) {
            step = count_additional_effect(step);
        }
        // The votes on a batch cover one effect of each item.
        step.is_repeat |= is_confirmed && Rules::recorded(event.rules).review_repeated_items();
        if is_confirmed && step.retained_approval.is_none() {
            step.retained_approval = item_approval_rule(run, id);
        }
        if run.is_denied_item(id) {
            step.evaluation = None;
        }
        step.resolved_during = None;
        (id.clone(), step)
    });
    known.stage = Stage::Verified(VerifiedPlan {
        evaluated: run.evaluated.clone(),
        start: Some(run.mode),
        retried: Some(RetriedRun {
            number: run.number + 1,
            steps: steps.collect(),
        }),
    });
    // A retry requested after the deadline clears the deadline. Otherwise the next run would fail for the same
    // reason.
    known.deadline_at = known.deadline_at.filter(|at| recorded.time() < *at);
    known.stop = None;
    Ok(())
}

/// Makes the remaining items of a batch require a new vote. An agent may have submitted them again while the batch was
/// stopped, and the new approval request shows such duplicates.
fn discard_batch_votes(step: &mut Step) {
    if let Some(batch) = &mut step.batch {
        batch.earlier_approvals.clear();
        step.block = None;
    }
}

/// Returns the next run, which only retries compensation steps. A step that was never approved still requires
/// approval.
fn resumed_rollback(last: &Run, event: &RetryRequested) -> FoldResult<Run> {
    let mut run = Run {
        number: last.number + 1,
        compensating: None,
        was_restored: false,
        ..last.clone()
    };
    for id in &event.compensations {
        let step = match run.steps.get_mut(id) {
            Some(step) if last.is_unfinished_compensation(id) => step,
            Some(_) | None => return Err(format!("`{id}` is not an unfinished compensation")),
        };
        keep_denied_approval(step);
        *step = reset_for_retry(step, event.confirmed.contains(id), true);
        step.needs_verdict = true;
        if event.confirmed.contains(id) && is_repeated_by_worker(last, id, event) {
            *step = count_additional_effect(step.clone());
        }
    }
    Ok(run)
}

/// Ensures that a compensation step that was rejected, or whose approval expired, requires approval whenever it is
/// retried.
fn keep_denied_approval(step: &mut Step) {
    if step.compensates.is_some()
        && step.is_failed_or_skipped()
        && let Some(block) = &step.block
        && !block.has_quorum()
    {
        step.retained_approval = Some(block.opened.approval.clone());
    }
}

/// Returns whether calling the worker again with the same idempotency key may cause a duplicate effect.
fn is_repeated_by_worker(run: &Run, id: &StepId, event: &RetryRequested) -> bool {
    let rules = Rules::recorded(event.rules);
    let planned = run.evaluated.compiled.plan.step(id);
    rules.sum_current_amounts()
        && planned.is_some_and(|it| run.repeat_needs_confirmation(it, rules))
}

/// Counts the next call as an additional effect, because the earlier call may have taken effect.
fn count_additional_effect(mut step: Step) -> Step {
    step.reservations.consume();
    step.unknown_effects += 1;
    step.repeated_after.get_or_insert(step.attempts);
    step.needs_verdict = true;
    step
}

/// Resets a step for a retry. Attempt numbers keep increasing. `is_repeated` means that the step is repeated after
/// an unknown outcome. Its approval is then dropped, because an approval covers only one effect.
fn reset_for_retry(step: &Step, is_repeated: bool, keeps_reports: bool) -> Step {
    let report = step.report.clone();
    let block = step.block.clone();
    let task = step.task_facts();
    // Since the votes, another call of the task may have done the same work.
    let keeps_votes = !is_repeated && task.is_none_or(|it| it.id.is_implicit());
    let mut batch = step.batch.clone();
    if !keeps_votes && let Some(batch) = &mut batch {
        batch.earlier_approvals.clear();
    }
    Step {
        batch,
        state: StepState::Pending,
        tries: 0,
        earlier_polls: step.polls,
        continued: None,
        // Keep a success report: the effect has happened, although the completion is not stored yet.
        report: report.filter(|it| keeps_reports && it.outcome == ReportedOutcome::Completed),
        block: block.filter(|it| it.has_quorum() && keeps_votes),
        awaits_worker_since: None,
        held: None,
        queued: None,
        connection_request: None,
        offer: None,
        was_reported: false,
        is_rejected: false,
        was_retried_unresolved: step.was_retried_unresolved || !step.unknown_outcomes.is_empty(),
        // Since the verdict, the task may have made the same payment or lost the approval that covered the step.
        needs_verdict: step.needs_verdict || task.is_some_and(|it| it.call.is_some()),
        ..step.clone()
    }
}
