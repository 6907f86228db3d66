//! Relays the elicitation and sampling requests of a running tool.
//!
//! A client attributes everything to this server. A tool's question therefore always starts with its origin, and never has the
//! `_meta` fields of the control plane's own questions.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use client::{api::Api, failure::Failure};
use contracts::{
    ids::{ExecutionId, PrincipalId, QuestionId},
    operations::{
        execution::GetOutput,
        question::{AnswerInput, AnswerOutput},
    },
    position::Positions,
    question::QuestionKind,
    registry::OperationName,
};
use rmcp::{
    ErrorData,
    model::{CallToolResult, ContentBlock, CustomRequest, InputRequest, ServerRequest},
};
use serde_json::{Map, Value, json};

use super::{Delivery, QuestionKey, Subject};
use crate::{
    abilities::Ability, call::Request, catalogue::protocol_error, requests::Requests,
    result::Response,
};

/// The `_meta` field with the key and the origin of a tool's question.
pub(super) const META: &str = "control-plane/tool-question";

/// The number of rejected answers that a server remembers. The oldest is evicted first.
const REJECTED_MAX: usize = 256;

#[derive(PartialEq, Eq)]
pub enum Relayed {
    /// The question was sent or declined, or is no longer open.
    Done,
    /// The response must carry the question.
    InResponse,
}

/// Why answers were withheld from their tools. Otherwise, a result would suggest that the user had cancelled.
#[derive(Default)]
pub struct RejectedAnswers(Mutex<VecDeque<RejectedAnswer>>);

struct RejectedAnswer {
    by: PrincipalId,
    execution: ExecutionId,
    reason: String,
}

/// A tool's question as the client receives it.
struct OutgoingQuestion {
    key: QuestionKey,
    method: &'static str,
    params: Map<String, Value>,
}

/// Returns the question that an execution's tool waits for.
pub fn awaited(output: &GetOutput) -> Option<QuestionId> {
    output
        .execution
        .steps
        .iter()
        .flatten()
        .find_map(|it| it.awaited_answer.clone())
}

impl Request {
    /// Relays the open question, or declines it if the client cannot answer. `output` must include payloads.
    pub(crate) async fn relay_tool_question(
        &self,
        output: &GetOutput,
    ) -> Result<Relayed, ErrorData> {
        if self.questions == Some(Delivery::RoundTrip) && self.tool_input_request(output).is_some()
        {
            return Ok(Relayed::InResponse);
        }
        if self.questions == Some(Delivery::Request)
            && let Some(question) = self.tool_question(output)
        {
            let request = CustomRequest::new(question.method, Some(question.params.into()));
            self.send_question(question.key, ServerRequest::CustomRequest(request))
                .await;
        } else if let Some(question) = awaited(output)
            && self.is_requester(output)
        {
            let declined =
                self.requests
                    .answer_tool(&self.api, output.execution.execution_id, question, None);
            declined.await.map_err(|it| protocol_error(&it))?;
        }
        Ok(Relayed::Done)
    }

    /// Returns a tool's result, with a note for each answer that the tool did not receive.
    pub(crate) fn tool_result(&self, response: &Response<'_>) -> Result<CallToolResult, ErrorData> {
        let mut result = response.tool_result()?;
        for answer in self.requests.rejected_answers.entries().iter() {
            if answer.execution == response.output.execution.execution_id
                && answer.by == self.api.principal
            {
                let note = format!(
                    "Note from the control plane: an answer was not passed to the tool: {}",
                    answer.reason
                );
                result.content.push(ContentBlock::text(note));
            }
        }
        Ok(result)
    }

    pub(super) fn tool_input_request(
        &self,
        output: &GetOutput,
    ) -> Option<(QuestionKey, InputRequest)> {
        let OutgoingQuestion {
            key,
            method,
            params,
        } = self.tool_question(output)?;
        let request = serde_json::from_value(json!({ "method": method, "params": params }));
        Some((key, request.ok()?))
    }

    /// Returns the open question, if this client can answer it.
    fn tool_question(&self, output: &GetOutput) -> Option<OutgoingQuestion> {
        let id = awaited(output)?;
        let step = output
            .execution
            .steps
            .iter()
            .flatten()
            .find(|it| it.awaited_answer.as_ref() == Some(&id))?;
        let mut asked = output
            .values
            .iter()
            .flatten()
            .flat_map(|it| it.questions.iter().flatten());
        let question = asked.find(|it| it.question_id == id)?;
        let key = QuestionKey(output.execution.execution_id, Subject::Tool(id));
        let tool = format!("{}/{}", step.uses.key, step.action);
        let mut params = question.request.as_object()?.clone();
        let (method, ability) = match question.kind {
            QuestionKind::Elicitation => (
                "elicitation/create",
                prepare_elicitation(&mut params, &tool, &key)?,
            ),
            QuestionKind::Sampling => ("sampling/createMessage", prepare_sampling(&mut params)),
        };
        let mut meta = params
            .get("_meta")
            .and_then(Value::as_object)
            .cloned()
            .unwrap_or_default();
        // The protocol's own fields refer to the bridge's connection.
        meta.retain(|name, _| {
            ![
                "control-plane/",
                "io.modelcontextprotocol/",
                "progressToken",
            ]
            .iter()
            .any(|it| name.starts_with(it))
        });
        meta.insert(
            META.to_owned(),
            json!({ "key": key.to_string(), "tool": tool }),
        );
        params.insert("_meta".to_owned(), meta.into());
        params.shift_remove("task");
        (self.can_answer(ability) && self.is_requester(output)).then_some(OutgoingQuestion {
            key,
            method,
            params,
        })
    }
}

fn prepare_elicitation(
    params: &mut Map<String, Value>,
    tool: &str,
    key: &QuestionKey,
) -> Option<Ability> {
    // In a terminal, control characters could erase the origin.
    let text = params
        .get("message")?
        .as_str()?
        .replace(|it: char| it.is_control() && it != '\n', " ");
    let message = format!("The tool {tool} asks (this is not an approval request):\n\n{text}");
    params.insert("message".to_owned(), message.into());
    if params.get("mode").is_none_or(|it| it != "url") {
        return Some(Ability::Forms);
    }
    params.insert("elicitationId".to_owned(), key.to_string().into());
    Some(Ability::Links)
}

fn prepare_sampling(params: &mut Map<String, Value>) -> Ability {
    // To the client, all tools are one server, so its context would include the results of the others.
    params.shift_remove("includeContext");
    if params.contains_key("tools") {
        Ability::SamplingWithTools
    } else {
        Ability::Sampling
    }
}

impl Requests {
    /// Stores an answer. If the API rejects it, the question is declined, so that the tool does not keep waiting.
    pub(super) async fn answer_tool(
        &self,
        api: &Api,
        execution_id: ExecutionId,
        question_id: QuestionId,
        response: Option<Value>,
    ) -> Result<Option<Positions>, Failure> {
        let mut input = AnswerInput {
            execution_id,
            question_id,
            response,
        };
        loop {
            match api
                .call::<AnswerOutput>(OperationName::QuestionAnswer, &input)
                .await
            {
                Ok(output) => return Ok(output.position),
                // The question is closed, and the call's result shows what happened instead.
                Err(failure) if failure.status() == Some(409) => return Ok(None),
                Err(Failure::Rejected(rejection))
                    if input.response.is_some()
                        && matches!(rejection.status, 400 | 403 | 413 | 422) =>
                {
                    self.rejected_answers.add(RejectedAnswer {
                        by: api.principal.clone(),
                        execution: execution_id,
                        reason: rejection.describe(),
                    });
                    input.response = None;
                }
                Err(failure) => return Err(failure),
            }
        }
    }
}

impl RejectedAnswers {
    fn add(&self, answer: RejectedAnswer) {
        let mut entries = self.entries();
        if entries.len() >= REJECTED_MAX {
            entries.pop_front();
        }
        entries.push_back(answer);
    }

    fn entries(&self) -> MutexGuard<'_, VecDeque<RejectedAnswer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
