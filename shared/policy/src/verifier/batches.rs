//! The verdict on a whole batch, once its list is known. It combines a predicted verdict for each item, so that approvers
//! vote once and a denied item is found before any effect.
//!
//! This verdict reserves nothing. Each item is evaluated again, with its real budgets and task, when it is about to start.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    batch::{BatchFacts, item_inputs},
    canonical::Digest,
    facts::{ApprovalRule, StepFacts, StepVerdict},
    ids::StepId,
    limit::Tally,
    plan::{RiskTier, Verdict},
    task::TaskFacts,
    time::Timestamp,
    wording::count,
};
use domain::{
    catalogue::Catalogue,
    execution::{ExecutionState, steps::Authorizer, verification::ProposedStep},
};

use super::{forecast::Forecast, ledger::Ledger, payments};
use crate::{engine::Engine, evaluation, facts, flow};

/// The number of budget totals that the prediction reads. Further ones, such as those of individual payees, are assumed
/// to be zero.
const BUDGETS_MAX: usize = 256;

/// The number of items that a reason names.
const NAMED_ITEMS_MAX: usize = 5;

pub(super) struct BatchEvaluation<'a> {
    pub engine: &'a Engine,
    pub execution: &'a ExecutionState,
    pub proposed: &'a ProposedStep<'a>,
    pub catalogue: &'a Catalogue,
    pub now: Timestamp,
}

type Items = Vec<(u32, StepFacts)>;

impl BatchEvaluation<'_> {
    /// Returns the batch's facts and verdict, or `None` if a budget must be loaded first.
    pub fn evaluate(
        &self,
        recorded: Option<&StepFacts>,
        ledger: &mut Ledger,
    ) -> Option<(StepFacts, StepVerdict)> {
        let items = self.item_facts()?;
        let budgets = match recorded.and_then(|it| it.batch.as_ref()) {
            Some(recorded) => recorded.budgets.clone(),
            None => self.read_budgets(&items, ledger)?,
        };
        let total = items
            .iter()
            .fold(Tally::default(), |sum, (_, it)| sum.plus(&it.share()));
        let mut amounts = Vec::new();
        for (index, item) in items.iter().filter(|_| total.amount.is_some()) {
            amounts.resize(*index as usize, 0);
            amounts.push(item.amount.as_ref().map_or(0, |it| it.minor));
        }
        let time = recorded.map_or_else(
            || self.engine.local_time_for(self.proposed.planned, self.now),
            |it| it.time,
        );
        let mut facts = StepFacts {
            inputs_known: true,
            amount: total.amount.clone(),
            batch_size: Some(total.count),
            time,
            limits: BTreeMap::new(),
            task: None,
            ..self.proposed.planned.clone()
        };
        let groups = self.predict(items, (&facts, &total), Forecast(budgets.clone()));
        let (verdict, approvals) = combine(self.proposed.step, &groups, total.count);
        facts.batch = Some(Box::new(BatchFacts {
            total,
            amounts,
            approvals,
            budgets,
        }));
        Some((facts, verdict))
    }

    /// Returns the facts of the items that will run.
    fn item_facts(&self) -> Option<Items> {
        let Self {
            engine,
            execution,
            proposed,
            catalogue,
            ..
        } = *self;
        let (plan, planned) = (
            &proposed.run.evaluated.compiled.plan,
            &proposed.run.evaluated.verdict.facts,
        );
        let batch = execution.step(proposed.step)?.batch.as_ref()?;
        let included = (0..)
            .zip(item_inputs(proposed.inputs))
            .filter(|(index, _)| batch.includes(*index));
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
                engine.overlay.apply_to_step(facts, inputs, (plan, planned)),
            ))
        });
        items.collect()
    }

    fn read_budgets(&self, items: &Items, ledger: &mut Ledger) -> Option<BTreeMap<Digest, Tally>> {
        let (actor, mut totals) = (self.execution.requester(), BTreeMap::new());
        for (counter, _) in items
            .iter()
            .flat_map(|(_, it)| self.engine.counters(actor, it, self.now))
        {
            if totals.len() == BUDGETS_MAX {
                break;
            }
            totals.entry(counter.digest).or_insert_with(|| {
                ledger
                    .budget(&counter)
                    .map(|it| it.total())
                    .unwrap_or_default()
            });
        }
        ledger.is_complete().then_some(totals)
    }

    /// Evaluates the items in order, assuming that each one starts unless it is denied.
    fn predict(
        &self,
        items: Items,
        (batch, total): (&StepFacts, &Tally),
        mut forecast: Forecast,
    ) -> Vec<Group> {
        let Self {
            engine,
            execution,
            proposed,
            catalogue,
            now,
        } = *self;
        let (planned, actor) = (&proposed.run.evaluated.verdict.facts, execution.requester());
        let others = payments::other_payments_total(execution, proposed.step, catalogue);
        let others = others.unwrap_or_else(|| flow::other_steps_total(planned, proposed.step));
        let lost_grants = catalogue
            .principals()
            .lost_grants(&execution.workspace, actor);
        // The origins of an item's values are determined when it is about to start.
        let task = proposed.planned.task.as_deref().map(|it| {
            Box::new(TaskFacts {
                origins: it.origins.as_ref().map(|_| Vec::new()),
                standing: None,
                ..it.clone()
            })
        });
        let mut groups: Vec<Group> = Vec::new();
        for (index, item) in items {
            let siblings = if item.moves_money() {
                total.minus(&item.share())
            } else {
                Tally::default()
            };
            let item = StepFacts {
                other_payments: Some(others.plus(&siblings)),
                batch_size: batch.batch_size,
                time: batch.time,
                lost_grants: lost_grants.clone(),
                task: task.clone(),
                ..forecast.predict(engine, actor, item, now)
            };
            let verdict = evaluation::evaluate_step(
                Some(engine),
                planned,
                proposed.step,
                &item,
                proposed.provisional,
            );
            match verdict.verdict {
                Verdict::Autonomous => {
                    forecast.assume_started(engine, actor, &item, now, Authorizer::Policy);
                }
                Verdict::Assist => {
                    forecast.assume_started(engine, actor, &item, now, Authorizer::Approvers);
                }
                Verdict::Blocked => {}
            }
            match groups
                .iter_mut()
                .find(|it| it.verdict.is_same_decision(&verdict))
            {
                Some(group) => group.items.push(index),
                None => groups.push(Group {
                    verdict,
                    items: vec![index],
                }),
            }
        }
        groups
    }
}

/// The items for which the same policies reach the same decision, with the verdict on the first of them.
struct Group {
    verdict: StepVerdict,
    items: Vec<u32>,
}

impl Group {
    fn describe(&self, batch: &StepId, size: u32) -> String {
        let named: Vec<_> = self
            .items
            .iter()
            .take(NAMED_ITEMS_MAX)
            .map(|it| format!("`{batch}-{it}`"))
            .collect();
        let items = match self.items.len() {
            1 => named.concat(),
            all if all == size as usize => format!("all {all} items, as for the first"),
            few @ ..=NAMED_ITEMS_MAX => {
                format!("{few} items ({}), as for the first", named.join(", "))
            }
            many => format!(
                "{} ({}, …), as for the first",
                count(many as u64, "item"),
                named.join(", ")
            ),
        };
        format!("{items}: {}", self.verdict.reasons.join("; "))
    }
}

/// Returns the strictest verdict, and the fewest approval rules that satisfy those of all items.
fn combine(batch: &StepId, groups: &[Group], size: u32) -> (StepVerdict, Vec<ApprovalRule>) {
    let verdict = groups
        .iter()
        .map(|it| it.verdict.verdict)
        .max()
        .unwrap_or(Verdict::Autonomous);
    let deciding = || groups.iter().filter(|it| it.verdict.verdict == verdict);
    let mut rules: Vec<ApprovalRule> = Vec::new();
    for rule in deciding().flat_map(|it| &it.verdict.approval) {
        if !rules.iter().any(|it| it.implies(rule)) {
            rules.retain(|it| !rule.implies(it));
            rules.push(rule.clone());
        }
    }
    let policies: BTreeSet<_> = deciding()
        .flat_map(|it| it.verdict.policy_ids.iter().cloned())
        .collect();
    let rounds = (rules.len() > 1).then(|| {
        format!(
            "the items have {} different approval rules, which are requested one after another",
            rules.len()
        )
    });
    let combined = StepVerdict {
        verdict,
        tier: groups
            .iter()
            .map(|it| it.verdict.tier)
            .max()
            .unwrap_or(RiskTier::Low),
        reasons: deciding()
            .map(|it| it.describe(batch, size))
            .chain(rounds)
            .collect(),
        policy_ids: policies.into_iter().collect(),
        approval: rules.first().cloned(),
        dynamic: false,
        excludes_standing: false,
        excludes_batch: false,
    };
    (combined, rules)
}
