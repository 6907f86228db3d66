//! Reads arbitrary sequences of a stream, for readers that have their own index of the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use contracts::position::{Position, StreamId};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;

use super::{
    archived::{decode_part, is_archived},
    archived_windows::PartFetcher,
    call::{CallError, READ_TIMEOUT, with_retries},
    direct::{BATCH_MAX, Batch},
    journal::JetStreamJournal,
};
use crate::{
    Unavailable,
    archive::seal::Span,
    history::PAGE_BYTES,
    stored::{Raw, StoredMessage},
};

/// The number of concurrent requests for live messages.
const REQUESTS_MAX: usize = 16;

/// The progress of one fetch.
struct Messages {
    missing: BTreeSet<u64>,
    found: BTreeMap<u64, Raw>,
}

impl Messages {
    fn add(&mut self, messages: impl IntoIterator<Item = StoredMessage>) {
        let wanted = messages
            .into_iter()
            .filter(|it| self.missing.remove(&it.sequence));
        self.found.extend(wanted.map(|it| (it.sequence, it.raw)));
    }

    fn may_need(&self, part: &Span) -> bool {
        self.missing
            .range(part.first..)
            .next()
            .is_some_and(|it| *it <= part.last)
    }

    /// Groups the missing sequences from `first` on into consecutive ranges.
    fn ranges_from(&self, first: u64) -> Vec<Range<u64>> {
        let mut ranges: Vec<Range<u64>> = Vec::new();
        for &sequence in self.missing.range(first..) {
            match ranges.last_mut().filter(|it| it.end == sequence) {
                Some(range) => range.end += 1,
                None => ranges.push(sequence..sequence + 1),
            }
        }
        ranges
    }
}

impl JetStreamJournal {
    pub(super) async fn fetch_messages(
        &self,
        stream: StreamId,
        missing: BTreeSet<u64>,
    ) -> Result<BTreeMap<u64, Raw>, Unavailable> {
        let name = stream.name();
        let unavailable = |error| Unavailable::new(format!("read `{name}`"), error);
        let mut messages = Messages {
            missing,
            found: BTreeMap::new(),
        };
        let ranges = messages.ranges_from(self.live_range(stream).await?.first_seq);
        let mut live = stream::iter(ranges)
            .map(|it| self.fetch_live(&name, it))
            .buffered(REQUESTS_MAX);
        while let Some(found) = live.try_next().await.map_err(unavailable)? {
            messages.add(found);
        }
        // Events are archived before they are purged, so this order also finds those that were purged in between.
        if is_archived(stream) {
            self.fetch_archived(stream, &mut messages)
                .await
                .map_err(unavailable)?;
        }
        let view = self.view().await?;
        for (&sequence, raw) in &mut messages.found {
            if raw.data_ref().is_some() || view.may_hide(&raw.subject) {
                *raw = self
                    .decode_entry(Position { stream, sequence }, raw.clone())
                    .await?
                    .raw;
            }
        }
        Ok(messages.found)
    }

    /// Reads a range from any replica, and from the leader where the replica lags. After a purge, the result also has later
    /// messages.
    async fn fetch_live(
        &self,
        stream: &str,
        mut range: Range<u64>,
    ) -> Result<Vec<StoredMessage>, CallError> {
        let mut found = Vec::new();
        while !range.is_empty() {
            let count = (range.end - range.start).min(BATCH_MAX as u64);
            let request = json!({ "seq": range.start, "batch": count, "max_bytes": PAGE_BYTES });
            match with_retries(READ_TIMEOUT, || self.direct_get(stream, request.clone())).await? {
                Batch::Messages { messages, .. } if !messages.is_empty() => found.extend(messages),
                Batch::Messages { .. } | Batch::TooMany => {
                    let request = json!({ "seq": range.start });
                    found.extend(
                        with_retries(READ_TIMEOUT, || self.leader_message(stream, &request))
                            .await?,
                    );
                }
            }
            range.start = found.last().map_or(0, |it| it.sequence).max(range.start) + 1;
        }
        Ok(found)
    }

    async fn fetch_archived(
        &self,
        stream: StreamId,
        messages: &mut Messages,
    ) -> Result<(), CallError> {
        if messages.missing.is_empty() {
            return Ok(());
        }
        if self.has_moved_now().await? {
            let found = self
                .stored_sequences(stream, &messages.missing)
                .boxed()
                .await?;
            messages.add(found);
            return Ok(());
        }
        let mut from = 0;
        while let Some(&sequence) = messages.missing.range(from..).next() {
            let window = self.window.window_of(sequence);
            from = window.last + 1;
            let parts = self.read_seal(stream, window).await?.map(|it| it.parts);
            // The parts of concurrent executions overlap. Those that start or end with a requested event usually suffice.
            let (certain, possible) = parts.into_iter().flatten().partition(|it: &Span| {
                messages.missing.contains(&it.first) || messages.missing.contains(&it.last)
            });
            self.fetch_parts(certain, messages).await?;
            self.fetch_parts(possible, messages).await?;
        }
        Ok(())
    }

    async fn fetch_parts(
        &self,
        mut parts: Vec<Span>,
        messages: &mut Messages,
    ) -> Result<(), CallError> {
        parts.retain(|it| messages.may_need(it));
        parts.sort_unstable_by_key(|it| it.archive_sequence);
        for adjacent in parts.chunk_by(are_adjacent) {
            let mut fetcher = PartFetcher::new(adjacent);
            for part in adjacent {
                if messages.may_need(part) {
                    messages.add(decode_part(&fetcher.fetch(self, *part).await?)?);
                }
            }
        }
        Ok(())
    }
}

fn are_adjacent(one: &Span, next: &Span) -> bool {
    one.archive_sequence + 1 == next.archive_sequence
}
