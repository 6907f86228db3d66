//! The outcomes that the steps of opened tasks have had over time. Verdicts on identical calls cite them.

use std::collections::{BTreeMap, BTreeSet};

use compiler::batch::size_bound;
use contracts::{
    batch::item_id,
    ids::{ExecutionId, StepId},
    record::RecordedEvent,
    task::{IdenticalStep, RepeatedOutcome},
};
use domain::{
    execution::{Execution, ExecutionState},
    task::identical,
};

/// The outcomes of one step, each with the version of its execution from which it applied.
type Changes = Vec<(u64, Option<RepeatedOutcome>)>;

#[derive(Default)]
pub(super) struct Outcomes(BTreeMap<ExecutionId, BTreeMap<StepId, Changes>>);

impl Outcomes {
    /// Records the changes that an event makes. `execution` is the state before it.
    pub fn observe(&mut self, execution: &Execution, recorded: &RecordedEvent) {
        let evolved = execution.clone().evolve(recorded);
        let Some((before, after)) = execution.valid_state().zip(evolved.valid_state()) else {
            return;
        };
        let steps = self.0.entry(after.id).or_default();
        let plans = before.compiled().into_iter().chain(after.compiled());
        let mut affected: BTreeSet<_> = plans
            .flat_map(|it| &it.plan.steps)
            .map(|it| it.id.clone())
            .collect();
        if shared_state(before) != shared_state(after) {
            affected.extend(steps.keys().cloned());
            for (batch, size) in lists(after) {
                affected.extend((0..size).filter_map(|it| item_id(batch, it)));
            }
        }
        for id in affected {
            let outcome = identical::outcome(after, &id);
            let changes = steps.entry(id).or_default();
            if changes.last().is_none_or(|(_, last)| *last != outcome) {
                changes.push((after.head.version, outcome));
            }
        }
    }

    /// Returns whether a step had the cited outcome at the cited version of its execution.
    pub fn confirms(&self, cited: &IdenticalStep) -> bool {
        let changes = self
            .0
            .get(&cited.execution_id)
            .and_then(|it| it.get(&cited.step_id));
        let latest =
            changes.and_then(|it| it.iter().rfind(|(version, _)| *version <= cited.version));
        cited.outcome == latest.map_or(Some(RepeatedOutcome::Unknown), |(_, it)| *it)
    }

    pub fn merge(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }
}

/// Returns each batch and its number of items, as far as it is known.
fn lists(known: &ExecutionState) -> impl Iterator<Item = (&StepId, u32)> {
    let steps = known.compiled().into_iter().flat_map(|it| &it.plan.steps);
    steps.filter_map(|step| {
        let batch = step.batch.as_ref()?;
        let size = known.step(&step.id).and_then(|it| it.batch.as_ref()?.size);
        Some((
            &step.id,
            size.or_else(|| batch.items.is_array().then(|| size_bound(batch)))?,
        ))
    })
}

/// Returns everything that can change the outcome of a step outside the current plan, such as an item outside the window.
fn shared_state(known: &ExecutionState) -> impl PartialEq + use<> {
    let batches = lists(known).map(|(id, size)| {
        let included = known
            .step(id)
            .and_then(|it| it.batch.as_ref())
            .map(|it| it.selection());
        (size, included, identical::outcome(known, id))
    });
    (
        batches.collect::<Vec<_>>(),
        known.stop.as_ref().map(|it| it.code),
        known.is_finished(),
        identical::has_failed_or_stopped(known),
        known.is_cancelled_by_other,
    )
}
