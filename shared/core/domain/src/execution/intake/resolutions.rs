//! Resolving a step: an operator records its outcome, during a rollback or after the run has failed.

use std::collections::BTreeSet;

use compiler::{
    binding, condition,
    rules::Rules,
    schema::findings::{self, INVALID_VALUE},
};
use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        executor::FailureCode,
        intake::{Resolution, StepResolved},
    },
    facts::{Actor, ActorType, facts_digest},
    ids::{RunId, StepId},
    plan::{Finding, PlanStep},
    time::Timestamp,
};
use serde_json::Value;

use super::{
    control::{Retry, retried_compensations, retry_from},
    rejection::{Decision, Rejection},
};
use crate::{
    catalogue::Catalogue,
    execution::{
        effective::EffectiveStep,
        state::{ExecutionState, Run, Stage},
        step::Step,
        steps::asks_people,
    },
};

/// An operator's resolution of a step.
#[derive(Debug, Clone, PartialEq)]
pub struct ResolutionRequest {
    pub step: StepId,
    /// The failed run that the operator reviewed. Defaults to the last run.
    pub run: Option<RunId>,
    pub resolution: Resolution,
    /// The step's output, if the resolution is `Done`.
    pub output: Option<Value>,
    pub by: Actor,
    pub reason: String,
}

/// Records the outcome of a step. This alone does not resume the execution: see [`resume_after_resolution`].
///
/// The first resolution cannot be contradicted. Agents cannot resolve steps. The requester cannot resolve a step
/// that requires approval, just as they cannot vote on it.
pub fn resolve(
    known: &ExecutionState,
    request: &ResolutionRequest,
    catalogue: &Catalogue,
    now: Timestamp,
) -> Decision {
    let step = known
        .compiled()
        .and_then(|compiled| compiled.plan.step(&request.step))
        .ok_or_else(|| {
            known.run().map_or_else(
                || Rejection::StepNotFound(request.step.clone()),
                |run| super::batches::not_in_run(run, &request.step),
            )
        })?;
    if let Some(earlier) = find_existing_resolution(known, request) {
        return if is_same_resolution(earlier, request) {
            Ok(Vec::new())
        } else {
            Err(Rejection::AlreadyResolved {
                step: request.step.clone(),
                resolution: earlier.resolution,
                by: earlier.by.acting_principal().clone(),
                at: earlier.resolved_at,
                reason: earlier.reason.clone(),
            })
        };
    }
    let checked = known.check_resolution(&request.step, request.resolution, known.rules);
    if let Some(named) = request.run
        && let Stage::Failed { run: Some(run), .. } | Stage::Running(run) = &known.stage
        && (known.is_finished() || checked.is_ok())
    {
        let last = run.id(known.id);
        if named.execution != known.id || named.number > last.number {
            return Err(Rejection::RunNotFound(named));
        }
        if named != last {
            return Err(Rejection::RunEnded(named));
        }
    }
    let run = checked?;
    check_may_resolve(known, run, &request.step, &request.by)?;
    if let Some(output) = request
        .output
        .as_ref()
        .filter(|it| !is_omitted(known, &request.step, it))
    {
        let findings = validate_output(known, step, output, catalogue);
        if !findings.is_empty() {
            return Err(Rejection::OutputInvalid(findings));
        }
    }
    Ok(vec![resolved(known, run, request, now)])
}

pub(super) fn check_may_resolve(
    known: &ExecutionState,
    run: &Run,
    step: &StepId,
    by: &Actor,
) -> Result<(), Rejection> {
    let is_requester = by.shares_principal_with(known.requester())
        || known
            .effective(step)
            .is_some_and(|it| it.is_excluded(by, known.rules));
    if by.kind == ActorType::Agent || (is_requester && asks_people(run, step)) {
        return Err(Rejection::NotEligibleToResolve(by.id.clone()));
    }
    Ok(())
}

impl ExecutionState {
    /// Checks that the state permits this resolution, regardless of who requests it. Returns the step's run.
    pub(crate) fn check_resolution(
        &self,
        id: &StepId,
        resolution: Resolution,
        rules: Rules,
    ) -> Result<&Run, Rejection> {
        let nothing = || Rejection::NothingToResolve(id.clone());
        let (run, cause) = match (&self.stage, &self.stop) {
            (Stage::Failed { run, stop, .. }, _) => (run.as_ref().ok_or_else(nothing)?, stop),
            (Stage::Running(run), Some(stop)) if rules.finish_rollbacks() => (run, stop),
            _ => return Err(Rejection::NotFailed(self.status())),
        };
        if self.head.version >= rules.events_max().max(self.events_max()) {
            return Err(Rejection::RetryNotPermitted(FailureCode::HistoryFull));
        }
        let step = run.steps.get(id).ok_or_else(nothing)?;
        if step.continued.is_some() {
            return Err(Rejection::AlreadyContinued(id.clone()));
        }
        let is_unknown = !step.unknown_outcomes.is_empty();
        let is_unfinished = rules.finish_rollbacks() && run.is_unfinished_compensation(id);
        let target = step.compensates.as_ref().and_then(|it| run.steps.get(it));
        let is_idle = !step.in_flight() && !target.is_some_and(Step::in_flight);
        let is_reversed_manually =
            is_unfinished && resolution == Resolution::Done && is_idle && step.output().is_none();
        let is_failed_compensation =
            is_reversed_manually || (is_unfinished && step.is_failed_or_skipped());
        if rules.finish_rollbacks() && step.compensates.is_some() && step.output().is_some() {
            return Err(nothing());
        }
        if !self.is_finished() {
            let next = run
                .compensating
                .as_ref()
                .filter(|it| run.next_compensation() == Some(it));
            if next.and_then(|it| run.steps.get(it)?.compensates.as_ref()) == Some(id) {
                return Err(Rejection::BeingCompensated(id.clone()));
            }
            if resolution == Resolution::Retry {
                return Err(Rejection::RollingBack(id.clone()));
            }
            let has_ended = step.compensates.is_none() && !step.in_flight();
            if !(is_failed_compensation || (is_unknown && has_ended)) {
                return Err(Rejection::NotFailed(self.status()));
            }
        } else if !is_failed_compensation && (!is_unknown || resolution == Resolution::Retry) {
            // Resolving a known failure, or resolving with `Retry`, only serves to resume the plan. Reject the
            // request if the plan cannot resume.
            if !cause.code.may_retry() {
                return Err(Rejection::RetryNotPermitted(cause.code));
            }
            if run.has_compensated() {
                return Err(Rejection::Compensated(run.id(self.id)));
            }
        }
        let is_open = is_failed_compensation || step.may_be_resolved();
        let is_first = step.resolved_after(run.id(self.id)).is_none();
        (is_open && (is_first || is_reversed_manually))
            .then_some(run)
            .ok_or_else(nothing)
    }
}

/// Checks that recording a resolution will not resume the plan. A resolution during a rollback can resume the plan,
/// so the execution must be cancelled first.
pub fn check_stays_stopped(known: &ExecutionState) -> Result<(), Rejection> {
    if known.may_resume_stopping(known.rules) {
        return Err(Rejection::MayResume);
    }
    Ok(())
}

/// Returns whether an output is empty and no other step can read it. In that case the operator does not have to
/// supply one.
fn is_omitted(known: &ExecutionState, id: &StepId, output: &Value) -> bool {
    let item = known.item_ref(id);
    let has_batch = |steps: &BTreeSet<StepId>| item.iter().any(|it| steps.contains(&it.batch));
    let may_read = |step: EffectiveStep<'_>| {
        let mut conditions = Vec::new();
        if !step.state.is_some_and(Step::is_started_batch) {
            conditions.extend(&step.planned.when);
        }
        if known.rules.require_polled_outputs() {
            conditions.extend(step.planned.poll.iter().map(|it| &it.until));
        }
        let mut parsed = conditions.iter().flat_map(|it| condition::parse(&it.cel));
        let sources = step.sources();
        parsed.any(|it| it.outputs.contains(id) || has_batch(&it.outputs))
            || sources.contains(id)
            || (step.planned.undoes.is_none() && has_batch(&sources))
    };
    output.as_object().is_some_and(serde_json::Map::is_empty)
        && !known.effective_steps().any(may_read)
}

/// Retries a failed execution after a step was resolved, resuming either the plan or the resolved compensation.
/// Appends nothing if the execution cannot be retried, another step's outcome is still unknown, or the caller may
/// have resubmitted the request. An active rollback continues without an event.
pub fn resume_after_resolution(
    known: &ExecutionState,
    run: RunId,
    by: &Actor,
    reason: &str,
    now: Timestamp,
) -> Decision {
    let steps = known.steps().into_iter().flatten();
    let resolved = steps.filter_map(|(_, step)| Some((step, step.resolved_after(run)?)));
    let last = resolved.max_by_key(|(_, it)| it.resolved_at);
    let compensation = last.filter(|(step, _)| step.compensates.is_some());
    let from = compensation.map(|(_, it)| &it.step_id);
    let resumes_rollback = !retried_compensations(known, from).is_empty();
    if last.is_some_and(|(step, _)| step.resolved_during.is_some())
        || !matches!(known.stage, Stage::Failed { .. })
        || resumes_rollback != from.is_some()
        || (!resumes_rollback && is_retry_left_to_caller(known, run))
    {
        return Ok(Vec::new());
    }
    let retry = Retry {
        run,
        confirm: &[],
        by,
        reason: Some(reason),
    };
    match retry_from(known, &retry, from, now) {
        Err(
            Rejection::OutcomeUnknown(_)
            | Rejection::RetryNotPermitted(_)
            | Rejection::Compensated(_)
            | Rejection::NothingToCompensate(_),
        ) => Ok(Vec::new()),
        decision => decision,
    }
}

/// Returns whether to leave the retry to the original caller. That is the case if the caller has collected the
/// failed result, and resuming would run steps that the operator did not ask to repeat.
fn is_retry_left_to_caller(known: &ExecutionState, run: RunId) -> bool {
    let steps = || known.steps().into_iter().flatten().map(|(_, step)| step);
    let is_done = |step: &Step| {
        step.result().is_some()
            || step.compensates.is_some()
            || step
                .resolved_after(run)
                .is_some_and(|it| it.resolution == Resolution::Done)
    };
    known.collected_at().is_some()
        && !steps().all(is_done)
        && !steps().any(|step| step.is_resolved_to_repeat(run))
}

fn resolved(
    known: &ExecutionState,
    run: &Run,
    request: &ResolutionRequest,
    now: Timestamp,
) -> Event {
    StepResolved {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: request.step.clone(),
        resolution: request.resolution,
        output: request.output.clone(),
        by: request.by.clone(),
        reason: request.reason.clone(),
        resolved_at: now,
        rules: RULES_VERSION,
    }
    .into()
}

/// Returns an existing resolution of the same step outcome. After a later run the step can be resolved again,
/// unless the caller specifies the earlier run.
fn find_existing_resolution<'a>(
    known: &'a ExecutionState,
    request: &ResolutionRequest,
) -> Option<&'a StepResolved> {
    let state = known.steps()?.get(&request.step)?;
    let earlier = state.resolved.as_deref()?;
    // A compensation that was resolved as not done can be performed manually later, so allow a second resolution
    // as `Done`.
    let is_done_since = known.rules.finish_rollbacks()
        && state.compensates.is_some()
        && earlier.resolution != Resolution::Done
        && request.resolution == Resolution::Done
        && request.run.is_none_or(|run| Some(run) == known.run_id());
    if is_done_since {
        return None;
    }
    let is_same_outcome = if let Some(run) = request.run {
        earlier.run_id == run
    } else {
        let is_open = known.check_resolution(&request.step, Resolution::NotDone, known.rules);
        is_open.is_err()
    };
    is_same_outcome.then_some(earlier)
}

fn is_same_resolution(earlier: &StepResolved, request: &ResolutionRequest) -> bool {
    earlier.resolution == request.resolution
        && facts_digest(&earlier.output) == facts_digest(&request.output)
}

/// Validates an operator-supplied output, which must match the action's schema like a worker's output.
fn validate_output(
    known: &ExecutionState,
    step: &PlanStep,
    output: &Value,
    catalogue: &Catalogue,
) -> Vec<Finding> {
    let finding = |message: String| Finding {
        path: "/output".to_owned(),
        code: INVALID_VALUE.to_owned(),
        message,
    };
    let limit = known.rules.sizes().step_memory;
    if binding::memory_size(output) > limit {
        return vec![finding(format!(
            "the output uses more than {limit} bytes of memory"
        ))];
    }
    let skill = catalogue.skill(&known.workspace, &step.uses);
    let Some(action) = skill.and_then(|skill| skill.metadata.actions.get(&step.action)) else {
        return vec![finding(format!(
            "skill `{}` is no longer in the catalog",
            step.uses
        ))];
    };
    let errors = findings::validate_document(&action.output, output).into_iter();
    errors
        .map(|error| Finding {
            path: format!("/output{}", error.path),
            ..error
        })
        .collect()
}
