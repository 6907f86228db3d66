//! A workspace's retention period and legal holds.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    events::workspace::RetentionChanged,
    ids::LegalHoldName,
    operations::retention::RetentionOutput,
    position::Positions,
    record::{Head, RecordedEvent},
    retention::{LegalHold, RetentionChange},
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Retention {
    pub head: Option<Head>,
    keep_ms: Option<u64>,
    holds: BTreeMap<LegalHoldName, LegalHold>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("legal hold `{0}` not found: `retention show` lists the legal holds")]
pub struct NotHeld(LegalHoldName);

impl Retention {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::RetentionChanged(event) = &recorded.event {
            self.apply(&event.change);
        }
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
        changed.apply(&request.change);
        Ok(Vec::from_iter((changed != *self).then(|| request.into())))
    }

    /// Placing a hold never narrows the one with the same name.
    fn apply(&mut self, change: &RetentionChange) {
        match change {
            RetentionChange::KeepMs(ms) => self.keep_ms = *ms,
            RetentionChange::Released(name) => {
                self.holds.remove(name);
            }
            RetentionChange::Held(added) => {
                let hold = self
                    .holds
                    .entry(added.name.clone())
                    .or_insert_with(|| added.clone());
                if added.covers_workspace() {
                    hold.clone_from(added);
                } else if !hold.covers_workspace() {
                    hold.execution_ids.extend(&added.execution_ids);
                    hold.task_ids.extend(&added.task_ids);
                }
            }
        }
    }

    /// Returns the time before which data has expired.
    pub fn cutoff(&self, now: Timestamp) -> Option<Timestamp> {
        Some(Timestamp::from_millis(
            now.as_millis().saturating_sub_unsigned(self.keep_ms?),
        ))
    }

    /// Returns a hold that covers the whole workspace, or lists this history.
    pub fn hold_on(&self, history: Option<&AggregateId>) -> Option<&LegalHoldName> {
        let execution = history.and_then(AggregateId::execution_id);
        let task = history
            .filter(|it| it.kind() == AggregateKind::Task)
            .and_then(|it| it.id().parse().ok());
        let covers = |hold: &&LegalHold| {
            hold.covers_workspace()
                || execution.is_some_and(|it| hold.execution_ids.contains(&it))
                || task.is_some_and(|it| hold.task_ids.contains(&it))
        };
        self.holds.values().find(covers).map(|it| &it.name)
    }

    pub fn view(&self, position: Positions) -> RetentionOutput {
        RetentionOutput {
            legal_holds: self.holds.values().cloned().collect(),
            keep_ms: self.keep_ms,
            position: Some(position),
        }
    }
}
