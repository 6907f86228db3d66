//! `trace get`: the events of an execution, in order.

use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
};

use audit::recording::{Execution, Recording};
use client::{
    calls::{TraceDetail, trace},
    failure::Failure,
};
use contracts::{
    ids::{ExecutionId, WorkspaceId},
    operations::trace::{GetOutput, TraceEntry},
    position::Positions,
};
use domain::trace::Payloads;
use serde_json::Value;
use terminal::{
    screen::{Screen, pretty_json},
    session::GlobalArgs,
};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show all events of an execution in order
    Get {
        /// Execution ID
        execution: ExecutionId,
        /// Include event payloads, which contain personal data
        #[arg(long)]
        payloads: bool,
        /// Show secrets instead of masking them; the access log records this
        #[arg(long, requires = "payloads", conflicts_with = "from")]
        reveal: bool,
        /// Return data at least as recent as this log position, taken from an earlier response
        #[arg(long, value_name = "POSITION", conflicts_with = "from")]
        at_least: Option<Positions>,
        /// Read a file written by `events export` or `evidence get` instead of querying the server; works offline
        #[arg(long, value_name = "FILE")]
        from: Option<PathBuf>,
        /// Workspace of the execution, if the file contains this ID in several workspaces
        #[arg(long, requires = "from")]
        workspace: Option<WorkspaceId>,
    },
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let Command::Get {
        execution,
        payloads,
        reveal,
        at_least,
        from,
        workspace,
    } = command;
    let output = if let Some(file) = from {
        trace_from_file(&file, execution, payloads, workspace.as_ref()).await?
    } else {
        let session = global.session("admin")?;
        let detail = if payloads {
            TraceDetail::payloads(reveal)
        } else {
            TraceDetail::Events
        };
        trace(&session.api, execution, detail, at_least).await?
    };
    let screen = global.screen();
    screen.print_result(&output, || {
        let mut text = table(screen, &output.entries);
        if payloads {
            for entry in &output.entries {
                let payload = entry.payload.clone().unwrap_or_default();
                let version = entry.version.unwrap_or_default();
                let event = screen.bold(entry.event.as_deref().unwrap_or_default());
                let shown = pretty_json(&Value::Object(payload), "  ");
                // Writing to a String cannot fail.
                let _ = write!(text, "\n\n{version} {event}\n{shown}");
            }
            if output.secrets_masked.is_some() {
                text.extend(["\n\n", crate::output::REVEAL_HINT]);
            }
        }
        text
    });
    Ok(())
}

/// Builds the same response as the projector, from a file.
async fn trace_from_file(
    file: &Path,
    execution_id: ExecutionId,
    payloads: bool,
    workspace: Option<&WorkspaceId>,
) -> Result<GetOutput, Failure> {
    let recording = Recording::open(file).await?;
    let Execution { events, last, .. } = recording.execution(execution_id, workspace).await?;
    let payloads = if payloads {
        Payloads::Full
    } else {
        Payloads::Masked
    };
    Ok(GetOutput {
        execution_id,
        entries: domain::trace::entries(&events, payloads),
        next_after: None,
        secrets_masked: None,
        position: last.map(Positions::from),
    })
}

/// Formats a table with one row per event.
pub fn table(screen: Screen, entries: &[TraceEntry]) -> String {
    let started_at = entries.first().map(|entry| entry.timestamp);
    let rows: Vec<_> = entries
        .iter()
        .map(|entry| {
            let after = started_at.map_or(0, |started_at| entry.timestamp.since_ms(started_at));
            let hash = entry.hash.map(|hash| hash.to_string()).unwrap_or_default();
            vec![
                entry
                    .version
                    .map(|version| version.to_string())
                    .unwrap_or_default(),
                format!("+{after} ms"),
                entry
                    .event
                    .clone()
                    .unwrap_or_else(|| entry.stage.as_str().to_owned()),
                entry
                    .step_id
                    .as_ref()
                    .map(ToString::to_string)
                    .unwrap_or_default(),
                entry.status.as_str().to_owned(),
                entry
                    .actor_id
                    .as_ref()
                    .map(|id| match &entry.actor_via {
                        Some(via) => format!("{id} (via {via})"),
                        None => id.to_string(),
                    })
                    .or_else(|| entry.service.clone())
                    .unwrap_or_default(),
                hash.get(..12).unwrap_or_default().to_owned(),
            ]
        })
        .collect();
    screen.table(
        &["#", "AFTER", "EVENT", "STEP", "STATUS", "BY", "HASH"],
        &rows,
    )
}
