//! `intent submit`: submits an intent and optionally follows its execution.

mod preview;
mod rows;

use std::{path::PathBuf, time::Duration};

use client::{failure::Failure, feed::Feed, input::InputText, secrets::random_secret};
use contracts::{
    event::EventName, ids::ExecutionId, operations::intent::SubmitOutput, registry::OperationName,
    time::Timestamp,
};
use serde_json::{Map, Value, json};
use terminal::{
    screen::{Screen, shell_quote},
    session::{GlobalArgs, Session},
};
use tokio::time::timeout;

use crate::{
    arguments::{PlanArgs, parse_intent_text},
    output::watch,
};

/// How long to wait to learn whether a plain-text intent can be planned.
const PLANNER_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Submit an intent in natural language, which creates an execution
    Submit(Box<Submit>),
}

#[derive(Debug, clap::Args)]
pub struct Submit {
    /// What you want done
    #[arg(required_unless_present_any = ["file", "rows"], value_parser = parse_intent_text)]
    text: Option<String>,
    /// JSON file with a complete `controlPlane.intent.submit` request; other options override its fields
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    planned: PlanArgs,
    /// Channel that the intent comes from, such as `support-desk`
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// Idempotency key: repeating a request with the same key returns the same execution; generated if omitted
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Start the execution automatically, or wait for `execution start`
    #[arg(long, value_name = "WHEN", value_parser = ["auto", "manual"])]
    start: Option<String>,
    /// Execution mode: follow the policy verdicts, require approval for every step, or evaluate without running
    #[arg(long, value_name = "MODE", value_parser = ["autonomous", "assist", "observe"])]
    mode: Option<String>,
    /// Time after which the execution is stopped: a date, a timestamp, or a duration such as 1h30m
    #[arg(long, value_name = "WHEN", value_parser = Deadline::parse)]
    deadline: Option<Deadline>,
    /// Follow the execution until it finishes
    #[arg(long)]
    watch: bool,
    #[command(flatten)]
    rows: rows::RowArgs,
}

#[derive(Debug, Clone, Copy)]
struct Deadline {
    at: Timestamp,
    is_relative: bool,
}

impl Deadline {
    fn parse(text: &str) -> Result<Self, String> {
        Ok(Self {
            at: crate::arguments::parse_future_time(text)?,
            is_relative: contracts::duration::parse_ms(text).is_ok(),
        })
    }
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let Command::Submit(submit) = command;
    if let Some(deadline) = submit
        .deadline
        .filter(|it| it.is_relative && submit.key.is_some())
    {
        return Err(Failure::Usage(format!(
            "a retry with `--key` must repeat the same deadline, so specify a timestamp, such as `--deadline {}`",
            deadline.at
        )));
    }
    let session = global.session("submitter")?;
    let mut body = submit.body(session.api.workspace.as_str())?;
    submit.rows.add_to_body(&session, &mut body).await?;
    if submit.rows.is_dry_run() {
        return Ok(());
    }
    let key = submit.key.clone().unwrap_or_else(random_secret);
    let api = &session.api;
    let request = api.call_with_key(OperationName::IntentSubmit, &body, Some(&key));
    let output: SubmitOutput = request.await.inspect_err(|failure| {
        if failure.is_outcome_unknown() && !session.screen.is_json() {
            // A relative deadline would make the retry a different request.
            let deadline = submit.deadline.map(|it| format!(" --deadline {}", it.at)).unwrap_or_default();
            eprintln!(
                "the intent may still have been accepted: retry with `--key {}{deadline}` to avoid a duplicate",
                shell_quote(&key)
            );
        }
    })?;
    print_submission(session.screen, &output);
    if submit.watch {
        watch::follow(&session, output.execution_id).await
    } else {
        if !body.contains_key("draft") && submit.planned.is_unspecified() {
            let check = timeout(
                PLANNER_TIMEOUT,
                missing_planner(&session, output.execution_id),
            );
            if let Ok(Some(warning)) = check.await {
                session
                    .screen
                    .with_notes_to_stderr()
                    .note("warning", &warning);
            }
        }
        session.screen.line(&session.screen.faint(&format!(
            "follow it with: {} execution watch {}",
            global.command_prefix(),
            output.execution_id
        )));
        Ok(())
    }
}

/// Waits for the planner's first decision, and returns a warning if it requests a draft that nobody will send.
async fn missing_planner(session: &Session, execution: ExecutionId) -> Option<String> {
    let mut feed = Feed::for_execution(&session.api, execution);
    let _received = feed.next().await.ok()?;
    let decision = feed.next().await.ok()??;
    if decision.event_name() != Some(EventName::DraftRequested) {
        return None;
    }
    watch::missing_planner(session, execution).await
}

fn print_submission(screen: Screen, output: &SubmitOutput) {
    screen.print_result(output, || {
        format!(
            "execution {}  {}",
            output.execution_id,
            screen.state(output.status.as_str())
        )
    });
}

impl Submit {
    fn body(&self, workspace: &str) -> Result<Map<String, Value>, Failure> {
        let mut body = match &self.file {
            Some(path) => InputText::read_file(path)?.object()?,
            None => Map::new(),
        };
        body.entry("workspaceId")
            .or_insert_with(|| json!(workspace));
        let overrides = [
            ("text", self.text.as_ref().map(|text| json!(text))),
            (
                "channelKey",
                self.channel.as_ref().map(|channel| json!(channel)),
            ),
            ("start", self.start.as_ref().map(|start| json!(start))),
            ("mode", self.mode.as_ref().map(|mode| json!(mode))),
            (
                "deadlineAt",
                self.deadline.map(|deadline| json!(deadline.at)),
            ),
        ];
        for (field, value) in overrides {
            if let Some(value) = value {
                body.insert(field.to_owned(), value);
            }
        }
        self.planned.add_to_body(&mut body)?;
        Ok(body)
    }
}
