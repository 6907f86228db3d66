//! Presents a pending call as an MCP task, whose ID is that of the execution.

use rmcp::{
    ErrorData,
    model::{DetailedTask, GetTaskResult, Task, TaskPayload, TaskStatus, UpdateTaskParams},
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
