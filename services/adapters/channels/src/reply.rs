//! The action `channel/reply`, which posts to the thread of its execution, or privately to its sender. No input can select
//! another recipient.

use std::{sync::Arc, time::Duration};

use client::failure::Failure as ApiFailure;
use contracts::{
    canonical::Digest, manifest::SkillManifest, operations::execution::GetOutput, problem::Code,
    registry::OperationName,
};
use serde_json::{Value, json};
use worker::{Call, Failure, Response, Unavailable};

use crate::{
    channel::{Channel, PostError, describe, is_personal},
    providers::Reply,
    text,
};

/// The skill's key, and the name of its entry point.
pub const SKILL: &str = contracts::subject::CHANNEL_ENTRY_POINT;

const MANIFEST: &str = include_str!("reply.json");
const ERROR_CODE: &str = "REPLY_FAILED";

/// The longest wait that the executor allows.
const WAIT_MS: u64 = 15 * 60 * 1000;

/// How long the read model may lag behind the executor.
const LAG_MS_MAX: u64 = 60 * 1000;
const LAG_DELAY: Duration = Duration::from_millis(200);

/// The label `open-world` subjects the action to the rules on data flow.
pub fn manifest() -> SkillManifest {
    let Ok(manifest) = serde_json::from_str(MANIFEST) else {
        unreachable!("the embedded manifest is valid")
    };
    manifest
}

pub(crate) async fn serve(mut channels: Vec<Arc<Channel>>, call: Call) -> Response {
    // Asking the wrong channel first would add a denial to the access log.
    channels.sort_by_key(|it| !it.remembers(&call.execution_id));
    let (channel, found) = match find(&channels, &call).await {
        Ok(Some(found)) => found,
        Ok(None) => {
            return postponed(
                "the execution did not come from a running channel",
                LAG_DELAY,
                LAG_MS_MAX,
            );
        }
        Err(failure) => return postponed(&describe(&failure), LAG_DELAY, WAIT_MS),
    };
    let Some(source) = &found.execution.message else {
        return failed(Failure::permanent(
            ERROR_CODE,
            "the execution has no thread",
        ));
    };
    let Some(result) = masked_result(&found, &call) else {
        return postponed("the step's inputs cannot be read", LAG_DELAY, LAG_MS_MAX);
    };
    let address = if is_personal(&found.execution) {
        channel.private_address(source)
    } else {
        Some(source.thread.as_str())
    };
    let Some(address) = address else {
        return failed(Failure::permanent(
            ERROR_CODE,
            "the result is from a personal account, and this channel has no private messages",
        ));
    };
    let text = match channel.with_relative_paths(render(result)).await {
        Ok(text) => text,
        Err(failure) => return postponed(&describe(&failure), LAG_DELAY, WAIT_MS),
    };
    let reply = Reply {
        id: Digest::of(call.idempotency_key.as_bytes()).to_string(),
        text,
        link: None,
        data: json!({ "executionId": call.execution_id, "result": result }),
    };
    let posted = channel.post(address, &reply).await;
    if let Err(error) = &posted {
        channel.warn(&format!("cannot post a result: {error}"));
    }
    match posted {
        Ok(()) => Response::succeeded(json!({})),
        Err(PostError::Postponed { reason, delay }) => postponed(&reason, delay, WAIT_MS),
        Err(error @ PostError::Rejected(_)) => {
            failed(Failure::permanent(ERROR_CODE, error.to_string()))
        }
        Err(error @ PostError::OutcomeUnknown(_)) => {
            failed(Failure::in_doubt(ERROR_CODE, error.to_string()))
        }
    }
}

async fn find<'a>(
    channels: &'a [Arc<Channel>],
    call: &Call,
) -> Result<Option<(&'a Channel, GetOutput)>, ApiFailure> {
    let input = json!({ "executionId": call.execution_id, "includePayloads": true });
    for channel in channels {
        let found: GetOutput = match channel.api.call(OperationName::ExecutionGet, &input).await {
            Err(failure)
                if failure.status() == Some(404) || failure.has_code(Code::Unauthenticated) =>
            {
                continue;
            }
            found => found?,
        };
        if channel.has_submitted(&found.execution) {
            return Ok(Some((channel, found)));
        }
    }
    Ok(None)
}

/// The call's own inputs can contain secrets. Those in the record are masked, but are current only once it has the attempt.
fn masked_result<'a>(found: &'a GetOutput, call: &Call) -> Option<&'a Value> {
    let mut steps = found.execution.steps.iter().flatten();
    let step = steps.find(|it| it.id.as_str() == call.step_id && it.attempts >= call.attempt)?;
    let values = found
        .values
        .iter()
        .flatten()
        .find(|it| it.step_id == step.id)?;
    values.inputs.as_ref()?.get("result")
}

fn postponed(reason: &str, delay: Duration, wait_ms: u64) -> Response {
    let wait = Unavailable {
        retry_after_ms: delay.as_millis().try_into().ok(),
        wait_ms: Some(wait_ms),
    };
    Response::unavailable(Failure::permanent(ERROR_CODE, reason), wait)
}

fn failed(failure: Failure) -> Response {
    worker::Reply::Error(failure).into()
}

/// Formats a result for a person, without the wrappers that HTTP APIs and MCP servers add.
fn render(result: &Value) -> String {
    let is_empty =
        |it: &Value| it.is_null() || matches!(text::of_value(it).trim(), "" | "[]" | "{}");
    if is_empty(result) {
        return "Done.".to_owned();
    }
    let Some(fields) = result.as_object() else {
        return text::of_value(result).trim().to_owned();
    };
    let has_only = |names: &[&str]| fields.keys().all(|it| names.contains(&it.as_str()));
    if has_only(&["status", "headers", "body"]) && fields.get("status").is_some_and(Value::is_u64) {
        return render(fields.get("body").unwrap_or(&Value::Null));
    }
    let wrappers = ["text", "structuredContent", "content", "result"];
    if has_only(&wrappers) && (fields.len() == 1 || !fields.contains_key("result")) {
        let content = wrappers
            .iter()
            .filter_map(|it| fields.get(*it))
            .find(|it| !is_empty(it));
        return render(content.unwrap_or(&Value::Null));
    }
    let lines: Vec<_> = fields
        .iter()
        .map(|(name, it)| format!("{name}: {}", text::of_value(it)))
        .collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_shown_without_its_wrapper() {
        for (result, expected) in [
            (
                json!({ "status": 200, "headers": {}, "body": { "id": "R-1", "paid": 5 } }),
                "id: R-1\npaid: 5",
            ),
            (json!({ "status": 204, "headers": {} }), "Done."),
            (json!({ "text": "Hello\n", "content": [] }), "Hello"),
            (json!({ "status": "open" }), "status: open"),
        ] {
            assert_eq!(render(&result), expected);
        }
    }
}
