//! Step events: the states in which each is legal.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "an event is illegal in every state that is not listed"
)]

use std::sync::Arc;

use compiler::{binding::memory_size, rules::Rules};
use contracts::{
    concurrency::Queued,
    events::{
        executor::{
            ConnectionRequested, EffectOutcome, ExecutionHeld, StepAccepted, StepCompensated,
            StepCompleted, StepFailed, StepProposed, StepQueued, StepSkipped, StepStarted,
        },
        intake::{ReportedOutcome, StepReported},
        verifier::StepJudged,
    },
    facts::ActorType,
    ids::{RunId, StepId},
    operations::approval::ChangeKind,
    plan::PlanStep,
    record::RecordedEvent,
    step_error::StepError,
    time::Timestamp,
};

use super::legal::{FoldResult, active_run, last_run};
use crate::execution::{
    influence::Influence,
    intake::{caller_step, is_interrupted, is_interruption},
    state::{ExecutionState, Run},
    step::{Attempt, Step, StepEvaluation, StepState, UnknownOutcome, VERDICT_VALID_MS, is_unsent},
    steps::{is_ready, leave, missed},
};

fn step<'a>(known: &'a mut ExecutionState, run: RunId, id: &StepId) -> FoldResult<&'a mut Step> {
    active_run(known, run)?
        .steps
        .get_mut(id)
        .ok_or_else(|| format!("the plan has no step `{id}`"))
}

/// Returns a step of the last run, whether that run is active or has failed.
pub(super) fn step_of_last_run<'a>(
    known: &'a mut ExecutionState,
    run: RunId,
    id: &StepId,
) -> FoldResult<&'a mut Step> {
    last_run(known, run)?
        .steps
        .get_mut(id)
        .ok_or_else(|| format!("the plan has no step `{id}`"))
}

/// Returns a step, or fails if the step is not allowed to make progress. While the execution is stopping, only the
/// next compensation step may make progress.
pub(super) fn runnable_step<'a>(
    known: &'a mut ExecutionState,
    run: RunId,
    id: &StepId,
) -> FoldResult<&'a mut Step> {
    let is_stopping = known.stop.is_some();
    let current_run = active_run(known, run)?;
    let is_compensation = current_run
        .steps
        .get(id)
        .is_some_and(|it| it.compensates.is_some());
    match (is_stopping, is_compensation) {
        (true, false) => Err("a step cannot start while the execution is stopping".to_owned()),
        (false, true) => {
            Err("a compensation step can only run while the execution is stopping".to_owned())
        }
        (true, true) if current_run.next_compensation() != Some(id) => {
            Err("another step must be compensated first".to_owned())
        }
        (true, true) | (false, false) => step(known, run, id),
    }
}

/// Records which steps are blocked by holds, and clears the hold on all other steps.
pub(super) fn held(known: &mut ExecutionState, event: &ExecutionHeld) -> FoldResult {
    if event.held.iter().all(|held| held.steps.is_empty()) {
        return Err("the event lists no held steps".to_owned());
    }
    known.was_held = true;
    for step in active_run(known, event.run_id)?.steps.values_mut() {
        step.held = None;
    }
    for held in &event.held {
        let hold = Arc::new(held.hold.clone());
        for id in &held.steps {
            let step = runnable_step(known, event.run_id, id)?;
            match step.state {
                StepState::Pending | StepState::RetryWait { .. } if step.open_block().is_none() => {
                    step.clear_delay();
                    step.held = Some(Arc::clone(&hold));
                    step.queued_session = step
                        .queued_session
                        .take()
                        .or_else(|| event.sessions.get(id).cloned());
                    step.offer = None;
                    step.needs_verdict |= step.relies_on_task();
                }
                _ => return Err("the step is not waiting to start".to_owned()),
            }
        }
    }
    Ok(())
}

pub(super) fn queued(known: &mut ExecutionState, event: &StepQueued) -> FoldResult {
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    if !step.is_waiting_to_start() || step.open_block().is_some() {
        return Err("the step is not waiting to start".to_owned());
    }
    step.clear_delay();
    step.offer = None;
    step.queued_session = step.queued_session.take().or_else(|| event.session.clone());
    step.queued = Some(Queued {
        limit: event.limit.clone(),
        since: event.queued_at,
    });
    Ok(())
}

pub(super) fn connection_requested(
    known: &mut ExecutionState,
    event: &Arc<ConnectionRequested>,
) -> FoldResult {
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    if !step.is_waiting_to_start() || step.open_block().is_some() {
        return Err("the step is not waiting to start".to_owned());
    }
    step.clear_delay();
    step.offer = None;
    step.awaits_worker_since = None;
    step.needs_verdict |= step.relies_on_task();
    step.connection_request = Some(Arc::clone(event));
    Ok(())
}

pub(super) fn proposed(
    known: &mut ExecutionState,
    version: u64,
    event: &StepProposed,
) -> FoldResult {
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    match step.state {
        StepState::Pending | StepState::RetryWait { .. } if step.open_block().is_none() => {
            step.clear_delay();
            step.repeats = event.repeats.or(step.repeats);
            if event.repeats.is_some() && step.is_reviewed() {
                // The approvers did not know that another call would take this one's place.
                step.retained_approval = step.block.take().map(|it| it.opened.approval.clone());
            }
            // The work of an accepted call can still succeed after it was resolved as not done.
            let may_have_happened = !step.unknown_outcomes.is_empty()
                || step.reservations.has_accepted(&step.not_done_attempts);
            step.reservations
                .replace_inputs(event.inputs_digest, may_have_happened);
            if let Some(batch) = &mut step.batch {
                batch.set_list(&event.inputs);
            }
            step.state = StepState::Proposed {
                version,
                inputs: Arc::new(event.inputs.clone()),
                weight: memory_size(&event.inputs),
                inputs_digest: event.inputs_digest,
            };
            Ok(())
        }
        _ => Err("the step is not waiting to start".to_owned()),
    }
}

pub(super) fn judged(known: &mut ExecutionState, event: &Arc<StepJudged>) -> FoldResult {
    let until = verdict_valid_until(active_run(known, event.run_id)?, event);
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    if let StepState::Proposed { version, .. } = &step.state
        && *version == event.answers
    {
        step.state = StepState::Pending;
        step.reservations.record_verdict(event);
        step.needs_verdict = false;
        step.evaluation = Some(StepEvaluation {
            event: Arc::clone(event),
            until,
        });
    }
    // Only the latest proposal counts, so a verdict on an older one is ignored.
    Ok(())
}

/// Returns the time at which a time-dependent verdict expires, or `None` for any other verdict. If the step still
/// needs approval, the verdict expires immediately, so that a new one is requested after the approval.
fn verdict_valid_until(run: &Run, event: &StepJudged) -> Option<Timestamp> {
    if !event.facts.are_time_dependent() {
        return None;
    }
    let planned = run.evaluated.compiled.plan.step(&event.step_id)?;
    let state = run.steps.get(&event.step_id)?;
    let leave = leave(run, planned, state, &event.verdict, event.inputs_digest);
    let ms = if leave.is_some() { VERDICT_VALID_MS } else { 0 };
    Some(event.judged_at.plus_ms(ms))
}

pub(super) fn started(
    known: &mut ExecutionState,
    recorded: &RecordedEvent,
    event: &StepStarted,
) -> FoldResult {
    let run = active_run(known, event.run_id)?;
    let compiled = Arc::clone(&run.evaluated.compiled);
    let plan_step = compiled.plan.step(&event.step_id);
    let may_start = |step: &PlanStep| {
        step.undoes.is_some()
            || step.batch.is_none() && is_ready(run, step) && missed(run, step).is_none()
    };
    if !plan_step.is_some_and(may_start) {
        return Err("a required step has not completed".to_owned());
    }
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    if event.attempt != step.attempts + 1 {
        return Err(format!("expected attempt {}", step.attempts + 1));
    }
    match (&step.state, event.takeover) {
        (StepState::Started(_), true) => {}
        (StepState::Pending | StepState::RetryWait { .. }, false)
            if step.open_block().is_none() => {}
        _ => return Err("the step is not waiting to start".to_owned()),
    }
    if let StepState::Started(abandoned) = &step.state {
        assert_eq!(
            abandoned.number, step.attempts,
            "only the latest attempt can be running"
        );
        // This attempt takes over from one that another process abandoned, so the outcome of the abandoned call is
        // unknown.
        let unknown_outcome = UnknownOutcome {
            since: event.started_at,
            code: StepError::CallLost.as_str().to_owned(),
            delays_compensation: delays_compensation(event.rules),
        };
        step.unknown_outcomes
            .insert(abandoned.number, unknown_outcome);
    }
    step.clear_delay();
    step.call_digest = step.offer.take().and_then(|it| it.claim?.call_digest);
    step.was_reported = false;
    step.attempts = event.attempt;
    step.last_started_at = Some(event.started_at);
    step.connection.clone_from(&event.connection);
    step.session.clone_from(&event.session);
    step.reservations.record_attempt();
    let earlier_token = step.tokens.insert(event.attempt, event.token_hash);
    assert!(earlier_token.is_none(), "attempt numbers are never reused");
    if !event.takeover {
        // Drop any report for an earlier attempt, since it did not finish the step.
        step.report = None;
        step.tries += 1;
    }
    // After a takeover, the tool may still be waiting for its answer.
    let question = step.attempt().and_then(|it| it.question.clone());
    step.state = StepState::Started(Attempt {
        question,
        number: event.attempt,
        owner: event.owner,
        trigger: recorded.attributes.causation,
        started_at: event.started_at,
        timeout_at: event.timeout_at,
        inputs_digest: event.inputs_digest,
        token_hash: event.token_hash,
    });
    step.before_correction = None;
    if step.compensates.is_some() && Rules::recorded(event.rules).finish_rollbacks() {
        active_run(known, event.run_id)?.compensating = Some(event.step_id.clone());
    }
    Ok(())
}

fn delays_compensation(rules: u32) -> bool {
    Rules::recorded(rules).approve_compensation_while_unknown()
}

pub(super) fn accepted(known: &mut ExecutionState, event: &StepAccepted) -> FoldResult {
    let step = step(known, event.run_id, &event.step_id)?;
    let StepState::Started(attempt) = &step.state else {
        return Err("the step is not running".to_owned());
    };
    assert_eq!(
        attempt.number, step.attempts,
        "only the latest attempt can be running"
    );
    if attempt.number != event.attempt {
        return Err(format!("expected the current attempt {}", attempt.number));
    }
    step.reservations.record_accepted_attempt(event.attempt);
    step.state = StepState::Accepted {
        attempt: event.attempt,
        expires_at: event.expires_at,
    };
    Ok(())
}

/// Records an asynchronously reported result. The report itself does not finish the step: the executor does that
/// when it processes the report. If the step has already failed, a failure report resolves the attempt's unknown
/// outcome.
pub(super) fn reported(known: &mut ExecutionState, event: &Arc<StepReported>) -> FoldResult {
    let step = step_of_last_run(known, event.run_id, &event.step_id)?;
    let has_failed = matches!(step.state, StepState::Failed { .. });
    let counts = match event.outcome {
        ReportedOutcome::Completed => step.accepts_success(),
        ReportedOutcome::Failed if has_failed => step.accepts_failure(event.attempt),
        ReportedOutcome::Failed => step.in_flight(),
    };
    if !counts {
        return Err("the step is not running".to_owned());
    }
    if event.attempt == 0 || event.attempt > step.attempts {
        return Err(format!("attempt {} was never started", event.attempt));
    }
    if step.earlier_report(event.attempt).is_some() {
        return Err("the attempt was already reported".to_owned());
    }
    step.report = Some(Arc::clone(event));
    let code = event.error_code.as_deref().unwrap_or_default();
    let will_resume = !has_failed && is_interruption(code, event.retryable == Some(true));
    step.was_reported = !event.may_have_been_done && !will_resume;
    if has_failed && event.outcome == ReportedOutcome::Failed && !event.may_have_been_done {
        step.unknown_outcomes.remove(&event.attempt);
        outcome_became_known(known, event.run_id, &event.step_id, event.rules)?;
    }
    Ok(())
}

/// Applies a success. The first success for a step's idempotency key wins, from any attempt. It counts even if a
/// later attempt has since failed or the run has finished.
pub(super) fn completed(known: &mut ExecutionState, event: &StepCompleted) -> FoldResult {
    let version = known.head.version + 1;
    let supplier = output_supplier(known, event);
    let is_finished = known.is_finished();
    let step = step_of_last_run(known, event.run_id, &event.step_id)?;
    assert!(
        step.reopened_after <= step.attempts,
        "a step is reopened only after attempts that it made"
    );
    let is_late = !step.in_flight();
    if event.attempt <= step.reopened_after || event.attempt > step.attempts {
        return Err(format!("attempt {} was never started", event.attempt));
    }
    match step.state {
        StepState::Started(_)
        | StepState::Accepted { .. }
        | StepState::RetryWait { .. }
        | StepState::Pending
        | StepState::Proposed { .. }
        | StepState::Failed { .. }
            if step.continued.is_none() =>
        {
            // Prefer the time of the report, which is closer to the actual effect than the time at which the
            // executor processed the report.
            let report = step.report.take();
            let reported = report.filter(|report| report.attempt == event.attempt);
            let at = reported.map_or(event.completed_at, |report| report.reported_at);
            step.state = StepState::Completed {
                output: Arc::new(event.output.clone()),
                weight: memory_size(&event.output) + event.native.as_ref().map_or(0, memory_size),
                deviations: event.deviations.len(),
                was_repeated: step.unknown_outcomes.keys().any(|it| *it != event.attempt),
            };
            step.unknown_outcomes.clear();
            step.failure = None;
            step.awaits_worker_since = None;
            step.finished_version = version;
            step.completed_at = Some(at);
            step.completed_after_run = is_finished;
            // The attempt that succeeded preceded the correction, so its inputs are the ones that took effect.
            if let Some(before) = step.before_correction.take() {
                step.corrected.clone_from(&before.corrected);
                step.evaluation.clone_from(&before.evaluation);
                step.influences.clone_from(&before.influences);
            }
            step.influences.extend(supplier.map(Arc::new));
            if is_late {
                outcome_became_known(known, event.run_id, &event.step_id, event.rules)?;
            }
            record_success_time(known, event.run_id, at)
        }
        _ => Err("the step has already finished".to_owned()),
    }
}

/// Returns who supplied a step's output: the sender of a signal with data, or the user who reported it.
fn output_supplier(known: &ExecutionState, event: &StepCompleted) -> Option<Influence> {
    let id = &event.step_id;
    let step = known.effective(&event.step_id)?;
    if let Some(name) = step.signal_name() {
        let signal = known.signals.get(&name).filter(|it| it.data.is_some())?;
        return Some(Influence::new(
            ChangeKind::Signal,
            id,
            &signal.by,
            signal.signalled_at,
            None,
        ));
    }
    let report = step
        .state?
        .report
        .as_ref()
        .filter(|it| it.output.is_some())?;
    let user = report.by.as_ref().filter(|it| it.kind == ActorType::User)?;
    Some(Influence::new(
        ChangeKind::Output,
        id,
        user,
        report.reported_at,
        None,
    ))
}

/// Updates the rollback after a late result or a resolution settles a step's unknown outcome.
pub(super) fn outcome_became_known(
    known: &mut ExecutionState,
    run: RunId,
    id: &StepId,
    rules: u32,
) -> FoldResult {
    if !Rules::recorded(rules).finish_rollbacks() {
        return Ok(());
    }
    let is_finished = known.is_finished();
    let run = last_run(known, run)?;
    run.reconsider_compensations();
    let is_done = |step: &Step| step.compensates.is_none() && step.output().is_some();
    if run.steps.get(id).is_some_and(is_done) {
        run.withdraw_compensation_approvals(id);
    }
    let has_output = |step: &Step| step.output().is_some() || step.has_only_earlier_effects();
    if !is_finished && run.steps.get(id).is_some_and(has_output) {
        run.restore_compensations(id);
    }
    // If a compensation step completed after the execution finished, mark its target as compensated here. In an
    // active run, the executor appends `StepCompensated` instead.
    let completed = run
        .steps
        .get(id)
        .filter(|it| is_finished && it.output().is_some());
    if let Some(compensated_id) = completed.and_then(|it| it.compensates.clone()) {
        run.mark_compensated(&compensated_id);
    }
    Ok(())
}

fn record_success_time(known: &mut ExecutionState, run: RunId, at: Timestamp) -> FoldResult {
    let run = last_run(known, run)?;
    run.last_success_at = run.last_success_at.max(at);
    Ok(())
}

pub(super) fn failed(known: &mut ExecutionState, event: &Arc<StepFailed>) -> FoldResult {
    let stopping = known.stop.is_some();
    let runs_in_caller = caller_step(known).is_some();
    let version = known.head.version + 1;
    let step = step(known, event.run_id, &event.step_id)?;
    let is_lost_by_restore = event.error_code == StepError::Restored.as_str()
        && Rules::recorded(event.rules).doubt_stopped_steps();
    if is_lost_by_restore && step.is_before_start() && event.attempt == step.attempts + 1 {
        // The restore may have lost the attempt's start.
        step.clear_delay();
        step.attempts = event.attempt;
        step.reservations.record_attempt();
    } else if !step.in_flight() || event.attempt != step.attempts {
        return Err("the attempt is not running".to_owned());
    }
    let is_last = event.next_attempt_at.is_none();
    // Keep a final failure report, so that it cannot be contradicted later.
    step.report = step.report.take().filter(|report| {
        let is_same_attempt = report.attempt == event.attempt;
        is_last && is_same_attempt && report.outcome == ReportedOutcome::Failed
    });
    step.finished_version = version;
    step.failure = Some(Arc::clone(event));
    if is_unsent(&event.error_code, event.unsent) {
        step.reservations.record_unsent_attempt();
    }
    step.awaits_worker_since = event
        .unsent
        .then(|| step.awaits_worker_since.unwrap_or(event.failed_at));
    if event.outcome == EffectOutcome::Unknown && !event.unsent {
        let unknown_outcome = UnknownOutcome {
            since: event.failed_at,
            code: event.error_code.clone(),
            delays_compensation: delays_compensation(event.rules),
        };
        step.unknown_outcomes.insert(event.attempt, unknown_outcome);
        step.last_unknown_at = Some(event.failed_at);
    }
    if event.polled.is_some() {
        step.polls += 1;
        step.tries = 0;
        step.unknown_outcomes.clear();
    }
    if let Some(at) = event.next_attempt_at {
        if stopping && step.compensates.is_none() {
            return Err("a step cannot be retried while the execution is stopping".to_owned());
        }
        if runs_in_caller && is_interrupted(step) {
            // The step waits for its caller, not for a time.
            step.tries = 0;
            step.state = StepState::Pending;
        } else {
            step.tries = step.tries_after(&event.error_code, event.unsent);
            step.state = StepState::RetryWait { at };
        }
        step.needs_verdict |= step.relies_on_task();
        return Ok(());
    }
    step.queued_session = None;
    step.state = StepState::Failed {
        code: event.error_code.clone(),
        message: event.error_message.clone(),
        outcome: event.outcome,
    };
    if !stopping {
        match super::failures::apply(active_run(known, event.run_id)?, event) {
            Some(reason) => known.begin_stopping(reason),
            None => record_success_time(known, event.run_id, event.failed_at)?,
        }
    }
    Ok(())
}

pub(super) fn skipped(known: &mut ExecutionState, event: &StepSkipped) -> FoldResult {
    let run = active_run(known, event.run_id)?;
    let compiled = Arc::clone(&run.evaluated.compiled);
    let plan_step = compiled.plan.step(&event.step_id);
    if !plan_step.is_some_and(|step| step.undoes.is_some() || is_ready(run, step)) {
        return Err("a preceding step has not finished".to_owned());
    }
    let step = runnable_step(known, event.run_id, &event.step_id)?;
    match step.state {
        StepState::Pending | StepState::Proposed { .. } | StepState::RetryWait { .. } => {
            step.state = StepState::Skipped {
                reason: Arc::from(event.reason.as_str()),
            };
            record_success_time(known, event.run_id, event.skipped_at)
        }
        _ => Err("the step is not waiting to start".to_owned()),
    }
}

/// Marks a step as compensated. Its compensation step must already have completed.
pub(super) fn compensated(known: &mut ExecutionState, event: &StepCompensated) -> FoldResult {
    let run = active_run(known, event.run_id)?;
    let next = run.next_compensation().and_then(|id| run.steps.get(id));
    let is_done = next.is_some_and(|step| {
        step.compensates.as_ref() == Some(&event.step_id) && step.output().is_some()
    });
    if !is_done {
        return Err("no compensation has completed for the step".to_owned());
    }
    run.mark_compensated(&event.step_id);
    Ok(())
}
