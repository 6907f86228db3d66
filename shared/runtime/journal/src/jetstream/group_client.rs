//! Group commit for a client that has its own connection, such as the raw traffic mode of `bench`. The client must
//! send any appends that cannot be grouped itself.

use async_nats::HeaderMap;
use bytes::Bytes;
use contracts::subject::AggregateId;

use super::{
    append_start::AppendStart,
    connect::{ConnectError, open},
    group::{CommitGuard, GroupCommitter, GroupOutcome, PreparedEvent},
    link::Link,
    options::ConnectOptions,
};
use crate::layout::StreamCount;

/// Groups the appends of concurrent callers into few commits.
pub struct GroupCommitClient {
    link: Link,
    groups: GroupCommitter,
    count: StreamCount,
}

/// The result of a grouped append.
pub enum GroupAppendOutcome {
    Stored,
    /// The caller must send the event individually. If a [`CommitGuard`] is included, the next commit waits until
    /// the guard is dropped.
    Ungrouped(Option<CommitGuard>),
}

impl GroupCommitClient {
    /// Connects to a broker whose servers all run the same version.
    pub async fn open(options: &ConnectOptions) -> Result<Self, ConnectError> {
        let link = open(options).await?;
        let count = options.streams;
        let groups = GroupCommitter::start(&link, count.streams(), true);
        Ok(Self {
            link,
            groups,
            count,
        })
    }

    /// Adds an event to the next commit and waits for the result. `headers` must include the optimistic concurrency
    /// check.
    pub async fn append(
        &self,
        aggregate: &AggregateId,
        subject: String,
        headers: HeaderMap,
        payload: Bytes,
    ) -> GroupAppendOutcome {
        let event = PreparedEvent {
            aggregate: aggregate.clone(),
            subject,
            headers,
            bytes: payload.len(),
            payload,
        };
        let stream = self.count.stream_of(aggregate);
        let started = AppendStart::now(&self.link);
        match self.groups.join(stream, vec![event], started).await {
            GroupOutcome::Stored(_) => GroupAppendOutcome::Stored,
            GroupOutcome::Ungrouped(guard) => GroupAppendOutcome::Ungrouped(guard),
        }
    }
}
