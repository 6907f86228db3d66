//! An index of the steps that a decision must consider, so that its cost does not grow with the plan.
//!
//! The fold updates the index after each event. A run has none while it stops, or if its plan has a batch, whose items
//! enter and leave the plan. All of its steps are then considered.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{event::Event, ids::StepId, plan::PlanStep};

use super::{
    state::{ExecutionState, Run, Stage},
    step::{Step, StepState},
    steps::is_ready,
};

/// Steps are identified by their index in the plan.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Agenda {
    active: BTreeSet<usize>,
    memory_sizes: Vec<usize>,
    /// Pairs of a step and a step that waits for its result.
    dependents: Arc<BTreeSet<(usize, usize)>>,
}

pub(super) fn update(known: &mut ExecutionState, event: &Event) {
    let is_indexed = known.stop.is_none() && known.batches.is_empty() && !known.is_finished();
    let (Stage::Running(run) | Stage::Failed { run: Some(run), .. }) = &mut known.stage else {
        return;
    };
    let changed = only_changed_step(event).and_then(|id| index_of(run, id));
    run.agenda = match run.agenda.take().zip(changed) {
        _ if !is_indexed => None,
        Some((mut agenda, index)) => {
            agenda.update_with_dependents(run, index);
            Some(agenda)
        }
        None => Agenda::of(run).map(Box::new),
    };
}

/// Returns the step of a frequent event that activates no steps other than its dependents.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "any other event rebuilds the index"
)]
fn only_changed_step(event: &Event) -> Option<&StepId> {
    match event {
        Event::StepProposed(it) => Some(&it.step_id),
        Event::StepJudged(it) => Some(&it.step_id),
        Event::StepBlocked(it) => Some(&it.step_id),
        Event::ExecutionApproved(it) => Some(&it.step_id),
        Event::StepQueued(it) => Some(&it.step_id),
        Event::StepStarted(it) => Some(&it.step_id),
        Event::StepAccepted(it) => Some(&it.step_id),
        Event::StepReported(it) => Some(&it.step_id),
        Event::StepCompleted(it) => Some(&it.step_id),
        Event::StepFailed(it) => Some(&it.step_id),
        Event::StepSkipped(it) => Some(&it.step_id),
        _ => None,
    }
}

impl Agenda {
    /// Returns `None` for a forged plan whose steps are unsorted or share an ID.
    fn of(run: &Run) -> Option<Self> {
        let steps = &run.evaluated.compiled.plan.steps;
        if !steps.iter().map(|it| &it.id).eq(run.steps.keys()) {
            return None;
        }
        let dependents = steps.iter().enumerate().flat_map(|(index, step)| {
            let awaited = step.needs.iter().chain(&step.after);
            awaited.filter_map(move |id| Some((index_of(run, id)?, index)))
        });
        let mut agenda = Self {
            active: BTreeSet::new(),
            memory_sizes: vec![0; steps.len()],
            dependents: Arc::new(dependents.collect()),
        };
        for index in 0..steps.len() {
            agenda.update_step(run, index);
        }
        Some(agenda)
    }

    fn update_with_dependents(&mut self, run: &Run, index: usize) {
        self.update_step(run, index);
        if step_at(run, index).1.result().is_some() {
            let dependents = Arc::clone(&self.dependents);
            for (_, dependent) in dependents.range((index, 0)..(index + 1, 0)) {
                self.update_step(run, *dependent);
            }
        }
    }

    fn update_step(&mut self, run: &Run, index: usize) {
        let (planned, step) = step_at(run, index);
        if is_active(run, planned, step) {
            self.active.insert(index);
        } else {
            self.active.remove(&index);
        }
        if let Some(size) = self.memory_sizes.get_mut(index) {
            *size = step.memory_size();
        }
    }
}

/// Returns false if the step has finished, or if it waits only for other steps or for a rollback.
fn is_active(run: &Run, planned: &PlanStep, step: &Step) -> bool {
    if step.report.is_some() {
        return true;
    }
    match step.state {
        StepState::Pending if step.block.is_some() || step.offer.is_some() => true,
        StepState::Pending => planned.undoes.is_none() && is_ready(run, planned),
        StepState::Proposed { .. }
        | StepState::Started(_)
        | StepState::Accepted { .. }
        | StepState::RetryWait { .. } => true,
        StepState::Completed { .. } | StepState::Failed { .. } | StepState::Skipped { .. } => false,
    }
}

fn index_of(run: &Run, id: &StepId) -> Option<usize> {
    let steps = &run.evaluated.compiled.plan.steps;
    steps.binary_search_by(|it| it.id.cmp(id)).ok()
}

fn step_at(run: &Run, index: usize) -> (&PlanStep, &Step) {
    if let Some(planned) = run.evaluated.compiled.plan.steps.get(index)
        && let Some(step) = run.steps.get(&planned.id)
    {
        return (planned, step);
    }
    unreachable!("the plan of an indexed run does not change")
}

impl Run {
    /// Like [`Self::steps_with_state`], but may omit steps that have finished or that wait only for other steps.
    pub fn active_steps(&self) -> impl Iterator<Item = (&PlanStep, &Step)> {
        // A lookup costs as much as passing over several steps, so a wide plan is cheaper to scan.
        let is_sparse = |it: &&Agenda| it.active.len() <= 2 + self.steps.len() / 8;
        let agenda = self.agenda.as_deref().filter(is_sparse);
        let indexed = agenda.into_iter().flat_map(|it| &it.active);
        let all = agenda.is_none().then(|| self.steps_with_state());
        indexed
            .map(|index| step_at(self, *index))
            .chain(all.into_iter().flatten())
    }

    /// Estimates the memory used by the steps' values, in bytes.
    pub(super) fn memory_size(&self) -> usize {
        match &self.agenda {
            Some(agenda) => agenda.memory_sizes.iter().sum(),
            None => self.steps.values().map(Step::memory_size).sum(),
        }
    }

    /// Panics if the index differs from a rebuilt one. This reads the whole plan, so it is for tests and simulations.
    pub fn check_agenda(&self) {
        if let Some(agenda) = self.agenda.as_deref() {
            assert_eq!(
                Some(agenda),
                Agenda::of(self).as_ref(),
                "an event changes only its own step and the readiness of its dependents"
            );
        }
    }
}
