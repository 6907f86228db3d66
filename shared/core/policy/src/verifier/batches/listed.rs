//! Batches whose items the plan lists, and which are therefore evaluated with the plan.

use std::collections::BTreeMap;

use compiler::batch;
use contracts::{
    batch::BatchFacts,
    facts::{Facts, StepVerdict},
    ids::StepId,
    plan::{Mode, PlanStep, Verdict},
};

use super::{BatchEvaluation, Items, Prediction, total_of};
use crate::{
    evaluation, flow,
    verifier::{forecast::Forecast, ledger::Ledger},
};

pub(in crate::verifier) struct ListedBatches<'a> {
    evaluation: BatchEvaluation<'a>,
    unevaluated: BTreeMap<StepId, Items>,
}

impl<'a> ListedBatches<'a> {
    /// Derives the items of each listed batch, and adds its total and the state of its budgets to `plan`.
    pub fn new(
        evaluation: BatchEvaluation<'a>,
        plan: &mut Facts,
        recorded: Option<&Facts>,
        ledger: &mut Ledger,
    ) -> Self {
        let batches = evaluation.plan.steps.iter().filter_map(|step| {
            let list = &step.batch.as_ref()?.items;
            let items = evaluation.planned_items(
                step,
                list,
                &batch::listed_items(evaluation.execution.rules, step)?,
            )?;
            let budgets = evaluation.read_budgets(
                &items,
                recorded.and_then(|it| it.steps.get(&step.id)),
                ledger,
            )?;
            let facts = BatchFacts {
                total: total_of(&items),
                is_listed: true,
                budgets,
                ..BatchFacts::default()
            };
            plan.steps.get_mut(&step.id)?.batch = Some(Box::new(facts));
            Some((step.id.clone(), items))
        });
        Self {
            unevaluated: batches.collect(),
            evaluation,
        }
    }

    /// Returns the verdict on a listed batch that starts after the steps in `forecast`, and adds its items to the forecast.
    pub fn evaluate(
        &mut self,
        step: &PlanStep,
        plan: &mut Facts,
        forecast: &mut Forecast,
    ) -> Option<StepVerdict> {
        let id = &step.id;
        let items = self.unevaluated.remove(&step.id)?;
        // Replay starts from the recorded totals, so they must include the forecast.
        let budgets = &mut plan.steps.get_mut(id)?.batch.as_mut()?.budgets;
        let mut unused = Forecast::default();
        let forecast = if budgets.is_empty() {
            &mut unused
        } else {
            forecast
        };
        budgets.append(&mut forecast.0);
        forecast.0.clone_from(budgets);
        // As for other steps, a batch that starts later may fall into another window.
        let starts_now =
            plan.mode == Mode::Observe || (step.needs.is_empty() && step.after.is_empty());
        let shared = plan.steps.get(id)?;
        let prediction = Prediction {
            plan,
            id,
            shared,
            others: flow::other_steps_total(plan, id),
            budgets: forecast,
            accumulates: starts_now && (step.when.is_none() || batch::filters_items(step)),
            is_provisional: true,
        };
        let (verdict, _) = self.evaluation.predict(prediction, items);
        // The prediction assumes that a task trusts all values, so it must not promise that no approval is needed.
        let general = evaluation::initial_verdict(Some(self.evaluation.engine), plan, step);
        if shared.task.is_some()
            && (verdict.verdict, general.verdict) == (Verdict::Autonomous, Verdict::Assist)
        {
            return Some(general);
        }
        Some(StepVerdict {
            dynamic: true,
            ..verdict
        })
    }

    /// Returns the verdicts on the remaining batches, each as if it were the first to start.
    pub fn evaluate_remaining(mut self, plan: &mut Facts) -> BTreeMap<StepId, StepVerdict> {
        let steps = self.evaluation.plan.steps.iter();
        steps
            .filter_map(|it| {
                Some((
                    it.id.clone(),
                    self.evaluate(it, plan, &mut Forecast::default())?,
                ))
            })
            .collect()
    }
}
