//! Reads from the archive in stream order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use contracts::position::StreamId;
use futures::FutureExt as _;
use serde_json::json;

use super::{
    archived::{decode_part, is_archived},
    call::{CallError, READ_TIMEOUT, with_retries},
    direct::{BATCH_MAX, Batch, READ_BYTES_MAX},
    journal::JetStreamJournal,
};
use crate::{
    Unavailable,
    archive::{
        Window,
        seal::{Seal, Span},
    },
    layout::ARCHIVE,
    stored::{Entry, Raw, StoredMessage},
};

impl JetStreamJournal {
    /// Reads up to `max_events` events after a sequence, in order, from the live stream or the archive.
    pub(super) async fn read_after(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        let found = self.read_live(stream, after, max_events).await?;
        let first_sequence = found.first().map(|found| found.sequence);
        let is_purged = first_sequence.is_some_and(|first| first > after + 1);
        if is_purged && is_archived(stream) {
            return self.read_archived(stream, after, max_events).await;
        }
        self.decode_batch(stream, found).await
    }

    /// Reads archived events after a purged sequence, up to the end of its window. The result is never empty.
    pub(super) async fn read_archived(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        let mut reader = self
            .archived_window(stream, after, Some(max_events))
            .await?;
        reader.next(self, max_events).await
    }

    /// Opens the archived window that follows a purged sequence. A caller that reads only a few events can specify how many.
    pub(super) async fn archived_window(
        &self,
        stream: StreamId,
        after: u64,
        max_events: Option<usize>,
    ) -> Result<ArchivedWindow, Unavailable> {
        let window = self.window.window_of(after + 1);
        let failed = |error| archive_read_error(stream, after, error);
        if self.has_moved_now().await.map_err(failed)? {
            let messages = if let Some(max) = max_events {
                let sequences = (after + 1..=window.last)
                    .take(max.clamp(1, BATCH_MAX))
                    .collect();
                self.stored_sequences(stream, &sequences).boxed().await
            } else {
                self.stored_window(stream, window.index).boxed().await
            };
            let messages = messages.map_err(|error| failed(error.into()))?.into_iter();
            return Ok(ArchivedWindow {
                stream,
                last: window.last,
                cursor: after,
                spans: VecDeque::new(),
                parts: PartFetcher::new([]),
                buffered: messages
                    .filter(|it| it.sequence > after)
                    .map(|it| (it.sequence, it))
                    .collect(),
            });
        }
        let seal = match self.read_seal(stream, window).await {
            Ok(Some(seal)) => seal,
            Ok(None) => {
                let first = window.first;
                let last = window.last;
                let reason =
                    format!("sequences {first} to {last} were purged without being sealed");
                return Err(archive_read_error(
                    stream,
                    after,
                    CallError::UnexpectedResponse(reason),
                ));
            }
            Err(error) => return Err(archive_read_error(stream, after, error)),
        };
        let spans = seal.parts.into_iter().filter(|span| span.last > after);
        let spans: VecDeque<Span> = spans.collect();
        Ok(ArchivedWindow {
            stream,
            last: window.last,
            cursor: after,
            parts: PartFetcher::new(&spans),
            spans,
            buffered: BTreeMap::new(),
        })
    }

    /// Reads the window's [`Seal`] from any replica, falling back to the leader if the replica does not have it.
    pub(super) async fn read_seal(
        &self,
        stream: StreamId,
        window: Window,
    ) -> Result<Option<Seal>, CallError> {
        let subject = Seal::subject(stream, window);
        let replica_result = self.newest(ARCHIVE, std::slice::from_ref(&subject)).await?;
        let replica_result = match replica_result {
            Batch::Messages { messages, .. } => messages.into_iter().next(),
            Batch::TooMany => None,
        };
        match replica_result {
            Some(found) => decode_seal(&found.raw.payload, stream, window).map(Some),
            None => self.read_leader_seal(stream, window).await,
        }
    }

    pub(super) async fn read_leader_seal(
        &self,
        stream: StreamId,
        window: Window,
    ) -> Result<Option<Seal>, CallError> {
        let subject = Seal::subject(stream, window);
        let found = with_retries(READ_TIMEOUT, || self.last_message(ARCHIVE, &subject)).await?;
        found
            .map(|(_, raw)| decode_seal(&raw.payload, stream, window))
            .transpose()
    }

    /// Reads one archive part from the leader, by its sequence in the archive stream.
    async fn read_leader_part(&self, at: u64) -> Result<Raw, CallError> {
        let request = json!({ "seq": at });
        let found = with_retries(READ_TIMEOUT, || self.leader_message(ARCHIVE, &request)).await?;
        let found =
            found.ok_or_else(|| CallError::UnexpectedResponse(format!("part {at} is missing")))?;
        Ok(found.raw)
    }
}

/// A reader for an archived window, starting at a given sequence. The sequence ranges of archive parts overlap, so
/// events that are read early are buffered until they are next in order.
pub(super) struct ArchivedWindow {
    stream: StreamId,
    last: u64,
    /// The last sequence returned, or initially the sequence to start after.
    cursor: u64,
    /// The parts that have not been read yet.
    spans: VecDeque<Span>,
    parts: PartFetcher,
    /// Events that have been read but not yet returned.
    buffered: BTreeMap<u64, StoredMessage>,
}

impl ArchivedWindow {
    /// Returns `true` if all events of the window have been returned.
    pub fn is_at_end(&self) -> bool {
        self.cursor >= self.last
    }

    /// Returns the next events. The result is never empty before the end of the window.
    pub async fn next(
        &mut self,
        journal: &JetStreamJournal,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        let stream = self.stream;
        let after = self.cursor;
        let stored = self.next_messages(journal, max_events.max(1)).await;
        let stored = stored.map_err(|error| archive_read_error(stream, after, error))?;
        let Some(last) = stored.last() else {
            let reason =
                CallError::UnexpectedResponse(format!("the window ends at sequence {after}"));
            return Err(archive_read_error(stream, after, reason));
        };
        self.cursor = last.sequence;
        journal.decode_batch(stream, stored).await
    }

    async fn next_messages(
        &mut self,
        journal: &JetStreamJournal,
        max_events: usize,
    ) -> Result<Vec<StoredMessage>, CallError> {
        let mut stored = Vec::new();
        let mut bytes = 0;
        loop {
            // Only events before the first sequence of the next unread part can be returned in order.
            let buffered_until = self.spans.front().map_or(u64::MAX, |span| span.first);
            while stored.len() < max_events
                && bytes < READ_BYTES_MAX
                && let Some(next) = self.buffered.first_entry()
                && *next.key() < buffered_until
            {
                let next = next.remove();
                bytes += next.raw.bytes();
                stored.push(next);
            }
            if stored.len() >= max_events || bytes >= READ_BYTES_MAX {
                return Ok(stored);
            }
            let Some(span) = self.spans.front().copied() else {
                return Ok(stored);
            };
            let events = decode_part(&self.parts.fetch(journal, span).await?)?;
            self.spans.pop_front();
            let reached = self.cursor;
            let events = events.into_iter().filter(|it| it.sequence > reached);
            self.buffered.extend(events.map(|it| (it.sequence, it)));
        }
    }
}

fn archive_read_error(stream: StreamId, after: u64, error: CallError) -> Unavailable {
    let is_permanent = !error.is_transient();
    let operation = format!(
        "read the archive of `{}` after sequence {after}",
        stream.name()
    );
    Unavailable::new(operation, error).permanent(is_permanent)
}

/// Fetches the stored parts of a window. Parts are usually adjacent, so one request returns several. Any replica
/// may respond, because replicas contain only what the leader has acknowledged. Parts that the replica does not
/// have yet are fetched from the leader.
pub(super) struct PartFetcher {
    wanted: BTreeSet<u64>,
    found: BTreeMap<u64, Raw>,
}

impl PartFetcher {
    pub fn new<'a>(spans: impl IntoIterator<Item = &'a Span>) -> Self {
        Self {
            wanted: spans
                .into_iter()
                .map(|span| span.archive_sequence)
                .collect(),
            found: BTreeMap::new(),
        }
    }

    pub async fn fetch(
        &mut self,
        journal: &JetStreamJournal,
        span: Span,
    ) -> Result<Raw, CallError> {
        if let Some(part) = self.found.remove(&span.archive_sequence) {
            return Ok(part);
        }
        let request = json!({
            "seq": span.archive_sequence,
            "batch": self.wanted.len().clamp(1, BATCH_MAX),
            "max_bytes": READ_BYTES_MAX / 2,
        });
        let response = with_retries(READ_TIMEOUT, || {
            journal.direct_get(ARCHIVE, request.clone())
        })
        .await?;
        if let Batch::Messages { messages, .. } = response {
            let wanted = messages
                .into_iter()
                .filter(|it| self.wanted.remove(&it.sequence));
            self.found.extend(wanted.map(|it| (it.sequence, it.raw)));
        }
        match self.found.remove(&span.archive_sequence) {
            Some(part) => Ok(part),
            None => journal.read_leader_part(span.archive_sequence).await,
        }
    }
}

fn decode_seal(payload: &[u8], stream: StreamId, window: Window) -> Result<Seal, CallError> {
    Seal::from_bytes(payload, stream, window).map_err(|error| {
        let subject = Seal::subject(stream, window);
        CallError::UnexpectedResponse(format!("`{subject}`: {error}"))
    })
}
