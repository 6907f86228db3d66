//! Reads or rewrites the messages of a snapshot during its export. Nothing is written to an intermediate file.

use std::{
    collections::BTreeMap,
    io::{self, BufReader},
    sync::Arc,
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, duplex},
    runtime::Handle,
    task::spawn_blocking,
};

use super::{
    Consumer, Redaction, Snapshot, SnapshotClient, SnapshotError, UNACKNOWLEDGED_BYTES_MAX,
    format::Reader, redaction::update,
};
use crate::stored::Raw;

impl SnapshotClient {
    /// Applies the redaction, if any, to every stream that this client exports or copies.
    #[must_use]
    pub fn with_redaction(self, redaction: Option<Arc<Redaction>>) -> Self {
        Self { redaction, ..self }
    }

    /// Returns what `select` extracts from each message, by sequence. Unlike a consumer, this leaves a work queue unchanged.
    pub async fn find<T: Send + 'static>(
        &self,
        stream: &str,
        select: impl Fn(&Raw) -> Option<T> + Send + 'static,
    ) -> Result<BTreeMap<u64, T>, SnapshotError> {
        let search = move |input| {
            let mut reader = Reader::open(input)?.0;
            let mut found = BTreeMap::new();
            while let Some(message) = reader.next_message()? {
                found.extend(select(&message.content()).map(|it| (message.sequence, it)));
            }
            Ok(found)
        };
        Ok(self
            .export_through(stream, Vec::new(), |_| {}, search)
            .await?
            .1)
    }

    /// Like [`Self::export`], but also passes the metadata to `announce` before the first byte is written.
    pub(super) async fn export_and_announce(
        &self,
        stream: &str,
        consumers: Vec<Consumer>,
        into: &mut (dyn AsyncWrite + Send + Unpin),
        announce: impl FnOnce(&Snapshot),
    ) -> Result<Snapshot, SnapshotError> {
        let Some(redaction) = self.redaction.clone() else {
            return self
                .export_unchanged(stream, consumers, into, announce)
                .await;
        };
        let with_record = |mut snapshot: Snapshot| {
            redaction.reserve_records(stream, &mut snapshot.state);
            snapshot
        };
        let (output, mut rewritten) = duplex(UNACKNOWLEDGED_BYTES_MAX);
        let name = stream.to_owned();
        let shared = Arc::clone(&redaction);
        let rewrite = move |input| shared.rewrite(&name, input, Blocking(output));
        let export = self.export_through(
            stream,
            consumers,
            |it| announce(&with_record(it.clone())),
            rewrite,
        );
        let forward = async { Ok(tokio::io::copy(&mut rewritten, into).await?) };
        let ((mut snapshot, deleted), _) = tokio::try_join!(export, forward)?;
        update(&mut snapshot.state, "messages", |it| {
            it.saturating_sub(deleted)
        });
        Ok(with_record(snapshot))
    }

    /// Exports a stream to `process`, which runs on its own thread.
    async fn export_through<T: Send + 'static>(
        &self,
        stream: &str,
        consumers: Vec<Consumer>,
        announce: impl FnOnce(&Snapshot),
        process: impl FnOnce(BufReader<Blocking>) -> io::Result<T> + Send + 'static,
    ) -> Result<(Snapshot, T), SnapshotError> {
        let (mut writer, reader) = duplex(UNACKNOWLEDGED_BYTES_MAX);
        let processing = spawn_blocking(move || process(BufReader::new(Blocking(reader))));
        let exported = self
            .export_unchanged(stream, consumers, &mut writer, announce)
            .await;
        drop(writer);
        match (exported, processing.await.map_err(io::Error::other)?) {
            // The export could not write because the thread had failed.
            (Err(SnapshotError::File(_)), Err(cause)) => Err(cause.into()),
            (exported, processed) => Ok((exported?, processed?)),
        }
    }
}

/// One end of a pipe, for use on a blocking thread.
pub(super) struct Blocking(pub DuplexStream);

impl io::Read for Blocking {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        Handle::current().block_on(self.0.read(buffer))
    }
}

impl io::Write for Blocking {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Handle::current().block_on(self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
