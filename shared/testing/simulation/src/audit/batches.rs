//! Checks for the list, the bounds and the result of a batch: `shared/docs/reference/batches.md`.
//!
//! When a batch starts, the auditor derives a step for every item and its compensation, and keeps all of them. The rules
//! for ordinary steps then apply to each one.

use std::collections::BTreeMap;

use compiler::{binding, condition};
use contracts::{
    events::executor::{BatchFinished, BatchStarted, FailureCode, StepStarted},
    ids::StepId,
    plan::{Condition, PlanStep},
};
use serde_json::{Value, json};

use super::{
    execution::{Execution, require_step},
    rule::{Check, Rule, ensure, require},
    shared_state::SharedState,
    step::{Block, State, Step},
};

pub(super) struct Batch {
    pub template: PlanStep,
    compensation: Option<PlanStep>,
    bounds: contracts::batch::Batch,
    /// The steps of all items in list order, once the batch has started.
    pub items: Option<Vec<StepId>>,
    /// The requests that were approved before the latest one was opened.
    pub earlier_approvals: Vec<Block>,
}

/// Returns the batches of a plan.
pub(super) fn planned(steps: &[PlanStep]) -> BTreeMap<StepId, Batch> {
    let batches = steps.iter().filter_map(|step| {
        let compensation = steps.iter().find(|it| it.undoes.as_ref() == Some(&step.id));
        let batch = Batch {
            bounds: step.batch.clone()?,
            template: step.clone(),
            compensation: compensation.cloned(),
            items: None,
            earlier_approvals: Vec::new(),
        };
        Some((step.id.clone(), batch))
    });
    batches.collect()
}

/// Returns the condition that selects the items of a batch.
pub(super) fn item_filter(step: &PlanStep) -> Option<&Condition> {
    (step.when.as_ref()).filter(|it| step.batch.is_some() && it.cel.contains("item."))
}

fn item_id(template: &StepId, index: usize) -> Check<StepId> {
    require_step(format!("{template}-{index}").parse().ok(), template)
}

/// Replaces each `$item` with its value, and points references to the batch at the item. Simulated batches use no
/// `$text` templates.
fn bind(with: &Value, batch: &StepId, index: usize, item: &Value) -> Value {
    if let Some(pointer) = with.get("$item").and_then(Value::as_str) {
        item.pointer(pointer).cloned().unwrap_or_default()
    } else if let Some(text) = with.as_str() {
        let own = format!("/steps/{batch}-{index}/");
        text.replace(&format!("/steps/{batch}/"), &own).into()
    } else if let Some(fields) = with.as_object() {
        let bound = |(name, value)| (String::clone(name), bind(value, batch, index, item));
        fields.iter().map(bound).collect()
    } else {
        with.clone()
    }
}

impl Execution {
    /// Returns the list, with `None` for each item whose condition is false. A list above `maxItems` is invalid.
    fn list(&self, batch: &Batch) -> Option<Vec<Option<Value>>> {
        let list = binding::resolve(&batch.bounds.items, |id| self.step_result(id)).ok()?;
        let list = (list.as_array()).filter(|it| it.len() <= batch.bounds.max_items as usize)?;
        let is_selected = |item: &Value| {
            item_filter(&batch.template).is_none_or(|filter| {
                let mut filter = filter.clone();
                filter.item = Some(item.clone());
                condition::evaluate(&filter, |id| self.step_result(id)) == Ok(true)
            })
        };
        let items = list.iter().map(|it| Some(it.clone()).filter(is_selected));
        Some(items.collect())
    }

    /// Returns the inputs of all items, which the verdict and the votes on a batch must cover.
    pub(super) fn batch_inputs(&self, batch: &Batch) -> Option<Value> {
        let PlanStep { id, with, .. } = &batch.template;
        let items = self.list(batch)?.into_iter().enumerate();
        let items = items.map(|(index, item)| item.map(|it| bind(with, id, index, &it)));
        Some(json!({ "items": items.collect::<Vec<_>>() }))
    }

    /// Returns whether `id` is a batch in which no item will run, and which therefore has no risk.
    pub(super) fn is_empty_batch(&self, id: &StepId) -> bool {
        let list = self.batches.get(id).and_then(|it| self.list(it));
        let dropped = self
            .steps
            .values()
            .filter(|it| it.was_rejected && it.item_of.as_ref() == Some(id));
        list.is_some_and(|it| it.iter().flatten().count() == dropped.count())
    }

    fn items<'a>(&'a self, batch: &'a Batch) -> impl Iterator<Item = (&'a StepId, &'a Step)> {
        let ids = batch.items.iter().flatten();
        ids.filter_map(|id| self.steps.get_key_value(id))
    }

    fn unfinished_items<'a>(&'a self, batch: &'a Batch) -> impl Iterator<Item = &'a StepId> {
        let items = self.items(batch);
        items.filter_map(|(id, it)| (!it.is_done() && it.state != State::Failed).then_some(id))
    }

    fn count_items(&self, batch: &Batch, state: State) -> usize {
        self.items(batch).filter(|it| it.1.state == state).count()
    }

    pub(super) fn batch_of(&self, item: &Step) -> Option<&Batch> {
        self.batches.get(item.item_of.as_ref()?)
    }

    pub(super) fn has_too_many_failures(&self, batch: &Batch) -> bool {
        self.count_items(batch, State::Failed) > batch.bounds.max_failures as usize
    }

    /// Returns whether a batch fails the run: its list is invalid, or it has ended with a failure that is not continued.
    pub(super) fn fails_run(&self, batch: &Batch) -> bool {
        if batch.items.is_none() {
            return self.list(batch).is_none();
        }
        let mut failed = self.items(batch).filter(|it| it.1.state == State::Failed);
        self.unfinished_items(batch).next().is_none() && failed.any(|it| !it.1.may_continue())
    }

    /// Returns whether a batch waits for its items, or an item for earlier items or for a vote on its batch.
    pub(super) fn waits_within_batch(&self, id: &StepId, step: &Step) -> bool {
        if let Some(batch) = self.batches.get(id) {
            return self.unfinished_items(batch).next().is_some();
        }
        self.batch_of(step).is_some_and(|batch| {
            let earlier = self.unfinished_items(batch).take_while(|it| *it != id);
            self.awaits_vote(batch) || earlier.count() >= batch.bounds.max_parallel as usize
        })
    }

    fn awaits_vote(&self, batch: &Batch) -> bool {
        let step = self.steps.get(&batch.template.id);
        step.and_then(Step::open_block).is_some()
    }

    pub(super) fn on_batch_started(&mut self, event: &BatchStarted, shared: &SharedState) -> Check {
        let id = &event.step_id;
        self.check_can_proceed(id, event.catalogue, shared)?;
        self.check_evaluated(id, event.inputs_digest, event.catalogue, shared)?;
        self.check_batch_permitted(event, shared)?;
        let is_read = self.step(id)?.is_read;
        let batch = require_step(self.batches.get(id), id)?;
        let is_new = batch.items.is_none();
        let list = (self.list(batch)).filter(|it| is_new && it.len() == event.items as usize);
        let list = require(list, Rule::ItemOnce, || {
            format!(
                "batch `{id}` started with {} items (first start: {is_new})",
                event.items
            )
        })?;
        let mut items = Vec::new();
        for (index, value) in list.iter().enumerate() {
            let derive = |template: &PlanStep| Step {
                with: bind(
                    &template.with,
                    id,
                    index,
                    value.as_ref().unwrap_or(&Value::Null),
                ),
                is_bound: true,
                is_batch: false,
                ..Step::planned(template)
            };
            let (item, mut step) = (item_id(id, index)?, derive(&batch.template));
            (step.item_of, step.is_read) = (Some(id.clone()), is_read);
            if value.is_none() {
                step.state = State::Skipped;
            }
            // A dropped item already has a step.
            self.steps.entry(item.clone()).or_insert(step);
            if let Some(template) = &batch.compensation {
                let mut step = derive(template);
                step.compensates = Some(item.clone());
                self.steps.insert(item_id(&template.id, index)?, step);
            }
            items.push(item);
        }
        require_step(self.batches.get_mut(id), id)?.items = Some(items);
        Ok(())
    }

    /// Checks that an item is part of the list, and starts within the bounds of its batch.
    pub(super) fn check_item_start(&self, step: &Step, event: &StepStarted) -> Check {
        let id = &event.step_id;
        ensure(!step.is_batch, Rule::ItemOnce, || {
            format!("batch `{id}` was started as a single step")
        })?;
        let Some(batch) = self.batch_of(step) else {
            return Ok(());
        };
        ensure(step.state != State::Skipped, Rule::ItemExcluded, || {
            format!("item `{id}` was started")
        })?;
        ensure(!self.awaits_vote(batch), Rule::StartUnapproved, || {
            format!("item `{id}` was started while its batch is pending approval")
        })?;
        let running = self.items(batch).filter_map(|it| it.1.in_flight()).count();
        ensure(
            running < batch.bounds.max_parallel as usize,
            Rule::OverParallel,
            || format!("item `{id}` was started while {running} items are in flight"),
        )
    }

    pub(super) fn tolerates_failed_item(&self, step: &Step) -> bool {
        step.state == State::Failed
            && step.may_continue()
            && self
                .batch_of(step)
                .is_some_and(|it| !self.has_too_many_failures(it))
    }

    /// Returns whether only a report or its deadline may finish this step.
    pub(super) fn awaits_item_report(&self, step: &Step) -> bool {
        step.item_of.is_some()
            && matches!(step.state, State::Accepted(_))
            && !matches!(
                self.stop,
                Some(FailureCode::Cancelled | FailureCode::DeadlineExceeded)
            )
    }

    /// Reopens the failed items of a batch that the run continued after. Returns false if `id` is not such a batch.
    pub(super) fn reopen_batch(&mut self, id: &StepId) -> bool {
        let is_continued = self
            .steps
            .get(id)
            .is_some_and(|it| it.is_batch && it.is_continued);
        for (own, step) in &mut self.steps {
            if is_continued && (own == id || step.item_of.as_ref() == Some(id)) {
                step.is_continued = false;
            }
        }
        is_continued
    }

    /// Checks that a reopened step cannot change a started batch.
    pub(super) fn check_batches_fixed(&self, id: &StepId) -> Check {
        let is_fixed = self.batches.values().any(
            |Batch {
                 template, items, ..
             }| {
                items.as_ref().is_some_and(|items| {
                    template.id == *id || items.contains(id) || template.needs.contains(id)
                })
            },
        );
        ensure(!is_fixed, Rule::ItemOnce, || {
            format!("step `{id}` was reopened after its batch had started")
        })
    }

    pub(super) fn on_batch_finished(&mut self, event: &BatchFinished) -> Check {
        let id = &event.step_id;
        let is_waiting = self.step(id)?.is_waiting();
        let batch = (self.batches.get(id)).filter(|it| is_waiting && it.items.is_some());
        let batch = require(batch, Rule::WrongState, || {
            format!("batch `{id}` finished although it is not running")
        })?;
        let lost = self.unfinished_items(batch).next();
        let counts = [State::Completed, State::Failed].map(|it| self.count_items(batch, it));
        let recorded = [event.completed as usize, event.failed as usize];
        ensure(lost.is_none() && counts == recorded, Rule::ItemOnce, || {
            format!(
                "batch `{id}` counted {recorded:?} completed and failed items, expected {counts:?} (unfinished: {lost:?})"
            )
        })?;
        ensure(!self.fails_run(batch), Rule::ContinuedUnpermitted, || {
            format!("the run continues after batch `{id}`")
        })?;
        let output = self.items(batch).map(|it| it.1.output.clone()).collect();
        let step = self.step(id)?;
        if event.failed == 0 {
            (step.state, step.output) = (State::Completed, Some(output));
            return Ok(());
        }
        step.state = State::Failed;
        for (own, step) in &mut self.steps {
            if step.state == State::Failed && (own == id || step.item_of.as_ref() == Some(id)) {
                step.mark_continued();
            }
        }
        Ok(())
    }
}
