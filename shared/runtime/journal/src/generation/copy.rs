//! Copies the archive from one generation to another.

use std::collections::{BTreeMap, BTreeSet};

use contracts::position::StreamId;

use super::{Generation, error::StorageError, segments::window_file};
use crate::erased::Redaction;

/// The part of a log that may exist only in the storage.
#[derive(Clone)]
pub struct StoredArchive {
    pub generation: Generation,
    /// The number of archived windows of each stream.
    pub windows: BTreeMap<StreamId, u64>,
}

impl StoredArchive {
    pub async fn verify(&self) -> Result<(), StorageError> {
        self.generation.erasures().await?;
        for (&stream, &count) in &self.windows {
            for index in 0..count {
                self.generation
                    .verify_segment(&window_file(stream, index))
                    .await?;
            }
        }
        Ok(())
    }

    /// Verifies and copies the windows and their large payloads, without any erased content.
    pub async fn copy_to(
        &self,
        target: &Generation,
        redaction: Option<&Redaction>,
    ) -> Result<(), StorageError> {
        let erasures = self.generation.erasures().await?;
        for erasure in &erasures {
            target.write_erasure(erasure).await?;
        }
        for (&stream, &count) in &self.windows {
            for index in 0..count {
                self.copy_window(&window_file(stream, index), target, redaction)
                    .await?;
            }
        }
        if !erasures.is_empty() {
            self.copy_live_objects(target, redaction).await?;
        }
        Ok(())
    }

    /// While erased data is being deleted, the broker can lack the large payloads of live events.
    async fn copy_live_objects(
        &self,
        target: &Generation,
        redaction: Option<&Redaction>,
    ) -> Result<(), StorageError> {
        let copied = BTreeSet::from_iter(target.objects().await?);
        for digest in self.generation.objects().await? {
            if !copied.contains(&digest)
                && redaction.is_none_or(|it| it.objects.contains(&digest))
                && let Some(bytes) = self.generation.object(&digest).await?
            {
                target.write_object(&digest, &bytes).await?;
            }
        }
        Ok(())
    }

    async fn copy_window(
        &self,
        name: &str,
        target: &Generation,
        redaction: Option<&Redaction>,
    ) -> Result<(), StorageError> {
        let mut messages = self.generation.read_segment(name).await?;
        let mut objects = BTreeSet::new();
        for message in &mut messages {
            if let Some(tombstone) = redaction.and_then(|it| it.tombstone(&message.raw.subject, 1))
            {
                message.raw = message.raw.erased(tombstone);
            }
            objects.extend(message.raw.data_ref());
        }
        for digest in &objects {
            // Replay reports an event whose payload is missing.
            if let Some(bytes) = self.generation.object(digest).await? {
                target.write_object(digest, &bytes).await?;
            }
        }
        target.write_segment(name, messages).await
    }
}
