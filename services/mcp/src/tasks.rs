//! Presents a pending call as an MCP task, whose ID is that of the execution.

use rmcp::{
    ErrorData,
    model::{
        DetailedTask, ErrorCode, GetTaskResult, Task, TaskPayload, TaskStatus, UpdateTaskParams,
    },
};
use serde_json::Value;

use crate::{
    call::Request,
    elicitation::Delivery,
    plans::parse_execution_id,
    result::{self, Response},
};

/// The interval at which a client polls a task.
const POLL_MS: u64 = 2_000;

pub async fn get(mut request: Request, id: &str) -> Result<GetTaskResult, ErrorData> {
    request.questions = Some(Delivery::RoundTrip);
    let output = request.get(parse_execution_id(id)?, None).await?;
    request.record_collection(&output).await;
    let response = Response::by_id(&output, &request.console_url);
    let failure = output.execution.failure.as_ref();
    let payload = if !output.execution.status.is_terminal() {
        request.relay_tool_question(&output).await?;
        match request.input_requests(&output) {
            Some(input_requests) => TaskPayload::InputRequired { input_requests },
            None => TaskPayload::Working,
        }
    } else if failure.is_some_and(|failure| failure.code == "CANCELLED") {
        TaskPayload::Cancelled
    } else {
        let result = request.tool_result(&response);
        let result = result.unwrap_or_else(|error| result::error(error.message));
        match serde_json::to_value(result) {
            Ok(Value::Object(result)) => TaskPayload::Completed { result },
            Ok(_) | Err(_) => return Err(ErrorData::internal_error("invalid result", None)),
        }
    };
    Ok(GetTaskResult::new(DetailedTask::new(
        response.task(),
        payload,
    )))
}

pub async fn update(mut request: Request, params: UpdateTaskParams) -> Result<(), ErrorData> {
    request.questions = Some(Delivery::RoundTrip);
    request
        .store_answers(parse_execution_id(&params.task_id)?, params.input_responses)
        .await
}

/// Detects a call that requests a task in the experimental form of protocol version 2025-11-25. `rmcp` ignores that
/// parameter, so the tool would run and the client would then discard its result. Later versions must ignore it.
pub fn reject_augmented_call(message: &[u8]) -> Option<(Value, ErrorData)> {
    let text = str::from_utf8(message)
        .ok()
        .filter(|it| it.contains("\"task\""))?;
    let request: Value = serde_json::from_str(text).ok()?;
    let is_augmented = request.get("method")? == "tools/call"
        && request.pointer("/params/task")?.is_object()
        && request
            .pointer("/params/_meta/io.modelcontextprotocol~1protocolVersion")
            .is_none();
    let advice = "the parameter `task` is not supported: call the tool without it, even if its server requires tasks. Nothing was executed";
    is_augmented.then(|| {
        (
            request,
            ErrorData::new(ErrorCode::METHOD_NOT_FOUND, advice, None),
        )
    })
}

impl Response<'_> {
    pub(crate) fn task(&self) -> Task {
        let record = &self.output.execution;
        let task = Task::new(
            record.execution_id.to_string(),
            TaskStatus::Working,
            record.created_at.to_string(),
            record.updated_at.to_string(),
        );
        let task = task.with_poll_interval_ms(POLL_MS);
        match result::reasons(self.output).next() {
            Some(reason) => task.with_status_message(reason.text.clone()),
            None => task,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_task_parameter_of_an_earlier_protocol_version_is_rejected() {
        let current = json!({ "io.modelcontextprotocol/protocolVersion": "2026-07-28" });
        for (params, is_rejected) in [
            (json!({ "task": { "ttl": 60_000 } }), true),
            (json!({ "task": null }), false),
            (json!({ "arguments": { "task": {} } }), false),
            (json!({ "task": {}, "_meta": current }), false),
        ] {
            let call = json!({ "id": 1, "method": "tools/call", "params": params }).to_string();
            assert_eq!(
                reject_augmented_call(call.as_bytes()).is_some(),
                is_rejected,
                "{call}"
            );
        }
    }
}
