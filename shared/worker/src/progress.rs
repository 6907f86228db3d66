//! Progress reports for callers who are watching the execution. They are not stored and may be lost.

use async_nats::Client;
use contracts::{
    progress::{LogMessage, PROGRESS_BYTES_MAX},
    truncate,
};
use serde_json::{Value, json};

use crate::Call;

/// The maximum length of a progress message. The control plane ignores reports larger than 8 KiB.
const MESSAGE_CHARS_MAX: usize = 1000;

/// Publishes the progress of the calls of one entry point.
#[derive(Debug, Clone)]
pub struct Progress {
    client: Client,
    subject: String,
}

impl Progress {
    pub(crate) fn new(client: Client, workspace: &str, name: &str) -> Self {
        let subject = format!("cp.progress.{workspace}.{name}");
        Self { client, subject }
    }

    /// Reports the progress of a call. `done` must increase with each report.
    pub async fn report(
        &self,
        call: &Call,
        done: f64,
        total: Option<f64>,
        message: Option<String>,
    ) {
        let message = message.map(|it| truncate::chars(&it, MESSAGE_CHARS_MAX));
        let report = json!({
            "executionId": call.execution_id, "stepId": call.step_id,
            "progress": done, "total": total, "message": message,
        });
        self.publish(&report).await;
    }

    /// Reports a message that the tool logged during a call. Long data is truncated.
    pub async fn log(&self, call: &Call, mut log: LogMessage) {
        let text = log.data.to_string();
        if text.len() > PROGRESS_BYTES_MAX / 2 {
            log.data =
                truncate::with_ellipsis(log.data.as_str().unwrap_or(&text), MESSAGE_CHARS_MAX)
                    .into();
        }
        let report = json!({
            "executionId": call.execution_id, "stepId": call.step_id, "progress": 0, "log": log,
        });
        self.publish(&report).await;
    }

    /// Reports that a resource has changed since a call subscribed to it.
    pub async fn resource_updated(&self, call: &Call, uri: &str) {
        let report = json!({
            "executionId": call.execution_id, "stepId": call.step_id, "progress": 0, "updatedResource": uri,
        });
        self.publish(&report).await;
    }

    async fn publish(&self, report: &Value) {
        let published = self
            .client
            .publish(self.subject.clone(), report.to_string().into());
        if let Err(error) = published.await {
            tracing::debug!(%error, "failed to report progress");
        }
    }
}
