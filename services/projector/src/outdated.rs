//! Replaces a read model that a restore has outdated, or that has missed an erasure.
//!
//! Any other difference from the log stops the projector, because the broker may have lost events unnoticed.

use contracts::{
    canonical::Digest,
    event::Event,
    position::{Position, Positions, StreamId},
};
use host::process::Host;
use journal::{Journal, stored::Entry};
use sqlx::SqliteConnection;

use crate::database::{
    Database,
    messages::MessageError,
    write::{self, Write, WriteError},
};

/// The maximum number of events in one read.
const BATCH: usize = 256;

/// Opens the read model, which is empty if it was outdated.
pub async fn open_current(host: &Host, url: &str) -> anyhow::Result<Database> {
    let mut database = Database::open(url).await?;
    let connection = &mut database.writer.connection;
    let reached = write::positions(connection, &host.journal.streams()).await?;
    let cause = if reached == Positions::start() {
        return Ok(database);
    } else if has_lost_events(host, connection, &reached).await? {
        "a restore"
    } else if has_missed_erasure(host.journal.as_ref(), connection, &reached).await? {
        "an erasure"
    } else {
        return Ok(database);
    };
    tracing::info!("rebuilding the read model, which predates {cause}");
    database.delete().await?;
    Ok(Database::open(url).await?)
}

/// Returns whether the read model lacks the latest restore, and has events that the log does not.
async fn has_lost_events(
    host: &Host,
    connection: &mut SqliteConnection,
    reached: &Positions,
) -> anyhow::Result<bool> {
    // The catalog was read for the principals, and restores do not happen while a service runs.
    let catalogue = host.catalogue.unconfirmed();
    let Some(restore) = catalogue.restores().all().last() else {
        return Ok(false);
    };
    let recorded_at = Position {
        stream: StreamId::Catalogue,
        sequence: restore.cut.get(StreamId::Catalogue) + 1,
    };
    if has_same_event(host, connection, recorded_at).await? {
        return Ok(false);
    }
    for position in reached.iter().filter(|it| it.sequence > 0) {
        if !has_same_event(host, connection, position).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn has_same_event(
    host: &Host,
    connection: &mut SqliteConnection,
    position: Position,
) -> anyhow::Result<bool> {
    let Some((_, hash)) = write::event_at(connection, position).await? else {
        return Ok(false);
    };
    let read = host
        .journal
        .read(position.stream, position.sequence - 1, 1)
        .await?;
    Ok(read.first().is_some_and(|it| it.raw.hash() == hash))
}

/// Returns whether an erasure is complete that the read model has not applied. Its histories are no longer listed.
pub async fn has_missed_erasure(
    log: &dyn Journal,
    connection: &mut SqliteConnection,
    reached: &Positions,
) -> Result<bool, WriteError> {
    let mut unapplied =
        unapplied_erasures(log, &mut write::begin(connection).await?, reached).await?;
    for pending in log.hidden().await.map_err(MessageError::from)?.erasures {
        unapplied.retain(|it| *it != pending.record);
    }
    Ok(!unapplied.is_empty())
}

/// Returns the hashes of the records after `reached` that erase histories, and that the read model does not account for.
pub async fn unapplied_erasures(
    log: &dyn Journal,
    write: &mut Write<'_>,
    reached: &Positions,
) -> Result<Vec<Digest>, WriteError> {
    let mut after = reached.get(StreamId::Catalogue);
    let mut records = Vec::new();
    loop {
        let entries = log
            .read(StreamId::Catalogue, after, BATCH)
            .await
            .map_err(MessageError::from)?;
        if entries.is_empty() {
            return Ok(records);
        }
        for entry in entries {
            after = entry.position.sequence;
            if is_unapplied_erasure(write, &entry).await? {
                records.push(entry.raw.hash());
            }
        }
    }
}

pub async fn is_unapplied_erasure(
    write: &mut Write<'_>,
    entry: &Entry,
) -> Result<bool, WriteError> {
    if let Ok(recorded) = &entry.recorded
        && let Event::ErasureRecorded(record) = &recorded.event
        && record.tombstones > 0
    {
        return Ok(!write.has_erasure(recorded.hash).await?);
    }
    Ok(false)
}
