//! Where the value of a sensitive input came from.

use std::collections::BTreeSet;

use contracts::{
    event::Event,
    events::{RULES_VERSION, task::TaskValuesAttempted},
    ids::Fingerprint,
    task::{IgnoredSource, InputOrigin, Origin, TaskCall},
    time::Timestamp,
};

use super::{
    Task,
    call::{Call, SensitiveValue},
    request_text, values,
};

impl Task {
    pub(super) fn origin(&self, value: &SensitiveValue) -> InputOrigin {
        let unknown = InputOrigin {
            input: value.at.clone(),
            kind: value.kind.clone(),
            origin: Origin::Unknown,
            call: None,
            ignored: None,
            not_in_schema: value.not_in_schema,
        };
        let Some(text) = &value.text else {
            return unknown;
        };
        let (exact, loose) = (values::exact(&value.kind, text), values::loose(text));
        let message = self
            .requests()
            .position(|it| request_text::contains(it, &value.kind, text));
        let trusted_messages = self
            .attempted
            .get(&loose)
            .copied()
            .or(self.messages_when_full);
        if message.is_some_and(|index| trusted_messages.is_none_or(|count| index < count)) {
            return InputOrigin {
                origin: Origin::Request,
                ..unknown
            };
        }
        if let Some(call) = self.trusted.get(&exact) {
            return InputOrigin {
                origin: Origin::Trusted,
                call: Some(TaskCall::clone(call)),
                ..unknown
            };
        }
        let in_field = self.ignored.get(&exact);
        let first = in_field
            .into_iter()
            .chain(self.mentioned.get(&loose))
            .min_by_key(|it| it.number);
        let planted = in_field
            .filter(|_| first == in_field)
            .map(|_| IgnoredSource::TrustedField);
        InputOrigin {
            origin: first.map_or(Origin::Unknown, |_| Origin::Untrusted),
            call: first.map(|it| TaskCall::clone(it)),
            ignored: message.map(|_| IgnoredSource::LaterMessage).or(planted),
            ..unknown
        }
    }

    /// Returns the event that records the values without a trusted origin in these calls, if any of them is new.
    pub fn record_attempt<'a>(
        &self,
        calls: impl IntoIterator<Item = &'a Call>,
        now: Timestamp,
    ) -> Option<Event> {
        let opened = self
            .access
            .opened
            .as_ref()
            .filter(|_| self.messages_when_full.is_none())?;
        let mut calls = calls.into_iter().peekable();
        let execution_id = calls.peek()?.execution_id;
        let untrusted = calls
            .flat_map(|it| it.sensitive.iter().flatten())
            .filter(|it| !self.origin(it).origin.is_trusted());
        let new = untrusted.filter_map(|it| it.text.as_deref().map(values::loose));
        let values: BTreeSet<Fingerprint> =
            new.filter(|it| !self.attempted.contains_key(it)).collect();
        let event = TaskValuesAttempted {
            task_id: opened.task_id,
            execution_id,
            values,
            recorded_at: now,
            rules: RULES_VERSION,
        };
        (!event.values.is_empty()).then(|| event.into())
    }
}
