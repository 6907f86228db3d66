//! Creates the streams of a log from its continuous backup. Only the events that were live go into the broker.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use bytes::Bytes;
use contracts::{
    position::{Position, StreamId},
    time::Timestamp,
};
use serde_json::json;
use tokio::{
    io::{AsyncWriteExt as _, DuplexStream, duplex},
    sync::mpsc,
    task::spawn_blocking,
};

use super::{
    Snapshot, SnapshotClient, SnapshotError, UNACKNOWLEDGED_BYTES_MAX,
    filter::Blocking,
    format::{Record, Writer},
    queues::SavedStream,
};
use crate::{
    archive::WindowSize,
    erased::PendingErasure,
    generation::{Generation, StorageError, StoredArchive, window_file},
    jetstream::{JetStreamJournal, recovery_point::RecoveryPoint},
    layout::StreamCount,
    stored::{Entry, StoredMessage},
};

/// A recovery point of a generation.
pub struct Recovery {
    /// The backup contains every event that was stored before this time.
    pub taken_at: Timestamp,
    pub stream_count: StreamCount,
    /// The windows that are not loaded into the broker.
    pub archive: StoredArchive,
    /// All streams, in the order in which to load them.
    pub snapshots: Vec<Snapshot>,
    /// Present if this is not the newest point. Restoring it then requires the operator's consent.
    pub loss: Option<Loss>,
    segments: BTreeMap<String, Vec<String>>,
    chunks: BTreeMap<String, Vec<String>>,
    verified: BTreeSet<String>,
}

/// What a recovery point lacks, compared with the damaged newest one.
#[derive(Debug)]
pub struct Loss {
    pub damage: StorageError,
    /// An upper bound, because it includes padding. Absent if the newest point's own file is damaged.
    pub events_max: Option<u64>,
}

impl Recovery {
    /// Opens the newest point, without verifying its files.
    pub async fn open(generation: Generation) -> Result<Self, StorageError> {
        let point = RecoveryPoint::newest(&generation, None)
            .await?
            .ok_or_else(|| StorageError::NoBackup(generation.location().into()))?;
        Self::of(generation, &point).await
    }

    /// Opens the newest point whose files are intact, apart from its [`Self::archive`], which is not read. Neither are
    /// the files that were verified for an `earlier` result.
    pub async fn newest_intact(
        generation: Generation,
        earlier: Option<&Self>,
    ) -> Result<Self, StorageError> {
        let mut verified = earlier
            .filter(|it| it.archive.generation.binding() == generation.binding())
            .map(|it| it.verified.clone())
            .unwrap_or_default();
        let mut first_damage = None;
        let mut newest = None;
        for number in RecoveryPoint::numbers(&generation).await?.into_iter().rev() {
            let attempt = async {
                let point = RecoveryPoint::read(&generation, number).await?;
                if first_damage.is_none() {
                    newest = Some(point.clone());
                }
                let recovery = Self::of(generation.clone(), &point).await?;
                recovery.verify(&mut verified).await?;
                Ok::<_, StorageError>((recovery, point))
            };
            match attempt.await {
                Ok((mut recovery, point)) => {
                    recovery.verified = verified;
                    recovery.loss = first_damage.map(|damage| Loss {
                        damage,
                        events_max: newest.map(|it| it.messages_after(&point)),
                    });
                    return Ok(recovery);
                }
                Err(error) if error.is_damage() => first_damage = first_damage.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        Err(first_damage.unwrap_or_else(|| StorageError::NoBackup(generation.location().into())))
    }

    async fn of(generation: Generation, point: &RecoveryPoint) -> Result<Self, StorageError> {
        let incomplete = || StorageError::NoBackup(generation.location().into());
        let size = WindowSize::try_new(point.window).ok_or_else(incomplete)?;
        let count = u8::try_from(point.streams.len().saturating_sub(1)).ok();
        let stream_count = count
            .and_then(|it| StreamCount::try_new(it).ok())
            .ok_or_else(incomplete)?;
        let saved: Vec<SavedStream> = generation.read(&point.queues.list).await?;
        if !saved.iter().all(|it| it.snapshot.has_valid_name()) {
            return Err(generation.corrupt(&point.queues.list));
        }
        let mut recovery = Self {
            taken_at: point.taken_at,
            stream_count,
            archive: StoredArchive {
                generation,
                windows: BTreeMap::new(),
            },
            snapshots: Vec::new(),
            segments: BTreeMap::new(),
            chunks: BTreeMap::new(),
            loss: None,
            verified: BTreeSet::new(),
        };
        for SavedStream {
            mut snapshot,
            chunks,
            ..
        } in saved
        {
            if let Some(stream) = StreamId::parse_name(&snapshot.stream)
                && let shipped = point.shipped(stream)
                && shipped.last > 0
            {
                let live = size.window_of(snapshot.live_from);
                snapshot.live_from = live.first;
                snapshot.state = json!({
                    "first_seq": live.first,
                    "last_seq": shipped.last,
                    "messages": (shipped.last + 1).saturating_sub(live.first),
                });
                recovery.archive.windows.insert(stream, live.index);
                recovery
                    .segments
                    .insert(stream.name(), shipped.segments(stream, live.index));
            } else if !chunks.is_empty() {
                recovery.chunks.insert(snapshot.stream.clone(), chunks);
            }
            recovery.snapshots.push(snapshot);
        }
        Ok(recovery)
    }

    /// Reads the files that are loaded into the broker, unless they are among the `verified` ones.
    async fn verify(&self, verified: &mut BTreeSet<String>) -> Result<(), StorageError> {
        let generation = &self.archive.generation;
        for name in self.chunks.values().flatten() {
            if !verified.contains(name) {
                generation.read::<Bytes>(name).await?;
                verified.insert(name.clone());
            }
        }
        for name in self.segments.values().flatten() {
            if !verified.contains(name) {
                generation.verify_segment(name).await?;
                verified.insert(name.clone());
            }
        }
        Ok(())
    }

    /// Returns when the catalog's first event was stored.
    pub async fn created_at(&self) -> Result<Option<Timestamp>, StorageError> {
        let segments = self.segments.get(&StreamId::Catalogue.name());
        let Some(first) = segments.and_then(|it| it.first()) else {
            return Ok(None);
        };
        let messages = self.archive.generation.read_segment(first).await?;
        Ok(messages.first().and_then(|it| it.stored_at))
    }

    /// Passes the catalog, and then the stubs of the other streams, to `visit`. Returns the erasures that have no stubs yet.
    pub async fn read_erasures(
        &self,
        mut visit: impl FnMut(&Entry),
    ) -> Result<Vec<PendingErasure>, StorageError> {
        let generation = &self.archive.generation;
        // A deletion writes the stubs before it removes its file, so this order misses nothing.
        let pending = generation.erasures().await?;
        let mut streams = Vec::from_iter(&self.archive.windows);
        streams.sort_by_key(|it| *it.0 != StreamId::Catalogue);
        for (&stream, &archived) in streams {
            let windows = (0..archived).map(|index| window_file(stream, index));
            let live = self.segments.get(&stream.name()).into_iter().flatten();
            for name in windows.chain(live.cloned()) {
                for StoredMessage { sequence, raw, .. } in generation.read_segment(&name).await? {
                    if stream == StreamId::Catalogue || raw.stub().is_some() {
                        visit(&Entry::new(Position { stream, sequence }, raw));
                    }
                }
            }
        }
        Ok(pending)
    }

    /// Creates the stream of one of the snapshots, like [`SnapshotClient::restore`].
    pub async fn load(
        &self,
        client: &SnapshotClient,
        snapshot: &Snapshot,
    ) -> Result<(), StorageError> {
        let (writer, mut reader) = duplex(UNACKNOWLEDGED_BYTES_MAX);
        let restore = async { Ok(client.restore(snapshot, &mut reader).await?) };
        if let Some(segments) = self.segments.get(&snapshot.stream) {
            tokio::try_join!(self.write_events(snapshot, segments, writer), restore)?;
        } else if let Some(chunks) = self.chunks.get(&snapshot.stream) {
            tokio::try_join!(self.write_chunks(chunks, writer), restore)?;
        } else {
            client.restore_empty(snapshot).await?;
        }
        Ok(())
    }

    /// Stores the large payloads of the loaded events. Call this after loading all streams.
    pub async fn load_objects(&self, journal: &JetStreamJournal) -> Result<(), StorageError> {
        let generation = &self.archive.generation;
        for name in self.segments.values().flatten() {
            for digest in &generation.contents(name).await?.objects {
                // Replay reports an event whose payload is missing.
                if let Some(bytes) = generation.object(digest).await? {
                    journal.put(*digest, bytes).await?;
                }
            }
        }
        Ok(())
    }

    async fn write_chunks(
        &self,
        chunks: &[String],
        mut output: DuplexStream,
    ) -> Result<(), StorageError> {
        for name in chunks {
            let chunk: Bytes = self.archive.generation.read(name).await?;
            output
                .write_all(&chunk)
                .await
                .map_err(SnapshotError::File)?;
        }
        Ok(())
    }

    /// Writes segments in the broker's snapshot format.
    async fn write_events(
        &self,
        snapshot: &Snapshot,
        segments: &[String],
        output: DuplexStream,
    ) -> Result<(), StorageError> {
        let (sender, mut receiver) = mpsc::channel::<Vec<StoredMessage>>(1);
        let state = Record::state(snapshot.state.to_string());
        let taken_at = self.taken_at;
        let count = segments.len();
        let encoding = spawn_blocking(move || {
            let mut writer = Writer::start(Blocking(output), &state)?;
            for _ in 0..count {
                for message in receiver
                    .blocking_recv()
                    .ok_or(io::ErrorKind::UnexpectedEof)?
                {
                    let at = message.stored_at.unwrap_or(taken_at);
                    writer.write(&Record::message(message.sequence, at, message.raw))?;
                }
            }
            writer.finish()
        });
        let generation = &self.archive.generation;
        let mut next = snapshot.live_from;
        for name in segments {
            let messages = generation.read_segment(name).await?;
            if messages.first().is_none_or(|it| it.sequence != next) {
                return Err(generation.corrupt(name));
            }
            next += messages.len() as u64;
            if sender.send(messages).await.is_err() {
                break;
            }
        }
        let encoded = encoding.await.map_err(io::Error::other).flatten();
        Ok(encoded.map_err(SnapshotError::File)?)
    }
}
