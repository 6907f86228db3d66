//! Erases the content of executions and tasks by copying the streams without it.
//!
//! The broker cannot reliably remove the bytes of single messages (`shared/docs/internals/event-log.md`, "Erasure").

mod messages;

use std::{path::Path, sync::Arc};

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private};
use contracts::event::Service;
use domain::evidence::checkpoint::CheckpointSigner;
use erasure::{
    assessment::Unprocessed,
    list::{self, ErasureList},
    outcome::Outcome,
    plan::{Plan, PlanError},
    scan::Inventory,
    selection::Selection,
    signed::Erasure,
};
use host::clock::{Ambient as _, System};
use journal::{
    jetstream::{Consumer, SnapshotClient, Stage},
    layout::StreamCount,
    permissions::OPERATOR,
};
use replay::export::last_sequences;

use crate::{
    backup::{self, Backup, snapshot_error},
    broker::BrokerSettings,
    log,
    users::BACKUP,
};

/// Plans an erasure. The plan can be applied only if no service is running.
pub async fn plan(broker: &BrokerSettings, selection: &Selection) -> Result<Plan, Failure> {
    let journal = log::connect(&broker.required_options(OPERATOR)?).await?;
    let snapshots = SnapshotClient::open(&broker.required_options(BACKUP)?)
        .await
        .map_err(log::connection_error)?;
    let planned = async {
        snapshots.version().map_err(snapshot_error)?;
        let mut unprocessed = Unprocessed::new();
        for stream in journal.streams() {
            let consumers = snapshots
                .consumers(&stream.name())
                .await
                .map_err(snapshot_error)?;
            let first = consumers
                .iter()
                .filter_map(|it| it.unprocessed_from(Service::Verifier))
                .min();
            unprocessed.extend(first.map(|it| (stream, it)));
        }
        let mut plan = Plan::create(&journal, selection, &unprocessed, System.now())
            .await
            .map_err(|error| match error {
                PlanError::Selection(message) => Failure::Usage(message),
                PlanError::Log(error) => error.into(),
            })?;
        plan.outcome.kept.extend(
            messages::find(&snapshots, selection)
                .await
                .map_err(snapshot_error)?,
        );
        Ok(plan)
    }
    .await;
    journal.close().await;
    snapshots.close().await;
    planned
}

/// Checks that a copy has the hash of every event, and lacks only the planned content.
pub async fn verify(erasure: &Erasure, copy: &BrokerSettings) -> Result<(), Failure> {
    let journal = log::connect(&copy.required_options(OPERATOR)?).await?;
    let found = Inventory::take(journal.as_ref(), |_| {}).await;
    journal.close().await;
    if found? != erasure.expected {
        return Err(Failure::Unsuccessful(
            "the copy of the log is not as planned, so nothing was erased: report this as a bug"
                .to_owned(),
        ));
    }
    Ok(())
}

pub fn read_list(file: &Path) -> Result<ErasureList, Failure> {
    let list = client::input::read_normalized(file)?.parse();
    list.map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", file.display())))
}

pub fn write_list(list: &ErasureList, directory: &Path) -> anyhow::Result<()> {
    let file = directory.join(list::FILE);
    write_private(&file, list.to_string().as_bytes())
        .with_context(|| format!("cannot write `{}`", file.display()))
}

/// Plans an erasure on a running broker. With a `target`, also writes a backup without the erased content, and
/// returns whether that was necessary.
pub async fn erase_to_backup(
    mut broker: BrokerSettings,
    selection: &Selection,
    target: Option<(&Path, &CheckpointSigner)>,
) -> Result<(Outcome, bool), Failure> {
    let in_use = || {
        Failure::Unsuccessful("the log is in use: stop all services before you erase".to_owned())
    };
    let options = broker.required_options(BACKUP)?;
    let client = SnapshotClient::open(&options)
        .await
        .map_err(log::connection_error)?;
    let mut streams = client.streams().await.map_err(snapshot_error)?;
    streams.retain(|it| Stage::of(it) == Stage::Log);
    if target.is_some() {
        for stream in &streams {
            let consumers = client.consumers(stream).await.map_err(snapshot_error)?;
            if consumers.iter().any(Consumer::is_connected) {
                return Err(in_use());
            }
        }
    }
    client.close().await;
    let count = u8::try_from(streams.len())
        .ok()
        .and_then(|it| StreamCount::try_new(it).ok());
    broker.streams = count.unwrap_or(broker.streams);
    let journal = log::connect(&broker.required_options(OPERATOR)?).await?;
    let ends = last_sequences(journal.as_ref())
        .await
        .map_err(anyhow::Error::new)?;
    let plan = plan(&broker, selection).await?;
    let outcome = plan.outcome.clone();
    let is_written = target.is_some() && !plan.changes_nothing();
    if is_written && let Some((directory, signer)) = target {
        let Erasure {
            redaction, list, ..
        } = Erasure::sign(plan, signer)?;
        Backup::create(
            &options,
            directory,
            selection.workspace.clone(),
            Some(Arc::new(redaction)),
        )
        .await?;
        if last_sequences(journal.as_ref()).await.ok() != Some(ends) {
            backup::clear(directory);
            return Err(in_use());
        }
        write_list(&list, directory)?;
    }
    journal.close().await;
    Ok((outcome, is_written))
}
