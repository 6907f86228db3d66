//! The running total of one budget, such as one actor's refunds on one day, folded from its events.
//!
//! The verifier appends a reservation before the verdict that allows a step to start. The optimistic concurrency
//! check on that append serializes all verdicts that use the total, so two steps can never both claim the same
//! remaining amount. Every event contains the new total, so the state can be restored from the last [`RECENT_MAX`]
//! events.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use contracts::{
    canonical::Digest,
    event::Event,
    events::{RULES_VERSION, verifier::BudgetUpdated},
    limit::{BudgetChange, Reservation, Tally},
    record::{Head, RecordedEvent},
    time::Timestamp,
};

/// The number of recent events that are searched for a reservation. If a verifier crashes after storing a
/// reservation but before storing the verdict, the next verifier finds the reservation in these events and reuses
/// it. A reservation that is too old to be found is counted again and cannot be released, so a total may be too
/// high but never too low.
pub const RECENT_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Budget {
    /// The last stored event.
    pub head: Option<Head>,
    /// The version of the last event, including events that are decided but not yet stored.
    version: u64,
    /// The most recent events, oldest first.
    recent: VecDeque<Arc<BudgetUpdated>>,
}

/// The budget name and window recorded in an event.
#[derive(Debug, Clone, Copy)]
pub struct Label<'a> {
    pub name: &'a str,
    pub window: &'a str,
}

/// Returns the total after an event.
pub fn total(event: &BudgetUpdated) -> Tally {
    let imported = event.imported.values();
    imported.fold(event.reserved.clone(), |sum, more| sum.plus(more))
}

impl Budget {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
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
        assert!(
            self.recent.len() <= RECENT_MAX,
            "only the latest events are kept"
        );
    }

    pub const fn version(&self) -> u64 {
        self.version
    }

    pub fn total(&self) -> Tally {
        self.recent.back().map(|it| total(it)).unwrap_or_default()
    }

    /// Finds a reservation in the recent events, and returns the version and total just after it was made. Returns
    /// `None` if the reservation has since been released.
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

    /// Adds a reservation and returns the event to store. Returns `None` if the reservation already exists.
    pub fn reserve(
        &mut self,
        label: Label<'_>,
        reservation: &Reservation,
        now: Timestamp,
    ) -> Option<Event> {
        if self.find(reservation).is_some() {
            return None;
        }
        let (reserved, imported) = self.reserved_and_imported();
        let change = BudgetChange::Reserved(reservation.clone());
        let event = self.update(
            label,
            change,
            (reserved.plus(&reservation.share), imported),
            now,
        );
        assert!(
            self.find(reservation)
                .is_some_and(|(version, _)| version == self.version),
            "a repeated decision finds the reservation, so that it is counted once"
        );
        Some(event)
    }

    /// Releases a reservation. Returns `None` if it is not among the recent events or was already released.
    pub fn release(
        &mut self,
        label: Label<'_>,
        reservation: &Reservation,
        now: Timestamp,
    ) -> Option<Event> {
        self.find(reservation)?;
        let (reserved, imported) = self.reserved_and_imported();
        let change = BudgetChange::Released(reservation.clone());
        let event = self.update(
            label,
            change,
            (reserved.minus(&reservation.share), imported),
            now,
        );
        assert!(
            self.find(reservation).is_none(),
            "a reservation is released at most once"
        );
        Some(event)
    }

    /// Imports a total that an earlier release stored outside the log. That total may still grow during a rolling
    /// upgrade, and is then imported again. Returns `None` if the log already contains the total.
    pub fn import(
        &mut self,
        label: Label<'_>,
        (id, tally): (Digest, &Tally),
        now: Timestamp,
    ) -> Option<Event> {
        let (reserved, mut imported) = self.reserved_and_imported();
        if tally.count <= imported.get(&id).map_or(0, |it| it.count) {
            return None;
        }
        imported.insert(id, tally.clone());
        Some(self.update(label, BudgetChange::Imported(id), (reserved, imported), now))
    }

    /// Re-derives a recorded event for replay. Returns `None` if the change is not possible in this state.
    pub fn derive(&self, recorded: &BudgetUpdated) -> Option<Event> {
        let mut budget = self.clone();
        let now = recorded.updated_at;
        let label = Label {
            name: &recorded.name,
            window: &recorded.window,
        };
        match &recorded.change {
            // After a restart, a verifier cannot see archived events and may repeat a reservation. Keep only the
            // last event, so that replay accepts the repetition.
            BudgetChange::Reserved(reservation) => {
                budget.recent.drain(..budget.recent.len().saturating_sub(1));
                budget.reserve(label, reservation, now)
            }
            BudgetChange::Released(reservation) => budget.release(label, reservation, now),
            BudgetChange::Imported(id) => {
                budget.import(label, (*id, recorded.imported.get(id)?), now)
            }
        }
    }

    fn reserved_and_imported(&self) -> (Tally, BTreeMap<Digest, Tally>) {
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
            rules: RULES_VERSION,
        });
        self.push(Arc::clone(&event));
        event.into()
    }
}
