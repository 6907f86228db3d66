//! Saves what the continuous backup needs besides events: the settings and consumer positions of the log's streams, and
//! snapshots of the timers, inboxes, rejected messages and access log.

use bytes::Bytes;
use contracts::time::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, duplex};

use super::{Snapshot, SnapshotClient, SnapshotError, Stage, State, UNACKNOWLEDGED_BYTES_MAX};
use crate::{
    archive::part::encode,
    generation::{Generation, StorageError},
    jetstream::recovery_point::{QueueFiles, recent_file},
    layout::{ACCESS, ARCHIVE, OBJECTS, REJECTED},
};

const CHUNK_BYTES: u64 = 4 * 1024 * 1024;

/// No work depends on the access log or on rejected messages, so each further chunk postpones their next snapshot.
const DELAY_PER_CHUNK_MS: u64 = 300_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SavedStream {
    pub snapshot: Snapshot,
    /// The files of the snapshot's data, if it has any.
    pub chunks: Vec<String>,
    exported_at: Option<Timestamp>,
}

impl SavedStream {
    fn is_reusable(&self, state: State, now: Timestamp) -> bool {
        let delay = self.chunks.len().saturating_sub(1) as u64 * DELAY_PER_CHUNK_MS;
        let may_wait = matches!(self.snapshot.stream.as_str(), ACCESS | REJECTED)
            && self.exported_at.is_some_and(|it| now.since_ms(it) < delay);
        may_wait || State::deserialize(&self.snapshot.state).is_ok_and(|it| it == state)
    }
}

impl SnapshotClient {
    pub(in crate::jetstream) async fn save_queues(
        &self,
        generation: &Generation,
        point: u64,
        previous: Option<&QueueFiles>,
        now: Timestamp,
    ) -> Result<QueueFiles, StorageError> {
        let before: Vec<SavedStream> = match previous {
            Some(previous) => generation.read(&previous.list).await?,
            None => Vec::new(),
        };
        let mut all = Vec::new();
        for stream in self.streams().await? {
            let mut snapshot = self.describe(stream).await?;
            snapshot.take_binding()?;
            all.push(SavedStream {
                snapshot,
                chunks: Vec::new(),
                exported_at: None,
            });
        }
        for saved in &mut all {
            let stream = saved.snapshot.stream.clone();
            if matches!(Stage::of(&stream), Stage::Log | Stage::Catalogue)
                || matches!(stream.as_str(), ARCHIVE | OBJECTS)
            {
                continue;
            }
            let state = self.state(&stream).await?;
            if let Some(same) = before
                .iter()
                .find(|it| it.snapshot.stream == stream && it.is_reusable(state, now))
            {
                saved.clone_from(same);
            } else if state.last_seq > 0 {
                *saved = self.save_stream(generation, point, &stream, now).await?;
            }
        }
        // Only the encoded form omits whether a consumer is connected.
        if let Some(previous) = previous
            && encode(&all) == encode(&before)
        {
            return Ok(previous.clone());
        }
        let list = recent_file(point);
        generation.write(&list, &all).await?;
        Ok(QueueFiles {
            taken_at: now,
            list,
            chunks: all.into_iter().flat_map(|it| it.chunks).collect(),
        })
    }

    /// Returns the snapshot of a stream without its messages.
    async fn describe(&self, stream: String) -> Result<Snapshot, SnapshotError> {
        #[derive(Deserialize)]
        struct Info {
            config: Value,
            state: State,
        }
        // The range is read first, so that it includes every event that the consumers still need.
        let info: Info = self
            .call_api(&format!("STREAM.INFO.{stream}"), &Value::Null)
            .await?;
        Ok(Snapshot {
            consumers: self.service_consumers(&stream).await?,
            stream,
            config: info.config,
            state: Value::Null,
            live_from: info.state.first_seq,
        })
    }

    async fn save_stream(
        &self,
        generation: &Generation,
        point: u64,
        stream: &str,
        now: Timestamp,
    ) -> Result<SavedStream, StorageError> {
        let (mut writer, mut reader) = duplex(UNACKNOWLEDGED_BYTES_MAX);
        let export = async move {
            Ok::<_, StorageError>(self.export(stream, Vec::new(), &mut writer).await?)
        };
        let upload = async {
            let mut chunks = Vec::new();
            loop {
                let mut chunk = Vec::new();
                let length = (&mut reader)
                    .take(CHUNK_BYTES)
                    .read_to_end(&mut chunk)
                    .await;
                if length.map_err(SnapshotError::File)? == 0 {
                    return Ok(chunks);
                }
                let name = recent_file(point);
                generation.write(&name, &Bytes::from(chunk)).await?;
                chunks.push(name);
            }
        };
        let (snapshot, chunks) = tokio::try_join!(export, upload)?;
        Ok(SavedStream {
            snapshot,
            chunks,
            exported_at: Some(now),
        })
    }
}
