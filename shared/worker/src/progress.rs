//! Progress reports for callers who are watching the execution. They are not stored and may be lost.

use async_nats::Client;
use contracts::truncate;
use serde_json::json;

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
        let published = self
            .client
            .publish(self.subject.clone(), report.to_string().into());
        if let Err(error) = published.await {
            tracing::debug!(%error, "failed to report progress");
        }
    }
}
