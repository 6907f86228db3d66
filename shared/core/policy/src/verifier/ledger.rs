//! The budgets that one decision reads and changes.
//!
//! The verdict on a plan only reads budgets. A step's share (its count and amount) is reserved by the verdict that
//! allows the step to start, so a step that approvers reject is never counted.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    event::Event,
    events::verifier::StepJudged,
    facts::{Actor, StepFacts, StepVerdict},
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

/// Returns whether a step that starts with this verdict and authorization counts toward the limit.
pub(crate) fn counts_toward(limit: &Limit, verdict: &StepVerdict, authorizer: Authorizer) -> bool {
    let mut policies = verdict.policy_ids.iter();
    let matches = limit.matching.is_empty() || policies.any(|id| limit.matching.contains(id));
    matches
        && (!limit.autonomous || authorizer == Authorizer::Policy || verdict.counts_as_automatic)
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
    let time = if engine.reads_time(&step) {
        recorded.time
    } else {
        None
    };
    StepFacts {
        time,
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

    /// Returns a budget, or records that it must be loaded.
    pub fn budget(&mut self, counter: &BudgetCounter) -> Option<&mut Budget> {
        let budget = self.budgets.get_mut(&counter.digest);
        if budget.is_none() {
            self.missing.0.insert(counter.clone());
        }
        budget
    }

    /// Adds the current time and the budget totals to a step's facts. Each total includes the step's own share. If
    /// `running` has already reserved that share, the total recorded with the reservation is used.
    pub fn add_totals(
        &mut self,
        (engine, actor): (&Engine, &Actor),
        step: StepFacts,
        running: Option<EffectiveStep<'_>>,
        now: Timestamp,
    ) -> StepFacts {
        let mut limits = BTreeMap::new();
        for (counter, _) in engine.counters(actor, &step, now) {
            if let Some(usage) = running.and_then(|it| reserved_by_verdict(it, &counter)) {
                limits.insert(counter.name, usage.clone());
                continue;
            }
            let Some(budget) = self.budget(&counter) else {
                continue;
            };
            // An interrupted decision may have reserved the share without storing a verdict. Reuse that
            // reservation, so that the step is not counted twice.
            let earlier = running.and_then(|it| budget.find(&it.reservation(step.share())));
            let (version, tally) =
                earlier.unwrap_or_else(|| (budget.version(), budget.total().plus(&step.share())));
            let usage = LimitStanding {
                window: counter.window,
                tally,
                source: Some(BudgetVersion {
                    id: counter.digest,
                    version,
                }),
            };
            limits.insert(counter.name, usage);
        }
        StepFacts {
            time: engine.local_time_for(&step, now),
            limits,
            ..step
        }
    }

    /// Reserves the share of a step that is authorized to start, and records the resulting budget versions in its
    /// facts. If the step is not authorized, releases anything that an interrupted decision reserved.
    pub fn settle(
        &mut self,
        (engine, actor): (&Engine, &Actor),
        (step, facts): (EffectiveStep<'_>, &mut StepFacts),
        (verdict, authorizer): (&StepVerdict, Option<Authorizer>),
        now: Timestamp,
    ) {
        let reservation = step.reservation(facts.share());
        let counters: Vec<_> = engine
            .counters(actor, facts, now)
            .map(|(counter, limit)| {
                (
                    counter,
                    authorizer.is_some_and(|authorizer| counts_toward(limit, verdict, authorizer)),
                )
            })
            .collect();
        for (counter, counts) in counters {
            if reserved_by_verdict(step, &counter).is_some() {
                continue;
            }
            let Some(budget) = self.budgets.get_mut(&counter.digest) else {
                continue;
            };
            let update = if counts {
                budget.reserve(counter.label(), &reservation, now)
            } else {
                budget.release(counter.label(), &reservation, now)
            };
            let source = facts
                .limits
                .get_mut(&counter.name)
                .and_then(|it| it.source.as_mut());
            if counts
                && update.is_some()
                && let Some(source) = source
            {
                source.version = budget.version();
            }
            self.updates
                .extend(update.map(|event| (counter.digest, event)));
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
        for counter in reserved_counters(verdict) {
            let update = self
                .budget(&counter)
                .and_then(|it| it.release(counter.label(), &reservation, now));
            self.updates
                .extend(update.map(|event| (counter.digest, event)));
        }
    }
}

/// Returns the total recorded with the step's current reservation in this counter, if any. Verdicts from earlier
/// releases reference no budget version, and their reservations are included in the imported totals.
fn reserved_by_verdict<'a>(
    step: EffectiveStep<'a>,
    counter: &BudgetCounter,
) -> Option<&'a LimitStanding> {
    let verdict = step.state?.reservations.current()?;
    let usage = verdict.facts.limits.get(&counter.name)?;
    let is_same =
        usage.window == counter.window && usage.source.is_none_or(|it| it.id == counter.digest);
    (is_same && verdict.counts.contains(&counter.name)).then_some(usage)
}

fn reserved_counters(verdict: &StepJudged) -> impl Iterator<Item = BudgetCounter> {
    verdict.counts.iter().filter_map(|name| {
        let usage = verdict.facts.limits.get(name)?;
        Some(BudgetCounter {
            digest: usage.source?.id,
            exact: None,
            name: name.clone(),
            window: usage.window.clone(),
        })
    })
}
