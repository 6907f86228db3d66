//! Where the value of a sensitive input came from.

use contracts::task::{IgnoredSource, InputOrigin, Origin, TaskCall};

use super::{Task, call::SensitiveValue, request_text, values};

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
        let exact = values::exact(&value.kind, text);
        let loose = values::loose(text);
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
        // All values that consist of punctuation have the same loose form.
        let mentioned = if text.contains(char::is_alphanumeric) {
            self.mentioned.get(&loose)
        } else {
            None
        };
        let first = in_field
            .into_iter()
            .chain(mentioned)
            .min_by_key(|it| it.number);
        let is_planted = in_field.is_some() && first == in_field;
        let planted = is_planted.then_some(IgnoredSource::TrustedField);
        InputOrigin {
            origin: first.map_or(Origin::Unknown, |_| Origin::Untrusted),
            call: first.map(|it| TaskCall::clone(it)),
            ignored: message.map(|_| IgnoredSource::LaterMessage).or(planted),
            ..unknown
        }
    }
}
