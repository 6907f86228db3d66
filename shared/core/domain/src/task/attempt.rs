//! What a task remembers of the calls that have not been allowed to start.

use std::collections::BTreeSet;

use contracts::{
    event::Event,
    events::{RULES_VERSION, task::TaskValuesAttempted},
    ids::Fingerprint,
    time::Timestamp,
};
use paths::requested;

use super::{Task, call::Call, sites::Address, values};

/// The number of values that a task remembers.
const ATTEMPTED_MAX: usize = 4096;

impl Task {
    /// Returns the event that records the attempted calls of one execution, if it adds anything.
    pub fn record_attempt(&self, calls: &[Call], now: Timestamp) -> Option<Event> {
        let opened = self.access.opened.as_ref()?;
        let values: BTreeSet<_> = calls
            .iter()
            .flat_map(|it| self.untrusted_values(it))
            .filter(|it| !self.attempted.contains_key(it))
            .collect();
        // A write counts from its plan's verdict, because an operator can stop it before it has a verdict of its own.
        let tracked = calls
            .iter()
            .filter(|it| {
                it.key.is_some()
                    || (it.is_intended && !it.may_overlap() && !self.identities.was_tracked(it))
            })
            .filter(|it| !self.identities.is_full() && !self.identities.contains(it));
        let event = TaskValuesAttempted {
            task_id: opened.task_id,
            execution_id: calls.first()?.execution_id,
            values: values.into_iter().take(ATTEMPTED_MAX).collect(),
            steps: tracked
                .filter_map(|it| Some((it.step_id.clone(), it.identity.clone()?)))
                .collect(),
            recorded_at: now,
            rules: RULES_VERSION,
        };
        // For a write whose inputs are still unknown, the task needs at least the position of its plan among the calls.
        let is_new = calls.iter().any(|it| !it.is_preview && !it.may_overlap())
            && !self.identities.has_execution(event.execution_id)
            && !self.identities.is_full();
        (is_new || !event.values.is_empty() || !event.steps.is_empty()).then(|| event.into())
    }

    /// Identifies the values of a call that have no trusted origin, and the folders and sites that would cover them.
    fn untrusted_values(&self, call: &Call) -> Vec<Fingerprint> {
        if self.messages_when_full.is_some() {
            return Vec::new();
        }
        let mut found = Vec::new();
        let all = call.sensitive.iter().flatten();
        for value in all.filter(|it| !self.origin(call, it).origin.is_trusted()) {
            let Some(text) = &value.text else { continue };
            found.push(values::loose(text));
            if call.targets.is_some() && value.is_url() {
                found.extend(Address::parse(text).map(|it| values::loose(&it.site)));
            } else if call.targets.is_some() && value.kind.base() == "path" {
                found.extend(requested::enclosing(text).map(values::loose));
            }
        }
        if call.targets.is_some() {
            found.extend(self.attempted_amount(call));
        }
        found
    }

    pub(super) fn add_attempt(&mut self, event: &TaskValuesAttempted) {
        self.identities
            .add_execution(event.execution_id, self.summary.calls);
        let messages = self.requests().count();
        for value in &event.values {
            self.attempted.entry(value.clone()).or_insert(messages);
        }
        if self.attempted.len() >= ATTEMPTED_MAX {
            self.messages_when_full.get_or_insert(messages);
        }
        for (step, identity) in &event.steps {
            self.identities
                .add((event.execution_id, step.clone()), identity);
        }
    }
}
