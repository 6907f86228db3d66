//! Loads a backup into an empty broker, and resumes or cancels the unfinished executions that a replay finds.

use client::failure::Failure;
use contracts::{
    event::Service, ids::WorkspaceId, operations::access::AccessKind, time::Timestamp,
};
use edge::config::archive;
use erasure::list::ErasureList;
use host::failpoint;
use journal::{
    format_error_chain,
    jetstream::{RestoreMark, SnapshotClient, Stage},
    permissions::OPERATOR,
};
use replay::{Report, report::LISTED_MAX};
use serde::Serialize;

use super::{
    connections, epoch, erasures, executions, retention, rollback,
    schedules::{self, MissedRuns},
    snapshot_error,
    source::Source,
    tasks,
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
    /// Resume them
    GoOn,
    /// Cancel them, discard queued intents, and skip missed scheduled runs
    Cancel,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The original is lost, with the events after its backup.
    Recovery,
    /// The original keeps running, and the copy must not affect it.
    Drill,
    /// Nothing has happened since `erase` wrote the backup.
    Erasure,
}

/// A restore into one broker. Call its methods in the order of their definitions.
pub struct Restore<'a> {
    pub broker: &'a BrokerSettings,
    /// The number of replicas of each stream, unless it is that of the original.
    pub replicas: Option<u8>,
    pub purpose: Purpose,
    pub unfinished: UnfinishedAction,
    /// What was granted after this time is revoked.
    pub at: Option<Timestamp>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreSummary {
    /// The log contains every event that was stored before this time.
    pub recovered_until: Timestamp,
    /// A description of each change that [`Restore::at`] caused.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rolled_back: Vec<String>,
    /// The number of cancelled executions.
    pub cancelled: u64,
    /// The number of intents that were queued for intake and were not restored.
    pub left_out: u64,
    /// The workspaces in which a legal hold now suspends erasure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<WorkspaceId>,
    /// The number of restored targets that had been erased after a full backup, and whose erasure is requested again.
    /// Absent if those erasures are unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased_again: Option<u64>,
    /// The workspaces in which nothing runs until an operator has reviewed the restore.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub awaiting_review: Vec<WorkspaceId>,
    #[serde(flatten)]
    pub replay: Report,
}

impl Restore<'_> {
    /// Checks the passwords, and that the broker is empty. Removes what an interrupted restore has left.
    pub async fn prepare(&self, has_storage: bool) -> Result<(), Failure> {
        let mut users = vec![OPERATOR, Service::Intake.as_str()];
        users.extend(has_storage.then_some(archive::USER));
        if self.unfinished != UnfinishedAction::Cancel {
            users.extend(executions::WOKEN.map(Service::as_str));
        }
        for user in users {
            self.connect(user).await?.close().await;
        }
        let client = self.connect(INSTALLER).await?;
        client.version().map_err(snapshot_error)?;
        client
            .require_readable_store()
            .await
            .map_err(connection_error)?;
        client.discard_unfinished_restore().await.map_err(|error| {
            Failure::Unsuccessful(format!(
                "cannot remove the streams of an interrupted restore ({}): restore into an empty broker",
                format_error_chain(&error)
            ))
        })?;
        if let Some(stream) = client.streams().await.map_err(snapshot_error)?.first() {
            return Err(Failure::Unsuccessful(format!(
                "the broker already has the stream `{stream}`, so nothing was restored: if an earlier restore succeeded, start the services; otherwise, use an empty broker"
            )));
        }
        client.close().await;
        Ok(())
    }

    /// Loads all streams. Returns the number of queued intents that were not restored.
    pub async fn load(&self, source: &Source) -> Result<u64, Failure> {
        let client = self.connect(INSTALLER).await?;
        let mut snapshots = source.snapshots();
        // The catalog has the mark that keeps services off the log.
        snapshots.sort_by_key(|it| Stage::of(&it.stream) != Stage::Catalogue);
        let mut skipped = 0;
        for mut snapshot in snapshots {
            snapshot.mark_unfinished();
            if let Some(replicas) = self.replicas {
                snapshot = snapshot.with_replicas(replicas);
            }
            if self.unfinished == UnfinishedAction::Cancel
                && Stage::of(&snapshot.stream) == Stage::Inboxes
            {
                skipped += snapshot.messages();
                client
                    .restore_empty(&snapshot)
                    .await
                    .map_err(snapshot_error)?;
                continue;
            }
            Box::pin(source.load_stream(&client, &snapshot)).await?;
            if snapshot.may_have_gaps() {
                let archiver = self.connect(archive::USER).await?;
                let purged = archiver.purge(&snapshot).await;
                archiver.close().await;
                purged.map_err(snapshot_error)?;
            }
            client
                .restore_consumers(&snapshot)
                .await
                .map_err(snapshot_error)?;
        }
        let created = client.ensure_optional_streams(self.broker.streams).await;
        created.map_err(connection_error)?;
        let reason = format!(
            "restored the backup taken at {}: later records are lost",
            source.taken_at()
        );
        let (id, record) = command_record(AccessKind::Restore, "restore", Some(reason));
        warn_if_unrecorded(client.record_access(&id, &record).await);
        client.close().await;
        source.load_objects(self.broker).await?;
        failpoint::reach("restore-loaded");
        Ok(skipped)
    }

    /// Appends the events of the restore. `replay` must list every unfinished execution of the loaded log.
    pub async fn finish(
        &self,
        source: &Source,
        later_erasures: Option<&ErasureList>,
        mut replay: Report,
        skipped: u64,
    ) -> Result<RestoreSummary, Failure> {
        let Self {
            broker, unfinished, ..
        } = *self;
        let taken_at = source.taken_at();
        let mut awaiting_review = Vec::new();
        let mut held = Vec::new();
        let mut rolled_back = Vec::new();
        let mut cancelled = 0;
        if self.purpose != Purpose::Erasure {
            let is_drill = self.purpose == Purpose::Drill;
            awaiting_review =
                epoch::begin(broker, taken_at, (unfinished, is_drill), &replay.unfinished).await?;
            tasks::end(broker, &replay.active_tasks).await?;
            connections::end(broker).await?;
            held = retention::hold(broker).await?;
            if unfinished == UnfinishedAction::Hold {
                executions::mark(broker, &replay.unfinished, taken_at).await?;
            }
        }
        if let Some(at) = self.at {
            rolled_back = Box::pin(rollback::revoke_since(broker, at)).await?;
            for later in executions::cancel(broker, &replay.unfinished, Some(at)).await? {
                rolled_back.push(format!(
                    "{}: cancelled the execution {}",
                    later.workspace, later.execution
                ));
                cancelled += 1;
            }
        }
        match unfinished {
            UnfinishedAction::Hold | UnfinishedAction::GoOn => {
                executions::wake(broker, &replay.unfinished).await?;
                schedules::resume(broker, MissedRuns::CatchUp(taken_at)).await?;
            }
            UnfinishedAction::Cancel => {
                executions::cancel(broker, &replay.unfinished, None).await?;
                schedules::resume(broker, MissedRuns::Skip).await?;
                cancelled = replay.summary.unfinished;
            }
        }
        let erased_again = match later_erasures {
            Some(list) => Some(Box::pin(erasures::request(broker, list)).await?),
            None => None,
        };
        replay.unfinished.truncate(LISTED_MAX);
        Ok(RestoreSummary {
            recovered_until: taken_at,
            rolled_back,
            cancelled,
            left_out: skipped,
            held,
            erased_again,
            awaiting_review,
            replay,
        })
    }

    /// Lets services start on the log.
    pub async fn release(&self) -> Result<(), Failure> {
        let client = self.connect(INSTALLER).await?;
        let mark = (self.purpose == Purpose::Drill).then_some(RestoreMark::Drill);
        let marked = client.set_restore_mark(mark).await;
        client.close().await;
        marked.map_err(snapshot_error)
    }

    async fn connect(&self, user: &str) -> Result<SnapshotClient, Failure> {
        let options = self.broker.required_options(user)?;
        Box::pin(SnapshotClient::open(&options))
            .await
            .map_err(connection_error)
    }
}
