//! Undoing: a run that fails or is cancelled takes back what it did, the last step first.
//!
//! Each undoing is a step of the plan, so it is judged, approved, tried again and shown like any
//! other. It moves only while the run stops, and only one does at a time.

use contracts::{
    event::Event,
    events::{
        RULES,
        executor::{StepCompensated, StepSkipped},
    },
    ids::StepId,
    manifest::Effect,
    plan::PlanStep,
};

use super::{
    context::{Context, Read, Reason},
    held::Waiting,
    rules::Rules,
    state::{Known, Run, Stop},
    step::{Step, StepState},
    steps::{self, Next},
};
use crate::binding::Given;

impl Known {
    /// Returns whether the execution lets a step go on. Once it stops, only the steps move that undo
    /// others.
    pub fn moves(&self, step: &Step) -> bool {
        self.stop.is_some() == step.undoes.is_some()
    }
}

impl Run {
    /// The step that undoes another one and is next. What was done last is undone first, and an
    /// undoing that failed or was given up leaves the others to be undone.
    pub fn to_undo(&self) -> Option<&StepId> {
        let open = self.steps.iter().filter_map(|(id, step)| {
            let undone = self.steps.get(step.undoes.as_ref()?)?;
            (undone.may_be_undone() && !step.is_given_up()).then_some((undone.over_at, id))
        });
        open.max().map(|(_, id)| id)
    }

    /// Returns whether anything was undone, or may have been. A retry would then go on from what is
    /// not there any more.
    pub fn has_undone(&self) -> bool {
        let mut undoing = self.steps.values().filter(|step| step.undoes.is_some());
        undoing.any(|step| step.attempts > 0)
    }

    /// The result of another step for the inputs of `step`. When a step is undone, the others are as
    /// over as they will be.
    pub(super) fn given_to(&self, step: &PlanStep, id: &StepId) -> Option<Given<'_>> {
        let nothing = step.undoes.is_some().then_some(Given::Nothing);
        self.given(id).or(nothing)
    }

    /// Describes why the compensation `step` requires approval: the step that it reverses has an unknown outcome
    /// or corrected inputs, or another write may still be running.
    pub(super) fn doubt_about_undone(&self, step: &PlanStep) -> Option<String> {
        let id = step.undoes.as_ref()?;
        let undone = self.steps.get(id)?;
        let corrected = undone.corrected.as_ref();
        let corrected = corrected
            .filter(|it| Rules::of(it.rules).is_none_or(Rules::ask_before_undoing_corrected));
        let corrected = corrected.map(|it| {
            format!(
                "ran with inputs that `{}` corrected: check that this step still reverses it",
                it.by.person()
            )
        });
        let doubts: Vec<_> = undone
            .in_doubt_with_error()
            .into_iter()
            .chain(corrected)
            .collect();
        let own = (!doubts.is_empty())
            .then(|| format!("step `{id}`, which it undoes, {}", doubts.join(", and ")));
        let other = self.unanswered_write([id, &step.id]).map(|other| {
            format!(
                "step `{other}` has an unknown outcome and may still be running: check it before `{id}` is undone"
            )
        });
        own.into_iter()
            .chain(other)
            .reduce(|own, other| format!("{own}; {other}"))
    }

    /// A write that may still take effect. It may depend on what a compensation would remove.
    fn unanswered_write(&self, except: [&StepId; 2]) -> Option<&StepId> {
        let facts = &self.judged.verdict.facts.steps;
        let is_write = |id: &StepId| facts.get(id).is_none_or(|it| it.effect != Effect::Read);
        let unanswered = self.steps.iter().filter(|(_, step)| {
            let mut doubts = step.doubts.values();
            doubts.any(|doubt| doubt.delays_compensation)
        });
        let mut ids = unanswered.map(|(id, _)| id);
        ids.find(|id| !except.contains(id) && is_write(id))
    }
}

impl Step {
    /// Returns whether there is something to undo: the step was done, or may have been.
    fn may_be_undone(&self) -> bool {
        let is_done = matches!(self.state, StepState::Completed { .. });
        !self.undone && (is_done || !self.doubts.is_empty())
    }

    /// Returns whether the step will not undo anything any more.
    fn is_given_up(&self) -> bool {
        matches!(
            self.state,
            StepState::Failed { .. } | StepState::Skipped { .. }
        )
    }
}

/// Returns the next events of a run that stops and has nothing else under way, or `None` if nothing is
/// left to undo.
pub(super) fn next(
    known: &Known,
    run: &Run,
    stop: &Stop,
    context: &Context<'_>,
) -> Option<Vec<Event>> {
    let undoing = run.judged.compiled.plan.step(run.to_undo()?)?;
    let undone = undoing.undoes.as_ref()?;
    if run.steps.get(&undoing.id)?.output().is_some() {
        return Some(vec![compensated(known, run, undone, stop, context)]);
    }
    let events = match steps::next(known, run, undoing, run.steps.get(&undoing.id)?, context) {
        Next::Idle => Vec::new(),
        Next::GoesOn(event) | Next::Failed(event) | Next::Over(event) => vec![event],
        Next::Held(hold) => {
            let mut waiting = Waiting::default();
            waiting.add(&undoing.id, hold);
            waiting.news(known, run, context).into_iter().collect()
        }
        Next::Stop(reason) => vec![given_up(known, run, undoing, reason, context)],
    };
    Some(events)
}

fn compensated(
    known: &Known,
    run: &Run,
    undone: &StepId,
    stop: &Stop,
    context: &Context<'_>,
) -> Event {
    StepCompensated {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: undone.clone(),
        reason: stop.message.clone(),
        compensated_at: context.now,
        rules: RULES,
    }
    .into()
}

fn given_up(
    known: &Known,
    run: &Run,
    step: &PlanStep,
    Reason { stop, read }: Reason,
    context: &Context<'_>,
) -> Event {
    StepSkipped {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        reason: stop.message,
        skipped_at: context.now,
        catalogue: read.as_ref().map(|_| context.catalogue.sequence()),
        facts_digest: read.as_ref().map(Read::digest),
        rules: RULES,
    }
    .into()
}
