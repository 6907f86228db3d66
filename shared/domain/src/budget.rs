//! One total of a budget, such as the refunds of one actor on one day, as the fold of its events.
//!
//! The verifier appends a reservation before the verdict that allows a step to start. The log's concurrency
//! check on that append orders all verdicts that use the total, so two steps can never both take its last share.
//! Every event contains the new total, so the state can be restored from the last [`RECENT_MAX`] events.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use contracts::{
    canonical::Digest,
    event::Event,
    events::{RULES, verifier::BudgetUpdated},
    limit::{BudgetChange, Reservation, Tally},
    record::{Head, Recorded},
    time::Timestamp,
};

/// The number of events in which a reservation is looked up. If a verifier dies between a reservation and its
/// verdict, the next one finds the reservation among them. An older reservation is made again and cannot be
/// released, so a total is never too low.
pub const RECENT_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Budget {
    /// The last stored event.
    pub head: Option<Head>,
    /// The version of the last event, including those that are decided and not stored yet.
    version: u64,
    /// The last events, oldest first.
    recent: VecDeque<Arc<BudgetUpdated>>,
}

/// The limit and window that an event names.
#[derive(Debug, Clone, Copy)]
pub struct Label<'a> {
    pub name: &'a str,
    pub window: &'a str,
}

/// The total after an event.
pub fn total(event: &BudgetUpdated) -> Tally {
    let imported = event.imported.values();
    imported.fold(event.reserved.clone(), |sum, more| sum.plus(more))
}

impl Budget {
    #[must_use]
    pub fn evolve(mut self, recorded: &Recorded) -> Self {
        if let Event::BudgetUpdated(event) = &recorded.event {
            self.push(Arc::clone(event));
        }
        self.version = recorded.version();
        self.head = Some(recorded.head());
        self
    }

    fn push(&mut self, event: Arc<BudgetUpdated>) {
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(event);
        self.version += 1;
    }

    pub const fn version(&self) -> u64 {
        self.version
    }

    pub fn total(&self) -> Tally {
        self.recent.back().map(|it| total(it)).unwrap_or_default()
    }

    /// The version and the total at which a recent reservation was made, unless it was released since.
    pub fn find(&self, reservation: &Reservation) -> Option<(u64, Tally)> {
        let versions = (1..=self.version).rev();
        for (version, event) in versions.zip(self.recent.iter().rev()) {
            match &event.change {
                BudgetChange::Reserved(it) if it == reservation => {
                    return Some((version, total(event)));
                }
                BudgetChange::Released(it) if it == reservation => return None,
                BudgetChange::Reserved(_)
                | BudgetChange::Released(_)
                | BudgetChange::Imported(_) => {}
            }
        }
        None
    }

    /// Adds a reservation, and returns the event to store. Returns `None` if it was made before.
    pub fn reserve(
        &mut self,
        label: Label<'_>,
        share: &Reservation,
        now: Timestamp,
    ) -> Option<Event> {
        if self.find(share).is_some() {
            return None;
        }
        let (reserved, imported) = self.parts();
        let change = BudgetChange::Reserved(share.clone());
        Some(self.update(label, change, (reserved.plus(&share.share), imported), now))
    }

    /// Subtracts a reservation. Returns `None` if it is not among the recent ones, or was released before.
    pub fn release(
        &mut self,
        label: Label<'_>,
        share: &Reservation,
        now: Timestamp,
    ) -> Option<Event> {
        self.find(share)?;
        let (reserved, imported) = self.parts();
        let change = BudgetChange::Released(share.clone());
        Some(self.update(label, change, (reserved.minus(&share.share), imported), now))
    }

    /// Copies a total of an earlier release. During a rolling upgrade it may still grow, and is then copied
    /// again. Returns `None` if the log has it already.
    pub fn import(
        &mut self,
        label: Label<'_>,
        (id, tally): (Digest, &Tally),
        now: Timestamp,
    ) -> Option<Event> {
        let (reserved, mut imported) = self.parts();
        if tally.count <= imported.get(&id).map_or(0, |it| it.count) {
            return None;
        }
        imported.insert(id, tally.clone());
        Some(self.update(label, BudgetChange::Imported(id), (reserved, imported), now))
    }

    /// Derives a recorded event again, for replay. Returns `None` if the change is not possible in this state.
    pub fn derive(&self, recorded: &BudgetUpdated) -> Option<Event> {
        let (mut budget, now) = (self.clone(), recorded.updated_at);
        let label = Label {
            name: &recorded.name,
            window: &recorded.window,
        };
        match &recorded.change {
            // After a restart, a verifier does not see archived events, and may repeat their reservations.
            BudgetChange::Reserved(share) => {
                budget.recent.drain(..budget.recent.len().saturating_sub(1));
                budget.reserve(label, share, now)
            }
            BudgetChange::Released(share) => budget.release(label, share, now),
            BudgetChange::Imported(id) => {
                budget.import(label, (*id, recorded.imported.get(id)?), now)
            }
        }
    }

    fn parts(&self) -> (Tally, BTreeMap<Digest, Tally>) {
        let last = self.recent.back();
        last.map(|it| (it.reserved.clone(), it.imported.clone()))
            .unwrap_or_default()
    }

    fn update(
        &mut self,
        label: Label<'_>,
        change: BudgetChange,
        (reserved, imported): (Tally, BTreeMap<Digest, Tally>),
        now: Timestamp,
    ) -> Event {
        let event = Arc::new(BudgetUpdated {
            name: label.name.to_owned(),
            window: label.window.to_owned(),
            change,
            reserved,
            imported,
            updated_at: now,
            rules: RULES,
        });
        self.push(Arc::clone(&event));
        event.into()
    }
}
