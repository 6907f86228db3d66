//! Handles one hook event: opens the session's task, authorizes a call, or reports its result.

use std::time::Duration;

use client::{api::Api, failure::Failure, secrets::random_secret};
use contracts::{
    events::intake::ReportedOutcome,
    facts::value_digest,
    operations::{
        bounds::TEXT_BYTES_MAX,
        call::{
            AuthorizeInput, AuthorizeOutput, CallDecision, ReportInput, ReportOutput, WAIT_MS_MAX,
        },
        task::{ChangeOutput, ContinueInput, OpenInput, OpenOutput},
    },
    registry::OperationName,
    task::LIFETIME_MS_MAX,
};
use serde_json::{Value, json};
use terminal::session::GlobalArgs;
use tokio::time::Instant;

use super::{
    Options, Program,
    event::{Event, Kind},
    session::{RunningCall, SessionFiles, SessionTask},
    setup::SKILL,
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
    host: Api,
    files: SessionFiles,
}

impl<'a> Gate<'a> {
    pub fn new(
        program: Program,
        options: &'a Options,
        global: &GlobalArgs,
        event: &'a Event,
    ) -> Result<Self, Failure> {
        let host = global.session(local::up::identities::AGENT_HOST)?.api;
        let context = global.context_file();
        let plane = format!("{}\n{}", context.display(), host.workspace);
        let identity = [plane.as_str(), options.agent.as_str(), &event.session_id];
        Ok(Self {
            program,
            options,
            event,
            files: SessionFiles::new(&global.context_store()?.hook_sessions(), identity),
            host,
        })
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
                self.add_request(if is_from_user { prompt } else { "" })
                    .await?;
            }
            Kind::PreToolUse {
                tool_use_id,
                tool_name,
                tool_input,
            } => {
                let task = self.task("").await?;
                self.send_stored_reports(&task).await;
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
                    Err(("TOOL_FAILED", error.as_str(), true))
                };
                self.report(tool_use_id, result).await?;
            }
        }
        Ok(None)
    }

    /// Adds a prompt to the session's task, or opens the task with it.
    async fn add_request(&self, request: &str) -> Result<(), Failure> {
        let Some(task) = self.files.task()? else {
            return self.task(request).await.map(drop);
        };
        self.send_stored_reports(&task).await;
        if request.is_empty() {
            return Ok(());
        }
        let input = ContinueInput {
            task_id: task.id,
            request: whole_words(request, TEXT_BYTES_MAX).to_owned(),
        };
        match self
            .host
            .call::<ChangeOutput>(OperationName::TaskContinue, &input)
            .await
        {
            // The task is full or has ended. Values in the prompt then have an unknown origin.
            Err(failure) if failure.status() == Some(409) => Ok(()),
            result => result.map(drop),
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
            request: whole_words(request, TEXT_BYTES_MAX).to_owned(),
            end_user: None,
            steps: None,
            lifetime_ms: Some(LIFETIME_MS_MAX),
        };
        let opened: OpenOutput = self.host.call(OperationName::TaskOpen, &input).await?;
        Ok(self.files.save_task(SessionTask {
            id: opened.task_id,
            token: opened.token,
            project: tools::real_path(&self.event.cwd),
        })?)
    }

    fn api(&self, task: &SessionTask) -> Api {
        self.host.in_task(self.options.agent.clone(), &task.token)
    }

    async fn authorize(
        &self,
        task: &SessionTask,
        id: &str,
        tool: &str,
        tool_input: &Value,
    ) -> Result<Denial, Failure> {
        let directories = tools::Directories {
            project: &task.project,
            current: &self.event.cwd,
        };
        let (action, inputs) = tools::to_action(self.program, tool, tool_input, &directories);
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
        };
        let (api, until) = (
            self.api(task),
            Instant::now() + Duration::from_secs(self.options.wait),
        );
        let output = loop {
            let left = until.saturating_duration_since(Instant::now()).as_millis();
            input.wait_ms = Some(u64::try_from(left).unwrap_or(u64::MAX).min(WAIT_MS_MAX));
            let output: AuthorizeOutput = api.call(OperationName::CallAuthorize, &input).await?;
            if output.decision != CallDecision::Pending || Instant::now() >= until {
                break output;
            }
            input.execution_id = Some(output.execution_id);
        };
        let (execution_id, reason) = (output.execution_id, output.reason.unwrap_or_default());
        let url = api.console_url(&format!("/executions/{execution_id}"));
        match output.decision {
            CallDecision::Allowed => {
                self.files.save_call(
                    id,
                    &RunningCall {
                        execution_id,
                        token: input.token,
                    },
                )?;
                let allowed = output.inputs.unwrap_or_default();
                if value_digest(&allowed) == value_digest(&inputs) {
                    return Ok(None);
                }
                let message = "a hook cannot run a call with corrected inputs";
                self.report(id, Err(("NOT_RUN", message, false))).await?;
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
        let (Some(call), Some(task)) = (self.files.call(id)?, self.files.task()?) else {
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
        self.files.store_report(id, &input)?;
        self.send_report(&task, &input).await
    }

    /// Sends a stored report, and removes it unless a later attempt could succeed.
    async fn send_report(&self, task: &SessionTask, report: &ReportInput) -> Result<(), Failure> {
        let sent = self
            .api(task)
            .call::<ReportOutput>(OperationName::CallReport, report)
            .await;
        let is_final = |status| (400..500).contains(&status) && status != 429;
        if sent
            .as_ref()
            .err()
            .is_none_or(|it| it.status().is_some_and(is_final))
        {
            self.files.remove_report(report.execution_id);
        }
        sent.map(drop)
    }

    /// Sends the reports that earlier hooks could not deliver. A failure must not block the current event.
    async fn send_stored_reports(&self, task: &SessionTask) {
        for report in self.files.stored_reports() {
            if self.send_report(task, &report).await.is_err() {
                break;
            }
        }
    }
}

fn shorten(result: &Value) -> Value {
    let text = result
        .as_str()
        .map_or_else(|| result.to_string(), str::to_owned);
    if text.len() <= RESULT_BYTES_MAX {
        return result.clone();
    }
    json!({ "truncated": true, "text": text.get(..text.floor_char_boundary(RESULT_BYTES_MAX)) })
}

/// Returns the words that fit in `bytes_max`. A word that is cut off could be another valid address.
fn whole_words(text: &str, bytes_max: usize) -> &str {
    if text.len() <= bytes_max {
        return text;
    }
    let start = text
        .get(..text.floor_char_boundary(bytes_max))
        .unwrap_or_default();
    start
        .rsplit_once(char::is_whitespace)
        .map_or("", |(words, _)| words)
}
