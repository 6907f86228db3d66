//! The money that an execution has moved: completed payments, less what their compensations returned.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    facts::{Amount, StepFacts},
    ids::StepId,
};
use domain::{
    execution::{Block, ExecutionState, Step},
    trace,
};

/// Money that a call moved. The amount is negative if a compensation returned it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Movement {
    pub amount: Amount,
    pub is_approved: bool,
    /// The batch of an item, or else the step itself.
    planned: StepId,
}

#[derive(Debug, Default)]
pub struct Payments {
    /// The payments that have started, and the latest completed payment of each step.
    started: BTreeMap<StepId, Movement>,
    completed: BTreeMap<StepId, Movement>,
    /// The amount that the compensation of a step returns, if it declares one.
    reversals: BTreeMap<StepId, Amount>,
    /// By step of the plan, and then by currency.
    totals: BTreeMap<StepId, BTreeMap<String, i64>>,
}

impl Payments {
    /// Applies an event, given the state after it, and returns the money that it moved.
    pub fn apply(&mut self, event: &Event, execution: &ExecutionState) -> Option<Movement> {
        let id = trace::step_of(event)?;
        if matches!(event, Event::StepStarted(_)) {
            self.start(execution, id);
        }
        let movement = if matches!(event, Event::StepCompensated(_)) {
            self.reverse(id)?
        } else {
            // A worker's result, a late report and an operator's resolution can each complete a step.
            let is_done = matches!(event, Event::StepCompleted(_))
                || execution.step(id).and_then(Step::output).is_some();
            if !is_done {
                return None;
            }
            let payment = self.started.remove(id)?;
            self.completed.insert(id.clone(), payment.clone());
            payment
        };
        let totals = self.totals.entry(movement.planned.clone()).or_default();
        add(totals, &movement.amount);
        Some(movement)
    }

    /// Returns what a step, a batch or an item has moved, by currency.
    pub(crate) fn moved_by(&self, id: &StepId) -> Vec<Amount> {
        match self.totals.get(id) {
            Some(totals) => amounts(totals),
            None => Vec::from_iter(self.completed.get(id).map(|it| it.amount.clone())),
        }
    }

    /// Returns what all steps have moved, by currency.
    pub(crate) fn moved(&self) -> Vec<Amount> {
        let mut totals = BTreeMap::new();
        for amount in self.totals.values().flat_map(amounts) {
            add(&mut totals, &amount);
        }
        amounts(&totals)
    }

    fn start(&mut self, execution: &ExecutionState, id: &StepId) {
        let payment = execution
            .effective(id)
            .filter(|it| it.planned_facts().is_some_and(StepFacts::moves_money));
        let Some((step, amount)) = payment.and_then(|it| Some((it.planned, it.amount()?))) else {
            return;
        };
        if let Some(compensated) = &step.undoes {
            self.reversals.insert(compensated.clone(), amount);
            return;
        }
        let movement = Movement {
            amount,
            is_approved: execution.run().is_some_and(|run| {
                run.approval_requests(step)
                    .any(|it: &Block| it.has_quorum() && !it.is_confirmed())
            }),
            planned: step.item.as_ref().map_or(id, |it| &it.batch).clone(),
        };
        self.started.insert(id.clone(), movement);
    }

    /// A compensation without an amount in the same currency reverses the whole payment.
    fn reverse(&mut self, id: &StepId) -> Option<Movement> {
        self.started.remove(id);
        let mut movement = self.completed.remove(id)?;
        let paid = &mut movement.amount;
        let reversal = self.reversals.remove(id);
        let reversal = reversal.filter(|it| it.currency == paid.currency);
        paid.minor = -reversal.map_or(paid.minor, |it| it.minor.min(paid.minor));
        Some(movement)
    }
}

fn add(totals: &mut BTreeMap<String, i64>, amount: &Amount) {
    let total = totals.entry(amount.currency.clone()).or_default();
    *total = total.saturating_add(amount.minor);
}

fn amounts(totals: &BTreeMap<String, i64>) -> Vec<Amount> {
    let totals = totals.iter().filter(|it| *it.1 > 0);
    let amount = |(currency, minor): (&String, &i64)| Amount {
        minor: *minor,
        currency: currency.clone(),
    };
    totals.map(amount).collect()
}
