//! A running tool's request for input from its requester. Requests and responses have the format of MCP.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{ids::QuestionId, time::Timestamp};

/// The maximum size of a request or a response as JSON, so that each fits in one message.
pub const BYTES_MAX: usize = 512 * 1024;

/// The maximum number of questions in one attempt, which stops a tool that repeats its question forever.
pub const QUESTIONS_MAX: u32 = 32;

/// A question expires this long before its step times out, so that the tool can still end the call.
pub const EXPIRY_MARGIN_MS: u64 = 2000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum QuestionKind {
    /// A question for the user.
    Elicitation,
    /// A prompt for the requester's model.
    Sampling,
}

/// A question in a worker's reply.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WorkerQuestion {
    pub id: QuestionId,
    pub kind: QuestionKind,
    pub request: Value,
}

/// An executor's request on the subject of a question.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FollowUp {
    /// Requests the call's next reply.
    Resume {},
    /// Delivers the response, or reports that there will be none. The reply is empty.
    Answer(Option<Value>),
}

/// A tool's question, and its answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ToolQuestion {
    pub question_id: QuestionId,
    pub kind: QuestionKind,
    /// The parameters of `elicitation/create` or `sampling/createMessage`.
    pub request: Value,
    pub asked_at: Timestamp,
    pub expires_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_at: Option<Timestamp>,
    /// Omitted if the requester has not answered, or could not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<Value>,
}
