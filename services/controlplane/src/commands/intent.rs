//! `intent submit`: submits an intent and optionally follows its execution.

use std::path::PathBuf;

use client::{failure::Failure, secrets::random_secret};
use contracts::{operations::intent::SubmitOutput, registry::OperationName, time::Timestamp};
use serde_json::{Map, Value, json};
use terminal::{
    input::InputText,
    screen::{Screen, shell_quote},
    session::GlobalArgs,
};

use crate::{
    arguments::{PlanArgs, parse_intent_text},
    output::watch,
};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Submit an intent in natural language, which creates an execution
    Submit(Box<Submit>),
}

#[derive(Debug, clap::Args)]
pub struct Submit {
    /// What you want done
    #[arg(required_unless_present = "file", value_parser = parse_intent_text)]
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
    /// Time after which the execution is stopped, such as `2030-01-31T12:00:00Z`
    #[arg(long, value_name = "TIMESTAMP")]
    deadline: Option<Timestamp>,
    /// Follow the execution until it finishes
    #[arg(long)]
    watch: bool,
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let Command::Submit(submit) = command;
    let session = global.session("submitter")?;
    let body = submit.body(session.api.workspace.as_str())?;
    let key = submit.key.clone().unwrap_or_else(random_secret);
    let api = &session.api;
    let request = api.call_with_key(OperationName::IntentSubmit, &body, Some(&key));
    let output: SubmitOutput = request.await.inspect_err(|failure| {
        if failure.is_outcome_unknown() && !session.screen.is_json() {
            eprintln!(
                "the intent may still have been accepted: retry with `--key {}` to avoid a duplicate",
                shell_quote(&key)
            );
        }
    })?;
    print_submission(session.screen, &output);
    if submit.watch {
        watch::follow(&session, output.execution_id).await
    } else {
        session.screen.line(&session.screen.faint(&format!(
            "follow it with: {} execution watch {}",
            global.command_prefix(),
            output.execution_id
        )));
        Ok(())
    }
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
            ("deadlineAt", self.deadline.map(|deadline| json!(deadline))),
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
