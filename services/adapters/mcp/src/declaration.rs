//! The built-in tool with which an agent declares the steps of its task. Only a task token has it.

use client::{api::Api, failure::Failure};
use contracts::{
    operations::task::{ChangeOutput, DECLARED_MAX, DeclareInput},
    registry::OperationName,
    task::DeclaredStep,
};
use rmcp::{
    ErrorData,
    model::{CallToolResult, ContentBlock, Tool, ToolAnnotations},
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::{catalogue, plans, result, view::View};

pub const TOOL: &str = "declare_steps";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Arguments {
    steps: Vec<Step>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    tool: String,
    times: Option<u32>,
}

pub fn tool() -> Tool {
    let step = json!({
        "type": "object",
        "properties": {
            "tool": { "type": "string", "description": "The name of a tool that changes something." },
            "times": { "type": ["integer", "null"], "description": "How often you will call it. Defaults to 1." },
        },
        "required": ["tool"],
    });
    let steps = json!({ "steps": { "type": "array", "items": step } });
    let description = "Call this once, before any other tool. List the tools that change something and that the \
                       user's request needs. Calls that you did not declare may need a person's approval. Tools \
                       that only read need no declaration.";
    Tool::new(TOOL, description, plans::schema(&steps, &["steps"])).with_annotations(
        ToolAnnotations::new()
            .read_only(false)
            .destructive(false)
            .idempotent(true),
    )
}

/// Declares the steps. A rejection is an error result, which a model can read.
pub async fn call(
    api: &Api,
    view: &View,
    arguments: Map<String, Value>,
) -> Result<CallToolResult, ErrorData> {
    let declared = match serde_json::from_value(Value::Object(arguments)) {
        Ok(Arguments { steps }) if steps.len() <= DECLARED_MAX => steps,
        Ok(_) => {
            return Ok(result::error(format!(
                "declare at most {DECLARED_MAX} steps: use `times` for repeated calls"
            )));
        }
        Err(error) => return Ok(result::error(format!("invalid arguments: {error}"))),
    };
    let mut steps = Vec::new();
    for Step { tool, times } in declared {
        let Some(action) = catalogue::find(api, view, &tool).await? else {
            let advice = catalogue::unknown_tool_advice(api, view, &tool).await;
            return Ok(result::error(format!("unknown tool `{tool}`: {advice}")));
        };
        steps.push(DeclaredStep {
            uses: action.uses,
            times,
            with: None,
        });
    }
    let input = DeclareInput {
        steps,
        task_id: None,
    };
    match api
        .call::<ChangeOutput>(OperationName::TaskDeclare, &input)
        .await
    {
        Ok(_) => Ok(CallToolResult::success(vec![ContentBlock::text(
            "The steps are declared. Continue with the task.",
        )])),
        Err(Failure::Rejected(rejection)) => Ok(result::error(rejection.detail)),
        Err(failure) => Err(catalogue::protocol_error(&failure)),
    }
}
