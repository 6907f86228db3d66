//! Waits for a tool that runs as a task, so that its step receives an ordinary result.
//!
//! In protocol 2025-11-25, the client requests the task and then blocks on its result. In the later extension, the server
//! decides to start one, and the client must poll it.

use std::{collections::BTreeSet, sync::atomic::Ordering, time::Duration};

use rmcp::{
    ServiceError,
    model::{ServerResult, TaskPayload},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    exchange::{Exchange, ServerResponse},
    http_client,
    request::{request, untyped_request},
};

const POLL_MS_DEFAULT: u64 = 1000;
const POLL_MS_MIN: u64 = 100;

/// The time for cancelling a task, which must fit between the call's deadline and that of its reply.
const CANCEL_TIMEOUT: Duration = Duration::from_millis(150);

impl Exchange<'_> {
    /// Calls a tool as a task of protocol 2025-11-25.
    pub async fn call_as_task(&self, tool: &str) -> ServerResponse {
        let ttl = crate::milliseconds(self.deadline - Instant::now());
        let params = json!({ "name": tool, "arguments": self.call.inputs, "task": { "ttl": ttl } });
        let created = self.send(untyped_request("tools/call", params)).await?;
        let fields = json!(created);
        let Some(id) = fields.pointer("/task/taskId").and_then(Value::as_str) else {
            return Ok(created);
        };
        let result = repeat_after_http_errors(|| {
            self.send(untyped_request("tasks/result", json!({ "taskId": id })))
        });
        self.supervise(id, Box::pin(result)).await
    }

    /// Waits for a task that the server has decided to start.
    pub async fn await_task(&self, id: &str) -> ServerResponse {
        self.supervise(id, Box::pin(self.poll(id))).await
    }

    /// Cancels the task if its result does not arrive.
    async fn supervise(
        &self,
        id: &str,
        result: impl Future<Output = ServerResponse>,
    ) -> ServerResponse {
        self.has_task.store(true, Ordering::Relaxed);
        let result = self.within_deadline(result).await;
        if result.is_err() {
            let cancel = request("tasks/cancel", &json!({ "taskId": id }));
            // The outcome is unknown, whether or not this succeeds.
            let _ = self
                .send_until(cancel, Instant::now() + CANCEL_TIMEOUT)
                .await;
        }
        result
    }

    async fn poll(&self, id: &str) -> ServerResponse {
        let cancelled = |reason: &str| ServiceError::Cancelled {
            reason: Some(reason.to_owned()),
        };
        let mut answered = BTreeSet::new();
        loop {
            let ServerResult::GetTaskResult(status) = self
                .send_about_task("tasks/get", json!({ "taskId": id }))
                .await?
            else {
                return Err(ServiceError::UnexpectedResponse);
            };
            match status.task.payload {
                TaskPayload::Completed { result } => {
                    return serde_json::from_value(result.into())
                        .map_err(|_| ServiceError::UnexpectedResponse);
                }
                TaskPayload::Failed { error } => {
                    return Err(serde_json::from_value(error.into())
                        .map_or(ServiceError::UnexpectedResponse, ServiceError::McpError));
                }
                TaskPayload::Cancelled => return Err(cancelled("the server cancelled it")),
                TaskPayload::InputRequired { mut input_requests } => {
                    // A server may list a question again until it has processed the answer.
                    input_requests.retain(|key, _| answered.insert(key.clone()));
                    let responses = self.answer_all(input_requests).await;
                    let responses =
                        responses.ok_or_else(|| cancelled("its question was not answered"))?;
                    if !responses.is_empty() {
                        self.send_about_task(
                            "tasks/update",
                            json!({ "taskId": id, "inputResponses": responses }),
                        )
                        .await?;
                    }
                }
                TaskPayload::Working | _ => {}
            }
            let interval = status.task.task.poll_interval_ms.unwrap_or(POLL_MS_DEFAULT);
            sleep(Duration::from_millis(interval.max(POLL_MS_MIN))).await;
        }
    }

    async fn send_about_task(&self, method: &str, params: Value) -> ServerResponse {
        repeat_after_http_errors(|| self.send_until(request(method, &params), self.deadline)).await
    }
}

/// Repeats a request while the server is unreachable, failing or rate limiting, because its task keeps running.
async fn repeat_after_http_errors<F: Future<Output = ServerResponse>>(
    send: impl Fn() -> F,
) -> ServerResponse {
    loop {
        let response = send().await;
        let cause = response.as_ref().err().and_then(http_client::cause);
        let Some(cause @ (http_client::Error::Client(_) | http_client::Error::HttpStatus(_))) =
            cause
        else {
            return response;
        };
        let pause = http_client::retry_after(cause).unwrap_or_default();
        sleep(pause.max(Duration::from_millis(POLL_MS_DEFAULT))).await;
    }
}
