//! Checks the totals in verdicts against the budget events that those verdicts reference.
//!
//! A budget and the executions that use it may be replayed by different tasks, so each task collects budget events
//! and verdicts, and the comparison runs after all tasks finish. This takes about 200 bytes per budget event and
//! 400 per verdict that references one.

use std::collections::BTreeMap;

use contracts::{
    canonical::Digest,
    event::Event,
    facts::StepFacts,
    ids::{ExecutionId, StepId},
    limit::{BudgetChange, BudgetVersion, Reservation, Tally},
    record::RecordedEvent,
    time::Timestamp,
};
use domain::budget;

use crate::report::{Difference, DifferenceKind, EventLocation};

/// The grace period for missing budget and task events. The streams of a live log are read one at a time, so the newest
/// verdicts may cite events that were stored after their stream was read.
pub const IN_FLIGHT_MS: u64 = 60_000;

#[derive(Default)]
pub struct Citations {
    /// Budget updates, keyed by workspace and version.
    updates: BTreeMap<(Digest, BudgetVersion), Update>,
    verdicts: Vec<Citation>,
    newest: Option<Timestamp>,
}

struct Update {
    total: Tally,
    reservation: Option<Box<Reservation>>,
}

struct Citation {
    /// The index of the verdict among all messages.
    number: u64,
    location: EventLocation,
    at: Timestamp,
    name: String,
    source: (Digest, BudgetVersion),
    step: (ExecutionId, StepId),
    share: Tally,
    total: Tally,
    /// True if the verdict allows the step to start, which requires a reservation.
    requires_reservation: bool,
}

impl Citations {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event changes or reads a budget"
    )]
    pub fn observe(
        &mut self,
        number: u64,
        place: impl Fn() -> EventLocation,
        recorded: &RecordedEvent,
    ) {
        self.newest = self.newest.max(Some(recorded.time()));
        let aggregate = &recorded.subject.aggregate;
        let workspace = || Digest::of(aggregate.workspace().as_str().as_bytes());
        let mut cite =
            |step: (ExecutionId, &StepId), facts: &StepFacts, counts: &dyn Fn(&String) -> bool| {
                for (name, usage) in &facts.limits {
                    self.verdicts.extend(usage.source.map(|source| Citation {
                        number,
                        location: place(),
                        at: recorded.time(),
                        name: name.clone(),
                        source: (workspace(), source),
                        step: (step.0, step.1.clone()),
                        share: facts.share(),
                        total: usage.tally.clone(),
                        requires_reservation: counts(name),
                    }));
                }
            };
        match &recorded.event {
            Event::PlanVerified(event) => {
                for (step, facts) in &event.facts.steps {
                    cite((event.execution_id, step), facts, &|_| false);
                }
            }
            Event::StepJudged(event) => {
                cite(
                    (event.execution_id, &event.step_id),
                    &event.facts,
                    &|name| event.counts.contains(name),
                );
            }
            Event::BudgetUpdated(event) if let Ok(id) = aggregate.id().parse() => {
                let reservation = match &event.change {
                    BudgetChange::Reserved(it) => Some(Box::new(it.clone())),
                    BudgetChange::Released(_) | BudgetChange::Imported(_) => None,
                };
                let version = recorded.version();
                let total = budget::total(event);
                self.updates.insert(
                    (workspace(), BudgetVersion { id, version }),
                    Update { total, reservation },
                );
            }
            _ => {}
        }
    }

    pub fn merge(&mut self, mut other: Self) {
        self.updates.append(&mut other.updates);
        self.verdicts.append(&mut other.verdicts);
        self.newest = self.newest.max(other.newest);
    }

    /// Returns a difference for each verdict whose total does not match its budget, together with the verdict's
    /// message index.
    pub fn differences(&self) -> impl Iterator<Item = (u64, Difference)> {
        self.verdicts.iter().filter_map(|verdict| {
            let name = &verdict.name;
            let version = verdict.source.1.version;
            let difference = Difference {
                place: verdict.location.clone(),
                what: DifferenceKind::Budget,
                message: format!(
                    "version {version} of the budget `{name}` {}",
                    self.mismatch(verdict)?
                ),
                changes: Vec::new(),
            };
            Some((verdict.number, difference))
        })
    }

    fn mismatch(&self, verdict: &Citation) -> Option<&'static str> {
        let (total, reservation) = match self.updates.get(&verdict.source) {
            Some(update) => (update.total.clone(), update.reservation.as_deref()),
            None if verdict.source.1.version == 0 => (Tally::default(), None),
            None if self.newest?.since_ms(verdict.at) < IN_FLIGHT_MS => return None,
            None => return Some("is missing"),
        };
        let is_reserved = reservation.is_some_and(|it| {
            (it.execution_id, &it.step_id, &it.share)
                == (verdict.step.0, &verdict.step.1, &verdict.share)
        });
        if verdict.requires_reservation && !is_reserved {
            return Some("is not a reservation for this step");
        }
        let totals_match = (is_reserved && verdict.total == total)
            || (!verdict.requires_reservation && verdict.total == total.plus(&verdict.share));
        (!totals_match).then_some("has a different total than the verdict used")
    }
}
