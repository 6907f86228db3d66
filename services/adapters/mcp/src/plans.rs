//! The built-in tools: submit a plan, preview its verdict, get an execution's result, and cancel an execution.
//!
//! Their schemas are compatible with strict function calling, which does not allow open objects and sends `null`
//! for optional fields.

use std::{sync::Arc, time::Duration};

use contracts::{
    events::intake::CallerState, ids::ExecutionId, operations::intent::Join, plan::Mode,
};
use rmcp::{
    ErrorData,
    model::{CallToolResponse, CreateTaskResult, ErrorCode, Tool, ToolAnnotations},
};
use serde_json::{Map, Value, json};

use crate::{
    call::{Deduplication, Intent, Outcome, Request, WaitPolicy},
    call_id::{CALL_ID, idempotency_key, take_call_id},
    catalogue, requests,
    result::{self, Response},
    view::View,
};

const SUBMIT: &str = "submit_plan";
const PREVIEW: &str = "preview_plan";
const GET: &str = "get_execution";
const WAIT: &str = "wait_for_result";
const CANCEL: &str = "cancel_execution";

/// The longest wait that a model may request. Most clients time out after a minute.
const WAIT_S_MAX: u64 = 50;

const PLAN_FORMAT: &str = "The plan as JSON: {\"steps\": [{\"id\": \"order\", \"uses\": \"<tool name>\", \
    \"with\": {<arguments>}}, ...]}. In `with`, {\"$from\": \"/steps/<id>/output/<pointer>\"} stands for a \
    part of an earlier output, and {\"$literal\": ...} for data whose field names begin with `$`. Optional \
    fields of a step: `needs` (ids of steps that must complete first), `when` (a CEL condition such as \
    `steps.order.output.amount > 100`), `forEach` (a list; {\"$item\": \"/<pointer>\"} reads the item), \
    `maxItems` (lets `forEach` be a `$from` reference; one approval covers the list), `onFailure` (`continue`; a \
    condition can then read `steps.<id>.status`), `after` (like `needs`, but also after a skip or failure), `poll` \
    (`until`, such as `output.ready`, `intervalMs` and `maxPolls`) and \
    `compensate` (`uses` and `with` of a step that reverses it if the plan fails). Independent steps run \
    in parallel.";

type Arguments = Map<String, Value>;

pub fn tools() -> [Tool; 5] {
    let plan = || {
        // Declare the plan as a JSON string, because strict mode cannot describe an object with arbitrary fields.
        // An object is accepted too.
        let plan = json!({ "type": "string", "description": PLAN_FORMAT });
        let text = json!({ "type": "string", "description": "The goal, in plain language. Approvers read this." });
        schema(&json!({ "text": text, "plan": plan }), &["text", "plan"])
    };
    let id = json!({ "type": "string", "description": "The execution id of a pending call." });
    let seconds = json!({
        "type": ["integer", "null"],
        "description": "How long to wait, up to 50. Omit it unless you know the client's timeout.",
    });
    let reads = || ToolAnnotations::new().read_only(true);
    [
        Tool::new(
            SUBMIT,
            "Run several tool calls as one plan, so that policy and approvers evaluate them together. An \
             invalid plan is rejected with all its errors.",
            plan(),
        )
        .with_annotations(ToolAnnotations::new().read_only(false)),
        Tool::new(
            PREVIEW,
            "Return the policy verdict for a plan without running it: allowed, requires approval, or \
             blocked. The preview counts the steps together against budgets, except for steps that follow a \
             condition or a wait.",
            plan(),
        )
        .with_annotations(reads()),
        Tool::new(
            GET,
            "Return the status of an execution, its outputs so far, and what it is waiting for.",
            schema(&json!({ "executionId": id }), &["executionId"]),
        )
        .with_annotations(reads()),
        Tool::new(
            WAIT,
            "Wait a few seconds for a pending call, and return its result if it has finished. This never \
             runs the call again.",
            schema(
                &json!({ "executionId": id, "waitSeconds": seconds }),
                &["executionId"],
            ),
        )
        .with_annotations(reads()),
        Tool::new(
            CANCEL,
            "Cancel one of your pending calls or plans. For a call with an unknown outcome, this lets an \
             identical call run again: use it only if the tool has stopped and nothing happened.",
            schema(&json!({ "executionId": id }), &["executionId"]),
        )
        .with_annotations(ToolAnnotations::new().read_only(false).destructive(false)),
    ]
}

pub fn schema(properties: &Value, required: &[&str]) -> Arc<Arguments> {
    let schema = json!({ "type": "object", "properties": properties, "required": required });
    Arc::new(schema.as_object().cloned().unwrap_or_default())
}

/// The view of one skill has only the tools that a pending call needs.
pub fn is_built_in(view: &View, name: &str) -> bool {
    [WAIT, CANCEL].contains(&name)
        || (view.skill.is_none() && [SUBMIT, PREVIEW, GET].contains(&name))
}

/// Calls a built-in tool. Invalid arguments produce an error result, which a model can read and correct.
pub async fn call(
    request: Request,
    name: &str,
    arguments: Arguments,
) -> Result<CallToolResponse, ErrorData> {
    let response = match name {
        SUBMIT => submit(&request, arguments, None).await,
        PREVIEW => submit(&request, arguments, Some(Mode::Observe)).await,
        GET => get(&request, &arguments).await,
        CANCEL => {
            cancel(
                &Request {
                    questions: None,
                    ..request
                },
                &arguments,
            )
            .await
        }
        _ => wait(request, &arguments).await,
    };
    response.or_else(|error| {
        if error.code == ErrorCode::INVALID_PARAMS {
            Ok(result::error(error.message).into())
        } else {
            Err(error)
        }
    })
}

/// Builds the response to a tool call that submitted an intent.
pub fn respond(
    request: &Request,
    outcome: Outcome,
    has_output_schema: bool,
) -> Result<CallToolResponse, ErrorData> {
    let (output, replay) = match outcome {
        Outcome::Rejected(reason) => return Ok(result::error(reason).into()),
        Outcome::Execution { output, replay } => (output, replay),
    };
    if let Some(questions) = request.input_required(&output) {
        return Ok(questions.into());
    }
    // A client polls a task without telling the model, so nobody would see the link to connect an account.
    if !output.execution.status.is_terminal()
        && request.supports_tasks()
        && !result::awaits_connection(&output)
    {
        let task = CreateTaskResult::new(Response::by_id(&output, &request.console_url).task());
        return Ok(CallToolResponse::Task(task));
    }
    let response = Response {
        output: &output,
        console_url: &request.console_url,
        replay,
        has_output_schema,
    };
    request.tool_result(&response).map(Into::into)
}

async fn submit(
    request: &Request,
    mut arguments: Arguments,
    mode: Option<Mode>,
) -> Result<CallToolResponse, ErrorData> {
    // An ignored argument such as `dryRun` would turn an intended preview into real effects.
    let is_unknown = |(name, value): &(&String, &Value)| {
        !value.is_null() && !["text", "plan", CALL_ID].contains(&name.as_str())
    };
    if mode.is_none()
        && let Some((name, _)) = arguments.iter().find(is_unknown)
    {
        return Err(invalid_params(format!(
            "unknown argument `{name}`: use only `text`, `plan` and `{CALL_ID}`. To evaluate a plan without running \
             it, call `preview_plan`. Nothing was executed"
        )));
    }
    let dedup = match take_call_id(&mut arguments) {
        _ if mode.is_some() => Deduplication::Disabled,
        Some(id) => {
            let mut keyed = arguments.clone();
            keyed.insert(CALL_ID.to_owned(), id);
            Deduplication::Keyed(idempotency_key("mcp-plan", &Value::Object(keyed))?)
        }
        None => Deduplication::Join(Join::Always),
    };
    let text = string(&arguments, "text")?.to_owned();
    let mut draft = match arguments.remove("plan") {
        Some(Value::String(json)) => contracts::canonical::parsing::Reader::LARGE_INPUT
            .value(json.as_bytes())
            .map_err(|error| invalid_params(format!("`plan` is not valid JSON: {error}")))?,
        Some(plan) => plan,
        None => return Err(invalid_params("`plan` is required".to_owned())),
    };
    resolve_tool_names(request, &mut draft).await?;
    let intent = Intent {
        text,
        draft,
        mode,
        deduplication: dedup,
        wait_policy: WaitPolicy::Plan,
    };
    respond(request, request.submit(intent).await?, false)
}

/// Replaces the tool names in a draft with action references.
async fn resolve_tool_names(request: &Request, draft: &mut Value) -> Result<(), ErrorData> {
    /// The maximum number of steps to resolve. The compiler rejects longer plans anyway.
    const STEPS_MAX: usize = 256;
    let steps = draft.get_mut("steps").and_then(Value::as_array_mut);
    for step in steps.into_iter().flatten().take(STEPS_MAX) {
        for pointer in ["/uses", "/compensate/uses"] {
            if let Some(Value::String(uses)) = step.pointer_mut(pointer)
                && !uses.contains('/')
            {
                let Some(action) = catalogue::find(&request.api, &request.view, uses).await? else {
                    let advice =
                        catalogue::unknown_tool_advice(&request.api, &request.view, uses).await;
                    return Err(invalid_params(format!(
                        "unknown tool `{uses}` in `uses`: {advice}"
                    )));
                };
                *uses = action.uses;
            }
        }
    }
    Ok(())
}

async fn get(request: &Request, arguments: &Arguments) -> Result<CallToolResponse, ErrorData> {
    let output = request.get(execution_id(arguments)?, None).await?;
    request.record_collection(&output).await;
    Ok(Response::by_id(&output, &request.console_url)
        .status_result()
        .into())
}

async fn cancel(request: &Request, arguments: &Arguments) -> Result<CallToolResponse, ErrorData> {
    let id = execution_id(arguments)?;
    let mut output = request.get(id, None).await?;
    if !request.is_requester(&output) {
        return Err(invalid_params(format!(
            "execution {id} belongs to another identity"
        )));
    }
    if output.execution.status.is_terminal() && result::is_outcome_unknown(&output) {
        if result::is_partial(&output) {
            let message = "this plan has completed steps, which an identical plan would repeat: submit only the \
                           missing steps";
            return Err(invalid_params(message.to_owned()));
        }
        requests::report(&request.api, id, CallerState::Collected, None).await;
        let response = Response::by_id(&output, &request.console_url);
        return Ok(response.acknowledgment().into());
    }
    if !output.execution.status.is_terminal() {
        let reason = "the agent cancelled its call".to_owned();
        match requests::cancel(&request.api, id, reason).await {
            Err(failure) if !requests::is_already_finished(&failure) => {
                return Err(invalid_params(failure.to_string()));
            }
            Ok(()) | Err(_) => output = request.wait_for(id, WaitPolicy::Brief, false).await?,
        }
    }
    // The tool may have run before the cancellation took effect. In that case, return its actual result.
    request.record_collection(&output).await;
    Response::by_id(&output, &request.console_url)
        .cancel_result()
        .map(Into::into)
}

async fn wait(mut request: Request, arguments: &Arguments) -> Result<CallToolResponse, ErrorData> {
    let id = execution_id(arguments)?;
    if let Some(seconds) = arguments.get("waitSeconds").and_then(Value::as_u64) {
        request.wait = Duration::from_secs(seconds.min(WAIT_S_MAX));
    }
    // Fetch first, so that an unknown ID is reported immediately.
    let mut output = request.get(id, None).await?;
    if !output.execution.status.is_terminal() {
        output = request.wait_for(id, WaitPolicy::Brief, false).await?;
    }
    if let Some(questions) = request.input_required(&output) {
        return Ok(questions.into());
    }
    request.record_collection(&output).await;
    request
        .tool_result(&Response::by_id(&output, &request.console_url))
        .map(Into::into)
}

fn execution_id(arguments: &Arguments) -> Result<ExecutionId, ErrorData> {
    parse_execution_id(string(arguments, "executionId")?)
}

pub fn parse_execution_id(id: &str) -> Result<ExecutionId, ErrorData> {
    let message =
        || format!("invalid execution id `{id}`: use the id that the pending call returned");
    id.parse().map_err(|_| invalid_params(message()))
}

fn string<'a>(arguments: &'a Arguments, name: &str) -> Result<&'a str, ErrorData> {
    let string = arguments.get(name).and_then(Value::as_str);
    string.ok_or_else(|| invalid_params(format!("`{name}` is required and must be a string")))
}

fn invalid_params(message: String) -> ErrorData {
    ErrorData::invalid_params(message, None)
}
