//! The limits that a decision looks at and takes from.
//!
//! The verdict on a plan only looks. The verdict that lets a step start takes, so what people do not approve
//! never counts. A step that was never sent is released when its run fails.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    events::verifier::{PlanVerified, StepJudged},
    facts::{Actor, Facts, StepFacts},
    limit::LimitStanding,
    time::Timestamp,
};
use domain::execution::steps::Leave;

use crate::{
    engine::Engine,
    limits::{
        Slot,
        total::{Taker, Total, Totals, Untold},
        window,
    },
};

#[derive(Default)]
pub(crate) struct Ledger {
    totals: Totals,
    changed: BTreeSet<Digest>,
    /// Counts that were asked for, and whose totals are not there.
    untold: Untold,
    /// True if nothing was taken where no total is known.
    is_complete: bool,
}

impl Ledger {
    pub fn new(totals: &Totals) -> Self {
        Self {
            totals: totals.clone(),
            ..Self::default()
        }
    }

    /// A ledger that has everything which was ever taken.
    pub fn from_nothing() -> Self {
        Self {
            is_complete: true,
            ..Self::default()
        }
    }

    /// The totals that the decision changes. Fails if it needed others than it was given.
    pub fn changed(mut self) -> Result<Totals, Untold> {
        if !self.untold.0.is_empty() {
            self.untold.0.sort_unstable();
            self.untold.0.dedup();
            return Err(self.untold);
        }
        self.totals.retain(|count, _| self.changed.contains(count));
        Ok(self.totals)
    }

    /// A copy for predictions, or `None` if totals are missing. Its changes are never stored.
    pub fn scratch(&self) -> Option<Self> {
        let is_loaded = self.untold.0.is_empty() && !self.totals.is_empty();
        is_loaded.then(|| Self::new(&self.totals))
    }

    /// Adds to each step of a plan how it would stand if it were the next to start.
    pub fn plan(
        &mut self,
        engine: Option<&Engine>,
        mut facts: Facts,
        now: Timestamp,
        record: Option<&PlanVerified>,
    ) -> Facts {
        let Some(engine) = engine else {
            return facts;
        };
        let steps = std::mem::take(&mut facts.steps).into_iter();
        let steps = steps.map(|(id, step)| {
            let recorded = record.and_then(|event| event.facts.steps.get(&id));
            let step = self.step(engine, &facts.actor, step, now, None, recorded);
            (id, step)
        });
        facts.steps = steps.collect();
        facts
    }

    /// Adds the time to a step, and how the step stands in the limits that cover it. A verdict that is on record
    /// was given on what it recorded.
    pub fn step(
        &mut self,
        engine: &Engine,
        actor: &Actor,
        step: StepFacts,
        now: Timestamp,
        taker: Option<&Taker>,
        recorded: Option<&StepFacts>,
    ) -> StepFacts {
        if let Some(StepFacts { time, limits, .. }) = recorded {
            let names: BTreeSet<&String> = engine.covering(&step).map(|(name, _)| name).collect();
            let limits = limits.iter().filter(|(name, _)| names.contains(name));
            return StepFacts {
                time: time.filter(|_| engine.reads_time(&step)),
                limits: limits
                    .map(|(name, it)| (name.clone(), it.clone()))
                    .collect(),
                ..step
            };
        }
        let mut limits = BTreeMap::new();
        for (name, limit) in engine.covering(&step) {
            let Ok(slot) = engine.slot(name, limit, actor, &step, now) else {
                continue;
            };
            let Some(total) = self.total(&slot) else {
                continue;
            };
            let standing = LimitStanding {
                window: slot.window,
                tally: total.with(&step, taker),
            };
            limits.insert(name.clone(), standing);
        }
        let time = engine
            .reads_time(&step)
            .then(|| window::local_time(engine.zone, now));
        StepFacts {
            time,
            limits,
            ..step
        }
    }

    /// The total of a count, including what was stored under its exact keys. Missing totals are requested.
    fn total(&mut self, slot: &Slot) -> Option<&Total> {
        if self.is_complete {
            return Some(self.totals.entry(slot.digest).or_default());
        }
        let slots = slot.with_exact_keys().into_iter().chain([slot.clone()]);
        let missing: Vec<Slot> = slots
            .filter(|it| !self.totals.contains_key(&it.digest))
            .collect();
        if !missing.is_empty() {
            self.untold.0.extend(missing);
            return None;
        }
        let exact = slot
            .exact
            .and_then(|count| Some((count, self.totals.get(&count)?.clone())));
        let total = self.totals.get_mut(&slot.digest)?;
        if let Some((count, exact)) = exact {
            total.merge(count, &exact);
        }
        Some(total)
    }

    /// Lets a step that starts count in the limits that cover it, and returns their names.
    pub fn take(
        &mut self,
        engine: &Engine,
        actor: &Actor,
        step: &StepFacts,
        now: Timestamp,
        taker: &Taker,
        leave: Leave,
    ) -> BTreeSet<String> {
        let mut counts = BTreeSet::new();
        for (name, limit) in engine.covering(step) {
            let is_told = step.limits.contains_key(name);
            if !is_told || (limit.autonomous && leave != Leave::Policy) {
                continue;
            }
            counts.insert(name.clone());
            let Ok(slot) = engine.slot(name, limit, actor, step, now) else {
                continue;
            };
            // A verdict that is on record has taken before.
            if let Some(total) = self.totals.get_mut(&slot.digest)
                && total.take(step, taker)
            {
                self.changed.insert(slot.digest);
            }
        }
        counts
    }

    /// Releases what a verdict reserved. A limit that the bundle no longer defines in the same way is skipped.
    pub fn release(&mut self, engine: &Engine, actor: &Actor, verdict: &StepJudged, taker: &Taker) {
        let limits = engine.limits.iter();
        for (name, limit) in limits.filter(|(name, _)| verdict.counts.contains(*name)) {
            let Ok(slot) = engine.slot(name, limit, actor, &verdict.facts, verdict.judged_at)
            else {
                continue;
            };
            match self.totals.get_mut(&slot.digest) {
                Some(total) => self
                    .changed
                    .extend(total.release(taker).then_some(slot.digest)),
                None => self.untold.0.push(slot),
            }
        }
    }
}
