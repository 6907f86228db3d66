//! Reads an aggregate's events from the archive, in the broker or in the storage.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    position::{Position, StreamId},
    record::Head,
    subject::AggregateId,
};
use futures::FutureExt as _;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    call::{CallError, READ_TIMEOUT, with_retries},
    direct::Batch,
    journal::JetStreamJournal,
    metadata::version_of,
    segments::HistoryBlock,
};
use crate::{
    Unavailable,
    archive::{
        index::IndexEntry,
        part::{PartIndex, decode_events},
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

/// Where the archived events of an aggregate are.
enum Parts {
    InBroker(PartIndex),
    InStorage(IndexEntry),
}

/// Consecutive archived events of an aggregate.
enum Part {
    Message(String),
    Block(HistoryBlock),
}

impl Parts {
    fn is_broken(&self) -> bool {
        match self {
            Self::InBroker(index) => index.is_broken(),
            Self::InStorage(entry) => entry.versions.is_broken,
        }
    }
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
            Ok(is_live || is_archived(stream) && self.list_parts(aggregate).await?.is_some())
        };
        let found: Result<bool, CallError> = found.await;
        found
            .map_err(|error| Unavailable::new(format!("check whether `{aggregate}` exists"), error))
    }

    /// Lists the archive parts that contain an aggregate's events, according to the archive's leader.
    async fn list_parts(&self, aggregate: &AggregateId) -> Result<Option<Parts>, CallError> {
        if !self.tier.has_moved() {
            let filter = PartIndex::filter(aggregate);
            let subjects = self.list_subjects(ARCHIVE, &filter).await?;
            // The broker's parts are purged after the move, so the list is complete if the move is still unfinished.
            if !self.has_moved().await? {
                let index = PartIndex::of(aggregate, &subjects);
                return Ok((!index.is_empty()).then_some(Parts::InBroker(index)));
            }
        }
        Ok(self.index_entry(aggregate).await?.map(Parts::InStorage))
    }

    /// Returns the part that contains `version`, or else the last one. Later parts may follow.
    async fn parts_since(
        &self,
        aggregate: &AggregateId,
        parts: &Parts,
        version: u64,
    ) -> Result<Vec<Part>, CallError> {
        Ok(match parts {
            Parts::InBroker(index) => index
                .history_since(version)
                .into_iter()
                .map(Part::Message)
                .collect(),
            Parts::InStorage(entry) => {
                let block = self.block_with(aggregate, entry, version).boxed().await?;
                Vec::from_iter(block.map(Part::Block))
            }
        })
    }

    async fn read_part(
        &self,
        aggregate: &AggregateId,
        part: Part,
    ) -> Result<Vec<StoredMessage>, CallError> {
        match part {
            Part::Message(subject) => self.read_parts(&[subject]).await,
            Part::Block(block) => Ok(self.read_block(aggregate, &block).boxed().await?),
        }
    }

    /// Lists the subjects that match a filter, using the stream leader's index. No messages are read.
    pub(super) async fn list_subjects(
        &self,
        stream: &str,
        filter: &str,
    ) -> Result<BTreeSet<String>, CallError> {
        #[derive(Deserialize)]
        struct Info {
            config: Config,
            state: State,
            #[serde(default)]
            total: usize,
        }
        #[derive(Deserialize)]
        struct Config {
            metadata: Option<Value>,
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
            if stream == ARCHIVE {
                self.tier.observe(info.config.metadata.as_ref())?;
            }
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
        let mut events = Vec::new();
        match self.list_parts(aggregate).await? {
            None => {}
            Some(Parts::InStorage(entry)) => {
                events = self.stored_history(aggregate, &entry).boxed().await?;
            }
            Some(Parts::InBroker(index)) => {
                for subjects in index.all_subjects().chunks(PARTS_PER_REQUEST) {
                    events.extend(self.read_parts(subjects).await?);
                }
            }
        }
        Ok(events.into_iter().map(|it| (it.sequence, it.raw)).collect())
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
        let Some(parts) = self.list_parts(aggregate).await? else {
            return Ok(None);
        };
        let Some(last) = self.parts_since(aggregate, &parts, u64::MAX).await?.pop() else {
            return Ok(None);
        };
        let events = self.read_part(aggregate, last).await?;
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
        let Some(parts) = self.list_parts(aggregate).await.map_err(unavailable)? else {
            return Ok(ArchivedPage::NotArchived);
        };
        if parts.is_broken() {
            // Load the whole history to get the error, because only a full load identifies the first corrupt
            // version.
            self.load_events(aggregate, crate::history::ReadConsistency::Confirmed)
                .await?;
        }
        let next_version = after.map_or(1, |head| head.version + 1);
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut before = None;
        let parts = self.parts_since(aggregate, &parts, next_version).await;
        'parts: for part in parts.map_err(unavailable)? {
            for stored in self.read_part(aggregate, part).await.map_err(unavailable)? {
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
        let events = self.decode_history(entries)?;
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
        if all
            .get(&sequence)
            .is_some_and(|known| *known != raw && known.stored_hash() != raw.stored_hash())
        {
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
