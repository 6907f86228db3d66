//! Resolving a step: a person says what became of it, after its run has failed.

use contracts::{
    event::Event,
    events::{
        RULES,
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
    control::retry,
    rejection::{Decision, Rejection},
};
use crate::{
    binding,
    catalogue::Catalogue,
    execution::{
        state::{Known, Run, Stage},
        step::Step,
        steps::asks_people,
    },
    schema::findings::{self, INVALID_VALUE},
};

/// What a person says of a step.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    pub step: StepId,
    /// The run that failed, as the person saw it. Without it, the last run is meant.
    pub run: Option<RunId>,
    pub resolution: Resolution,
    /// What the step brought, if it was done.
    pub output: Option<Value>,
    pub by: Actor,
    pub reason: String,
}

/// Records what became of a step. The execution does not go on by this alone: see [`go_on`].
///
/// Nobody contradicts what was said first. No agent says anything. Nor does whoever asked for a step
/// that people approve, as they have no vote on it either.
pub fn resolve(known: &Known, answer: &Answer, catalogue: &Catalogue, now: Timestamp) -> Decision {
    let step = known
        .compiled()
        .and_then(|compiled| compiled.plan.step(&answer.step))
        .ok_or_else(|| Rejection::StepNotFound(answer.step.clone()))?;
    if let Some(earlier) = earlier(known, answer) {
        return if says_the_same(earlier, answer) {
            Ok(Vec::new())
        } else {
            Err(Rejection::AlreadyResolved {
                step: answer.step.clone(),
                resolution: earlier.resolution,
                by: earlier.by.person().clone(),
                at: earlier.resolved_at,
                reason: earlier.reason.clone(),
            })
        };
    }
    if let Stage::Failed { run: None, .. } = &known.stage {
        return Err(Rejection::NothingToResolve(answer.step.clone()));
    }
    let (run, code) = failed_run(known, answer.run)?;
    let state = run.steps.get(&answer.step);
    // An unknown outcome can be recorded even if the run cannot resume.
    let is_in_doubt = state.is_some_and(|state| !state.doubts.is_empty());
    let only_records = is_in_doubt && answer.resolution != Resolution::Retry;
    if !only_records && !code.may_retry() {
        return Err(Rejection::RetryNotPermitted(code));
    }
    if !only_records && run.has_undone() {
        return Err(Rejection::Undone(run.id(known.id)));
    }
    if !state.is_some_and(Step::may_be_resolved) {
        return Err(Rejection::NothingToResolve(answer.step.clone()));
    }
    let is_requester = answer.by.shares_a_person_with(known.requester());
    let is_agent = answer.by.kind == ActorType::Agent;
    if is_agent || (is_requester && asks_people(run, &answer.step)) {
        return Err(Rejection::MayNotResolve(answer.by.id.clone()));
    }
    if let Some(output) = answer
        .output
        .as_ref()
        .filter(|it| !is_omitted(run, &answer.step, it))
    {
        let findings = misfits(known, step, output, catalogue);
        if !findings.is_empty() {
            return Err(Rejection::OutputInvalid(findings));
        }
    }
    Ok(vec![resolved(known, run, answer, now)])
}

/// Returns whether an output is empty and no other step can read it. An operator then need not invent one.
fn is_omitted(run: &Run, id: &StepId, output: &Value) -> bool {
    let mut steps = run.judged.compiled.plan.steps.iter();
    let may_read = |step: &PlanStep| step.id != *id && (step.has_bindings() || step.when.is_some());
    output.as_object().is_some_and(serde_json::Map::is_empty) && !steps.any(may_read)
}

/// Resumes the execution after a step was resolved, as a retry does. Appends nothing if it cannot be retried,
/// if another step's outcome is still unknown, or if the caller may have repeated the request.
pub fn go_on(known: &Known, run: RunId, by: &Actor, reason: &str, now: Timestamp) -> Decision {
    if is_left_to_caller(known, run) {
        return Ok(Vec::new());
    }
    match retry(known, run, &[], by, Some(reason), now) {
        Err(
            Rejection::MayHaveBeenDone(_) | Rejection::RetryNotPermitted(_) | Rejection::Undone(_),
        ) => Ok(Vec::new()),
        decided => decided,
    }
}

/// Returns whether resuming would start effects although the caller has collected the failure, and nobody has
/// requested them.
fn is_left_to_caller(known: &Known, run: RunId) -> bool {
    let steps = || known.steps().into_iter().flatten().map(|(_, step)| step);
    let is_done = |step: &Step| {
        step.given().is_some()
            || step.undoes.is_some()
            || step
                .resolved_after(run)
                .is_some_and(|it| it.resolution == Resolution::Done)
    };
    known.collected_at().is_some()
        && !steps().all(is_done)
        && !steps().any(|step| step.is_to_repeat(run))
}

fn resolved(known: &Known, run: &Run, answer: &Answer, now: Timestamp) -> Event {
    StepResolved {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: answer.step.clone(),
        resolution: answer.resolution,
        output: answer.output.clone(),
        by: answer.by.clone(),
        reason: answer.reason.clone(),
        resolved_at: now,
        rules: RULES,
    }
    .into()
}

/// The earlier word about the same end of the step. A later run makes it a new question, unless
/// the caller names the earlier run.
fn earlier<'a>(known: &'a Known, answer: &Answer) -> Option<&'a StepResolved> {
    let state = known.steps()?.get(&answer.step)?;
    let earlier = state.resolved.as_deref()?;
    let is_it = if let Some(run) = answer.run {
        earlier.run_id == run
    } else {
        let failed = failed_run(known, None).ok();
        let has_failed_since = failed.is_some_and(|(run, _)| run.id(known.id) != earlier.run_id);
        !(has_failed_since && state.may_be_resolved())
    };
    is_it.then_some(earlier)
}

fn says_the_same(earlier: &StepResolved, answer: &Answer) -> bool {
    earlier.resolution == answer.resolution
        && facts_digest(&earlier.output) == facts_digest(&answer.output)
}

/// The last run if it failed, and the reason.
fn failed_run(known: &Known, named: Option<RunId>) -> Result<(&Run, FailureCode), Rejection> {
    let Stage::Failed {
        stop,
        run: Some(run),
        ..
    } = &known.stage
    else {
        return Err(Rejection::NotFailed(known.status()));
    };
    let last = run.id(known.id);
    match named {
        Some(named) if named.execution != known.id || named.number > last.number => {
            return Err(Rejection::RunNotFound(named));
        }
        Some(named) if named != last => return Err(Rejection::RunEnded(named)),
        Some(_) | None => {}
    }
    if known.head.version >= known.rules.events_max() {
        return Err(Rejection::RetryNotPermitted(FailureCode::HistoryFull));
    }
    Ok((run, stop.code))
}

/// All faults of an output that a person gives. It has to fit the action as a worker's output does.
fn misfits(known: &Known, step: &PlanStep, output: &Value, catalogue: &Catalogue) -> Vec<Finding> {
    let finding = |message: String| Finding {
        path: "/output".to_owned(),
        code: INVALID_VALUE.to_owned(),
        message,
    };
    let most = known.rules.sizes().step_memory;
    if binding::weight(output) > most {
        return vec![finding(format!(
            "it takes more than {most} bytes of memory"
        ))];
    }
    let skill = catalogue.skill(&known.workspace, &step.uses);
    let Some(action) = skill.and_then(|skill| skill.metadata.actions.get(&step.action)) else {
        return vec![finding(format!("`{}` is not known any more", step.uses))];
    };
    let faults = findings::faults(&action.output, output).into_iter();
    faults
        .map(|fault| Finding {
            path: format!("/output{}", fault.path),
            ..fault
        })
        .collect()
}
