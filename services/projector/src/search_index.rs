//! The index of the erasure search. A search builds the filters that it lacks, so projecting an event costs nothing extra.

use contracts::{canonical::Digest, ids::WorkspaceId, position::Position};
use domain::evidence::checkpoint::CheckpointSigner;
use erasure::search::{
    Search,
    filter::{FilterBuilder, FilterKey, Probe},
};
use journal::stored::{Entry, Unreadable};
use sqlx::SqlitePool;
use tokio::sync::mpsc;

use crate::database::{
    read::{ReadError, stored::SequenceRange},
    search_filters::{self, Filter, NewFilter, block_end},
};

/// The payload size at which a filter ends before its block does. More could set nearly all of its bits.
const PAYLOAD_BYTES_MAX: usize = 2 << 20;

pub struct SearchIndex {
    /// `None` without a checkpoint key. Nothing can be erased then, and no filters are kept.
    key: Option<FilterKey>,
    readers: SqlitePool,
    projection: mpsc::Sender<NewFilter>,
}

/// The next part of a stream that a search must read.
pub struct Unsearched {
    /// Empty if the lookup only skipped ranges.
    pub range: SequenceRange,
    /// Present if the range has no filter.
    pub draft: Option<FilterDraft>,
}

/// A filter to which a search adds its workspace's events as it reads them.
pub struct FilterDraft {
    builder: FilterBuilder,
    key_id: u64,
    events: u64,
    bytes: usize,
    /// A payload that cannot be read now may be restored later.
    lacks_payload: bool,
}

impl SearchIndex {
    pub fn new(
        signer: Option<&CheckpointSigner>,
        readers: SqlitePool,
        projection: mpsc::Sender<NewFilter>,
    ) -> Self {
        // Ed25519 signatures are deterministic, and this one is never disclosed.
        let secret = signer.map(|it| it.sign_note("control plane search filter key v1\n"));
        Self {
            key: secret.map(|it| FilterKey::new(Digest::of(it.as_bytes()))),
            readers,
            projection,
        }
    }

    /// Skips the ranges after `from` that cannot match.
    pub async fn next_range(
        &self,
        workspace: &WorkspaceId,
        search: &Search,
        from: Position,
    ) -> Result<Unsearched, ReadError> {
        let mut range = SequenceRange {
            stream: from.stream,
            after: from.sequence,
            last: block_end(from.sequence + 1),
        };
        let Some(key) = &self.key else {
            return Ok(Unsearched { range, draft: None });
        };
        let filters = search_filters::following(&self.readers, workspace, key.id(), from).await?;
        let covered_from = filters.first().map_or(u64::MAX, |it| it.range.after);
        if range.after < covered_from {
            range.last = range.last.min(covered_from);
            let draft = Some(FilterDraft::new(key));
            return Ok(Unsearched { range, draft });
        }
        let probe = Probe::new(key, search);
        for filter in filters {
            if filter.range.after > range.after {
                break;
            }
            range.last = filter.range.last;
            if probe.may_match(&filter.bits) {
                break;
            }
            range.after = range.last;
        }
        Ok(Unsearched { range, draft: None })
    }

    /// Drops the filter if the projection is too busy to store it. A later search builds it again.
    pub fn keep(&self, workspace: &WorkspaceId, range: SequenceRange, draft: FilterDraft) {
        if !draft.lacks_payload
            && let Ok(slot) = self.projection.try_reserve()
        {
            let bits = draft.builder.finish();
            slot.send(NewFilter {
                workspace: workspace.clone(),
                key_id: draft.key_id,
                events: draft.events,
                filter: Filter { range, bits },
            });
        }
    }
}

impl FilterDraft {
    fn new(key: &FilterKey) -> Self {
        Self {
            builder: FilterBuilder::new(key.clone()),
            key_id: key.id(),
            events: 0,
            bytes: 0,
            lacks_payload: false,
        }
    }

    pub fn add(&mut self, entry: &Entry) {
        self.builder.add(entry);
        self.events += u64::from(entry.recorded.is_ok());
        self.bytes += entry.raw.payload.len();
        self.lacks_payload |= matches!(entry.recorded, Err(Unreadable::Payload { .. }));
    }

    pub const fn is_full(&self) -> bool {
        self.bytes >= PAYLOAD_BYTES_MAX
    }
}
