//! Verdicts on whole batches. They combine a predicted verdict for each item and its compensation, so that approvers
//! vote once and a denied item is found before any effect. A list in the plan is evaluated with the plan too.
//!
//! These verdicts reserve nothing. Each item is evaluated again, with its real budgets and task, when it is about to start.

pub(super) mod listed;
mod summary;

use std::collections::BTreeMap;

use compiler::batch;
use contracts::{
    batch::{BatchFacts, ItemRef, ItemTaskFacts, item_inputs},
    canonical::Digest,
    facts::{ApprovalRule, Facts, StepFacts, StepVerdict},
    ids::StepId,
    limit::Tally,
    plan::{Plan, PlanStep, Verdict},
    task::TaskFacts,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{ExecutionState, steps::Authorizer, verification::ProposedStep},
};
use serde_json::Value;

use self::summary::{Group, combine, describe_currencies};
use super::{forecast::Forecast, ledger::Ledger, payments};
use crate::{engine::Engine, evaluation, facts, flow};

pub(super) struct BatchEvaluation<'a> {
    pub engine: &'a Engine,
    pub execution: &'a ExecutionState,
    pub plan: &'a Plan,
    pub catalogue: &'a Catalogue,
    pub now: Timestamp,
}

/// The index and the facts of each item that will run.
type Items = Vec<(u32, StepFacts)>;

/// What the items of one prediction have in common.
struct Prediction<'a> {
    plan: &'a Facts,
    id: &'a StepId,
    /// The facts of the batch, or of its compensation.
    shared: &'a StepFacts,
    /// The payments of the plan's other steps.
    others: Tally,
    budgets: &'a mut Forecast,
    /// Whether an item's budget totals include the items before it.
    accumulates: bool,
    is_provisional: bool,
}

impl BatchEvaluation<'_> {
    /// Returns the facts and the verdict for a batch with resolved inputs, or `None` if a budget must be loaded first.
    pub fn evaluate(
        &self,
        proposed: &ProposedStep<'_>,
        recorded: Option<&StepFacts>,
        tasks: Vec<ItemTaskFacts>,
        ledger: &mut Ledger,
    ) -> Option<(StepFacts, StepVerdict)> {
        let id = proposed.step;
        let plan = &proposed.run.evaluated.verdict.facts;
        let items = self.resolved_items(proposed, &tasks)?;
        let budgets = self.read_budgets(&items, recorded, ledger)?;
        let total = total_of(&items);
        let mut amounts = Vec::new();
        if total.amount.is_some() {
            for (index, item) in &items {
                // The items that will not run leave gaps, which count as 0.
                amounts.resize(*index as usize, 0);
                amounts.push(item.amount.as_ref().map_or(0, |it| it.minor));
            }
        }
        let mut facts = StepFacts {
            inputs_known: true,
            amount: total.amount.clone(),
            batch_size: Some(total.count),
            time: recorded.map_or_else(
                || self.engine.local_time_for(proposed.planned, self.now),
                |it| it.time,
            ),
            limits: BTreeMap::new(),
            ..proposed.planned.clone()
        };
        let later_batches = payments::later_batches(self.execution, id, self.catalogue);
        let others =
            payments::other_payments_total(self.execution, id, &later_batches, self.catalogue);
        let others = others.unwrap_or_else(|| flow::other_steps_total(plan, id));
        let prediction = Prediction {
            plan,
            id,
            shared: &facts,
            others,
            budgets: &mut Forecast(budgets.clone()),
            accumulates: true,
            is_provisional: false,
        };
        let (mut verdict, approvals) = self.predict(prediction, items);
        let batch = BatchFacts {
            total,
            is_listed: false,
            amounts,
            approvals,
            budgets,
            later_batches,
            tasks,
        };
        if verdict.verdict == Verdict::Assist {
            verdict.reasons.splice(..0, batch.task_warnings(id));
        }
        facts.task = None;
        facts.batch = Some(Box::new(batch));
        Some((facts, verdict))
    }

    fn resolved_items(
        &self,
        proposed: &ProposedStep<'_>,
        tasks: &[ItemTaskFacts],
    ) -> Option<Items> {
        let Self {
            engine,
            execution,
            plan,
            catalogue,
            ..
        } = *self;
        let batch = execution.step(proposed.step)?.batch.as_ref()?;
        let included = (0..)
            .zip(item_inputs(proposed.inputs))
            .filter(|(index, _)| batch.includes(*index));
        let tasks: BTreeMap<_, _> = tasks
            .iter()
            .flat_map(|group| group.items.iter().map(|it| (*it, &group.facts)))
            .collect();
        let items = included.map(|(index, inputs)| {
            let facts = facts::for_step(
                execution.rules,
                plan,
                proposed.step,
                inputs,
                &execution.workspace,
                catalogue,
            )
            .ok()?;
            Some((
                index,
                StepFacts {
                    task: tasks.get(&index).map(|it| Box::new(TaskFacts::clone(it))),
                    ..engine.overlay.apply_to_step(
                        facts,
                        inputs,
                        (plan, &proposed.run.evaluated.verdict.facts),
                    )
                },
            ))
        });
        items.collect()
    }

    /// Returns the facts of `template` for items of the literal `list`. Inputs from other steps remain unknown.
    fn planned_items(&self, template: &PlanStep, list: &Value, indexes: &[u32]) -> Option<Items> {
        let mut step = PlanStep {
            batch: None,
            ..template.clone()
        };
        let items = indexes.iter().map(|&index| {
            step.with = batch::bind(
                &template.with,
                list,
                &ItemRef {
                    batch: template.id.clone(),
                    index,
                },
            );
            let mut facts = facts::for_planned(
                self.execution.rules,
                &step,
                &self.execution.workspace,
                self.catalogue,
            )
            .ok()?;
            self.engine.overlay.relabel(&mut facts);
            self.engine.overlay.read_planned(&mut facts, &step.with);
            Some((index, facts))
        });
        items.collect()
    }

    fn read_budgets(
        &self,
        items: &Items,
        recorded: Option<&StepFacts>,
        ledger: &mut Ledger,
    ) -> Option<BTreeMap<Digest, Tally>> {
        if let Some(recorded) = recorded.and_then(|it| it.batch.as_ref()) {
            return Some(recorded.budgets.clone());
        }
        let actor = self.execution.requester();
        let mut totals = BTreeMap::new();
        for (counter, _) in items
            .iter()
            .flat_map(|(_, it)| self.engine.counters(actor, it, self.now))
        {
            totals.entry(counter.digest).or_insert_with(|| {
                ledger
                    .budget(&counter)
                    .map(|it| it.total())
                    .unwrap_or_default()
            });
        }
        // A missing total is zero. One is always recorded, which marks the verdict as dependent on budgets.
        let first = totals.keys().next().copied();
        totals.retain(|id, total| total.count > 0 || Some(*id) == first);
        ledger.is_complete().then_some(totals)
    }

    /// Returns the verdict that denies the compensation of an item, if there is one.
    fn denied_compensation(&self, plan: &Facts, id: &StepId, items: &Items) -> Option<StepVerdict> {
        let template = self
            .plan
            .steps
            .iter()
            .find(|it| it.undoes.as_ref() == Some(id))?;
        let list = batch::list(self.plan.step(id)?.batch.as_ref()?, |it| {
            self.execution.step(it)?.result()
        })
        .ok()?;
        let indexes: Vec<_> = items.iter().map(|it| it.0).collect();
        let planned = plan.steps.get(&template.id)?;
        let shared = &StepFacts {
            time: planned
                .time
                .or_else(|| self.engine.local_time_for(planned, self.now)),
            ..planned.clone()
        };
        let prediction = Prediction {
            plan,
            id: &template.id,
            shared,
            others: Tally::default(),
            budgets: &mut Forecast::default(),
            accumulates: false,
            is_provisional: true,
        };
        let (verdict, _) = self.predict(
            prediction,
            self.planned_items(template, &Value::from(list), &indexes)?,
        );
        (verdict.verdict == Verdict::Blocked).then_some(verdict)
    }

    /// Evaluates the items in order, assuming that each one starts unless it is denied.
    fn predict(
        &self,
        prediction: Prediction<'_>,
        items: Items,
    ) -> (StepVerdict, Vec<ApprovalRule>) {
        let Self {
            engine,
            execution,
            catalogue,
            now,
            ..
        } = *self;
        let Prediction {
            plan, id, shared, ..
        } = prediction;
        if let Some(denial) = self.denied_compensation(plan, id, &items) {
            return (denial, Vec::new());
        }
        let actor = execution.requester();
        let total = total_of(&items);
        let currencies = describe_currencies(&items);
        let lost_grants = catalogue
            .principals()
            .lost_grants(&execution.workspace, actor);
        let drafter = execution.drafter_facts(catalogue);
        // The origins of the items' values are determined once the batch is ready to start.
        let task = shared.task.as_deref().map(|it| {
            Box::new(TaskFacts {
                origins: it.origins.as_ref().map(|_| Vec::new()),
                standing: None,
                ..it.clone()
            })
        });
        let forecast = prediction.budgets;
        let mut groups = Vec::new();
        for (index, mut item) in items {
            let siblings = if item.moves_money() {
                total.minus(&item.share())
            } else {
                Tally::default()
            };
            let item = StepFacts {
                other_payments: Some(prediction.others.plus(&siblings)),
                batch_size: Some(total.count),
                time: shared.time,
                lost_grants: lost_grants.clone(),
                drafter: drafter.clone(),
                task: item.task.take().or_else(|| task.clone()),
                ..forecast.predict(engine, actor, item, now)
            };
            let verdict = evaluation::evaluate_cached(
                Some(engine),
                plan,
                id,
                &item,
                prediction.is_provisional,
            );
            let is_countable = item.inputs_known || !item.share().unsummed;
            if prediction.accumulates && is_countable && verdict.verdict != Verdict::Blocked {
                let authorizer = if verdict.verdict == Verdict::Assist {
                    Authorizer::Approvers
                } else {
                    Authorizer::Policy
                };
                forecast.assume_started(engine, actor, &item, now, (&verdict, authorizer));
            }
            Group::add(
                &mut groups,
                index,
                verdict,
                item.task.and_then(|it| Some(it.repeats?.outcome)),
            );
        }
        let (mut verdict, approvals) = combine(id, &groups, total.count);
        verdict.reasons.extend(currencies);
        (verdict, approvals)
    }
}

fn total_of(items: &Items) -> Tally {
    items
        .iter()
        .fold(Tally::default(), |sum, (_, it)| sum.plus(&it.share()))
}
