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
    /// Records each event of a webhook, whose sender is trusted. Records a person and a reason at most once a minute.
    pub(crate) async fn record_denial(&self, message: &Message, reason: &str) {
        if self.settings.is_webhook() {
            let subject = format!("the event `{:.100}`", message.id);
            self.record(message, &subject, reason).await;
        } else {
            let subject = format!("a message from `{}`", message.sender);
            self.record_once(message, &subject, reason).await;
        }
    }

    /// Records the same subject and reason at most once a minute.
    pub(crate) async fn record_once(&self, message: &Message, subject: &str, reason: &str) {
        if self.denials.admit(&format!("{subject}: {reason}")) {
            self.record(message, subject, reason).await;
        }
    }

    async fn record(&self, message: &Message, subject: &str, reason: &str) {
        self.warn(&format!("denied {subject}: {reason}"));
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
