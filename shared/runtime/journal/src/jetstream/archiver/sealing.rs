//! Archives a window (a fixed range of stream sequences). Writes the events as *parts*, grouped by aggregate, and
//! then the *seal* that marks the window as complete.

use std::sync::Arc;

use bytes::Bytes;
use contracts::{canonical::Digest, position::StreamId};
use futures::future::try_join_all;

use super::{
    super::{
        call::{CallError, READ_TIMEOUT, with_retries},
        publish::{CONFLICTS, publish},
    },
    Archiver, SealedWindow, lock, maintenance_error,
};
use crate::{
    Unavailable,
    archive::{
        ArchiveError, Window,
        part::{self, ChainHead, Group, Part, decode_events},
        seal::{Seal, Span, digest},
    },
    layout::ARCHIVE,
    stored::StoredMessage,
};

/// The number of aggregates whose parts are written concurrently. A window has about 500 aggregates, and sequential
/// writes would spend most of their time waiting for the broker.
const CONCURRENT_AGGREGATES: usize = 32;

/// Writes one window of events to the archive.
pub struct WindowSealer<'a> {
    archiver: &'a Archiver,
    stream: StreamId,
    window: Window,
    /// The connection epoch in which the window was read.
    epoch: u64,
    groups: std::vec::IntoIter<Group>,
    written: Vec<(Span, Digest)>,
    hashes: Vec<Digest>,
    detached: Vec<String>,
}

impl Archiver {
    /// Reads a window into memory for sealing. The preceding window must already be sealed.
    pub async fn open(
        &self,
        stream: StreamId,
        index: u64,
    ) -> Result<WindowSealer<'_>, ArchiveError> {
        let progress = self.progress(stream).await?;
        let window = self.journal.window.window(index);
        if progress.has_storage || index > progress.sealed || window.last > progress.last {
            return Err(ArchiveError::OutOfOrder {
                stream,
                index,
                doing: "sealed",
            });
        }
        let epoch = self.journal.link.epoch();
        let events = self.live_events(stream, window).await?;
        Ok(WindowSealer {
            archiver: self,
            stream,
            window,
            epoch,
            hashes: events.iter().map(|it| it.raw.stored_hash()).collect(),
            groups: Group::all(stream, events).into_iter(),
            written: Vec::new(),
            detached: Vec::new(),
        })
    }

    /// Reads all events of a window. Fails if any of them was purged.
    async fn live_events(
        &self,
        stream: StreamId,
        window: Window,
    ) -> Result<Vec<StoredMessage>, ArchiveError> {
        let read = self
            .read_live_range(stream, window.first, window.last)
            .await?;
        for (message, sequence) in read.iter().zip(window.first..) {
            if message.sequence != sequence {
                return Err(self.diagnose_missing(stream, window, sequence).await?);
            }
        }
        Ok(read)
    }

    /// Determines why a window cannot be read from this sequence.
    async fn diagnose_missing(
        &self,
        stream: StreamId,
        window: Window,
        sequence: u64,
    ) -> Result<ArchiveError, ArchiveError> {
        let Window { index, .. } = window;
        let is_sealed = self.progress(stream).await?.sealed > index;
        Ok(if is_sealed {
            ArchiveError::ConcurrentlyArchived { stream, index }
        } else {
            ArchiveError::Missing { stream, sequence }
        })
    }

    /// Returns the last event archived before a window, for the aggregate that `filter` selects.
    async fn head_before(
        &self,
        filter: &str,
        window: Window,
    ) -> Result<Option<ChainHead>, CallError> {
        let subjects = self.journal.list_subjects(ARCHIVE, filter).await?;
        let version = |subject: &String| subject.rsplit('.').next()?.parse::<u64>().ok();
        let mut subjects: Vec<_> = subjects
            .into_iter()
            .filter(|it| version(it).is_some())
            .collect();
        subjects.sort_by_key(version);
        for subject in subjects.iter().rev() {
            let part = with_retries(READ_TIMEOUT, || self.journal.last_message(ARCHIVE, subject));
            let Some((_, raw)) = part.await? else {
                continue;
            };
            let events = read_part(subject, &raw.payload)?;
            // Skip parts with events inside the window. An earlier attempt to archive this window wrote them.
            if let Some(last) = events.last().filter(|last| last.sequence < window.first) {
                return Ok(ChainHead::of(&last.raw));
            }
        }
        Ok(None)
    }

    /// Stores a message on a write-once subject. An existing message with the same content counts as success.
    async fn store_once(
        &self,
        subject: &str,
        bytes: &Bytes,
        is_same: fn(&[u8], &[u8]) -> bool,
    ) -> Result<StoreOutcome, CallError> {
        with_retries(self.journal.append_deadline, || async {
            let guard = [("Nats-Expected-Last-Subject-Sequence", "0")];
            let error = match publish(&self.journal.link, subject, &guard, bytes.clone()).await {
                Ok(at) => return Ok(StoreOutcome::Same(at, bytes.clone())),
                Err(error) => error,
            };
            if !error.api_code().is_some_and(|it| CONFLICTS.contains(&it)) {
                return Err(error);
            }
            match self.journal.last_message(ARCHIVE, subject).await? {
                Some((at, raw)) if is_same(&raw.payload, bytes) => {
                    Ok(StoreOutcome::Same(at, raw.payload))
                }
                Some(_) => Ok(StoreOutcome::Conflict),
                // The conflicting message is not stored, so retry. A competing write is in flight, or the disk is
                // full.
                None => Err(CallError::Timeout),
            }
        })
        .await
    }
}

enum StoreOutcome {
    /// The sequence in the archive and the bytes stored there.
    Same(u64, Bytes),
    Conflict,
}

/// The archive parts written for one [`Group`] of events.
struct GroupParts {
    /// The written parts and their digests.
    written: Vec<(Span, Digest)>,
    detached: Vec<String>,
}

impl WindowSealer<'_> {
    /// Archives the next batch of aggregates and calls the callback after each part is stored. Returns `false` if
    /// no aggregates remained.
    pub async fn write_next(
        &mut self,
        on_part_stored: impl Fn() + Sync,
    ) -> Result<bool, ArchiveError> {
        let groups: Vec<Group> = self.groups.by_ref().take(CONCURRENT_AGGREGATES).collect();
        if groups.is_empty() {
            return Ok(false);
        }
        let writes = groups
            .into_iter()
            .map(|group| self.write_group(group, &on_part_stored));
        let results = try_join_all(writes).await?;
        for GroupParts {
            written,
            detached: detached_subjects,
        } in results
        {
            self.written.extend(written);
            self.detached.extend(detached_subjects);
        }
        Ok(true)
    }

    /// Writes the events of `group` to the archive in order, waiting for each part to be stored.
    async fn write_group(
        &self,
        group: Group,
        on_part_stored: &(impl Fn() + Sync),
    ) -> Result<GroupParts, ArchiveError> {
        let predecessor_filter = group.predecessor_filter();
        let head = match &predecessor_filter {
            Some(filter) => self.head_before(filter).await?,
            None => None,
        };
        let (mut parts, mut detached_subjects) = group.parts(head);
        // An aggregate whose version 1 is in this window almost never has archived events, so look for them only
        // after a conflict.
        let mut is_lookup_skipped = predecessor_filter.is_none();
        let mut written = Vec::new();
        let mut next = 0;
        while let Some(part) = parts.get(next) {
            let stored =
                self.archiver
                    .store_once(&part.subject, &part.bytes, part::has_same_events);
            match stored.await.map_err(|error| write_error(part, error))? {
                StoreOutcome::Same(at, bytes) => {
                    on_part_stored();
                    let span = Span {
                        first: part.first,
                        last: part.last,
                        archive_sequence: at,
                    };
                    written.push((span, Digest::of(&bytes)));
                    next += 1;
                }
                StoreOutcome::Conflict if is_lookup_skipped => {
                    // The aggregate may be archived already, and this event may be a second version 1, written
                    // after the original was purged. Look up the archived history and split the events again.
                    let head = self.history_before(&group).await?;
                    let Some(head) = head else {
                        return Err(fork_error(part));
                    };
                    (parts, detached_subjects) = group.parts(Some(head));
                    next = 0;
                }
                StoreOutcome::Conflict => return Err(fork_error(part)),
            }
            is_lookup_skipped = false;
        }
        Ok(GroupParts {
            written,
            detached: detached_subjects,
        })
    }

    /// Returns the last event archived before the window, for a group whose history was assumed to start in it.
    async fn history_before(&self, group: &Group) -> Result<Option<ChainHead>, ArchiveError> {
        let Some(filter) = group.history_filter() else {
            return Ok(None);
        };
        match self.head_before(&filter).await {
            Ok(head) => Ok(head),
            Err(ArchiveError::Unavailable(error)) if !error.is_permanent() => Err(error.into()),
            // The conflicting archive message cannot be read as this aggregate's history.
            Err(_) => Ok(None),
        }
    }

    async fn head_before(&self, filter: &str) -> Result<Option<ChainHead>, ArchiveError> {
        let head = self.archiver.head_before(filter, self.window).await;
        head.map_err(|error| maintenance_error(self.stream, error))
    }

    /// Returns the subjects of events that break the version order or the hash chain of their aggregate's archived
    /// history.
    pub fn detached(&self) -> &[String] {
        &self.detached
    }

    /// Writes the remaining parts and then the seal.
    pub async fn seal(mut self) -> Result<(), ArchiveError> {
        while self.write_next(|| {}).await? {}
        self.written.sort_unstable();
        let stream = self.stream;
        let window = self.window;
        let seal = Seal {
            events: self.hashes.len() as u64,
            digest: digest(&self.hashes),
            parts: self.written.iter().map(|(span, _)| *span).collect(),
        };
        let subject = Seal::subject(stream, window);
        let bytes = seal.to_bytes(stream, window);
        let same = |one: &[u8], other: &[u8]| one == other;
        let stored = self.archiver.store_once(&subject, &bytes, same).await;
        let stored = stored.map_err(|error| {
            let is_permanent = !error.is_transient();
            Unavailable::new(format!("write `{subject}`"), error).permanent(is_permanent)
        })?;
        match stored {
            StoreOutcome::Same(..) => {
                let parts = self.written.iter();
                let sealed = SealedWindow {
                    epoch: self.epoch,
                    digest: seal.digest,
                    parts: parts
                        .map(|(span, digest)| (span.archive_sequence, *digest))
                        .collect(),
                };
                lock(&self.archiver.sealed).insert((stream, window.index), Arc::new(sealed));
                Ok(())
            }
            StoreOutcome::Conflict => Err(ArchiveError::Forked { subject }),
        }
    }
}

fn fork_error(part: &Part) -> ArchiveError {
    ArchiveError::Forked {
        subject: part.subject.clone(),
    }
}

fn read_part(subject: &str, payload: &[u8]) -> Result<Vec<StoredMessage>, CallError> {
    decode_events(payload)
        .map_err(|error| CallError::UnexpectedResponse(format!("`{subject}`: {error}")))
}

fn write_error(part: &Part, error: CallError) -> ArchiveError {
    let is_permanent = !error.is_transient();
    let operation = format!("write `{}`", part.subject);
    Unavailable::new(operation, error)
        .permanent(is_permanent)
        .into()
}
