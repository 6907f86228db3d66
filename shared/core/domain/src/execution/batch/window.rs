//! Moves the window of items that are steps of a run. This is part of the fold, so it needs no events.
//!
//! The window changes the run's copy of the plan, which then no longer matches the plan's hash.

use std::{collections::BTreeMap, sync::Arc};

use compiler::{
    batch::{item_step, list},
    draft::control::FAILURES_MAX,
};
use contracts::{
    batch::{ItemRef, item_id},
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

/// Updates the window of each batch after an event.
pub(in crate::execution) fn advance(known: &mut ExecutionState) {
    let is_stopped = known.stop.is_some() || matches!(known.stage, Stage::Failed { .. });
    for_each(known, |window| {
        if is_stopped {
            window.roll_back();
        } else {
            window.admit();
            window.retire_completed();
        }
    });
}

pub(super) fn restore_all(known: &mut ExecutionState) {
    for_each(known, |window| {
        let batch = &mut *window.batch;
        let all: Vec<_> =
            std::iter::from_fn(|| batch.completed.pop().or_else(|| batch.compensated.pop()))
                .collect();
        window.add(all);
    });
}

fn for_each(known: &mut ExecutionState, update: impl Fn(&mut Window<'_>)) {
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
        | Stage::Failed { run: None, .. } => return,
    };
    for id in &known.batches {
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
        });
        if let Some(step) = steps.get_mut(id) {
            step.batch = Some(batch);
        }
    }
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

    /// Adds items until `maxParallel` of them are unfinished.
    fn admit(&mut self) {
        let bounds = self
            .compiled
            .plan
            .step(self.id)
            .and_then(|it| it.batch.as_ref());
        let max_parallel = bounds.map_or(0, |it| it.max_parallel as usize);
        let mut unfinished = self.select(|it| it.output().is_none() && !it.is_failed_or_skipped());
        let mut added = Vec::new();
        while unfinished.len() < max_parallel && Some(self.batch.next) < self.batch.size {
            let index = self.batch.next;
            if self.batch.includes(index) {
                added.extend(self.derive(index).map(|it| (index, it)));
                unfinished.push(index);
            }
            self.batch.next += 1;
        }
        self.add(added);
        self.batch.active = unfinished.into_iter().take(max_parallel).collect();
    }

    fn derive(&self, index: u32) -> Option<RetiredItem> {
        let template = self.compiled.plan.step(self.id)?;
        let bounds = template.batch.as_ref()?;
        let item = ItemRef {
            batch: self.id.clone(),
            index,
        };
        let value = list(bounds, |id| self.steps.get(id)?.result())
            .ok()?
            .get(index as usize)?;
        let steps = [template]
            .into_iter()
            .chain(self.compensation())
            .map(|template| {
                let planned = item_step(template, bounds, &item, value)?;
                let state = Step::pending(&planned);
                Some((planned, state))
            });
        steps.collect()
    }

    fn add(&mut self, items: Vec<(u32, RetiredItem)>) {
        if items.is_empty() {
            return;
        }
        let plan = &mut Arc::make_mut(self.compiled).plan;
        for (index, item) in items {
            self.batch
                .window
                .extend(item.first().map(|it| (index, it.0.id.clone())));
            for (planned, state) in item.iter().cloned() {
                self.steps.insert(planned.id.clone(), state);
                plan.steps.push(planned);
            }
        }
        plan.steps.sort_by(|a, b| a.id.cmp(&b.id));
    }

    fn remove(&mut self, index: u32) -> RetiredItem {
        let compensation = self.compensation().and_then(|it| item_id(&it.id, index));
        let ids: Vec<_> = self
            .batch
            .window
            .remove(&index)
            .into_iter()
            .chain(compensation)
            .collect();
        let planned = &mut Arc::make_mut(self.compiled).plan.steps;
        let removed = ids.iter().filter_map(|id| {
            let position = planned.binary_search_by(|it| it.id.cmp(id)).ok()?;
            Some((planned.remove(position), self.steps.remove(id)?))
        });
        removed.collect()
    }

    /// Retires the completed items with the lowest indexes. Corrected and repeated items stay, because they change the plan's total.
    fn retire_completed(&mut self) {
        let completed = self.select(|it| it.output().is_some() && it.runs_as_planned());
        for index in completed.into_iter().rev().skip(FINISHED_KEPT) {
            let item = self.remove(index);
            self.batch.completed.insert(index, item);
        }
    }

    /// Retires compensated items, and restores the next item to compensate. Failed compensations stay in the window, so
    /// no more items are restored after [`FAILURES_MAX`] of them, until they are retried or resolved.
    fn roll_back(&mut self) {
        let Some(template) = self.compensation().map(|it| it.id.clone()) else {
            return;
        };
        for index in self
            .select(|it| it.compensated)
            .into_iter()
            .skip(FINISHED_KEPT)
        {
            let item = self.remove(index);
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
        if failed < FAILURES_MAX && self.batch.completed.last_version() > latest {
            let next = self.batch.completed.pop();
            self.add(Vec::from_iter(next));
        }
    }
}
