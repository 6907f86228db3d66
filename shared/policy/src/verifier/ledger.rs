//! The budgets that one decision reads and changes.
//!
//! The verdict on a plan only reads them. The verdict that allows a step to start reserves its share, so a step
//! that approvers reject is never counted.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    event::Event,
    events::verifier::StepJudged,
    facts::{Actor, StepFacts},
    limit::{BudgetVersion, Limit, LimitStanding, Reservation},
    time::Timestamp,
};
use domain::{
    budget::{Budget, Label},
    execution::{EffectiveStep, steps::Authorizer},
};

use crate::{engine::Engine, limits::BudgetCounter};

/// Budgets keyed by ID.
pub type Budgets = BTreeMap<Digest, Budget>;

/// The budgets to load before a decision can be made.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MissingBudgets(pub BTreeSet<BudgetCounter>);

#[derive(Default)]
pub(crate) struct Ledger {
    budgets: Budgets,
    missing: MissingBudgets,
    /// The events to store, each with its budget ID.
    updates: Vec<(Digest, Event)>,
}

impl BudgetCounter {
    pub fn label(&self) -> Label<'_> {
        Label {
            name: &self.name,
            window: &self.window,
        }
    }
}

/// Returns whether a step that starts with this authorization counts toward the limit.
pub(crate) fn counts_toward(limit: &Limit, leave: Authorizer) -> bool {
    !limit.autonomous || leave == Authorizer::Policy
}

/// Adds the time and the totals that a recorded verdict was based on.
pub(crate) fn with_recorded_totals(
    engine: &Engine,
    step: StepFacts,
    recorded: &StepFacts,
) -> StepFacts {
    let mut limits = recorded.limits.clone();
    limits.retain(|name, _| {
        engine
            .covering_limits(&step)
            .any(|(covering, _)| covering == name)
    });
    StepFacts {
        time: recorded.time.filter(|_| engine.reads_time(&step)),
        limits,
        ..step
    }
}

impl Ledger {
    pub fn new(budgets: &Budgets) -> Self {
        Self {
            budgets: budgets.clone(),
            ..Self::default()
        }
    }

    /// Returns whether every budget needed so far is loaded.
    pub fn is_complete(&self) -> bool {
        self.missing.0.is_empty()
    }

    /// Defers the step that needed the missing budgets to a later decision.
    pub fn defer_missing(&mut self) {
        self.missing.0.clear();
    }

    pub const fn has_updates(&self) -> bool {
        !self.updates.is_empty()
    }

    /// Returns the events to store before the verdicts. Fails if a budget was missing.
    pub fn finish(self) -> Result<Vec<(Digest, Event)>, MissingBudgets> {
        if self.is_complete() {
            Ok(self.updates)
        } else {
            Err(self.missing)
        }
    }

    fn budget(&mut self, slot: &BudgetCounter) -> Option<&mut Budget> {
        let budget = self.budgets.get_mut(&slot.digest);
        if budget.is_none() {
            self.missing.0.insert(slot.clone());
        }
        budget
    }

    /// Adds the time to a step's facts, and each budget total including the step's share. If the step is `running`
    /// and has already reserved its share, the reservation's total is used.
    pub fn add_totals(
        &mut self,
        (engine, actor): (&Engine, &Actor),
        step: StepFacts,
        running: Option<EffectiveStep<'_>>,
        now: Timestamp,
    ) -> StepFacts {
        let mut limits = BTreeMap::new();
        for (slot, _) in engine.counters(actor, &step, now) {
            if let Some(standing) = running.and_then(|it| reserved_by_verdict(it, &slot)) {
                limits.insert(slot.name, standing.clone());
                continue;
            }
            let Some(budget) = self.budget(&slot) else {
                continue;
            };
            // A reservation without a verdict comes from an interrupted decision.
            let earlier = running.and_then(|it| budget.find(&it.reservation(step.share())));
            let (version, tally) =
                earlier.unwrap_or_else(|| (budget.version(), budget.total().plus(&step.share())));
            let standing = LimitStanding {
                window: slot.window,
                tally,
                source: Some(BudgetVersion {
                    id: slot.digest,
                    version,
                }),
            };
            limits.insert(slot.name, standing);
        }
        StepFacts {
            time: engine.local_time_for(&step, now),
            limits,
            ..step
        }
    }

    /// Reserves the share of a step that is authorized to start, and cites each reservation in its facts. If the
    /// step is not authorized, releases anything that an interrupted decision reserved.
    pub fn settle(
        &mut self,
        (engine, actor): (&Engine, &Actor),
        (step, facts): (EffectiveStep<'_>, &mut StepFacts),
        leave: Option<Authorizer>,
        now: Timestamp,
    ) {
        let reservation = step.reservation(facts.share());
        let slots: Vec<_> = engine
            .counters(actor, facts, now)
            .map(|(slot, limit)| (slot, leave.is_some_and(|leave| counts_toward(limit, leave))))
            .collect();
        for (slot, counts) in slots {
            let budget = self.budgets.get_mut(&slot.digest);
            let Some(budget) = budget.filter(|_| reserved_by_verdict(step, &slot).is_none()) else {
                continue;
            };
            let update = if counts {
                budget.reserve(slot.label(), &reservation, now)
            } else {
                budget.release(slot.label(), &reservation, now)
            };
            let source = facts
                .limits
                .get_mut(&slot.name)
                .and_then(|it| it.source.as_mut());
            if let Some(source) = source.filter(|_| counts && update.is_some()) {
                source.version = budget.version();
            }
            self.updates
                .extend(update.map(|event| (slot.digest, event)));
        }
    }

    /// Releases the step's last unused reservation from the budgets that still contain it.
    pub fn release(&mut self, step: EffectiveStep<'_>, now: Timestamp) {
        let Some((number, verdict)) = step.state.and_then(|it| it.reservations.released()) else {
            return;
        };
        let reservation = Reservation {
            number,
            ..step.reservation(verdict.facts.share())
        };
        for slot in reserved_counters(verdict) {
            let update = self
                .budget(&slot)
                .and_then(|it| it.release(slot.label(), &reservation, now));
            self.updates
                .extend(update.map(|event| (slot.digest, event)));
        }
    }
}

/// Returns the total recorded with the step's current reservation, if it has one in this slot. Verdicts from
/// earlier releases cite no budget, and their reservations are part of the imported totals.
fn reserved_by_verdict<'a>(
    step: EffectiveStep<'a>,
    slot: &BudgetCounter,
) -> Option<&'a LimitStanding> {
    let verdict = step.state?.reservations.current()?;
    let standing = verdict.facts.limits.get(&slot.name)?;
    let is_same =
        standing.window == slot.window && standing.source.is_none_or(|it| it.id == slot.digest);
    (is_same && verdict.counts.contains(&slot.name)).then_some(standing)
}

fn reserved_counters(verdict: &StepJudged) -> impl Iterator<Item = BudgetCounter> {
    verdict.counts.iter().filter_map(|name| {
        let standing = verdict.facts.limits.get(name)?;
        Some(BudgetCounter {
            digest: standing.source?.id,
            exact: None,
            name: name.clone(),
            window: standing.window.clone(),
        })
    })
}
