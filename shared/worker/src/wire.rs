//! The language-independent worker protocol. A skill call is a request to `cp.skill.<workspace>.<entry point>`. The
//! request and the reply both have a JSON body.

use std::time::Duration;

use async_nats::{HeaderMap, Message};
use bytes::Bytes;
use contracts::{
    canonical::decimal,
    events::executor::{EffectOutcome, Unavailable},
    step_error::StepError,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

pub const IDEMPOTENCY_KEY: &str = "Idempotency-Key";
pub const TRACEPARENT: &str = "traceparent";
pub const TRACESTATE: &str = "tracestate";
/// The header that carries a call's completion token.
pub const TOKEN: &str = "Cp-Token";
/// The header with the comma-separated protocol extensions that the caller supports.
pub const ACCEPTS: &str = "Cp-Accepts";
/// The header that specifies whether the signed manifest declares the action as read-only.
pub const READS_ONLY: &str = "Cp-Reads-Only";

const NATIVE: &str = "native";
const KEEP_INVALID_OUTPUT: &str = "keepInvalidOutput";
const UNAVAILABLE: &str = "unavailable";

/// The protocol extensions that a caller supports.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Accepts {
    /// Support for the optional fields of a [`Response`].
    pub native: bool,
    pub chunks: bool,
    pub questions: bool,
}

impl Accepts {
    pub(crate) fn of(message: &Message) -> Self {
        let listed = header(message, ACCEPTS).unwrap_or_default();
        let has = |name| listed.split(',').any(|item| item.trim() == name);
        Self {
            native: has(NATIVE),
            chunks: has("chunks"),
            questions: has("questions"),
        }
    }
}

pub(crate) fn header<'a>(message: &'a Message, name: &str) -> Option<&'a str> {
    Some(message.headers.as_ref()?.get(name)?.as_str())
}

/// A call to a skill, which represents one attempt of a step.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Call {
    pub workspace: String,
    pub execution_id: String,
    pub run_id: String,
    pub step_id: String,
    /// The key of the skill.
    pub skill: String,
    pub version: String,
    pub action: String,
    /// The attempt number. It starts at 1 and keeps increasing across runs.
    pub attempt: u32,
    /// A key of 64 hexadecimal digits that is the same for every attempt of one effect.
    pub idempotency_key: String,
    /// The time at which the caller stops waiting, in RFC 3339 format. The caller then decides how to proceed, so
    /// the call must not start after it.
    pub deadline: String,
    /// The step's inputs. Here and in outputs, a number with more digits than a `Value` can hold is a tagged
    /// string. [`decimal::digits`] returns its digits.
    pub inputs: Value,
    /// Sent in the `traceparent` header, not in the body.
    #[serde(skip)]
    pub traceparent: Option<String>,
    /// Sent in the `tracestate` header, not in the body.
    #[serde(skip)]
    pub tracestate: Option<String>,
    /// The completion token, sent in the [`TOKEN`] header and not in the body.
    #[serde(skip)]
    pub token: Option<String>,
}

/// A call with the optional metadata from its headers.
#[derive(Debug, Clone, PartialEq)]
pub struct Request {
    pub call: Call,
    /// Whether the signed manifest declares the action as read-only. Earlier releases do not send it.
    pub reads_only: Option<bool>,
}

/// The reason why a request is not a valid call.
#[derive(Debug, thiserror::Error)]
pub enum InvalidCall {
    #[error("invalid skill call: {0}")]
    Body(#[from] serde_json::Error),
    #[error("the idempotency keys in the header and the body differ")]
    KeysDiffer,
    #[error("this worker serves only workspace `{0}`")]
    OtherWorkspace(String),
}

impl Call {
    /// Returns the time until the deadline according to this machine's clock, or `None` if the deadline is invalid.
    #[expect(
        clippy::disallowed_methods,
        reason = "workers make no decisions that are replayed"
    )]
    pub fn time_left(&self) -> Option<Duration> {
        let deadline = OffsetDateTime::parse(&self.deadline, &Rfc3339).ok()?;
        let left = deadline - OffsetDateTime::now_utc();
        Some(left.try_into().unwrap_or_default())
    }

    pub(crate) fn is_overdue(&self) -> bool {
        self.time_left().is_some_and(|left| left.is_zero())
    }

    pub(crate) fn read(message: &Message, workspace: &str) -> Result<Self, InvalidCall> {
        let mut call: Self = serde_json::from_slice(&decimal::tag(&message.payload))?;
        let header = |name| header(message, name).map(str::to_owned);
        if header(IDEMPOTENCY_KEY).is_some_and(|key| key != call.idempotency_key) {
            return Err(InvalidCall::KeysDiffer);
        }
        if call.workspace != workspace {
            return Err(InvalidCall::OtherWorkspace(workspace.to_owned()));
        }
        call.traceparent = header(TRACEPARENT);
        call.tracestate = header(TRACESTATE);
        call.token = header(TOKEN);
        Ok(call)
    }

    /// Returns the headers that a caller sends with the call.
    pub fn headers(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(IDEMPOTENCY_KEY, self.idempotency_key.as_str());
        headers.insert(ACCEPTS, NATIVE);
        headers.insert("Cp-Attempt", self.attempt.to_string());
        headers.insert("Cp-Execution", self.execution_id.as_str());
        headers.insert("Cp-Step", self.step_id.as_str());
        if let Some(traceparent) = &self.traceparent {
            headers.insert(TRACEPARENT, traceparent.as_str());
        }
        if let Some(tracestate) = &self.tracestate {
            headers.insert(TRACESTATE, tracestate.as_str());
        }
        if let Some(token) = &self.token {
            headers.insert(TOKEN, token.as_str());
        }
        headers
    }
}

/// A worker's reply: a JSON object with exactly one of these fields.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Reply {
    /// The effect succeeded.
    Output(Value),
    /// The effect did not happen.
    Error(Failure),
    /// Another call with this key is still running. The value is always true.
    InProgress(bool),
    /// The call will be completed later, using its token.
    Accepted(Value),
}

/// A reply with its optional fields. They apply to outputs and errors, and are omitted for a caller that
/// does not support them.
#[derive(Debug, Clone, PartialEq)]
pub struct Response {
    pub reply: Reply,
    /// The tool's result in its own protocol. It is stored and returned, and never interpreted.
    pub native: Option<Value>,
    /// True if the step completes even when the output does not match the action's output schema.
    pub keep_invalid_output: bool,
    /// Set together with an error if the call did not reach the tool. The control plane then waits and retries.
    pub unavailable: Option<Unavailable>,
}

impl From<Reply> for Response {
    fn from(reply: Reply) -> Self {
        Self {
            reply,
            native: None,
            keep_invalid_output: false,
            unavailable: None,
        }
    }
}

impl Response {
    /// Creates a success response that completes the step even if the output does not match its schema. Mismatches
    /// are recorded.
    pub const fn succeeded(output: Value) -> Self {
        Self {
            reply: Reply::Output(output),
            native: None,
            keep_invalid_output: true,
            unavailable: None,
        }
    }

    /// Creates a response for a call that the tool cannot accept yet. The control plane retries the call, and
    /// records `failure` only if the tool is still unavailable after `wait`.
    pub const fn unavailable(failure: Failure, wait: Unavailable) -> Self {
        Self {
            reply: Reply::Error(failure),
            native: None,
            keep_invalid_output: false,
            unavailable: Some(wait),
        }
    }

    #[must_use]
    pub fn with_native(self, native: Value) -> Self {
        Self {
            native: Some(native),
            ..self
        }
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidReply> {
        let mut fields: Map<String, Value> = serde_json::from_slice(&decimal::tag(bytes))?;
        let native = fields.remove(NATIVE);
        let keep_invalid_output = fields.remove(KEEP_INVALID_OUTPUT) == Some(Value::Bool(true));
        let unavailable = fields
            .remove(UNAVAILABLE)
            .map(serde_json::from_value)
            .transpose()?;
        let reply = serde_json::from_value(Value::Object(fields))?;
        if reply == Reply::InProgress(false) {
            return Err(InvalidReply::NotInProgress);
        }
        Ok(Self {
            reply,
            native,
            keep_invalid_output,
            unavailable,
        })
    }

    pub fn encode(&self) -> serde_json::Result<Bytes> {
        #[derive(Serialize)]
        #[serde(rename_all = "camelCase")]
        struct Body<'a> {
            #[serde(flatten)]
            reply: &'a Reply,
            #[serde(skip_serializing_if = "Option::is_none")]
            native: Option<&'a Value>,
            #[serde(skip_serializing_if = "is_false")]
            keep_invalid_output: bool,
            #[serde(skip_serializing_if = "Option::is_none")]
            unavailable: Option<Unavailable>,
        }
        let is_output = matches!(self.reply, Reply::Output(_));
        let is_error = matches!(self.reply, Reply::Error(_));
        let body = Body {
            reply: &self.reply,
            native: if is_output || is_error {
                self.native.as_ref()
            } else {
                None
            },
            keep_invalid_output: self.keep_invalid_output && is_output,
            unavailable: if is_error { self.unavailable } else { None },
        };
        serde_json::to_vec(&body).map(|json| decimal::untag_bytes(json).into())
    }
}

/// The failure of an effect that did not happen or whose outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// A stable code, such as `CARD_DECLINED`.
    pub code: String,
    pub message: String,
    /// True if the same call may succeed later.
    pub retryable: bool,
    /// True if the worker cannot determine whether the effect happened. The call is then retried under the same
    /// rules as a call without a reply.
    #[serde(default, skip_serializing_if = "is_false")]
    pub may_have_been_done: bool,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
const fn is_false(value: &bool) -> bool {
    !*value
}

/// A reply from which the outcome of the effect cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum InvalidReply {
    #[error("invalid reply to a skill call")]
    Body(#[from] serde_json::Error),
    #[error("`inProgress` must be true or absent")]
    NotInProgress,
}

impl From<Result<Value, Failure>> for Reply {
    fn from(result: Result<Value, Failure>) -> Self {
        match result {
            Ok(output) => Self::Output(output),
            Err(failure) => Self::Error(failure),
        }
    }
}

impl Reply {
    /// Creates a reply that accepts the call. Its result will be reported with its token within the given time.
    pub fn accepted(within: Duration) -> Self {
        let within = u64::try_from(within.as_millis()).unwrap_or(u64::MAX);
        Self::Accepted(json!({ "expiresAfterMs": within }))
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidReply> {
        Response::decode(bytes).map(|response| response.reply)
    }

    pub fn encode(&self) -> serde_json::Result<Bytes> {
        serde_json::to_vec(self).map(|json| decimal::untag_bytes(json).into())
    }
}

impl Failure {
    /// Creates a failure with one of the control plane's codes, and with the properties of that code.
    pub fn of(error: StepError, message: impl Into<String>) -> Self {
        Self {
            code: error.as_str().to_owned(),
            message: message.into(),
            retryable: error.is_retryable(),
            may_have_been_done: error.outcome() == EffectOutcome::Unknown,
        }
    }

    /// Creates a failure that would recur if the call were retried.
    pub fn permanent(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            message: message.into(),
            retryable: false,
            may_have_been_done: false,
        }
    }

    /// Creates a failure after which a retry may succeed.
    pub fn transient(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            retryable: true,
            ..Self::permanent(code, message)
        }
    }

    /// Creates a failure with an unknown outcome.
    pub fn in_doubt(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            may_have_been_done: true,
            ..Self::transient(code, message)
        }
    }
}
