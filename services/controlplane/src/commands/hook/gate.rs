//! Handles one hook event: opens the session's task, authorizes a call, or reports its result.

use std::{path::PathBuf, sync::OnceLock, time::Duration};

use client::{api::Api, failure::Failure, secrets::random_secret};
use contracts::{
    events::intake::ReportedOutcome,
    facts::value_digest,
    ids::WorkspaceId,
    operations::{
        bounds::TEXT_BYTES_MAX,
        call::{
            AuthorizeInput, AuthorizeOutput, CallDecision, ReportInput, ReportOutput, WAIT_MS_MAX,
        },
        task::{ChangeOutput, ContinueInput, OpenInput, OpenOutput},
    },
    registry::OperationName,
    step_error::StepError,
    task::LIFETIME_MS_MAX,
    truncate,
};
use serde_json::{Value, json};
use terminal::session::GlobalArgs;
use tokio::time::Instant;

use super::{
    Options, Program,
    event::{Event, Kind},
    install::{POLICY, SKILL},
    session::{Message, RunningCall, SessionFiles, SessionTask},
    tools,
};

/// The size of the part of a result that is stored. Tasks trace values only to this part.
const RESULT_BYTES_MAX: usize = 256 * 1024;

/// How the error of a shell command that ran to its end begins in Claude Code.
const EXIT_CODE_PREFIXES: [&str; 2] = ["Exit code ", "Command exited with non-zero status code "];

const TASK_ENDED: &str = "The call was not run: this session's task was closed or has expired, or its credential was \
                          revoked. Ask the user to start a new session.";

/// The reason for a denial, or `None` if the agent may continue.
type Denial = Option<String>;

pub struct Gate<'a> {
    program: Program,
    options: &'a Options,
    event: &'a Event,
    global: &'a GlobalArgs,
    /// Created on first use. `up` removes its context while it is stopped, and results must be stored even then.
    host: OnceLock<Api>,
    files: SessionFiles,
    project: PathBuf,
}

impl<'a> Gate<'a> {
    pub fn new(
        program: Program,
        options: &'a Options,
        global: &'a GlobalArgs,
        event: &'a Event,
    ) -> Result<Self, Failure> {
        let workspace = global
            .selected_workspace()
            .map(WorkspaceId::as_str)
            .unwrap_or_default();
        let plane = format!("{}\n{workspace}", global.context_file().display());
        let identity = [plane.as_str(), options.agent.as_str(), &event.session_id];
        let files = SessionFiles::new(&global.context_store()?.hook_sessions(), identity);
        Ok(Self {
            program,
            options,
            event,
            global,
            host: OnceLock::new(),
            project: files.project(&event.cwd)?,
            files,
        })
    }

    fn host(&self) -> Result<&Api, Failure> {
        if let Some(host) = self.host.get() {
            return Ok(host);
        }
        let host = self.global.session(local::up::identities::AGENT_HOST)?.api;
        Ok(self.host.get_or_init(|| host))
    }

    pub async fn handle(&self) -> Result<Denial, Failure> {
        match &self.event.kind {
            Kind::UserPromptSubmit {
                prompt,
                source,
                agent_id,
            } => {
                let is_from_user =
                    agent_id.is_none() && matches!(source.as_deref(), None | Some("user" | "sdk"));
                if is_from_user {
                    let request = whole_words(prompt, TEXT_BYTES_MAX).to_owned();
                    self.files.store(&Message::Request(request))?;
                }
                self.send_stored().await?;
            }
            Kind::PreToolUse {
                tool_use_id,
                tool_name,
                tool_input,
            } => {
                self.send_stored().await?;
                let task = self.task("").await?;
                return match self
                    .authorize(&task, tool_use_id, tool_name, tool_input)
                    .await
                {
                    // A new task would forget what the model has read.
                    Err(failure) if failure.status() == Some(401) => {
                        Ok(Some(TASK_ENDED.to_owned()))
                    }
                    result => result,
                };
            }
            Kind::PostToolUse {
                tool_use_id,
                tool_response,
            } => {
                self.report(tool_use_id, Ok(shorten(tool_response))).await?;
            }
            Kind::PostToolUseFailure {
                tool_use_id,
                tool_name,
                error,
                is_interrupt,
            } => {
                let has_exited = tool_name == "Bash"
                    && !is_interrupt
                    && EXIT_CODE_PREFIXES.iter().any(|it| error.starts_with(it));
                let result = if has_exited {
                    Ok(shorten(&json!(error)))
                } else {
                    Err((StepError::ToolFailed.as_str(), error.as_str(), true))
                };
                self.report(tool_use_id, result).await?;
            }
        }
        Ok(None)
    }

    /// Sends the stored prompts and reports in order. Drops those that the control plane will never accept, such as a
    /// prompt for a task that is full or has ended.
    async fn send_stored(&self) -> Result<(), Failure> {
        for (file, message) in self.files.stored() {
            let has_task = self.files.task()?.is_some();
            match self.send(message).await {
                // The first prompt opens the task, so its failure must be reported.
                Err(failure)
                    if !has_task || failure.status().is_none_or(|it| it == 429 || it >= 500) =>
                {
                    return Err(failure);
                }
                Err(failure) => self
                    .global
                    .screen()
                    .with_notes_to_stderr()
                    .note("not recorded", &failure.to_string()),
                Ok(()) => {}
            }
            file.remove();
        }
        Ok(())
    }

    async fn send(&self, message: Message) -> Result<(), Failure> {
        match (message, self.files.task()?) {
            (Message::Request(request), None) => self.task(&request).await.map(drop),
            (Message::Request(request), Some(task)) => {
                let input = ContinueInput {
                    task_id: task.id,
                    request,
                };
                self.host()?
                    .call::<ChangeOutput>(OperationName::TaskContinue, &input)
                    .await
                    .map(drop)
            }
            (Message::Report(report), Some(task)) => self
                .api(&task)?
                .call::<ReportOutput>(OperationName::CallReport, &report)
                .await
                .map(drop),
            (Message::Report(_), None) => Ok(()),
        }
    }

    /// Returns the session's task, and opens it if there is none. A session has one task, because the model remembers
    /// what it read for earlier prompts.
    async fn task(&self, request: &str) -> Result<SessionTask, Failure> {
        if let Some(task) = self.files.task()? {
            return Ok(task);
        }
        let input = OpenInput {
            agent_id: self.options.agent.clone(),
            request: request.to_owned(),
            end_user: None,
            steps: None,
            lifetime_ms: Some(LIFETIME_MS_MAX),
        };
        let opened: OpenOutput = self.host()?.call(OperationName::TaskOpen, &input).await?;
        Ok(self.files.save_task(SessionTask {
            id: opened.task_id,
            token: opened.token,
        })?)
    }

    fn api(&self, task: &SessionTask) -> Result<Api, Failure> {
        Ok(self
            .host()?
            .in_task(self.options.agent.clone(), &task.token))
    }

    async fn authorize(
        &self,
        task: &SessionTask,
        id: &str,
        tool: &str,
        tool_input: &Value,
    ) -> Result<Denial, Failure> {
        let directories = tools::Directories {
            project: &self.project,
            current: &self.event.cwd,
        };
        let (action, mut inputs) = tools::to_action(self.program, tool, tool_input, &directories);
        let context = tools::real_path(&self.global.context_file());
        tools::mark_credentials(&mut inputs, &context, &self.project);
        let digest = value_digest(&inputs);
        if tool == "apply_patch" && self.files.take_handover(digest, id) {
            return Ok(None);
        }
        let mut input = AuthorizeInput {
            skill_key: SKILL.parse().map_err(anyhow::Error::new)?,
            action: action.parse().map_err(anyhow::Error::new)?,
            inputs: inputs.as_object().cloned().unwrap_or_default(),
            token: random_secret(),
            execution_id: None,
            wait_ms: None,
            // Agents repeat commands all the time, and do not report the calls that their user declines.
            repeat: Some(true),
            proposal: None,
            // Without this file, the default policy would allow every read.
            policy_file: Some(POLICY.0.to_owned()),
        };
        let api = self.api(task)?;
        let until = Instant::now() + Duration::from_secs(self.options.wait);
        let output = loop {
            let left = until.saturating_duration_since(Instant::now()).as_millis();
            input.wait_ms = Some(u64::try_from(left).unwrap_or(u64::MAX).min(WAIT_MS_MAX));
            let output: AuthorizeOutput = api.call(OperationName::CallAuthorize, &input).await?;
            if output.decision != CallDecision::Pending || Instant::now() >= until {
                break output;
            }
            input.execution_id = Some(output.execution_id);
        };
        let execution_id = output.execution_id;
        let reason = output.reason.unwrap_or_default();
        let url = api.console_url(&format!("/executions/{execution_id}"));
        match output.decision {
            CallDecision::Allowed => {
                let call = RunningCall {
                    execution_id,
                    token: input.token,
                };
                self.files.save_call(id, &call)?;
                let allowed = output.inputs.unwrap_or_default();
                if value_digest(&allowed) == digest {
                    if tools::shell_patch(self.program, tool, tool_input).is_some() {
                        self.files.save_handover(digest, &call)?;
                    }
                    return Ok(None);
                }
                let message = "a hook cannot run a call with corrected inputs";
                self.report(id, Err((StepError::NotRun.as_str(), message, false)))
                    .await?;
                Ok(Some(format!(
                    "The call was not run. An approver wants you to make this call instead: {allowed}"
                )))
            }
            CallDecision::Pending => Ok(Some(format!(
                "The call was not run yet. {reason} Give the user this link: {url} When the wait is over, \
                 repeat the call exactly. Do not try another way to get the same effect."
            ))),
            CallDecision::Denied | CallDecision::Unknown | CallDecision::Completed => {
                Ok(Some(format!(
                    "The control plane denied the call: {reason}. Do not try another way to get the same effect. \
                 Details: {url}"
                )))
            }
        }
    }

    /// Reports an output, or an error's code, its message and whether the call may have taken effect.
    async fn report(
        &self,
        id: &str,
        result: Result<Value, (&str, &str, bool)>,
    ) -> Result<(), Failure> {
        let Some(call) = self.files.call(id)? else {
            return Ok(());
        };
        let error = result.as_ref().err().copied();
        let input = ReportInput {
            execution_id: call.execution_id,
            token: call.token,
            outcome: if error.is_some() {
                ReportedOutcome::Failed
            } else {
                ReportedOutcome::Completed
            },
            output: result.ok(),
            error_code: error.map(|(code, ..)| code.to_owned()),
            error: error.map(|(_, message, _)| whole_words(message, TEXT_BYTES_MAX).to_owned()),
            may_have_been_done: error.map(|(.., may_have_been_done)| may_have_been_done),
        };
        self.files.store(&Message::Report(Box::new(input)))?;
        self.files.forget_call(id).map_err(anyhow::Error::new)?;
        self.send_stored().await
    }
}

fn shorten(result: &Value) -> Value {
    let text = result
        .as_str()
        .map_or_else(|| result.to_string(), str::to_owned);
    if text.len() <= RESULT_BYTES_MAX {
        return result.clone();
    }
    json!({ "truncated": true, "text": truncate::bytes(&text, RESULT_BYTES_MAX) })
}

/// Returns the words that fit in `bytes_max`. A word that is cut off could be another valid address.
fn whole_words(text: &str, bytes_max: usize) -> &str {
    if text.len() <= bytes_max {
        return text;
    }
    truncate::bytes(text, bytes_max)
        .rsplit_once(char::is_whitespace)
        .map_or("", |(words, _)| words)
}
