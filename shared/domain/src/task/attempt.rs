//! What a task remembers of the calls that have not been allowed to start.

use std::collections::BTreeSet;

use contracts::{
    event::Event,
    events::{RULES_VERSION, task::TaskValuesAttempted},
    task::{RepeatedCall, RepeatedOutcome},
    time::Timestamp,
};

use super::{Task, call::Call, values};

/// The number of values, and of calls, that a task remembers.
const ATTEMPTED_MAX: usize = 4096;

impl Task {
    /// Returns the event that records the attempted calls of one execution, if it adds anything.
    pub fn record_attempt(&self, calls: &[Call], now: Timestamp) -> Option<Event> {
        let opened = self.access.opened.as_ref()?;
        let values: BTreeSet<_> = calls
            .iter()
            .flat_map(|it| it.sensitive.iter().flatten())
            .filter(|it| self.messages_when_full.is_none() && !self.origin(it).origin.is_trusted())
            .filter_map(|it| it.text.as_deref().map(values::loose))
            .filter(|it| !self.attempted.contains_key(it))
            .collect();
        // A payment counts from its plan's verdict, because an operator can stop it before it has a verdict of its own.
        let stopped = calls
            .iter()
            .filter(|it| it.key.is_some() || (it.moves_money && it.is_certain));
        let event = TaskValuesAttempted {
            task_id: opened.task_id,
            execution_id: calls.first()?.execution_id,
            values,
            calls: stopped
                .filter_map(|it| it.identity.clone())
                .filter(|it| self.remembers_all_attempts() && !self.not_allowed.contains_key(it))
                .collect(),
            recorded_at: now,
            rules: RULES_VERSION,
        };
        (!event.values.is_empty() || !event.calls.is_empty()).then(|| event.into())
    }

    pub(super) fn add_attempt(&mut self, event: &TaskValuesAttempted) {
        let messages = self.requests().count();
        for value in &event.values {
            self.attempted.entry(value.clone()).or_insert(messages);
        }
        if self.attempted.len() >= ATTEMPTED_MAX {
            self.messages_when_full.get_or_insert(messages);
        }
        self.not_allowed.extend(
            event
                .calls
                .iter()
                .map(|it| (it.clone(), event.execution_id)),
        );
    }

    pub(super) fn remembers_all_attempts(&self) -> bool {
        self.not_allowed.len() < ATTEMPTED_MAX
    }

    /// Returns the identical call of another execution that has not been allowed to start.
    pub(super) fn earlier_attempt(&self, call: &Call) -> Option<RepeatedCall> {
        let execution_id = *self.not_allowed.get(call.identity.as_ref()?)?;
        (execution_id != call.execution_id).then_some(RepeatedCall {
            execution_id,
            outcome: RepeatedOutcome::NotAllowed,
        })
    }
}
