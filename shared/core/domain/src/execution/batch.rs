//! The state of a batch.
//!
//! Each item runs as an ordinary step, so budgets, holds, retries and compensation apply to it unchanged. Decisions
//! iterate over the steps of a run, so the run contains only a bounded window of the items.
//!
//! * [`window`]: adds items to the run, and retires finished ones
//! * [`retired`]: stores the retired items
//! * [`approval`]: which items the votes on a batch cover

mod approval;
mod retired;
pub(super) mod window;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use compiler::binding::{ReferenceTarget, references};
use contracts::{
    batch::{ItemRef, item_inputs},
    events::{executor::FailureCode, intake::StepCorrected},
    ids::StepId,
    limit::Tally,
    operations::execution::{BatchProgress, DroppedItem},
    plan::{PlanStep, Verdict},
};
use serde_json::Value;

use self::retired::{RetiredItem, RetiredItems};
use super::{
    state::{ExecutionState, Run, Stop},
    step::{Block, Step, StepState},
};

/// The number of events that each item adds to an execution's limit. An item normally needs four, and its
/// compensation five more.
const EVENTS_PER_ITEM: u64 = 20;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct BatchState {
    /// The length of the list, once it is known.
    pub size: Option<u32>,
    /// The items whose condition is false.
    skipped: Arc<BTreeSet<u32>>,
    /// The items that approvers rejected, or that a retry dropped.
    pub dropped: Arc<BTreeMap<u32, DroppedItem>>,
    /// The outputs of the items, if the run continued after some of them failed.
    pub(super) partial_output: Option<Arc<Value>>,
    /// The requests that were approved before the step's last one was opened.
    pub(super) earlier_approvals: Vec<Block>,
    /// The last correction of each corrected item.
    pub(super) corrections: BTreeMap<u32, Arc<StepCorrected>>,
    pub has_started: bool,
    /// The index of the next item to add to the run.
    next: u32,
    /// The items that are steps of the run.
    window: BTreeMap<u32, StepId>,
    /// The first `maxParallel` unfinished items. After a retry, the window can contain more.
    active: BTreeSet<u32>,
    completed: RetiredItems,
    compensated: RetiredItems,
}

impl BatchState {
    /// Records the list from the batch's resolved inputs.
    pub(super) fn set_list(&mut self, inputs: &Value) {
        let items = item_inputs(inputs);
        self.size = u32::try_from(items.len()).ok();
        self.skipped = Arc::new(
            (0..)
                .zip(items)
                .filter(|it| it.1.is_null())
                .map(|it| it.0)
                .collect(),
        );
    }

    /// Lets the window admit items, from the next [`window::advance`] on.
    pub(super) fn start(&mut self) {
        assert!(
            self.next == 0 && self.window.is_empty(),
            "no item runs before its batch starts"
        );
        self.has_started = true;
    }

    /// Returns whether the list has this item, and it was neither skipped nor dropped.
    pub fn includes(&self, index: u32) -> bool {
        Some(index) < self.size
            && !self.skipped.contains(&index)
            && !self.dropped.contains_key(&index)
    }

    /// Returns a value that changes whenever [`Self::includes`] does. Comparing it takes constant time while it is unchanged.
    pub fn selection(&self) -> impl PartialEq + use<> {
        (self.size, Arc::clone(&self.skipped), self.dropped.len())
    }

    /// Returns whether the list must not change any more, because items or rejections refer to its indexes.
    pub(super) fn is_list_fixed(&self) -> bool {
        self.has_started || !self.dropped.is_empty()
    }

    /// Returns whether every item has finished.
    pub(super) fn is_drained(&self) -> bool {
        self.active.is_empty() && Some(self.next) == self.size
    }

    pub(super) const fn memory_size(&self) -> usize {
        self.completed.memory_size()
    }

    fn retired(&self, index: u32) -> Option<&RetiredItem> {
        self.completed
            .get(index)
            .or_else(|| self.compensated.get(index))
    }

    /// Returns the state of an item that has been added to the run.
    pub(super) fn item<'a>(
        &'a self,
        index: u32,
        steps: &'a BTreeMap<StepId, Step>,
    ) -> Option<&'a Step> {
        match self.window.get(&index) {
            Some(id) => steps.get(id),
            None => self.retired(index)?.first().map(|(_, state)| state),
        }
    }

    /// Returns the items in the window, in list order.
    pub(crate) fn items<'a>(
        &'a self,
        steps: &'a BTreeMap<StepId, Step>,
    ) -> impl Iterator<Item = (&'a StepId, &'a Step)> {
        self.window
            .values()
            .filter_map(|id| steps.get_key_value(id))
    }

    /// Returns the indexes of the items that a new vote on the batch cannot cover: they may have taken effect, or were corrected.
    pub(crate) fn uncovered_items(
        &self,
        steps: &BTreeMap<StepId, Step>,
    ) -> impl Iterator<Item = u32> {
        (0..self.next).filter(|it| {
            self.item(*it, steps)
                .is_some_and(|it| it.may_have_taken_effect() || it.corrected.is_some())
        })
    }

    /// Returns the failed items. They are never retired.
    pub(super) fn failed<'a>(
        &'a self,
        steps: &'a BTreeMap<StepId, Step>,
    ) -> impl Iterator<Item = (&'a StepId, &'a Step)> {
        self.items(steps)
            .filter(|(_, it)| matches!(it.state, StepState::Failed { .. }))
    }

    /// Describes the failed items, and the error of the first one.
    ///
    /// INVARIANT: other steps can read this text as an input, so rewording it would break replay.
    pub(super) fn describe_failures(&self, steps: &BTreeMap<StepId, Step>) -> Option<String> {
        let (first, state) = self.failed(steps).next()?;
        Some(format!(
            "{} of {} items failed, the first (`{first}`) with {}",
            self.failed(steps).count(),
            self.size?,
            state.failure_or_skip_reason()?
        ))
    }

    /// Counts the items by state, if the list is known.
    pub fn progress(&self, steps: &BTreeMap<StepId, Step>) -> Option<BatchProgress> {
        let count = |retired: usize, is_counted: fn(&Step) -> bool| {
            u32::try_from(retired + self.items(steps).filter(|it| is_counted(it.1)).count()).ok()
        };
        let completed = count(self.completed.len(), |it| {
            it.output().is_some() && !it.compensated
        })?;
        let compensated = count(self.compensated.len(), |it| it.compensated)?;
        let failed = count(0, |it| {
            matches!(it.state, StepState::Failed { .. }) && !it.compensated
        })?;
        let items = self.size?;
        let skipped = u32::try_from(self.skipped.len()).ok()?;
        let finished =
            completed + compensated + failed + skipped + u32::try_from(self.dropped.len()).ok()?;
        Some(BatchProgress {
            items,
            completed,
            compensated,
            failed,
            skipped,
            remaining: items.saturating_sub(finished),
            dropped: self.dropped.values().cloned().collect(),
        })
    }
}

impl Step {
    pub fn is_started_batch(&self) -> bool {
        self.batch.as_ref().is_some_and(|it| it.has_started)
    }

    /// Returns the evaluated total of a batch, without the dropped items and those in `except`.
    pub fn batch_total(&self, except: impl IntoIterator<Item = u32>) -> Option<Tally> {
        let facts = &self.evaluation.as_ref()?.event.facts;
        let amounts = &facts.batch.as_ref()?.amounts;
        let mut total = facts.total();
        let excluded: BTreeSet<_> = self
            .batch
            .as_ref()?
            .dropped
            .keys()
            .copied()
            .chain(except)
            .collect();
        if let Some(amount) = &mut total.amount {
            amount.minor = excluded
                .iter()
                .filter_map(|it| amounts.get(*it as usize))
                .fold(amount.minor, |sum, it| sum.saturating_sub(*it));
        }
        Some(total)
    }
}

impl Run {
    /// Removes an item from its batch.
    pub(super) fn drop_item(&mut self, item: &ItemRef, dropped: DroppedItem) {
        if let Some(step) = self.steps.get_mut(&dropped.step_id) {
            step.is_rejected = true;
            step.continued = None;
            step.report = None;
            step.state = StepState::Skipped {
                reason: Arc::from(format!("dropped by `{}`: {}", dropped.by, dropped.reason)),
            };
            step.release_unused_budgets();
        }
        if let Some(Step {
            batch: Some(batch),
            needs_verdict,
            ..
        }) = self.steps.get_mut(&item.batch)
        {
            Arc::make_mut(&mut batch.dropped).insert(item.index, dropped);
            // The item may have been the only one that required a further approval.
            *needs_verdict = true;
        }
    }

    /// Returns the step and the state of the batch that `step` is an item of. A compensation is not an item.
    pub(super) fn batch_of(&self, step: &PlanStep) -> Option<(&Step, &BatchState)> {
        if step.undoes.is_some() {
            return None;
        }
        let parent = self.steps.get(&step.item.as_ref()?.batch)?;
        Some((parent, parent.batch.as_ref()?))
    }

    /// Returns the correction of an item whose output `step` reads through its batch.
    pub(super) fn corrected_item_read_by(&self, step: &PlanStep) -> Option<&StepCorrected> {
        references(step).iter().find_map(|reference| {
            let ReferenceTarget::Output { step, pointer, .. } = &reference.target else {
                return None;
            };
            let corrections = &self.steps.get(step)?.batch.as_ref()?.corrections;
            let found = match pointer.split('/').nth(1).and_then(|it| it.parse().ok()) {
                Some(index) => corrections.get(&index),
                None => corrections.values().next(),
            };
            found.map(AsRef::as_ref)
        })
    }

    /// Returns whether policy denied an item when it was about to start.
    pub(crate) fn is_denied_item(&self, id: &StepId) -> bool {
        let batch = self
            .evaluated
            .compiled
            .plan
            .step(id)
            .and_then(|it| self.batch_of(it));
        batch.is_some()
            && self.step_result(id).is_none()
            && self
                .verdict(id)
                .is_some_and(|it| it.verdict == Verdict::Blocked)
    }

    /// Returns whether `step` is a failed item that the run can continue without.
    pub(super) fn tolerates_failed_item(&self, step: &PlanStep, state: &Step) -> bool {
        let template = step
            .item
            .as_ref()
            .and_then(|it| self.evaluated.compiled.plan.step(&it.batch));
        template
            .zip(self.batch_of(step))
            .is_some_and(|(template, (_, batch))| {
                let max = template
                    .batch
                    .as_ref()
                    .map_or(0, |it| it.max_failures as usize);
                matches!(state.state, StepState::Failed { .. })
                    && self.may_continue(template, state)
                    && batch.failed(&self.steps).count() <= max
            })
    }

    /// Returns whether `step` is an item that must wait for other items, or for a vote on its batch.
    pub(super) fn waits_for_batch(&self, step: &PlanStep) -> bool {
        let batch = self.batch_of(step).zip(step.item.as_ref());
        batch.is_some_and(|((parent, batch), item)| {
            parent.open_block().is_some() || !batch.active.contains(&item.index)
        })
    }
}

impl ExecutionState {
    /// Returns whether a stopping run waits for the report on this step. Without the report, one failed item would leave
    /// all concurrent ones with an unknown outcome, and without the outputs that their compensations need.
    pub(crate) fn awaits_item_report(&self, planned: &PlanStep, step: &Step) -> bool {
        let is_patient = |stop: &Stop| {
            !matches!(
                stop.code,
                FailureCode::Cancelled | FailureCode::DeadlineExceeded | FailureCode::HistoryFull
            )
        };
        planned.item.is_some()
            && planned.undoes.is_none()
            && matches!(step.state, StepState::Accepted { .. })
            && self.stop.as_ref().is_some_and(is_patient)
    }

    /// Returns the number of events at which the run is stopped.
    pub fn events_max(&self) -> u64 {
        let batches = self
            .batches
            .iter()
            .filter_map(|id| self.steps()?.get(id)?.batch.as_ref()?.size);
        self.rules
            .events_max()
            .saturating_add(batches.map(u64::from).sum::<u64>() * EVENTS_PER_ITEM)
    }

    /// Returns the item that an ID names, even if it is not a step of the run.
    pub fn item_ref(&self, id: &StepId) -> Option<ItemRef> {
        self.batches.first()?;
        ItemRef::parse(id).filter(|it| self.batches.contains(&it.batch))
    }

    /// Returns the state of a step, which may be a retired item.
    pub fn step(&self, id: &StepId) -> Option<&Step> {
        self.steps()?
            .get(id)
            .or_else(|| self.retired_step(id).map(|(_, state)| state))
    }

    pub(super) fn retired_step(&self, id: &StepId) -> Option<&(PlanStep, Step)> {
        let steps = self.steps()?;
        let item = ItemRef::parse(id)?;
        let batch = steps
            .get(&item.batch)?
            .compensates
            .as_ref()
            .unwrap_or(&item.batch);
        steps
            .get(batch)?
            .batch
            .as_ref()?
            .retired(item.index)?
            .iter()
            .find(|it| it.0.id == *id)
    }

    /// Returns a view in which the retired items are steps again. It takes time proportional to their number, and must not
    /// be used for decisions.
    pub fn with_all_items(&self) -> Cow<'_, Self> {
        let mut view = Cow::Borrowed(self);
        if !self.batches.is_empty() {
            window::restore_all(view.to_mut());
        }
        view
    }
}
