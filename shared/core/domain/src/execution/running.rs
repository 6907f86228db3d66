//! The executor's decisions: which events to append for a given state and time.
//!
//! [`drive`] returns these events in a stable order. If only the first few were stored, the next call returns the
//! rest.

use compiler::binding;
use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        executor::{
            CompletionOutcome, ExecutionCompleted, ExecutionFailed, ExecutionStarted,
            ExecutionStopping, FailureCode,
        },
    },
    ids::RunId,
    plan::{Mode, Verdict},
    time::Timestamp,
};

use super::{
    context::{CatalogueReadSet, StopReason},
    held::StepsByHold,
    rollback,
    state::{Execution, ExecutionState, Run, Stage, Stop, VerifiedPlan},
    step::Step,
    steps::{self, Transition},
};
pub use crate::execution::context::Context;

/// Maximum time that a plan waits for a manual start: 7 days.
pub const START_EXPIRES_AFTER_MS: u64 = 7 * 24 * 60 * 60 * 1000;

pub fn drive(state: &Execution, context: &Context<'_>) -> Vec<Event> {
    let Execution::Valid(known) = state else {
        // The execution does not exist, or its history is corrupt.
        return Vec::new();
    };
    if known.is_finished() {
        return record_late_successes(known, context);
    }
    if let Some(stop) = &known.stop {
        return drive_stopping(known, stop, context);
    }
    if let Some(deadline) = known.deadline_at
        && context.now >= deadline
        && let Some(event) = handle_expired_deadline(known, deadline, context)
    {
        return vec![event];
    }
    let is_done = active_run(known).is_some_and(Run::is_done);
    if known.head.version >= known.events_max() && !is_done {
        let message = format!(
            "the history has {} events and has reached the limit of {} for one execution: check which \
             steps completed, and resubmit only the others",
            known.head.version,
            known.events_max()
        );
        let reason = StopReason::plan(FailureCode::HistoryFull, &message);
        return vec![stop(known, reason, context)];
    }
    match &known.stage {
        Stage::Verified(verified) => start(known, verified, context),
        Stage::Running(run) => drive_running(known, run, context),
        // Nothing to execute: the plan is still being drafted, compiled or verified, or the execution has
        // finished.
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => Vec::new(),
    }
}

/// Records successes that were reported after the execution finished. Only an explicit retry request resumes the
/// execution.
fn record_late_successes(known: &ExecutionState, context: &Context<'_>) -> Vec<Event> {
    let Stage::Failed { run: Some(run), .. } = &known.stage else {
        return Vec::new();
    };
    let steps = run.evaluated.compiled.plan.steps.iter();
    steps
        .filter_map(|step| steps::finish_from_report(known, run, step, context))
        .collect()
}

/// Handles an expired deadline. The deadline is compared with the times recorded in events, not with the time at
/// which the executor runs. Reported results are therefore processed first, and a run whose last step finished in
/// time still completes.
fn handle_expired_deadline(
    known: &ExecutionState,
    deadline: Timestamp,
    context: &Context<'_>,
) -> Option<Event> {
    if let Stage::Running(run) = &known.stage {
        let steps = &run.evaluated.compiled.plan.steps;
        let end = steps
            .iter()
            .find_map(|step| steps::finish_from_report(known, run, step, context));
        if end.is_some() {
            return end;
        }
        if run.is_done() && run.last_success_at < deadline {
            return None;
        }
    }
    let reason = StopReason::deadline("the intent's deadline has passed");
    Some(stop(known, reason, context))
}

fn start(known: &ExecutionState, verified: &VerifiedPlan, context: &Context<'_>) -> Vec<Event> {
    assert!(
        known.stop.is_none(),
        "no run starts while the execution is stopping"
    );
    if verified.evaluated.verdict.verdict == Verdict::Blocked {
        // Nothing to start: the verifier will reject the blocked plan.
        return Vec::new();
    }
    let Some(mode) = verified.mode(&known.intent) else {
        if context.now >= start_deadline(verified) {
            let reason = StopReason::deadline("the plan was not started in time");
            return vec![stop(known, reason, context)];
        }
        return Vec::new();
    };
    let compiled = &verified.evaluated.compiled;
    // The plan of a retried run includes the items of its batches. Its hash was checked before the first run.
    let has_items = verified.retried.is_some() && !known.batches.is_empty();
    if !has_items && compiled.plan.hash().ok() != Some(compiled.deterministic_hash) {
        let reason = StopReason {
            stop: Stop {
                code: FailureCode::PolicyBlocked,
                step: None,
                message: "the plan's hash differs from the one that policy evaluated".to_owned(),
            },
            read: None,
        };
        return vec![stop(known, reason, context)];
    }
    let run_id = verified.run_id(known.id);
    if mode == Mode::Observe {
        return vec![completed(
            known,
            run_id,
            CompletionOutcome::Observed,
            context.now,
        )];
    }
    vec![
        ExecutionStarted {
            execution_id: known.id,
            run_id,
            plan_id: compiled.plan_id,
            mode,
            started_at: context.now,
            rules: RULES_VERSION,
        }
        .into(),
    ]
}

/// Returns the deadline for a manual start.
pub(crate) fn start_deadline(verified: &VerifiedPlan) -> Timestamp {
    verified
        .evaluated
        .verdict
        .verified_at
        .plus_ms(START_EXPIRES_AFTER_MS)
}

/// Returns the next events for the steps of a run. An event that finishes a step changes what other steps may do,
/// so it is returned alone. Events that start a step, propose it or request its approval are independent and are
/// returned together.
fn drive_running(known: &ExecutionState, run: &Run, context: &Context<'_>) -> Vec<Event> {
    assert!(
        known.stop.is_none(),
        "only compensations run while the execution is stopping"
    );
    if run.is_done() {
        let run_id = run.id(known.id);
        let succeeded = CompletionOutcome::Succeeded;
        return vec![completed(known, run_id, succeeded, context.now)];
    }
    let sizes = known.rules.sizes();
    if run.memory_size() > sizes.run_memory {
        let message = format!(
            "the step results use more than {} bytes of memory: store large data externally and pass \
             references to it",
            sizes.run_memory
        );
        return vec![stop(
            known,
            StopReason::plan(FailureCode::StepFailed, &message),
            context,
        )];
    }
    let mut events = Vec::new();
    let mut proposed = 0;
    let mut finished = None;
    let mut waiting = StepsByHold::default();
    for (step, state) in run.active_steps().filter(|(step, _)| step.undoes.is_none()) {
        match steps::next_transition(known, run, step, state, context) {
            Transition::Idle => {}
            // A failure may stop the run, so do not start other steps along with it.
            Transition::Stop(reason) => return vec![stop(known, reason, context)],
            Transition::Exclusive(event) => return vec![event],
            Transition::Held(hold) => waiting.add(&step.id, hold),
            Transition::Finished(event) => finished = finished.or(Some(event)),
            Transition::Advance(event) => {
                if let Event::StepProposed(event) = &event {
                    proposed += binding::memory_size(&event.inputs);
                }
                events.push(event);
                // Limit the memory used by one batch. The remaining steps are handled after these events are
                // stored.
                if proposed > sizes.step_memory {
                    break;
                }
            }
        }
    }
    if events.is_empty() {
        events.extend(finished.or_else(|| waiting.event_if_changed(known, run, context)));
    }
    // Do not let the batch exceed the execution's event limit, at which the run stops.
    let remaining_events = known.events_max().saturating_sub(known.head.version);
    assert!(
        remaining_events > 0,
        "a run at the event limit is stopped instead of driven"
    );
    events.truncate(usize::try_from(remaining_events).unwrap_or(usize::MAX));
    events
}

fn completed(
    known: &ExecutionState,
    run_id: RunId,
    outcome: CompletionOutcome,
    now: Timestamp,
) -> Event {
    ExecutionCompleted {
        execution_id: known.id,
        run_id,
        completed_at: now,
        outcome: Some(outcome),
        rules: RULES_VERSION,
    }
    .into()
}

/// Starts stopping the execution, or fails it immediately if no step is running or needs compensation.
fn stop(known: &ExecutionState, reason: StopReason, context: &Context<'_>) -> Event {
    assert!(
        known.stop.is_none(),
        "the first reason to stop is never replaced"
    );
    let run = active_run(known);
    let StopReason { stop, read } = reason;
    if let Some(event) = run.and_then(|it| steps::doubt_stopped_step(known, it, stop.code, context))
    {
        return event;
    }
    if run.is_some_and(|run| run.in_flight() || run.next_compensation().is_some()) {
        return ExecutionStopping {
            execution_id: known.id,
            run_id: run.map(|run| run.id(known.id)),
            code: stop.code,
            step_id: stop.step,
            cause: stop.message,
            stopping_at: context.now,
            catalogue: read.as_ref().map(|_| context.catalogue.sequence()),
            facts_digest: read.as_ref().map(CatalogueReadSet::digest),
            rules: RULES_VERSION,
        }
        .into();
    }
    failed(known, &stop, read.as_ref(), context)
}

fn active_run(known: &ExecutionState) -> Option<&Run> {
    match &known.stage {
        Stage::Running(run) => Some(run),
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => None,
    }
}

fn failed(
    known: &ExecutionState,
    stop: &Stop,
    read: Option<&CatalogueReadSet>,
    context: &Context<'_>,
) -> Event {
    assert!(!known.is_finished(), "a finished execution cannot fail");
    ExecutionFailed {
        execution_id: known.id,
        run_id: active_run(known).map(|run| run.id(known.id)),
        failed_at: context.now,
        error_code: stop.code,
        error_message: Some(stop.message.clone()),
        problem: None,
        step_id: stop.step.clone(),
        restored_at: steps::uncertain_until(known, context.catalogue),
        catalogue: read.map(|_| context.catalogue.sequence()),
        facts_digest: read.map(CatalogueReadSet::digest),
        rules: RULES_VERSION,
    }
    .into()
}

/// Drives a stopping run: finishes the steps that need no external response, runs the compensations, and then fails
/// the run. No other steps start.
fn drive_stopping(known: &ExecutionState, stop: &Stop, context: &Context<'_>) -> Vec<Event> {
    let Some(run) = active_run(known) else {
        return vec![failed(known, stop, None, context)];
    };
    let finished_events: Vec<Event> = run
        .evaluated
        .compiled
        .plan
        .steps
        .iter()
        .filter(|step| step.undoes.is_none())
        .filter_map(|step| steps::finish_while_stopping(known, run, step, stop, context))
        .collect();
    if !finished_events.is_empty() {
        return finished_events;
    }
    if let Some(event) = steps::doubt_stopped_step(known, run, stop.code, context) {
        return vec![event];
    }
    // A compensation that has timed out is no longer driven, but its success can still be reported.
    let mut given_up = run.steps_with_state().filter(|(step, state)| {
        known.rules.finish_rollbacks() && step.undoes.is_some() && state.is_failed_or_skipped()
    });
    if let Some(event) =
        given_up.find_map(|(step, _)| steps::finish_from_report(known, run, step, context))
    {
        return vec![event];
    }
    let mut steps = run.steps.values().filter(|step| step.compensates.is_none());
    if steps.any(Step::in_flight) {
        // Wait for these attempts to finish. Each has a timeout.
        return Vec::new();
    }
    rollback::next_events(known, run, stop, context)
        .unwrap_or_else(|| vec![failed(known, stop, None, context)])
}
