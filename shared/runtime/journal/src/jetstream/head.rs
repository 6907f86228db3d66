//! Reads an aggregate's last live event from the stream leader.

use contracts::{position::StreamId, record::Head, subject::AggregateId};

use super::{
    call::{READ_TIMEOUT, with_retries},
    journal::JetStreamJournal,
};
use crate::{Unavailable, stored::Raw};

/// The length of a history from which a few requests for single versions cost less than one for the last event. To
/// find that event, the broker visits all of the aggregate's subjects.
const LONG_HISTORY: u64 = 512;

/// A message and its sequence, if it exists.
type Found = Result<Option<(u64, Raw)>, Unavailable>;

impl JetStreamJournal {
    pub(super) async fn leader_head(&self, aggregate: &AggregateId, stream: StreamId) -> Found {
        self.last_matching(aggregate, stream, aggregate.filter())
            .await
    }

    /// Like [`Self::leader_head`], for a reader that has the events up to `known`. Tasks, budgets and batches are read
    /// for each call, so that cost must not grow with their length.
    pub(super) async fn leader_head_after(
        &self,
        aggregate: &AggregateId,
        stream: StreamId,
        known: Option<&Head>,
    ) -> Found {
        let known = known.map_or(0, |it| it.version);
        if known >= LONG_HISTORY {
            let read =
                |version| self.last_matching(aggregate, stream, aggregate.version_filter(version));
            let mut present = known;
            let mut absent = known + 1;
            while read(absent).await?.is_some() {
                present = absent;
                // Double the distance from the known version.
                absent += absent - known;
            }
            while absent - present > 1 {
                let middle = present.midpoint(absent);
                if read(middle).await?.is_some() {
                    present = middle;
                } else {
                    absent = middle;
                }
            }
            // Events are purged in order. If this one is still live afterward, its successor was not purged.
            if let Some(head) = read(present).await? {
                return Ok(Some(head));
            }
        }
        self.leader_head(aggregate, stream).await
    }

    async fn last_matching(
        &self,
        aggregate: &AggregateId,
        stream: StreamId,
        filter: String,
    ) -> Found {
        let name = stream.name();
        with_retries(READ_TIMEOUT, || self.last_message(&name, &filter))
            .await
            .map_err(|error| Unavailable::new(format!("read the head of `{aggregate}`"), error))
    }
}
