//! `events account`: prints the audit report of an execution.

use std::path::PathBuf;

use audit::{
    account::{Activations, AuditReport},
    recording::{Execution, Recording},
    remote::{ApiLog, Filter, is_api_only},
    secrets::LogSecrets,
};
use client::failure::Failure;
use contracts::{
    ids::{ExecutionId, WorkspaceId},
    position::StreamId,
    subject::AggregateId,
};
use journal::{Journal, history::ReadConsistency};
use replay::export::{self, StreamReader};
use terminal::session::GlobalArgs;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Execution ID
    execution: ExecutionId,
    /// Read a file written by `events export` or `evidence get` instead of the live log; works offline
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Workspace of the execution [default: from the context, or from the file]
    #[arg(long)]
    workspace: Option<WorkspaceId>,
    /// Show secrets and the results of personal accounts, as `--json` does
    #[arg(long)]
    reveal: bool,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let found = if let Some(file) = &args.from {
        let recording = Recording::open(file).await?;
        let workspace = args.workspace.as_ref();
        recording.execution(args.execution, workspace).await?
    } else {
        let context = global.context()?;
        let workspace = args.workspace.unwrap_or_else(|| context.workspace.clone());
        if is_api_only(&context) {
            let workspace = Some(&workspace);
            let log = ApiLog::open(global, workspace, Filter::execution(args.execution)).await?;
            Recording::from(log)
                .execution(args.execution, workspace)
                .await?
        } else {
            let journal = ops::log::open_for_export(&context, "events account").await?;
            let aggregate = AggregateId::execution(workspace, args.execution);
            let read = read(journal.as_ref(), &aggregate).await;
            journal.close().await;
            read?
        }
    };
    let mut report = AuditReport::build(found.activations, &found.events);
    let screen = global.screen();
    let masked = found
        .events
        .first()
        .filter(|_first| !args.reveal && !screen.is_json());
    let secrets = masked.map(|it| found.secrets.of(&it.subject.aggregate));
    let mut is_masked = secrets.as_ref().is_some_and(|it| report.mask_values(it));
    screen.print_result(&report, || {
        let mut text = report.lines(screen).join("\n");
        is_masked |= secrets.as_ref().is_some_and(|it| it.mask_text(&mut text));
        if is_masked {
            text = format!("{text}\n{}", screen.faint(crate::output::REVEAL_HINT));
        }
        text
    });
    Ok(())
}

async fn read(journal: &dyn Journal, aggregate: &AggregateId) -> Result<Execution, Failure> {
    let unreadable =
        |error| Failure::unreachable("cannot read the log", export::ExportError::Read(error));
    let loaded = journal.load(aggregate, ReadConsistency::Confirmed).await;
    let events = loaded.map_err(|error| Failure::Inconclusive(Box::new(error)))?;
    if events.is_empty() {
        return Err(Failure::Unsuccessful(format!("`{aggregate}` not found")));
    }
    let end = journal.last_sequence(StreamId::Catalogue).await;
    let end = end.map_err(unreadable)?;
    let mut activations = Activations::default();
    let mut secrets = LogSecrets::default();
    let failed = |error| Failure::unreachable("cannot read the log", error);
    let reader = StreamReader::open(journal, StreamId::Catalogue, end).await;
    let mut reader = reader.map_err(failed)?;
    while let Some(entries) = reader.next().await.map_err(failed)? {
        for entry in &entries {
            if let Ok(recorded) = &entry.recorded {
                activations.apply(entry.position.sequence, recorded);
                secrets.apply(recorded);
            }
        }
    }
    let last = events.last().map(|it| it.0);
    let events: Vec<_> = events.into_iter().map(|(_, recorded)| recorded).collect();
    for event in &events {
        secrets.apply(event);
    }
    Ok(Execution {
        events,
        activations,
        secrets,
        last,
    })
}
