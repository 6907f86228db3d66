//! A workspace's retention period, legal holds and erasure requests.

pub mod requests;

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    erasure::{Fingerprint, Target},
    event::Event,
    events::{
        RULES_VERSION,
        workspace::{ErasureCompleted, RetentionChanged},
    },
    facts::Actor,
    ids::{LegalHoldName, PrincipalId},
    operations::retention::{PlacedLegalHold, RetentionOutput},
    position::Positions,
    record::{Head, RecordedEvent},
    retention::{LegalHold, RESTORE_HOLD, RetentionChange},
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};

use self::requests::Requests;
use crate::execution::intake::RESTORE_ACTOR;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Retention {
    pub head: Option<Head>,
    pub period: Option<Period>,
    pub requests: Requests,
    last_erased_at: Option<Timestamp>,
    deleting: BTreeMap<u64, Timestamp>,
    holds: BTreeMap<LegalHoldName, PlacedLegalHold>,
    /// Whether a restore placed the hold [`RESTORE_HOLD`]. Logs from before the name was reserved may contain a user's.
    is_held_by_restore: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Period {
    pub keep_ms: u64,
    pub set_by: PrincipalId,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("legal hold `{0}` not found: `retention show` lists the legal holds")]
pub struct NotHeld(LegalHoldName);

/// Returns whether a restore made a change. A user with the same name would need a grant, and a restore has none.
pub fn is_restore(actor: &Actor) -> bool {
    actor.id.as_str() == RESTORE_ACTOR && actor.grants.is_empty()
}

impl Retention {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::RetentionChanged(event) = &recorded.event {
            self.apply(event);
        } else if let Event::ErasureRecorded(event) = &recorded.event {
            self.last_erased_at = Some(event.erased_at);
            if let Some(deadline) = event.delete_by {
                self.deleting.insert(recorded.version(), deadline);
            }
        } else if let Event::ErasureCompleted(event) = &recorded.event {
            self.deleting
                .retain(|version, _| !event.records.contains(version));
        }
        self.requests.apply(recorded);
        self.head = Some(recorded.head());
        self
    }

    /// Returns no event if the request changes nothing.
    pub fn decide(&self, request: RetentionChanged) -> Result<Vec<Event>, NotHeld> {
        if let RetentionChange::Released(name) = &request.change
            && !self.holds.contains_key(name)
        {
            return Err(NotHeld(name.clone()));
        }
        let mut changed = self.clone();
        changed.apply(&request);
        Ok(Vec::from_iter((changed != *self).then(|| request.into())))
    }

    /// Returns the version and deadline of each recorded erasure whose bytes still exist.
    pub fn deleting(&self) -> &BTreeMap<u64, Timestamp> {
        &self.deleting
    }

    /// Completes the erasures that were recorded at these versions. Returns no event if all are already complete.
    pub fn complete(&self, mut records: BTreeSet<u64>, now: Timestamp) -> Vec<Event> {
        records.retain(|version| self.deleting.contains_key(version));
        if records.is_empty() {
            return Vec::new();
        }
        let completed = ErasureCompleted {
            records,
            completed_at: now,
            rules: RULES_VERSION,
        };
        vec![completed.into()]
    }

    /// Placing a hold never narrows the one with the same name.
    fn apply(&mut self, event: &RetentionChanged) {
        match &event.change {
            RetentionChange::KeepMs(ms) => {
                self.period = ms.map(|keep_ms| Period {
                    keep_ms,
                    set_by: event.by.id.clone(),
                });
            }
            RetentionChange::Released(name) => {
                self.holds.remove(name);
                self.is_held_by_restore &= name.as_str() != RESTORE_HOLD;
            }
            RetentionChange::Held(added) => {
                if added.name.as_str() == RESTORE_HOLD && !self.holds.contains_key(&added.name) {
                    self.is_held_by_restore = is_restore(&event.by);
                }
                let placed = || PlacedLegalHold {
                    hold: added.clone(),
                    placed_by: event.by.id.clone(),
                    placed_at: event.changed_at,
                    reason: event.reason.clone(),
                };
                let hold = &mut self
                    .holds
                    .entry(added.name.clone())
                    .or_insert_with(placed)
                    .hold;
                if added.covers_workspace() {
                    hold.clone_from(added);
                } else if !hold.covers_workspace() {
                    hold.execution_ids.extend(&added.execution_ids);
                    hold.task_ids.extend(&added.task_ids);
                    hold.values.extend(&added.values);
                }
            }
        }
    }

    /// Returns whether an erasure run can have anything to do in the workspace.
    pub fn may_be_due(&self) -> bool {
        self.period.is_some() || self.requests.pending().next().is_some()
    }

    /// Ignores the hold of a restore, which does not protect data that had already been erased.
    pub fn ignore_restore_hold(&mut self) {
        if self.is_held_by_restore {
            self.holds.retain(|name, _| name.as_str() != RESTORE_HOLD);
        }
    }

    /// Returns the time before which data has expired.
    pub fn cutoff(&self, now: Timestamp) -> Option<Timestamp> {
        Some(Timestamp::from_millis(
            now.as_millis()
                .saturating_sub_unsigned(self.period.as_ref()?.keep_ms),
        ))
    }

    /// Returns a hold that covers the whole workspace, or lists one of the target's histories.
    pub fn hold_on(&self, target: Target, histories: &[&AggregateId]) -> Option<&LegalHoldName> {
        let lists = |hold: &LegalHold, history: &AggregateId| {
            let execution = history.execution_id();
            let task = (history.kind() == AggregateKind::Task).then(|| history.id().parse());
            execution.is_some_and(|it| hold.execution_ids.contains(&it))
                || task.is_some_and(|it| it.is_ok_and(|it| hold.task_ids.contains(&it)))
        };
        let is_exempt = |hold: &LegalHold| {
            self.is_held_by_restore
                && hold.name.as_str() == RESTORE_HOLD
                && self.requests.is_repetition(target)
        };
        self.holds
            .values()
            .map(|it| &it.hold)
            .filter(|hold| !is_exempt(hold))
            .find(|hold| hold.covers_workspace() || histories.iter().any(|it| lists(hold, it)))
            .map(|it| &it.name)
    }

    /// Returns each value whose matches are held, with its hold.
    pub fn held_values(&self) -> impl Iterator<Item = (Fingerprint, &LegalHoldName)> {
        self.holds
            .iter()
            .flat_map(|(name, it)| it.hold.values.iter().map(move |value| (*value, name)))
    }

    pub fn view(&self, position: Positions) -> RetentionOutput {
        RetentionOutput {
            legal_holds: self.holds.values().cloned().collect(),
            keep_ms: self.period.as_ref().map(|it| it.keep_ms),
            last_erased_at: self.last_erased_at,
            delete_by: self.deleting.values().min().copied(),
            position: Some(position),
        }
    }
}
