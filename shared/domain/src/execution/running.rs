//! The executor's decisions: the events that are due for a given state and time.
//!
//! [`drive`] returns the due events in a stable order. If only a prefix of them was stored, it returns the rest.

use compiler::binding;
use contracts::{
    event::Event,
    events::{
        RULES,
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
    context::{Read, Reason},
    held::Waiting,
    state::{Execution, Known, Run, Stage, Stop, Verified},
    step::Step,
    steps::{self, Next},
    undoing,
};
pub use crate::execution::context::Context;

/// Maximum time that a plan waits for a manual start: 7 days.
pub const START_EXPIRES_AFTER_MS: u64 = 7 * 24 * 60 * 60 * 1000;

pub fn drive(state: &Execution, context: &Context<'_>) -> Vec<Event> {
    let Execution::Known(known) = state else {
        // The execution does not exist, or its history is corrupt.
        return Vec::new();
    };
    if known.is_ended() {
        return after_the_end(known, context);
    }
    if let Some(stop) = &known.stop {
        return stopping(known, stop, context);
    }
    if let Some(deadline) = known.deadline_at
        && context.now >= deadline
        && let Some(event) = too_late(known, deadline, context)
    {
        return vec![event];
    }
    let is_done = running_run(known).is_some_and(Run::is_done);
    if known.head.version >= known.rules.events_max() && !is_done {
        let message = format!(
            "the history has {} events and has reached the limit for one execution: check which steps \
             completed, and resubmit only the others",
            known.head.version
        );
        let reason = Reason::plan(FailureCode::HistoryFull, &message);
        return vec![stop(known, reason, context)];
    }
    match &known.stage {
        Stage::Verified(verified) => start(known, verified, context),
        Stage::Running(run) => running(known, run, context),
        // The planner, the verifier or an external planner acts next, or the execution has finished.
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRefused { .. }
        | Stage::Compiled { .. }
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => Vec::new(),
    }
}

/// Records successes that were reported after the execution finished. Only an explicit retry request resumes the
/// execution.
fn after_the_end(known: &Known, context: &Context<'_>) -> Vec<Event> {
    let Stage::Failed { run: Some(run), .. } = &known.stage else {
        return Vec::new();
    };
    let steps = run.judged.compiled.plan.steps.iter();
    steps
        .filter_map(|step| steps::reported_end(known, run, step, context))
        .collect()
}

/// Handles an expired deadline. As with approvals, recorded times count, not the time at which the executor woke
/// up. Reported results are therefore processed first, and a run whose last step finished in time still completes.
fn too_late(known: &Known, deadline: Timestamp, context: &Context<'_>) -> Option<Event> {
    if let Stage::Running(run) = &known.stage {
        let steps = &run.judged.compiled.plan.steps;
        let end = steps
            .iter()
            .find_map(|step| steps::reported_end(known, run, step, context));
        if end.is_some() {
            return end;
        }
        if run.is_done() && run.last_end_at < deadline {
            return None;
        }
    }
    let reason = Reason::deadline("the intent's deadline has passed");
    Some(stop(known, reason, context))
}

fn start(known: &Known, verified: &Verified, context: &Context<'_>) -> Vec<Event> {
    if verified.judged.verdict.verdict == Verdict::Blocked {
        // The verifier rejects a blocked plan.
        return Vec::new();
    }
    let Some(mode) = verified.mode(&known.intent) else {
        if context.now >= start_deadline(verified) {
            let reason = Reason::deadline("the plan was not started in time");
            return vec![stop(known, reason, context)];
        }
        return Vec::new();
    };
    let compiled = &verified.judged.compiled;
    if compiled.plan.hash().ok() != Some(compiled.deterministic_hash) {
        let reason = Reason {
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
            rules: RULES,
        }
        .into(),
    ]
}

/// Returns the deadline for a manual start.
pub(crate) fn start_deadline(verified: &Verified) -> Timestamp {
    verified
        .judged
        .verdict
        .verified_at
        .plus_ms(START_EXPIRES_AFTER_MS)
}

/// Returns the next events for the steps of a run. An event that finishes a step changes what other steps may do,
/// so it is returned alone. Starts, proposals and blocks are independent and are returned together.
fn running(known: &Known, run: &Run, context: &Context<'_>) -> Vec<Event> {
    if run.is_done() {
        let run_id = run.id(known.id);
        let succeeded = CompletionOutcome::Succeeded;
        return vec![completed(known, run_id, succeeded, context.now)];
    }
    let sizes = known.rules.sizes();
    if run.weight() > sizes.run_memory {
        let message = format!(
            "the step results use more than {} bytes of memory: store large data externally and pass \
             references to it",
            sizes.run_memory
        );
        return vec![stop(
            known,
            Reason::plan(FailureCode::StepFailed, &message),
            context,
        )];
    }
    let (mut going_on, mut proposed) = (Vec::new(), 0);
    let (mut over, mut waiting) = (None, Waiting::default());
    for (step, state) in run.each_step().filter(|(step, _)| step.undoes.is_none()) {
        match steps::next(known, run, step, state, context) {
            Next::Idle => {}
            // A failure may stop the run, so do not start other steps along with it.
            Next::Stop(reason) => return vec![stop(known, reason, context)],
            Next::Failed(event) => return vec![event],
            Next::Held(hold) => waiting.add(&step.id, hold),
            Next::Over(event) => over = over.or(Some(event)),
            Next::GoesOn(event) => {
                if let Event::StepProposed(event) = &event {
                    proposed += binding::weight(&event.inputs);
                }
                going_on.push(event);
                // The remaining steps are due once these events are stored.
                if proposed > sizes.step_memory {
                    break;
                }
            }
        }
    }
    if going_on.is_empty() {
        going_on.extend(over.or_else(|| waiting.news(known, run, context)));
    }
    // A full history stops the run, even between two events of one decision.
    let room = known.rules.events_max().saturating_sub(known.head.version);
    going_on.truncate(usize::try_from(room).unwrap_or(usize::MAX));
    going_on
}

fn completed(known: &Known, run_id: RunId, outcome: CompletionOutcome, now: Timestamp) -> Event {
    ExecutionCompleted {
        execution_id: known.id,
        run_id,
        completed_at: now,
        outcome: Some(outcome),
        rules: RULES,
    }
    .into()
}

/// Starts stopping the execution, or fails it immediately if no step is running or needs compensation.
fn stop(known: &Known, reason: Reason, context: &Context<'_>) -> Event {
    let run = running_run(known);
    let Reason { stop, read } = reason;
    if run.is_some_and(|run| run.in_flight() || run.to_undo().is_some()) {
        return ExecutionStopping {
            execution_id: known.id,
            run_id: run.map(|run| run.id(known.id)),
            code: stop.code,
            step_id: stop.step,
            cause: stop.message,
            stopping_at: context.now,
            catalogue: read.as_ref().map(|_| context.catalogue.sequence()),
            facts_digest: read.as_ref().map(Read::digest),
            rules: RULES,
        }
        .into();
    }
    failed(known, &stop, read.as_ref(), context)
}

fn running_run(known: &Known) -> Option<&Run> {
    match &known.stage {
        Stage::Running(run) => Some(run),
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRefused { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => None,
    }
}

fn failed(known: &Known, stop: &Stop, read: Option<&Read>, context: &Context<'_>) -> Event {
    ExecutionFailed {
        execution_id: known.id,
        run_id: running_run(known).map(|run| run.id(known.id)),
        failed_at: context.now,
        error_code: stop.code,
        error_message: Some(stop.message.clone()),
        problem: None,
        step_id: stop.step.clone(),
        catalogue: read.map(|_| context.catalogue.sequence()),
        facts_digest: read.map(Read::digest),
        rules: RULES,
    }
    .into()
}

/// Drives a stopping run: finishes the steps that need no external response, runs the compensations, and then fails
/// the run. No other steps start.
fn stopping(known: &Known, stop: &Stop, context: &Context<'_>) -> Vec<Event> {
    let Some(run) = running_run(known) else {
        return vec![failed(known, stop, None, context)];
    };
    let ended: Vec<Event> = run
        .judged
        .compiled
        .plan
        .steps
        .iter()
        .filter(|step| step.undoes.is_none())
        .filter_map(|step| steps::stopped(known, run, step, stop, context))
        .collect();
    if !ended.is_empty() {
        return ended;
    }
    let mut steps = run.steps.values().filter(|step| step.undoes.is_none());
    if steps.any(Step::in_flight) {
        // Wait for these attempts to finish. Each has a timeout.
        return Vec::new();
    }
    undoing::next(known, run, stop, context)
        .unwrap_or_else(|| vec![failed(known, stop, None, context)])
}
