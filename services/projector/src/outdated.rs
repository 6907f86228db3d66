//! Replaces a read model that a restore or an erasure has outdated.
//!
//! Any other difference from the log stops the projector, because the broker may have lost events unnoticed.

use contracts::{
    event::Event,
    position::{Position, Positions, StreamId},
    subject::AggregateId,
};
use host::process::Host;
use sqlx::SqliteConnection;

use crate::database::{Database, write};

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
    } else if has_erased_content(host, connection, &reached).await? {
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

async fn has_erased_content(
    host: &Host,
    connection: &mut SqliteConnection,
    reached: &Positions,
) -> anyhow::Result<bool> {
    let mut after = reached.get(StreamId::Catalogue);
    loop {
        let entries = host.journal.read(StreamId::Catalogue, after, BATCH).await?;
        if entries.is_empty() {
            return Ok(false);
        }
        for entry in entries {
            after = entry.position.sequence;
            if let Ok(Event::ErasureRecorded(record)) = entry.recorded.map(|it| it.event)
                && let Some(Ok(oldest)) = record.oldest.as_deref().map(AggregateId::from_prefix)
                && write::begin(connection).await?.has_content(&oldest).await?
            {
                return Ok(true);
            }
        }
    }
}
