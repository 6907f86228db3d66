//! Verifies settings as their agent would use them: runs their commands for a prompt and for a call of `pwd`, and
//! checks that the control plane recorded the call.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::Context as _;
use client::{api::Api, failure::Failure, secrets::random_secret};
use contracts::{
    ids::{ExecutionId, PrincipalId, TaskId},
    operations::task::{ChangeOutput, CloseInput, GetOutput, ListOutput, OpenOutput},
    problem::Code,
    registry::OperationName,
};
use serde_json::{Value, json};
use tokio::{
    io::AsyncWriteExt as _,
    process::Command,
    time::{sleep, timeout},
};

use super::formats::{self, Events};
use crate::Program;

/// The hook does not reveal the log position of its events, so the lists get this long to catch up with them.
const LAG_MAX: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A call that the control plane has recorded.
pub struct Verified {
    pub task_id: TaskId,
    /// False if a hold or a policy stopped the call, which also shows that the hook works.
    pub was_allowed: bool,
}

/// Returns the principal that is named after the program, if there is one. A host can find that out only by opening a task.
pub async fn own_principal(program: Program, api: &Api) -> Result<Option<PrincipalId>, Failure> {
    let agent: PrincipalId = program.name().parse().map_err(anyhow::Error::new)?;
    let input = json!({ "agentId": agent, "request": "Prepare an enrollment" });
    match api
        .call::<OpenOutput>(OperationName::TaskOpen, &input)
        .await
    {
        Ok(OpenOutput { task_id, .. }) => {
            api.call::<ChangeOutput>(OperationName::TaskClose, &CloseInput { task_id })
                .await?;
            Ok(Some(agent))
        }
        Err(failure) if failure.has_code(Code::PrincipalNotFound) => Ok(None),
        Err(failure) => Err(failure),
    }
}

pub async fn verify(program: Program, settings: &Value, api: &Api) -> Result<Verified, Failure> {
    let session = random_secret();
    let prompt = format!(
        "Verify the enrollment of {} ({})",
        program.name(),
        session.get(..8).unwrap_or_default()
    );
    let directory = std::env::temp_dir();
    let [on_prompt, before_tool, after_tool] = payloads(program, &session, &prompt, &directory);
    run(settings, on_prompt, &directory).await?;
    let response = run(settings, before_tool, &directory).await?;
    let was_allowed = !response.contains(r#""deny""#) && !response.contains(r#""ask""#);
    if was_allowed {
        run(settings, after_tool, &directory).await?;
    }
    let recorded = timeout(LAG_MAX, recorded_call(api, &prompt)).await;
    let (task_id, call) = recorded.map_err(|_| {
        Failure::Unsuccessful(format!(
            "the control plane did not record the hook's call\n{response}"
        ))
    })??;
    if !was_allowed {
        let input = json!({ "executionId": call, "cancelledBy": api.principal });
        // No approver should have to answer the call. A denied one has already ended.
        match api
            .call::<Value>(OperationName::ExecutionCancel, &input)
            .await
        {
            Err(failure) if !failure.has_code(Code::ExecutionEnded) => return Err(failure),
            Ok(_) | Err(_) => {}
        }
    }
    api.call::<ChangeOutput>(OperationName::TaskClose, &CloseInput { task_id })
        .await?;
    Ok(Verified {
        task_id,
        was_allowed,
    })
}

/// Returns the events of a session in which the agent runs `pwd`.
fn payloads(
    program: Program,
    session: &str,
    prompt: &str,
    directory: &Path,
) -> [(&'static str, Value); 3] {
    let Events {
        prompt: on_prompt,
        before_tool,
        after_tool,
        ..
    } = formats::events(program);
    let input = json!({ "command": "pwd" });
    let output = directory.to_string_lossy();
    let in_session = |event: &'static str, fields: &[&Value]| {
        let common = match program {
            Program::ClaudeCode | Program::Codex | Program::Gemini => {
                json!({ "hook_event_name": event, "session_id": session, "cwd": output })
            }
            Program::Cursor => {
                json!({ "hook_event_name": event, "conversation_id": session, "workspace_roots": [output] })
            }
            Program::Copilot => json!({ "sessionId": session, "cwd": output }),
        };
        let parts = fields.iter().copied().chain([&common]);
        let fields = parts.filter_map(Value::as_object).flatten();
        let fields = fields.map(|(name, value)| (name.clone(), value.clone()));
        (event, Value::Object(fields.collect()))
    };
    let (call, result) = match program {
        Program::ClaudeCode | Program::Codex => (
            json!({ "tool_name": "Bash", "tool_input": input, "tool_use_id": "1" }),
            json!({ "tool_response": output }),
        ),
        Program::Cursor => (
            json!({ "tool_name": "Shell", "tool_input": input, "tool_use_id": "1" }),
            json!({ "tool_output": output }),
        ),
        Program::Gemini => (
            json!({ "tool_name": "run_shell_command", "tool_input": input }),
            json!({ "tool_response": { "llmContent": output } }),
        ),
        Program::Copilot => (
            json!({ "toolName": "bash", "toolArgs": input }),
            json!({ "toolResult": { "resultType": "success", "textResultForLlm": output } }),
        ),
    };
    [
        in_session(on_prompt, &[&json!({ "prompt": prompt })]),
        in_session(before_tool, &[&call]),
        in_session(after_tool, &[&call, &result]),
    ]
}

/// Runs the hook for an event, and returns what it printed.
async fn run(
    settings: &Value,
    (event, payload): (&str, Value),
    directory: &Path,
) -> Result<String, Failure> {
    let command = formats::find_command(settings, event).ok_or_else(|| {
        Failure::Unsuccessful(format!("the settings do not run the hook for `{event}`"))
    })?;
    let mut hook = Command::new("/bin/sh")
        .args(["-c", command])
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot start a shell")?;
    if let Some(mut input) = hook.stdin.take() {
        // A command that exits without reading reports the cause itself.
        let _ = input.write_all(payload.to_string().as_bytes()).await;
    }
    let output = hook.wait_with_output().await.context("the hook failed")?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if !output.status.success() {
        let cause = printed.trim().trim_start_matches("error: ");
        return Err(Failure::Unsuccessful(format!("the hook failed: {cause}")));
    }
    Ok(printed)
}

async fn recorded_call(api: &Api, prompt: &str) -> Result<(TaskId, ExecutionId), Failure> {
    loop {
        let open = json!({ "status": "open" });
        let tasks: ListOutput = api.call(OperationName::TaskList, &open).await?;
        let mut tasks = tasks.items.into_iter();
        if let Some(task) = tasks.find(|it| it.request.as_deref() == Some(prompt)) {
            let input = json!({ "taskId": task.task_id });
            let found: GetOutput = api.call(OperationName::TaskGet, &input).await?;
            if let Some(call) = found.timeline.first() {
                return Ok((task.task_id, call.execution_id));
            }
        }
        sleep(CHECK_INTERVAL).await;
    }
}
