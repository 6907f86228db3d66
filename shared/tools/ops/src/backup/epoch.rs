//! Records a restore in the log, which begins a new epoch and holds all work.

use std::sync::Arc;

use client::failure::Failure;
use contracts::{
    event::Service,
    hold::HoldScope,
    ids::WorkspaceId,
    position::{Position, Positions},
    restore::Restore,
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    hold::{self, Holds},
};
use host::{
    aggregate::load_confirmed,
    clock::{Ambient as _, System},
};
use journal::Journal;
use replay::report::Unfinished;

use super::{
    append::{restore_actor, store},
    restore::UnfinishedAction,
};
use crate::broker::BrokerSettings;

/// Returns the workspaces that stay on hold. Nothing may have been appended since the backup was loaded.
pub(super) async fn begin(
    broker: &BrokerSettings,
    backup_taken_at: Timestamp,
    (action, is_drill): (UnfinishedAction, bool),
    unfinished: &[Unfinished],
) -> Result<Vec<WorkspaceId>, Failure> {
    let options = broker.required_options(Service::Intake.as_str())?;
    let catalogue = crate::log::catalogue(&options).await?;
    let journal = crate::log::connect(&options).await?;
    let held = record(
        &journal,
        &catalogue,
        backup_taken_at,
        (action, is_drill),
        unfinished,
    )
    .await;
    journal.close().await;
    held
}

async fn record(
    journal: &Arc<dyn Journal>,
    catalogue: &Catalogue,
    backup_taken_at: Timestamp,
    (action, is_drill): (UnfinishedAction, bool),
    unfinished: &[Unfinished],
) -> Result<Vec<WorkspaceId>, Failure> {
    let mut cut = Positions::start();
    for stream in journal.streams() {
        let sequence = journal
            .last_sequence(stream)
            .await
            .map_err(anyhow::Error::new)?;
        cut.advance(Position { stream, sequence });
    }
    let now = System.now();
    let restore = Restore {
        backup_taken_at,
        restored_at: now,
        cut,
        is_drill,
    };
    let by = restore_actor()?;
    let global = WorkspaceId::global();
    let mut held = Vec::new();
    // A hold in `global` also keeps those workspaces waiting whose own operators have finished their review.
    let has_global_work = unfinished.iter().any(|it| it.workspace.is_global())
        || catalogue.schedules(&global).next().is_some();
    let others = catalogue.workspaces().keys().filter(|it| !it.is_global());
    for workspace in others.chain([&global]) {
        let aggregate = AggregateId::hold(workspace.clone(), &HoldScope::Restore);
        let holds: Holds = load_confirmed(journal.as_ref(), &aggregate)
            .await
            .map_err(anyhow::Error::new)?;
        let placed = hold::place_for_restore(&restore, &by);
        let holds = store(journal, &aggregate, holds, placed, now).await?;
        if action == UnfinishedAction::Hold && (has_global_work || !workspace.is_global()) {
            held.push(workspace.clone());
        } else {
            let lifted = hold::go_on(&holds, &by, None, None, now).map_err(anyhow::Error::new)?;
            store(journal, &aggregate, holds, lifted, now).await?;
        }
    }
    Ok(held)
}
