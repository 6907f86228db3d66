//! Keeps a signal that arrives before the request with its `key`, because senders do not guarantee the order of events.
//!
//! The signal is kept as an execution of its own, so that `log`, erasure, legal holds and backups cover it.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    ids::{ExecutionId, SignalName},
    problem::{Code, Problem},
    registry::OperationName,
};
use serde_json::{Value, json};

use crate::{channel::Channel, intent::problem};

/// Where the trace of that execution has the signal's data.
const DATA: &str = "/entries/0/payload/draft/steps/0/with/$literal/data";

impl Channel {
    /// `key` is the first idempotency key of the signal's request.
    pub(crate) async fn keep_signal(
        &self,
        key: &str,
        name: &SignalName,
        data: &Value,
    ) -> Result<(), Problem> {
        let step = json!({ "id": "keep", "uses": "core.echo/echo", "with": { "$literal": { "data": data } } });
        let input = json!({
            "workspaceId": self.api.workspace,
            "channelKey": self.name,
            "text": format!("Keep the signal `{name}` until its request arrives"),
            "draft": { "steps": [step] },
        });
        let key = signal_key(key, name);
        let kept = self
            .api
            .call_with_key::<Value>(OperationName::IntentSubmit, &input, Some(&key));
        match kept.await {
            Err(failure) if failure.has_code(Code::IdempotencyConflict) => {
                let detail = format!("a signal `{name}` with this `key` and other data is waiting");
                Err(Problem::new(Code::AlreadySignalled, detail))
            }
            Err(failure) if !failure.has_code(Code::Erased) => Err(problem(&failure)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Sends the signals that have waited for a request.
    pub(crate) async fn deliver_signals(
        &self,
        key: &str,
        execution: ExecutionId,
    ) -> Result<(), Problem> {
        for name in self.keyed_signals() {
            let Some(data) = self.kept_signal(key, name).await? else {
                continue;
            };
            match self.send_signal(json!(execution), name, &data).await {
                Err(problem) if problem.status >= 500 || problem.status == 429 => {
                    return Err(problem);
                }
                Err(problem) => self.warn(&format!("cannot send a signal: {}", problem.detail)),
                Ok(()) => {}
            }
        }
        Ok(())
    }

    /// Returns the signals that find their request by its `key`.
    pub(crate) fn keyed_signals(&self) -> BTreeSet<&SignalName> {
        let keyed = self.settings.commands.iter().filter(|it| it.key.is_some());
        keyed.filter_map(|it| it.signal.as_ref()).collect()
    }

    async fn kept_signal(&self, key: &str, name: &SignalName) -> Result<Option<Value>, Problem> {
        let id = self.execution_id(&signal_key(key, name));
        let input = json!({ "executionId": id, "includePayloads": true, "limit": 1 });
        match self
            .api
            .call::<Value>(OperationName::TraceGet, &input)
            .await
        {
            Ok(trace) => Ok(trace.pointer(DATA).cloned()),
            Err(it) if it.has_code(Code::ExecutionNotFound) || it.has_code(Code::Erased) => {
                Ok(None)
            }
            Err(failure) => Err(problem(&failure)),
        }
    }
}

fn signal_key(request_key: &str, name: &SignalName) -> String {
    Digest::of(format!("signal {request_key} {name}").as_bytes()).to_string()
}
