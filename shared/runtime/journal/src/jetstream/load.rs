//! Loads the events of an aggregate.

use std::{collections::BTreeMap, ops::Range};

use contracts::{
    position::{Position, StreamId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
};
use serde_json::json;
use tokio::time::Instant;

use super::{
    archived::{ArchivedPage, is_archived, merge_history},
    call::{Backoff, CallError, READ_TIMEOUT, with_retries},
    direct::Batch,
    journal::JetStreamJournal,
    metadata::version_of,
};
use crate::{
    Unavailable,
    history::{
        HistoryError, LoadError, PAGE_BYTES, PAGE_EVENTS_MAX, Page, ReadConsistency, check,
        check_after, check_head, decode_entries,
    },
    stored::{Entry, Raw, StoredMessage},
};

/// The number of versions per request for an aggregate that exceeds the limit of one response (1,024 subjects).
const PAGE: u64 = 500;

/// The highest version for which all earlier events are requested individually by subject. Most aggregates have
/// fewer events than this when another process starts handling them.
const PER_SUBJECT_VERSION_MAX: u64 = 16;

impl JetStreamJournal {
    pub(super) async fn load_events(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let stream = self.count.stream_of(aggregate);
        let stored = self.read_stored(aggregate, stream, read).await?;
        self.decode_and_check(aggregate, stream, stored).await
    }

    /// Loads the events before `version`. They are requested by version so that the broker does not resend the
    /// event that the caller already has.
    pub(super) async fn events_before(
        &self,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        if !(2..=PER_SUBJECT_VERSION_MAX).contains(&version) {
            return Ok(Vec::new());
        }
        let read = self.read_versions(aggregate, 1..version).await;
        let (stored, complete) =
            read.map_err(|error| Unavailable::new(format!("load `{aggregate}`"), error))?;
        if !complete || stored.len() as u64 + 1 != version {
            return Ok(Vec::new());
        }
        let stream = self.count.stream_of(aggregate);
        self.decode_and_check(aggregate, stream, stored).await
    }

    async fn decode_and_check(
        &self,
        aggregate: &AggregateId,
        stream: StreamId,
        stored: BTreeMap<u64, Raw>,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let mut entries = Vec::with_capacity(stored.len());
        for (sequence, raw) in stored {
            entries.push(
                self.decode_entry(Position { stream, sequence }, raw)
                    .await?,
            );
        }
        let events = self.decode_history(entries)?;
        check(events.iter().map(|(_, event)| event)).map_err(|fault| LoadError::Corrupt {
            aggregate: aggregate.clone(),
            fault,
        })?;
        Ok(events)
    }

    /// Reads from the live stream and the archive, in that order, because events are archived before they are
    /// purged.
    async fn read_stored(
        &self,
        aggregate: &AggregateId,
        stream: StreamId,
        read: ReadConsistency,
    ) -> Result<BTreeMap<u64, Raw>, LoadError> {
        let unavailable = |error| Unavailable::new(format!("load `{aggregate}`"), error);
        let started = Instant::now();
        let mut backoff = Backoff::default();
        loop {
            let mut live = self
                .read_nearest(aggregate, stream)
                .await
                .map_err(unavailable)?;
            let mut is_absent = false;
            if read == ReadConsistency::Confirmed {
                is_absent = self.confirm(aggregate, stream, &mut live).await? && !live.is_empty();
            }
            let archived = if !is_absent && (gap(&live) == Gap::None || !is_archived(stream)) {
                return Ok(live);
            } else if is_archived(stream) {
                self.archived_events(aggregate).await.map_err(unavailable)?
            } else {
                BTreeMap::new()
            };
            if archived.is_empty() && is_absent {
                return Err(leader_behind_error(aggregate).into());
            } else if archived.is_empty() {
                return Ok(live);
            }
            let is_complete = gap(&archived) == Gap::None;
            let all = merge_history(archived, live).map_err(|fault| LoadError::Corrupt {
                aggregate: aggregate.clone(),
                fault,
            })?;
            // A version is missing, possibly because it was purged during the read, so retry. If the history
            // really is corrupt, the version stays missing until the timeout.
            if is_complete && gap(&all) == Gap::MissingVersion && started.elapsed() < READ_TIMEOUT {
                backoff.wait().await;
                continue;
            }
            return Ok(all);
        }
    }

    /// Reads up to one page of events that follow `after`.
    pub(super) async fn load_page(
        &self,
        aggregate: &AggregateId,
        after: Option<&Head>,
    ) -> Result<Page, LoadError> {
        let stream = self.count.stream_of(aggregate);
        // The leader's last event is read first. For a reader that is up to date, it is the only request.
        let head = self.leader_head_after(aggregate, stream, after).await?;
        let Range {
            start: next_version,
            end,
        } = versions_after(after);
        let before_head = head
            .as_ref()
            .map_or(0, |(_, raw)| version_of(&raw.subject).unwrap_or(end));
        let read = self
            .read_versions(aggregate, next_version..before_head.min(end))
            .await;
        let (mut stored, complete) =
            read.map_err(|error| Unavailable::new(format!("load `{aggregate}`"), error))?;
        let first_stored_version = stored
            .values()
            .next()
            .and_then(|raw| version_of(&raw.subject));
        let mut reached = PageExtent::Partial;
        if first_stored_version
            .is_some_and(|first_stored_version| first_stored_version != next_version)
        {
            reached = PageExtent::NotLive {
                last: first_stored_version,
            };
        } else if stored.is_empty() || (complete && stored.len() < PAGE_EVENTS_MAX) {
            reached = self
                .complete_page(aggregate, after, head, &mut stored)
                .await?;
        }
        if let PageExtent::NotLive { last } = reached {
            let archived = if is_archived(stream) {
                self.archived_page(aggregate, after).await?
            } else {
                ArchivedPage::NotArchived
            };
            match (archived, last) {
                (ArchivedPage::Page(page), _) => return Ok(page),
                (ArchivedPage::AtEnd, None) => reached = PageExtent::Complete,
                (ArchivedPage::NotArchived, None) if stored.is_empty() && next_version == 1 => {
                    reached = PageExtent::Complete;
                }
                (ArchivedPage::NotArchived, None) => {
                    return Err(leader_behind_error(aggregate).into());
                }
                // Continue with the events that were read. `check_after` below reports the missing version.
                (_, Some(_)) if !stored.is_empty() => reached = PageExtent::Partial,
                (_, Some(found)) => {
                    let expected = next_version;
                    return Err(LoadError::Corrupt {
                        aggregate: aggregate.clone(),
                        fault: HistoryError::VersionGap { expected, found },
                    });
                }
            }
        }
        let mut is_last = reached == PageExtent::Complete;
        let mut entries = Vec::with_capacity(stored.len());
        let mut bytes = 0;
        for (sequence, raw) in stored {
            if bytes >= PAGE_BYTES {
                is_last = false;
                break;
            }
            let entry = self
                .decode_entry(Position { stream, sequence }, raw)
                .await?;
            bytes += entry.raw.payload.len();
            entries.push(entry);
        }
        let events = self.decode_history(entries)?;
        let checked = check_after(after, events.iter().map(|(_, event)| event));
        checked.map_err(|fault| LoadError::Corrupt {
            aggregate: aggregate.clone(),
            fault,
        })?;
        Ok(Page { events, is_last })
    }

    /// Reads these versions from any replica, keyed by sequence. Also returns whether the response was complete.
    async fn read_versions(
        &self,
        aggregate: &AggregateId,
        versions: Range<u64>,
    ) -> Result<(BTreeMap<u64, Raw>, bool), CallError> {
        let filters: Vec<_> = versions.map(|it| aggregate.version_filter(it)).collect();
        if filters.is_empty() {
            return Ok((BTreeMap::new(), true));
        }
        let stream = self.count.stream_of(aggregate).name();
        match self.newest_within(&stream, &filters, PAGE_BYTES).await? {
            Batch::Messages { messages, complete } => {
                Ok((by_sequence(messages).collect(), complete))
            }
            Batch::TooMany => Err(CallError::UnexpectedResponse(
                "a page exceeds the response limit".to_owned(),
            )),
        }
    }

    /// Adds the page's remaining events, up to `head`, the leader's last one. Returns how far the page then extends.
    async fn complete_page(
        &self,
        aggregate: &AggregateId,
        after: Option<&Head>,
        head: Option<(u64, Raw)>,
        stored: &mut BTreeMap<u64, Raw>,
    ) -> Result<PageExtent, LoadError> {
        let stream = self.count.stream_of(aggregate);
        let versions = versions_after(after);
        let Some((sequence, head)) = head else {
            return Ok(PageExtent::NotLive { last: None });
        };
        let version = |raw: &Raw| version_of(&raw.subject);
        let Some(last) = version(&head) else {
            // This binary does not recognize the subject. Include the event so that decoding reports the error.
            stored.insert(sequence, head);
            return Ok(PageExtent::Complete);
        };
        let reached = stored.values().filter_map(version).max();
        let reached = reached.unwrap_or(versions.start - 1);
        if last < reached {
            return Err(leader_behind_error(aggregate).into());
        }
        if stored.is_empty()
            && let Some(after) = after.filter(|after| after.version == last)
        {
            // Compare the hashes directly, because there is no later event whose chained hash would reveal a fork.
            let head = self
                .decode_entry(Position { stream, sequence }, head)
                .await?;
            let events = decode_entries(vec![head])?;
            let checked = check_head(after, events.last().map(|(_, event)| event));
            checked.map_err(|fault| LoadError::Corrupt {
                aggregate: aggregate.clone(),
                fault,
            })?;
            return Ok(PageExtent::Complete);
        }
        let name = stream.name();
        let mut bytes = 0;
        for missing in reached + 1..last.min(versions.end) {
            if bytes >= PAGE_BYTES {
                return Ok(PageExtent::Partial);
            }
            let filter = aggregate.version_filter(missing);
            let found = with_retries(READ_TIMEOUT, || self.last_message(&name, &filter)).await;
            let found = found.map_err(|error| {
                Unavailable::new(format!("confirm `{aggregate}` with the leader"), error)
            })?;
            let Some((sequence, raw)) = found else {
                if missing == versions.start {
                    return Ok(PageExtent::NotLive { last: Some(last) });
                }
                continue;
            };
            bytes += raw.payload.len();
            stored.insert(sequence, raw);
        }
        Ok(if last < versions.end {
            stored.insert(sequence, head);
            PageExtent::Complete
        } else {
            PageExtent::Partial
        })
    }

    /// Reads the unpurged events of an aggregate from any replica, keyed by sequence.
    async fn read_nearest(
        &self,
        aggregate: &AggregateId,
        stream: StreamId,
    ) -> Result<BTreeMap<u64, Raw>, CallError> {
        let name = stream.name();
        let filters = [aggregate.filter()];
        match self.newest_within(&name, &filters, PAGE_BYTES).await? {
            Batch::Messages { messages, complete } => {
                let first: BTreeMap<u64, Raw> = by_sequence(messages).collect();
                if complete {
                    return Ok(first);
                }
                self.read_in_pages(aggregate, &name, first).await
            }
            Batch::TooMany => self.read_in_pages(aggregate, &name, BTreeMap::new()).await,
        }
    }

    /// Reads the events after those in `all`, in size-limited responses. The broker closes a connection that has
    /// too much pending data.
    async fn read_in_pages(
        &self,
        aggregate: &AggregateId,
        stream: &str,
        mut all: BTreeMap<u64, Raw>,
    ) -> Result<BTreeMap<u64, Raw>, CallError> {
        let last = all
            .values()
            .filter_map(|raw| version_of(&raw.subject))
            .max();
        let mut next = last.unwrap_or(0) + 1;
        loop {
            let (page, complete) = self.read_versions(aggregate, next..next + PAGE).await?;
            let reached = page.values().filter_map(|raw| version_of(&raw.subject));
            let reached = reached.max();
            all.extend(page);
            next = match reached {
                Some(reached) if complete && reached + 1 < next + PAGE => return Ok(all),
                // A truncated response still contains the first versions of its page, because sequence order
                // matches version order.
                Some(reached) => reached + 1,
                // The first page is empty, but its versions may have been purged. Continue from the first version
                // that remains.
                None if next == 1 => match self.first_version(aggregate, stream).await? {
                    Some(first) if first > PAGE => first,
                    Some(_) | None => return Ok(all),
                },
                None => return Ok(all),
            };
        }
    }

    /// Returns the first version of an aggregate that has not been purged, according to the leader.
    async fn first_version(
        &self,
        aggregate: &AggregateId,
        stream: &str,
    ) -> Result<Option<u64>, CallError> {
        let request = json!({ "seq": 1, "next_by_subj": aggregate.filter() });
        let found = with_retries(READ_TIMEOUT, || self.leader_message(stream, &request)).await?;
        Ok(found.and_then(|found| version_of(&found.raw.subject)))
    }

    /// Adds the events that the leader has but the replica is missing. Returns `true` if the leader's stream
    /// contains no events of the aggregate.
    async fn confirm(
        &self,
        aggregate: &AggregateId,
        stream: StreamId,
        stored: &mut BTreeMap<u64, Raw>,
    ) -> Result<bool, LoadError> {
        let Some((sequence, head)) = self.leader_head(aggregate, stream).await? else {
            return Ok(true);
        };
        let version = |raw: &Raw| version_of(&raw.subject);
        let Some(last) = version(&head) else {
            // This binary does not recognize the subject. Include the event so that decoding reports the error.
            stored.insert(sequence, head);
            return Ok(false);
        };
        let mut reached = stored.values().filter_map(version).max().unwrap_or(0);
        if let Some(known) = stored.values().find(|raw| version(raw) == Some(last))
            && *known != head
        {
            return Err(LoadError::Corrupt {
                aggregate: aggregate.clone(),
                fault: HistoryError::Forked { version: last },
            });
        }
        let name = stream.name();
        let unavailable =
            |error| Unavailable::new(format!("confirm `{aggregate}` with the leader"), error);
        if stored.is_empty() && last > 1 {
            // Start at the first unpurged version instead of requesting each purged one.
            let first = self.first_version(aggregate, &name).await;
            let first = first.map_err(unavailable)?.unwrap_or(last);
            reached = first.saturating_sub(1);
        }
        for missing in (reached + 1)..last {
            let filter = aggregate.version_filter(missing);
            let found = with_retries(READ_TIMEOUT, || self.last_message(&name, &filter)).await;
            stored.extend(found.map_err(unavailable)?);
        }
        stored.insert(sequence, head);
        Ok(false)
    }

    pub(super) async fn load_head(
        &self,
        aggregate: &AggregateId,
    ) -> Result<Option<(Position, Head)>, LoadError> {
        let last = self.load_last(aggregate).await?;
        Ok(last.map(|(position, event)| (position, event.head())))
    }

    pub(super) async fn load_latest(
        &self,
        aggregate: &AggregateId,
        count: usize,
    ) -> Result<Vec<RecordedEvent>, LoadError> {
        let Some((Position { stream, .. }, last)) = self.load_last(aggregate).await? else {
            return Ok(Vec::new());
        };
        let name = stream.name();
        let earlier = (1..last.version()).rev().take(count.saturating_sub(1));
        let earlier = earlier.map(async |version| {
            let filter = aggregate.version_filter(version);
            with_retries(READ_TIMEOUT, || self.last_message(&name, &filter)).await
        });
        let earlier = futures::future::try_join_all(earlier).await;
        let earlier =
            earlier.map_err(|error| Unavailable::new(format!("load `{aggregate}`"), error))?;
        let mut entries = Vec::new();
        for (sequence, raw) in earlier.into_iter().map_while(|live| live) {
            entries.push(
                self.decode_entry(Position { stream, sequence }, raw)
                    .await?,
            );
        }
        let earlier = self
            .decode_history(entries)?
            .into_iter()
            .rev()
            .map(|(_, event)| event);
        let events: Vec<RecordedEvent> = earlier.chain([last]).collect();
        let first = events.first().map(RecordedEvent::head);
        crate::history::check_after(first.as_ref(), events.iter().skip(1)).map_err(|fault| {
            LoadError::Corrupt {
                aggregate: aggregate.clone(),
                fault,
            }
        })?;
        Ok(events)
    }

    async fn load_last(
        &self,
        aggregate: &AggregateId,
    ) -> Result<Option<(Position, RecordedEvent)>, LoadError> {
        let stream = self.count.stream_of(aggregate);
        let mut head = self.leader_head(aggregate, stream).await?;
        if head.is_none() && is_archived(stream) {
            let archived = self.archived_head(aggregate).await;
            head = archived.map_err(|error| {
                Unavailable::new(format!("read the head of `{aggregate}`"), error)
            })?;
        }
        let Some((sequence, raw)) = head else {
            return Ok(None);
        };
        let position = Position { stream, sequence };
        let entry: Entry = self.decode_entry(position, raw).await?;
        Ok(decode_entries(vec![entry])?.pop())
    }
}

/// Whether a page reaches the end of the aggregate's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PageExtent {
    /// More events may follow.
    Partial,
    /// The leader has no later events.
    Complete,
    /// The next expected event is not in the stream and may be in the archive. `last` is a later version that is in
    /// the stream, if there is one.
    NotLive { last: Option<u64> },
}

/// The first anomaly in a history, whose versions should be consecutive from 1 in sequence order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Gap {
    None,
    /// The history is empty, or a version is missing.
    MissingVersion,
    /// A version is repeated, or a message has no version.
    Other,
}

fn gap(stored: &BTreeMap<u64, Raw>) -> Gap {
    if stored.is_empty() {
        return Gap::MissingVersion;
    }
    for (expected, raw) in (1..).zip(stored.values()) {
        match version_of(&raw.subject) {
            Some(version) if version == expected => {}
            Some(version) if version > expected => return Gap::MissingVersion,
            Some(_) | None => return Gap::Other,
        }
    }
    Gap::None
}

fn leader_behind_error(aggregate: &AggregateId) -> Unavailable {
    let detail = "a replica has events that the leader does not have";
    Unavailable::new(format!("confirm `{aggregate}` with the leader"), detail)
}

/// Returns the range of versions in the page after `head`.
fn versions_after(head: Option<&Head>) -> Range<u64> {
    let first = head.map_or(1, |head| head.version + 1);
    first..first + PAGE_EVENTS_MAX as u64
}

fn by_sequence(messages: Vec<StoredMessage>) -> impl Iterator<Item = (u64, Raw)> {
    let messages = messages.into_iter();
    messages.map(|found| (found.sequence, found.raw))
}
