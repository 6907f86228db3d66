//! Loads a backup into an empty broker, and resumes or cancels the unfinished executions that a replay finds.

use std::path::Path;

use client::failure::Failure;
use contracts::{ids::WorkspaceId, operations::access::AccessKind};
use edge::config::archive;
use journal::jetstream::{SnapshotClient, Stage};
use replay::{Report, report::LISTED_MAX};
use serde::Serialize;

use super::{
    Backup, connections, epoch, executions, retention,
    schedules::{self, MissedRuns},
    snapshot_error, snapshot_path, tasks,
};
use crate::{
    broker::BrokerSettings,
    log::{command_record, connection_error, warn_if_unrecorded},
    users::INSTALLER,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum UnfinishedAction {
    /// Send nothing until `hold lift --restore`
    #[default]
    Hold,
    /// Resume unfinished executions from their state in the backup
    GoOn,
    /// Cancel unfinished executions, discard intents that were queued for intake, and skip missed scheduled runs
    Cancel,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreSummary {
    /// The number of cancelled executions.
    pub cancelled: u64,
    /// The number of intents that were queued for intake and were not restored.
    pub left_out: u64,
    /// The workspaces in which a legal hold now suspends erasure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<WorkspaceId>,
    /// The workspaces in which nothing runs until an operator has reviewed the restore.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub awaiting_review: Vec<WorkspaceId>,
    #[serde(flatten)]
    pub replay: Report,
}

impl Backup {
    /// Loads all streams into an empty broker. Returns the number of queued intents that were not restored.
    pub async fn load(
        &self,
        directory: &Path,
        unfinished: UnfinishedAction,
        broker: &BrokerSettings,
        replicas: Option<u8>,
    ) -> Result<u64, Failure> {
        let client = SnapshotClient::open(&broker.required_options(INSTALLER)?).await;
        let client = client.map_err(connection_error)?;
        client.version().map_err(snapshot_error)?;
        client
            .require_readable_store()
            .await
            .map_err(connection_error)?;
        if let Some(stream) = client.streams().await.map_err(snapshot_error)?.first() {
            return Err(Failure::Unsuccessful(format!(
                "the broker already has the stream `{stream}`: restore into an empty broker"
            )));
        }
        let mut skipped = 0;
        for snapshot_file in &self.files {
            let mut snapshot = snapshot_file.snapshot.clone();
            if let Some(replicas) = replicas {
                snapshot = snapshot.with_replicas(replicas);
            }
            if unfinished == UnfinishedAction::Cancel
                && Stage::of(&snapshot.stream) == Stage::Inboxes
            {
                skipped += snapshot.messages();
                client
                    .restore_empty(&snapshot)
                    .await
                    .map_err(snapshot_error)?;
                continue;
            }
            let file = snapshot_path(directory, &snapshot.stream);
            let input = tokio::fs::File::open(&file).await;
            let mut input = input.map_err(anyhow::Error::new)?;
            let restored = client.restore(&snapshot, &mut input).await;
            restored.map_err(snapshot_error)?;
            if snapshot.may_have_gaps() {
                let archiver = SnapshotClient::open(&broker.required_options(archive::USER)?).await;
                let archiver = archiver.map_err(connection_error)?;
                let purged = archiver.purge(&snapshot).await;
                archiver.close().await;
                purged.map_err(snapshot_error)?;
            }
            client
                .restore_consumers(&snapshot)
                .await
                .map_err(snapshot_error)?;
        }
        let created = client.ensure_access_log(self.stream_count()?).await;
        created.map_err(connection_error)?;
        let reason = format!(
            "restored the backup taken at {}: later records are lost",
            self.taken_at
        );
        let (id, record) = command_record(AccessKind::Restore, "restore", Some(reason));
        warn_if_unrecorded(client.record_access(&id, &record).await);
        client.close().await;
        Ok(skipped)
    }

    /// Completes a restore after [`Self::load`]. `replay` must list every unfinished execution of the loaded log.
    /// With `is_current`, nothing has happened since the backup.
    pub async fn finish_restore(
        &self,
        mut replay: Report,
        skipped: u64,
        unfinished: UnfinishedAction,
        is_current: bool,
        broker: &BrokerSettings,
    ) -> Result<RestoreSummary, Failure> {
        let mut awaiting_review = Vec::new();
        let mut held = Vec::new();
        if !is_current {
            awaiting_review =
                epoch::begin(broker, self.taken_at, unfinished, &replay.unfinished).await?;
            tasks::end(broker, &replay.active_tasks).await?;
            connections::end(broker).await?;
            held = retention::hold(broker).await?;
            if unfinished == UnfinishedAction::Hold {
                executions::mark(broker, &replay.unfinished, self.taken_at).await?;
            }
        }
        let mut cancelled = 0;
        match unfinished {
            UnfinishedAction::Hold | UnfinishedAction::GoOn => {
                executions::wake(broker, &replay.unfinished).await?;
                schedules::resume(broker, MissedRuns::CatchUp(self.taken_at)).await?;
            }
            UnfinishedAction::Cancel => {
                executions::cancel(broker, &replay.unfinished).await?;
                schedules::resume(broker, MissedRuns::Skip).await?;
                cancelled = replay.summary.unfinished;
            }
        }
        replay.unfinished.truncate(LISTED_MAX);
        Ok(RestoreSummary {
            cancelled,
            left_out: skipped,
            held,
            awaiting_review,
            replay,
        })
    }
}
