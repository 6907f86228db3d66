//! `events account`: prints the audit report of an execution.

use std::path::PathBuf;

use audit::{
    account::{Activations, AuditReport},
    recording::{Execution, Recording},
    remote::{ApiLog, Filter, is_api_only},
};
use client::failure::Failure;
use contracts::{
    ids::{ExecutionId, WorkspaceId},
    position::StreamId,
    record::RecordedEvent,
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
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let (events, activations) = if let Some(file) = &args.from {
        let recording = Recording::open(file).await?;
        let workspace = args.workspace.as_ref();
        let Execution {
            events,
            activations,
            ..
        } = recording.execution(args.execution, workspace).await?;
        (events, activations)
    } else {
        let context = global.context()?;
        let workspace = args.workspace.unwrap_or_else(|| context.workspace.clone());
        if is_api_only(&context) {
            let workspace = Some(&workspace);
            let log = ApiLog::open(global, workspace, Filter::execution(args.execution)).await?;
            let found = Recording::from(log)
                .execution(args.execution, workspace)
                .await?;
            (found.events, found.activations)
        } else {
            let journal = ops::log::open_for_export(&context, "events account").await?;
            let aggregate = AggregateId::execution(workspace, args.execution);
            let read = read(journal.as_ref(), &aggregate).await;
            journal.close().await;
            read?
        }
    };
    let report = AuditReport::build(activations, &events);
    let screen = global.screen();
    screen.print_result(&report, || report.lines(screen).join("\n"));
    Ok(())
}

async fn read(
    journal: &dyn Journal,
    aggregate: &AggregateId,
) -> Result<(Vec<RecordedEvent>, Activations), Failure> {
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
    let failed = |error| Failure::unreachable("cannot read the log", error);
    let reader = StreamReader::open(journal, StreamId::Catalogue, end).await;
    let mut reader = reader.map_err(failed)?;
    while let Some(entries) = reader.next().await.map_err(failed)? {
        for entry in &entries {
            if let Ok(recorded) = &entry.recorded {
                activations.apply(entry.position.sequence, recorded);
            }
        }
    }
    let events = events.into_iter().map(|(_, recorded)| recorded);
    Ok((events.collect(), activations))
}
