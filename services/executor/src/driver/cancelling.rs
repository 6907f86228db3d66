//! Forwards an execution's cancellation to its running tools, whichever process has called them.
//!
//! The outcome still comes from the call's own reply. A worker that misses the message finishes the call.

use std::time::Duration;

use compiler::skills::EntryPoint;
use contracts::cancellation::{Cancellation, SUBJECT_TOKEN};
use domain::execution::steps::calls_to_cancel;
use futures::future::join_all;
use host::processing_error::ProcessingError;
use journal::request::{Request, skill_subject};
use serde_json::json;

use super::Driver;

/// How long a worker may take to confirm a cancellation, which requires no processing.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

impl Driver<'_> {
    pub(super) async fn forward_cancellation(&mut self) -> Result<(), ProcessingError> {
        let Some(known) = self.execution.state.valid_state() else {
            return Ok(());
        };
        let mut calls = calls_to_cancel(known);
        calls.retain(|it| !self.cancelled_calls.contains(&it.0.id));
        if calls.is_empty() {
            return Ok(());
        }
        let catalogue = self.facts().await?.catalogue;
        let mut requests = Vec::new();
        for (step, attempt) in calls {
            self.cancelled_calls.insert(step.id.clone());
            let skill = catalogue.skill(&known.workspace, &step.uses);
            let Some(EntryPoint::Nats(name)) = skill.map(|it| &it.entry_point) else {
                continue;
            };
            let body = Cancellation {
                idempotency_key: known.effective_for(step).idempotency_key().to_string(),
                attempt: attempt.number,
            };
            requests.push(self.host.journal.request(Request {
                subject: format!("{}.{SUBJECT_TOKEN}", skill_subject(&known.workspace, name)),
                headers: Vec::new(),
                payload: json!(body).to_string().into(),
                timeout: CONFIRM_TIMEOUT,
                dedicated_connection: false,
            }));
        }
        for error in join_all(requests).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "no worker confirmed a cancellation");
        }
        Ok(())
    }
}
