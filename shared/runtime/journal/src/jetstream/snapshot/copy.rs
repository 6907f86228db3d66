//! Copies streams between two brokers that no service is connected to. Nothing is written to an intermediate file.

use contracts::shared_state;
use tokio::{io::duplex, sync::oneshot};

use super::{SnapshotClient, SnapshotError, UNACKNOWLEDGED_BYTES_MAX};
use crate::layout::TIMERS;

impl SnapshotClient {
    /// Copies all streams and their consumers to an empty broker. The copy fails if a timer fires or a message expires
    /// while its stream is copied, because it could be incomplete.
    pub async fn copy_to(&self, target: &Self) -> Result<(), SnapshotError> {
        self.version()?;
        let mut streams = self.streams().await?;
        let all = self.stream_names().await?;
        streams.extend(all.into_iter().filter(|it| it == shared_state::STREAM));
        for stream in streams {
            self.copy_stream(&stream, target).await?;
        }
        Ok(())
    }

    async fn copy_stream(&self, stream: &str, target: &Self) -> Result<(), SnapshotError> {
        let consumers = self.consumers(stream).await?;
        let original = self.state(stream).await?;
        let (mut writer, mut reader) = duplex(UNACKNOWLEDGED_BYTES_MAX);
        let (announce, announced) = oneshot::channel();
        // Dropping the writer ends the restore's input.
        let export = async move {
            self.export_and_announce(stream, consumers, &mut writer, |it| {
                drop(announce.send(it.clone()));
            })
            .await
        };
        let restore = async {
            match announced.await {
                Ok(snapshot) => target.restore(&snapshot, &mut reader).await,
                // The export reports its own error.
                Err(_) => Ok(()),
            }
        };
        let (snapshot, ()) = tokio::try_join!(export, restore)?;

        // The target already fires its timers.
        let is_complete =
            stream == TIMERS || target.state(stream).await?.messages == snapshot.messages();
        if !is_complete || self.state(stream).await? != original {
            return Err(SnapshotError::Changed {
                stream: stream.to_owned(),
            });
        }
        target.restore_consumers(&snapshot).await
    }
}
