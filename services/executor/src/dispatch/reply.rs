//! Parses a worker's reply.

use compiler::binding::json_size;
use contracts::{
    canonical::{decimal, parsing::Reader},
    events::executor::{EffectOutcome, Unavailable},
    question::{self, WorkerQuestion},
    size::RESULT_BYTES_MAX,
    step_error::StepError,
    truncate,
};
use domain::execution::attempt_outcome::{
    ACCEPTED_MS_DEFAULT, CODE_CHARS_MAX, Failure, MESSAGE_CHARS_MAX, WorkerSuccess,
    worker_error_code,
};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value;

use super::{CallSuccess, ReplyStatus};

/// A reply without its optional fields. It must contain exactly one of these fields.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
enum WorkerReply {
    Output(Value),
    Error(WorkerError),
    InProgress(IgnoredAny),
    Accepted(Accepted),
}

/// A reply that accepts the call for asynchronous completion. The holder of the completion token reports the result
/// later.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Accepted {
    #[serde(default)]
    expires_after_ms: Option<u64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WorkerError {
    code: String,
    #[serde(default)]
    message: Option<String>,
    #[serde(default)]
    retryable: bool,
    #[serde(default)]
    may_have_been_done: bool,
}

pub(super) enum Parsed {
    Status(ReplyStatus),
    Question(WorkerQuestion),
}

pub(super) fn parse_reply(payload: &[u8]) -> Result<Parsed, Failure> {
    if payload.len() > RESULT_BYTES_MAX {
        return Err(Failure::result_too_large(payload.len()));
    }
    let reply = Reader::WORKER_REPLY
        .value(payload)
        .map_err(|error| invalid(&error.to_string()))?;
    let Some(question) = reply.get("question") else {
        return parse_status(reply).map(Parsed::Status);
    };
    let question = WorkerQuestion::deserialize(question)
        .map_err(|error| invalid(&format!("invalid `question`: {error}")))?;
    if json_size(&question.request) > question::BYTES_MAX {
        return Err(invalid(&format!(
            "the question exceeds {} bytes",
            question::BYTES_MAX
        )));
    }
    Ok(Parsed::Question(question))
}

fn parse_status(mut reply: Value) -> Result<ReplyStatus, Failure> {
    let mut take = |name| {
        reply
            .as_object_mut()?
            .remove(name)
            .filter(|it| !it.is_null())
    };
    let native = take("native");
    let unavailable = take("unavailable").map(serde_json::from_value).transpose();
    let unavailable =
        unavailable.map_err(|error| invalid(&format!("invalid `unavailable`: {error}")))?;
    let keep_invalid_output = match take("keepInvalidOutput") {
        None => false,
        Some(Value::Bool(keep)) => keep,
        Some(_) => return Err(invalid("`keepInvalidOutput` must be `true` or `false`")),
    };
    match serde_json::from_value(reply) {
        Ok(WorkerReply::Output(output)) => Ok(ReplyStatus::Succeeded(CallSuccess::Returned(
            WorkerSuccess {
                output,
                native,
                keep_invalid_output,
            },
        ))),
        Ok(WorkerReply::Error(error)) => Err(failure(error, native, unavailable)),
        Ok(WorkerReply::InProgress(_)) => Ok(ReplyStatus::InProgress),
        Ok(WorkerReply::Accepted(accepted)) => Ok(ReplyStatus::Succeeded(CallSuccess::Deferred {
            within_ms: accepted.expires_after_ms.unwrap_or(ACCEPTED_MS_DEFAULT),
        })),
        Err(error) => Err(invalid(&format!(
            "the reply must contain exactly one of `output`, `error`, `inProgress` and `accepted`: {error}"
        ))),
    }
}

fn failure(error: WorkerError, native: Option<Value>, unavailable: Option<Unavailable>) -> Failure {
    // Check the size again, because a number can take more bytes in the stored event than it did in the reply.
    let bytes = native.as_ref().map_or(0, json_size);
    if bytes > RESULT_BYTES_MAX {
        return Failure::result_too_large(bytes);
    }
    if (error.message.iter().chain([&error.code])).any(|text| decimal::digits(text).is_some()) {
        return invalid("the `code` and `message` of an error must be strings");
    }
    // A tool that may have done the work was not unavailable.
    let unavailable = if error.may_have_been_done {
        None
    } else {
        unavailable
    };
    Failure {
        code: truncate::chars(worker_error_code(&error.code), CODE_CHARS_MAX),
        message: error
            .message
            .map(|text| truncate::chars(&text, MESSAGE_CHARS_MAX)),
        retryable: error.retryable,
        // A worker error means that the effect did not happen, unless the worker reports that the outcome is
        // unknown.
        outcome: if error.may_have_been_done {
            EffectOutcome::Unknown
        } else {
            EffectOutcome::NotDone
        },
        unsent: unavailable.is_some(),
        unavailable,
        native,
    }
}

pub(super) fn invalid(message: &str) -> Failure {
    Failure::of(StepError::InvalidReply, message)
}
