//! Reads from the archive.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use contracts::{
    position::{Position, StreamId},
    record::Head,
    subject::AggregateId,
};
use serde::Deserialize;
use serde_json::json;

use super::{
    call::{CallError, READ_TIMEOUT, with_retries},
    direct::{BATCH_MAX, Batch, READ_BYTES_MAX},
    journal::JetStreamJournal,
    metadata::version_of,
};
use crate::{
    Unavailable,
    archive::{
        Window,
        part::{PartIndex, decode_events},
        seal::{Seal, Span},
    },
    history::{
        HistoryError, LoadError, PAGE_BYTES, PAGE_EVENTS_MAX, Page, check_after, check_head,
        decode_entries,
    },
    layout::ARCHIVE,
    stored::{Entry, Raw, StoredMessage},
};

/// The number of archive parts to read per request, totaling at most 4 MiB.
const PARTS_PER_REQUEST: usize = 8;

/// The result of requesting a page from the archive.
pub(super) enum ArchivedPage {
    Page(Page),
    /// The requested page starts after the last archived event.
    AtEnd,
    /// The archive has none of the requested events.
    NotArchived,
}

impl JetStreamJournal {
    /// Returns whether the aggregate exists. Checks the live stream first, because events are archived before they
    /// are purged.
    pub(super) async fn is_stored(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        let stream = self.count.stream_of(aggregate);
        let name = stream.name();
        let live = aggregate.filter();
        let found = async {
            let is_live = !self.list_subjects(&name, &live).await?.is_empty();
            Ok(is_live || is_archived(stream) && !self.list_parts(aggregate).await?.is_empty())
        };
        let found: Result<bool, CallError> = found.await;
        found
            .map_err(|error| Unavailable::new(format!("check whether `{aggregate}` exists"), error))
    }

    /// Lists the archive parts that contain an aggregate's events, according to the archive's leader.
    async fn list_parts(&self, aggregate: &AggregateId) -> Result<PartIndex, CallError> {
        let filter = PartIndex::filter(aggregate);
        let subjects = self.list_subjects(ARCHIVE, &filter).await?;
        Ok(PartIndex::of(aggregate, &subjects))
    }

    /// Lists the subjects that match a filter, using the stream leader's index. No messages are read.
    pub(super) async fn list_subjects(
        &self,
        stream: &str,
        filter: &str,
    ) -> Result<BTreeSet<String>, CallError> {
        #[derive(Deserialize)]
        struct Info {
            state: State,
            #[serde(default)]
            total: usize,
        }
        #[derive(Deserialize)]
        struct State {
            #[serde(default)]
            subjects: BTreeMap<String, u64>,
        }
        let operation = format!("STREAM.INFO.{stream}");
        let mut all = BTreeSet::new();
        loop {
            let request = json!({ "subjects_filter": filter, "offset": all.len() });
            let info: Info = self
                .link
                .api_with_retries(&operation, &request, READ_TIMEOUT)
                .await?;
            let before = all.len();
            all.extend(info.state.subjects.into_keys());
            if all.len() >= info.total || all.len() == before {
                return Ok(all);
            }
        }
    }

    /// Reads the archived events of an aggregate, keyed by sequence.
    pub(super) async fn archived_events(
        &self,
        aggregate: &AggregateId,
    ) -> Result<BTreeMap<u64, Raw>, CallError> {
        let names = self.list_parts(aggregate).await?;
        let mut archived = BTreeMap::new();
        for subjects in names.all_subjects().chunks(PARTS_PER_REQUEST) {
            let parts = self.read_parts(subjects).await?;
            archived.extend(
                parts
                    .into_iter()
                    .map(|stored| (stored.sequence, stored.raw)),
            );
        }
        Ok(archived)
    }

    /// Reads the events in the archive parts at `subjects`. The leader listed these subjects, so a missing part is
    /// an error.
    async fn read_parts(&self, subjects: &[String]) -> Result<Vec<StoredMessage>, CallError> {
        let mut found = BTreeMap::new();
        if let Batch::Messages { messages, .. } = self.newest(ARCHIVE, subjects).await? {
            found.extend(
                messages
                    .into_iter()
                    .map(|it| (it.raw.subject, it.raw.payload)),
            );
        }
        let mut events = Vec::new();
        for subject in subjects {
            let payload = if let Some(payload) = found.remove(subject) {
                payload
            } else {
                // Fall back to the leader. The replica is lagging, or omitted this part because the response was
                // full.
                let message = with_retries(READ_TIMEOUT, || self.last_message(ARCHIVE, subject));
                let gone = || CallError::UnexpectedResponse(format!("`{subject}` is missing"));
                message.await?.ok_or_else(gone)?.1.payload
            };
            events.extend(decode(subject, &payload)?);
        }
        Ok(events)
    }

    /// Reads the last archived event of an aggregate and its sequence.
    pub(super) async fn archived_head(
        &self,
        aggregate: &AggregateId,
    ) -> Result<Option<(u64, Raw)>, CallError> {
        let names = self.list_parts(aggregate).await?;
        let Some(last) = names.history().last() else {
            return Ok(None);
        };
        let events = self.read_parts(&[last]).await?;
        Ok(events.into_iter().last().map(|it| (it.sequence, it.raw)))
    }

    /// Reads up to one page of events that follow `after`.
    pub(super) async fn archived_page(
        &self,
        aggregate: &AggregateId,
        after: Option<&Head>,
    ) -> Result<ArchivedPage, LoadError> {
        let stream = self.count.stream_of(aggregate);
        let unavailable = |error| Unavailable::new(format!("load `{aggregate}`"), error);
        let corrupt = |fault| LoadError::Corrupt {
            aggregate: aggregate.clone(),
            fault,
        };
        let names = self.list_parts(aggregate).await.map_err(unavailable)?;
        if names.is_empty() {
            return Ok(ArchivedPage::NotArchived);
        }
        if names.is_broken() {
            // Load the whole history to get the error, because only a full load identifies the first corrupt
            // version.
            self.load_events(aggregate, crate::history::ReadConsistency::Confirmed)
                .await?;
        }
        let next_version = after.map_or(1, |head| head.version + 1);
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut before = None;
        'parts: for subject in names.history_since(next_version) {
            for stored in self.read_parts(&[subject]).await.map_err(unavailable)? {
                let version = version_of(&stored.raw.subject);
                let sequence = stored.sequence;
                if version.is_some_and(|version| version < next_version) {
                    before = Some((sequence, stored.raw));
                    continue;
                }
                if entries.len() == PAGE_EVENTS_MAX || bytes >= PAGE_BYTES {
                    break 'parts;
                }
                let entry = self
                    .decode_entry(Position { stream, sequence }, stored.raw)
                    .await?;
                bytes += entry.raw.payload.len();
                entries.push(entry);
            }
        }
        if entries.is_empty() {
            let Some((sequence, raw)) = before else {
                return Ok(ArchivedPage::NotArchived);
            };
            let before = self
                .decode_entry(Position { stream, sequence }, raw)
                .await?;
            let before = decode_entries(vec![before])?;
            let last = before.last().map(|(_, event)| event);
            let Some(after) =
                after.filter(|after| last.is_some_and(|it| it.version() == after.version))
            else {
                return Ok(ArchivedPage::NotArchived);
            };
            // Compare the hashes directly, because there is no later event whose chained hash would reveal a fork.
            check_head(after, last).map_err(corrupt)?;
            return Ok(ArchivedPage::AtEnd);
        }
        let events = decode_entries(entries)?;
        let checked = check_after(after, events.iter().map(|(_, event)| event));
        checked.map_err(corrupt)?;
        // More events may be in the live stream. The next page will return them.
        Ok(ArchivedPage::Page(Page {
            events,
            is_last: false,
        }))
    }

    /// Reads the archived events of an aggregate after a sequence, in order.
    pub(super) async fn archived_after(
        &self,
        aggregate: &AggregateId,
        after: u64,
    ) -> Result<Vec<Entry>, Unavailable> {
        let stream = self.count.stream_of(aggregate);
        let unavailable = |error| Unavailable::new(format!("follow `{aggregate}`"), error);
        let archived = self.archived_events(aggregate).await.map_err(unavailable)?;
        let mut entries = Vec::new();
        for (sequence, raw) in archived.range(after + 1..) {
            let position = Position {
                stream,
                sequence: *sequence,
            };
            entries.push(self.decode_entry(position, raw.clone()).await?);
        }
        Ok(entries)
    }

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
        let mut reader = self.archived_window(stream, after).await?;
        reader.next(self, max_events).await
    }

    /// Opens the archived window that follows a purged sequence.
    pub(super) async fn archived_window(
        &self,
        stream: StreamId,
        after: u64,
    ) -> Result<ArchivedWindow, Unavailable> {
        let window = self.window.window_of(after + 1);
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

/// Decodes the events of a part.
pub(super) fn decode_part(part: &Raw) -> Result<Vec<StoredMessage>, CallError> {
    decode(&part.subject, &part.payload)
}

/// Returns `true` if events purged from the stream are in the archive. The catalog is never purged.
pub(super) fn is_archived(stream: StreamId) -> bool {
    matches!(stream, StreamId::Log(_))
}

/// Merges archived and live events into one history.
pub(super) fn merge_history(
    archived: BTreeMap<u64, Raw>,
    live: BTreeMap<u64, Raw>,
) -> Result<BTreeMap<u64, Raw>, HistoryError> {
    let mut all = archived;
    for (sequence, raw) in live {
        let version = version_of(&raw.subject).unwrap_or(0);
        if all.get(&sequence).is_some_and(|known| *known != raw) {
            return Err(HistoryError::Forked { version });
        }
        all.insert(sequence, raw);
    }
    Ok(all)
}

fn decode(subject: &str, payload: &[u8]) -> Result<Vec<StoredMessage>, CallError> {
    decode_events(payload)
        .map_err(|error| CallError::UnexpectedResponse(format!("`{subject}`: {error}")))
}

fn decode_seal(payload: &[u8], stream: StreamId, window: Window) -> Result<Seal, CallError> {
    Seal::from_bytes(payload, stream, window).map_err(|error| {
        let subject = Seal::subject(stream, window);
        CallError::UnexpectedResponse(format!("`{subject}`: {error}"))
    })
}
