//! `intent submit`

use std::path::PathBuf;

use client::{failure::Failure, secrets::random_text};
use contracts::{operations::intent::SubmitOutput, registry::OperationName, time::Timestamp};
use serde_json::{Map, Value, json};
use terminal::{
    input::InputText,
    screen::{Screen, quoted},
    session::Global,
};

use crate::{
    arguments::{Planned, words},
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
    #[arg(required_unless_present = "file", value_parser = words)]
    text: Option<String>,
    /// JSON file with a complete `controlPlane.intent.submit` request; other options override its fields
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    planned: Planned,
    /// Channel that the intent comes from, such as `support-desk`
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// Idempotency key: repeating a request with the same key returns the same execution; generated if omitted
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Whether the execution advances automatically or waits for a command after each stage
    #[arg(long, value_name = "WHEN", value_parser = ["auto", "manual"])]
    start: Option<String>,
    /// Execution mode: follow the policy verdicts, require approval for every step, or evaluate without running
    #[arg(long, value_name = "MODE", value_parser = ["autonomous", "assist", "observe"])]
    mode: Option<String>,
    /// Time after which the execution is stopped, such as `2030-01-31T12:00:00Z`
    #[arg(long, value_name = "INSTANT")]
    deadline: Option<Timestamp>,
    /// Follow the execution until it finishes
    #[arg(long)]
    watch: bool,
}

pub async fn run(command: Command, global: &Global) -> Result<(), Failure> {
    let Command::Submit(submit) = command;
    let session = global.session("submitter")?;
    let body = submit.body(session.api.workspace.as_str())?;
    let key = submit.key.clone().unwrap_or_else(random_text);
    let api = &session.api;
    let asked = api.ask_once(OperationName::IntentSubmit, &body, Some(&key));
    let output: SubmitOutput = asked.await.inspect_err(|failure| {
        if failure.may_be_done() && !session.screen.is_json() {
            eprintln!(
                "the intent may still have been accepted: retry with `--key {}` to avoid a duplicate",
                quoted(&key)
            );
        }
    })?;
    tell(session.screen, &output);
    if submit.watch {
        watch::follow(&session, output.execution_id).await
    } else {
        session.screen.line(&session.screen.faint(&format!(
            "follow it with: {} execution watch {}",
            global.typed(),
            output.execution_id
        )));
        Ok(())
    }
}

fn tell(screen: Screen, output: &SubmitOutput) {
    screen.answer(output, || {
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
            Some(path) => InputText::file(path)?.object()?,
            None => Map::new(),
        };
        body.entry("workspaceId")
            .or_insert_with(|| json!(workspace));
        let given = [
            ("text", self.text.as_ref().map(|text| json!(text))),
            (
                "channelKey",
                self.channel.as_ref().map(|channel| json!(channel)),
            ),
            ("start", self.start.as_ref().map(|start| json!(start))),
            ("mode", self.mode.as_ref().map(|mode| json!(mode))),
            ("deadlineAt", self.deadline.map(|instant| json!(instant))),
        ];
        for (member, value) in given {
            if let Some(value) = value {
                body.insert(member.to_owned(), value);
            }
        }
        self.planned.put_into(&mut body)?;
        Ok(body)
    }
}
