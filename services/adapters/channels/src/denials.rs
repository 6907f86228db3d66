//! Records the messages that a channel does not submit, so that `log` shows them. A record has no words of its message.

use contracts::{
    canonical::Digest, operations::intent::DENIAL_FIELD, problem::Code, registry::OperationName,
};
use serde_json::{Value, json};

use crate::{
    channel::{Channel, describe},
    intent::message_key,
    providers::Message,
};

impl Channel {
    /// Records the same sender and reason at most once a minute.
    pub(crate) async fn record_denial(&self, message: &Message, reason: &str) {
        let subject = if self.settings.is_webhook() {
            "an event".to_owned()
        } else {
            format!("a message from `{}`", message.sender)
        };
        let description = format!("denied {subject}: {reason}");
        self.warn(&description);
        if !self.denials.admit(&description) {
            return;
        }
        let input = json!({
            "workspaceId": self.api.workspace,
            "channelKey": self.name,
            "text": format!("Receive {subject}"),
            "metadata": { DENIAL_FIELD: reason },
        });
        // The message keeps its own key, so that a redelivery can run after the project file has changed.
        let key = Digest::of(format!("denied {}", message_key(message)).as_bytes()).to_string();
        let recorded =
            self.api
                .call_with_key::<Value>(OperationName::IntentSubmit, &input, Some(&key));
        match recorded.await {
            Err(it) if !it.has_code(Code::IdempotencyConflict) && !it.has_code(Code::Erased) => {
                self.warn(&format!("cannot record a denial: {}", describe(&it)));
            }
            Ok(_) | Err(_) => {}
        }
    }
}
