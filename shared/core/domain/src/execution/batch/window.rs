//! Moves the window of items that are steps of a run. This is part of the fold, so it needs no events.
//!
//! The window changes the run's copy of the plan, which then no longer matches the plan's hash.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc};

use compiler::{
    batch::{item_step, list},
    draft::control::FAILURES_MAX,
};
use contracts::{
    batch::{Batch, ItemRef, item_id},
    events::planner::PlanCompiled,
    ids::StepId,
    plan::PlanStep,
};

use super::{BatchState, retired::RetiredItem};
use crate::execution::{
    state::{ExecutionState, Stage},
    step::Step,
};

/// The number of finished items that stay in the window, so that a short list is always visible in full.
const FINISHED_KEPT: usize = 20;

struct Window<'a> {
    id: &'a StepId,
    batch: &'a mut BatchState,
    compiled: &'a mut Arc<PlanCompiled>,
    steps: &'a mut BTreeMap<StepId, Step>,
}

/// Updates the window of each batch after an event. Fails if the history's plan or list contradicts the batch that it
/// started. The services never write such a history, so it is corrupt.
pub(in crate::execution) fn advance(known: &mut ExecutionState) -> Result<(), String> {
    let is_stopped = known.stop.is_some() || matches!(known.stage, Stage::Failed { .. });
    for_each(known, |window| {
        if is_stopped {
            return window.roll_back();
        }
        window.admit()?;
        window.retire_completed()
    })
}

pub(super) fn restore_all(known: &mut ExecutionState) {
    let Ok(()) = for_each::<Infallible>(known, |window| {
        let batch = &mut *window.batch;
        let all: Vec<_> =
            std::iter::from_fn(|| batch.completed.pop().or_else(|| batch.compensated.pop()))
                .collect();
        window.add(all);
        Ok(())
    });
}

fn for_each<E>(
    known: &mut ExecutionState,
    update: impl Fn(&mut Window<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let (compiled, steps) = match &mut known.stage {
        Stage::Running(run) | Stage::Failed { run: Some(run), .. } => {
            (&mut run.evaluated.compiled, &mut run.steps)
        }
        Stage::Completed {
            evaluated, steps, ..
        } => (&mut evaluated.compiled, steps),
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Rejected { .. }
        | Stage::Failed { run: None, .. } => return Ok(()),
    };
    for id in &known.batches {
        // Take the batch out of its step, so that the window can change both it and the other steps.
        let Some(mut batch) = steps
            .get_mut(id)
            .and_then(|it| it.batch.take_if(|it| it.has_started))
        else {
            continue;
        };
        update(&mut Window {
            id,
            batch: &mut batch,
            compiled,
            steps,
        })?;
        if let Some(step) = steps.get_mut(id) {
            step.batch = Some(batch);
        }
    }
    Ok(())
}

impl Window<'_> {
    fn select(&self, is_selected: impl Fn(&Step) -> bool) -> Vec<u32> {
        let selected = self
            .batch
            .window
            .iter()
            .filter(|(_, id)| self.steps.get(*id).is_some_and(&is_selected));
        selected.map(|(index, _)| *index).collect()
    }

    fn compensation(&self) -> Option<&PlanStep> {
        self.compiled
            .plan
            .steps
            .iter()
            .find(|it| it.undoes.as_ref() == Some(self.id))
    }

    /// Returns the batch's step in the plan, with its list and bounds.
    fn template(&self) -> Result<(&PlanStep, &Batch), String> {
        if let Some(template) = self.compiled.plan.step(self.id)
            && let Some(bounds) = &template.batch
        {
            return Ok((template, bounds));
        }
        Err(format!("the plan has no batch `{}`", self.id))
    }

    /// Adds items until `maxParallel` of them are unfinished.
    fn admit(&mut self) -> Result<(), String> {
        let (_, bounds) = self.template()?;
        let max_parallel = bounds.max_parallel as usize;
        let Some(size) = self.batch.size else {
            unreachable!("a batch starts only once its list is known")
        };
        let mut unfinished = self.select(|it| it.output().is_none() && !it.is_failed_or_skipped());
        let mut added = Vec::new();
        while unfinished.len() < max_parallel && self.batch.next < size {
            let index = self.batch.next;
            if self.batch.includes(index) {
                added.push((index, self.derive(index)?));
                unfinished.push(index);
            }
            self.batch.next += 1;
        }
        assert!(
            added.is_empty() || unfinished.len() <= max_parallel,
            "a new item never takes the window beyond `maxParallel`"
        );
        self.add(added);
        // A retry can reset more items than may run at once, so the others wait for their turn.
        self.batch.active = unfinished.into_iter().take(max_parallel).collect();
        assert!(
            self.batch
                .active
                .iter()
                .all(|it| self.batch.window.contains_key(it)),
            "every active item is a step of the run"
        );
        Ok(())
    }

    /// Builds the step of an item, followed by its compensation if the batch has one.
    fn derive(&self, index: u32) -> Result<RetiredItem, String> {
        let (template, bounds) = self.template()?;
        let item = ItemRef {
            batch: self.id.clone(),
            index,
        };
        let invalid =
            |cause: &str| format!("cannot derive item {index} of batch `{}`: {cause}", self.id);
        let values =
            list(bounds, |id| self.steps.get(id)?.result()).map_err(|cause| invalid(&cause))?;
        let Some(value) = values.get(index as usize) else {
            return Err(invalid(
                "the list is shorter than the one that was evaluated",
            ));
        };
        let mut steps = Vec::new();
        for template in [template].into_iter().chain(self.compensation()) {
            let Some(planned) = item_step(template, bounds, &item, value) else {
                return Err(invalid("its step ID is too long"));
            };
            let state = Step::pending(&planned);
            steps.push((planned, state));
        }
        Ok(steps.into())
    }

    fn add(&mut self, items: Vec<(u32, RetiredItem)>) {
        if items.is_empty() {
            return;
        }
        let plan = &mut Arc::make_mut(self.compiled).plan;
        for (index, item) in items {
            let Some((own, _)) = item.first() else {
                unreachable!("an item has its own step")
            };
            let earlier = self.batch.window.insert(index, own.id.clone());
            assert!(earlier.is_none(), "an item is in the window at most once");
            assert!(
                self.batch.retired(index).is_none(),
                "an item in the window is not retired"
            );
            for (planned, state) in item.iter().cloned() {
                self.steps.insert(planned.id.clone(), state);
                plan.steps.push(planned);
            }
        }
        plan.steps.sort_by(|a, b| a.id.cmp(&b.id));
    }

    /// Takes an item and its compensation out of the run.
    fn remove(&mut self, index: u32) -> Result<RetiredItem, String> {
        let Some(own) = self.batch.window.remove(&index) else {
            unreachable!("only an item in the window is retired")
        };
        let compensation = self.compensation().and_then(|it| item_id(&it.id, index));
        let planned = &mut Arc::make_mut(self.compiled).plan.steps;
        let mut removed = Vec::new();
        for id in [own].into_iter().chain(compensation) {
            // A step is missing only if a forged plan gave its ID to another item, which has been retired.
            let missing = || format!("the run has no step `{id}` for batch `{}`", self.id);
            let position = planned
                .binary_search_by(|it| it.id.cmp(&id))
                .map_err(|_| missing())?;
            let state = self.steps.remove(&id).ok_or_else(missing)?;
            removed.push((planned.remove(position), state));
        }
        Ok(removed.into())
    }

    /// Retires the completed items with the lowest indexes. Corrected and repeated items stay, because they change the plan's total.
    fn retire_completed(&mut self) -> Result<(), String> {
        let completed = self.select(|it| it.output().is_some() && it.runs_as_planned());
        for index in completed.into_iter().rev().skip(FINISHED_KEPT) {
            let item = self.remove(index)?;
            self.batch.completed.insert(index, item);
        }
        Ok(())
    }

    /// Retires compensated items, and restores the next item to compensate. Failed compensations stay in the window, so
    /// no more items are restored after [`FAILURES_MAX`] of them, until they are retried or resolved.
    fn roll_back(&mut self) -> Result<(), String> {
        let Some(template) = self.compensation().map(|it| it.id.clone()) else {
            return Ok(());
        };
        for index in self
            .select(|it| it.compensated)
            .into_iter()
            .skip(FINISHED_KEPT)
        {
            let item = self.remove(index)?;
            self.batch.compensated.insert(index, item);
        }
        let mut failed = 0;
        let mut latest = None;
        for index in self.select(|it| it.output().is_some() && !it.compensated) {
            if item_id(&template, index)
                .and_then(|id| self.steps.get(&id))
                .is_some_and(Step::is_failed_or_skipped)
            {
                failed += 1;
            } else {
                latest = latest.max(
                    self.batch
                        .item(index, self.steps)
                        .map(|it| it.finished_version),
                );
            }
        }
        // Items are compensated in reverse order of completion, so a retired one returns when it is the latest.
        if failed < FAILURES_MAX && self.batch.completed.last_version() > latest {
            let next = self.batch.completed.pop();
            self.add(Vec::from_iter(next));
        }
        Ok(())
    }
}
