//! Checks that the log still contains the events that the read model was built from.

use anyhow::Context as _;
use contracts::position::Position;
use host::process::Host;
use journal::{format_error_chain, tail::TailError};
use sqlx::SqliteConnection;

use super::{Model, RETRY_AFTER, StartError, StoreOutcome};
use crate::database::write;

impl Model {
    /// Checks after a reconnection that the log still contains the events that were read. A broker may restart
    /// without its latest events, or with different ones. New events with the same sequence numbers would then
    /// never be read.
    pub(super) async fn confirm(&mut self) -> anyhow::Result<StoreOutcome> {
        loop {
            let epoch = self.host.journal.epoch();
            if epoch == self.epoch {
                return Ok(StoreOutcome::Stored);
            }
            match self.recheck_same_log().await {
                Ok(()) => self.epoch = epoch,
                Err(StartError::Log(error)) => {
                    let reason = format_error_chain(&error);
                    tracing::warn!(
                        reason,
                        "cannot verify the log after reconnecting, will retry"
                    );
                    tokio::select! {
                        () = tokio::time::sleep(RETRY_AFTER) => {}
                        () = self.host.shutdown.cancelled() => return Ok(StoreOutcome::Stopped),
                    }
                }
                Err(error) => return Err(error).context("the projection cannot continue"),
            }
        }
    }

    async fn recheck_same_log(&mut self) -> Result<(), StartError> {
        for position in self.reached.iter() {
            let Position { stream, sequence } = position;
            let end = self.host.journal.last_sequence(stream).await?;
            if end < sequence {
                let stream = stream.name();
                return Err(StartError::Ahead(TailError::BeyondEnd {
                    stream,
                    after: sequence,
                    end,
                }));
            }
            check_same_log(&self.host, &mut self.writer.connection, position).await?;
        }
        Ok(())
    }
}

/// Checks that the log and the read model have the same event at a position. A different log may have other events
/// with the same sequence numbers.
pub(super) async fn check_same_log(
    host: &Host,
    writer: &mut SqliteConnection,
    position: Position,
) -> Result<(), StartError> {
    let Some((stored, hash)) = write::event_at(writer, position).await? else {
        return Ok(());
    };
    let Position { stream, sequence } = position;
    let read = host
        .journal
        .read(stream, sequence.saturating_sub(1), 1)
        .await?;
    // Skip the check if the event has been archived and purged from the stream.
    let Some(entry) = read.into_iter().find(|entry| entry.position == position) else {
        return Ok(());
    };
    if entry.raw.hash() == hash {
        Ok(())
    } else {
        Err(StartError::OtherLog {
            stream: stream.name(),
            sequence,
            stored,
        })
    }
}
