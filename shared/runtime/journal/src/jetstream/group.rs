//! Group commit: stores the appends of concurrent executions in one commit, for logs where every commit is an
//! fsync.
//!
//! A server fsyncs the appends to a stream one at a time. Events that arrive during a commit are queued, and the
//! next commit stores them all as one atomic batch. Events never wait for a batch to fill: if no commit is running,
//! an event is sent immediately on its own.
//!
//! A batch is atomic, but nothing relies on that. The broker can reject a batch without identifying the offending
//! event, and the outcome can be unknown. In both cases each event is then resent and checked individually. Batches
//! are not used if the broker does not enforce optimistic concurrency checks inside them.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    convert::Infallible,
    sync::{Arc, OnceLock},
};

use async_nats::HeaderMap;
use bytes::Bytes;
use contracts::{position::StreamId, subject::AggregateId};
use serde::Deserialize;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Duration, Instant, timeout},
};

use super::{
    append_start::AppendStart,
    call::{ATTEMPT_TIMEOUT, CallError, parse_response},
    link::Link,
    versions::BatchSupport,
};

/// The minimum number of events for which a batch is worthwhile. Fewer events are sent individually and
/// concurrently.
///
/// A batch has a fixed cost: the server creates a store for it and fsyncs four times, compared with once for a
/// single event. With a 0.2 ms fsync, a batch takes 3 ms and an event 0.25 ms, so the break-even point is 12
/// events. With a 1.7 ms fsync, a batch takes 10 ms and an event 1.9 ms, so it is 6. A threshold of 8 is a
/// reasonable compromise: 2,700 appends/s instead of 3,800 on the fast disk, and 800 instead of 520 on the slow
/// one. With three replicas, a group of 16 events achieves 20% to 50% more appends per second than 16 individual
/// appends.
const GROUP_EVENTS_MIN: usize = 8;

/// The number of events at which a batch is full. The server accepts 1,000.
///
/// Batches of 64, 128, 256 and 512 events achieve 10,000, 18,600, 26,000 and 33,000 appends/s. Doubling the size
/// again gains only 20% but blocks the stream for twice as long. 512 events take 15 ms on a fast disk and 80 ms on
/// a busy one.
const GROUP_EVENTS_MAX: usize = 512;

/// The maximum total size of a batch, unless a single event is larger. 512 typical events use about half of it.
const GROUP_BYTES_MAX: usize = 1024 * 1024;

/// The maximum number of decisions, each with at most [`crate::append::BATCH_EVENTS_MAX`] events, queued for a stream
/// during a commit. Further callers wait for space in the queue.
const QUEUED_DECISIONS_MAX: usize = 1_024;

/// How long batching is disabled after a server reports that it is too old. The stream may later get a newer
/// leader, which the broker does not announce.
const OLD_SERVER_BACKOFF: Duration = Duration::from_mins(1);

/// An event as it is sent to the broker.
pub(super) struct PreparedEvent {
    pub aggregate: AggregateId,
    pub subject: String,
    /// The headers, including the optimistic concurrency check.
    pub headers: HeaderMap,
    pub payload: Bytes,
    /// The total size of the subject, headers and payload.
    pub bytes: usize,
}

/// The result of a group commit for the events of one decision.
pub(super) enum GroupOutcome {
    /// The sequence of the first event. The others follow consecutively.
    Stored(u64),
    /// The caller must send the events individually. If a [`CommitGuard`] is included, the caller holds it during
    /// its first attempt, which delays the next commit.
    Ungrouped(Option<CommitGuard>),
}

/// The result of a group commit, for metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitOutcome {
    Stored,
    /// The broker rejected the batch, and each event was sent individually.
    Rejected,
    /// There was no usable response, and each event was sent individually.
    Unknown,
}

/// A callback that receives the event count and result of each group commit.
pub(super) type Observer = Arc<OnceLock<Box<dyn Fn(u32, CommitOutcome) + Send + Sync>>>;

/// A guard that delays the stream's next commit until all of its clones are dropped.
#[derive(Clone)]
pub struct CommitGuard {
    _held: Arc<oneshot::Sender<Infallible>>,
}

/// One queue per stream, with one commit at a time. The server serializes a stream's commits, so concurrent commits
/// would only split the events into smaller groups. With 64 events in flight, two groups of 32 achieve 40% fewer
/// appends per second than one group of 64. With 256 in flight, two groups of 128 achieve 37% fewer than one of
/// 256.
pub(super) struct GroupCommitter {
    queues: BTreeMap<StreamId, mpsc::Sender<QueuedDecision>>,
    /// The shutdown signal. Each queue holds a receiver until it has drained.
    closing: watch::Sender<bool>,
    pub observer: Observer,
}

struct QueuedDecision {
    /// The consecutive events of one decision.
    events: Vec<PreparedEvent>,
    started: AppendStart,
    /// Whether the previous group contains an event of the same aggregate.
    follows_previous: bool,
    reply: oneshot::Sender<GroupOutcome>,
}

impl GroupCommitter {
    /// Starts a commit queue for each stream. Set `takes_pipelines` if this log's streams accept pipelined appends.
    pub fn start(
        link: &Link,
        streams: impl IntoIterator<Item = StreamId>,
        takes_pipelines: bool,
    ) -> Self {
        let (closing, _) = watch::channel(false);
        let observer = Observer::default();
        let lines = streams.into_iter().map(|stream| {
            let (join, receiver) = mpsc::channel(QUEUED_DECISIONS_MAX);
            let commit_queue = CommitQueue {
                link: link.clone(),
                supports_pipelines: takes_pipelines,
                too_old: None,
                has_warned: false,
                batch_ids: BatchIds::new(link),
                incoming: receiver,
                overflow: VecDeque::new(),
                observer: Arc::clone(&observer),
            };
            tokio::spawn(commit_queue.run(closing.subscribe()));
            (stream, join)
        });
        Self {
            queues: lines.collect(),
            closing,
            observer,
        }
    }

    /// Adds the events of one decision to the next commit and waits for the result.
    pub async fn join(
        &self,
        stream: StreamId,
        events: Vec<PreparedEvent>,
        begun: AppendStart,
    ) -> GroupOutcome {
        let ungrouped = GroupOutcome::Ungrouped(None);
        let Some(queue) = self.queues.get(&stream) else {
            return ungrouped;
        };
        let (answer, receiver) = oneshot::channel();
        let queued = QueuedDecision {
            events,
            started: begun,
            follows_previous: false,
            reply: answer,
        };
        match queue.send(queued).await {
            Ok(()) => receiver.await.unwrap_or(ungrouped),
            Err(_) => ungrouped,
        }
    }

    /// Commits the queued events and closes the queues, waiting at most `ATTEMPT_TIMEOUT`. Later events must be
    /// sent individually.
    pub async fn close(&self) {
        self.closing.send_replace(true);
        let _ = timeout(ATTEMPT_TIMEOUT, self.closing.closed()).await;
    }
}

/// The queue of one stream.
struct CommitQueue {
    link: Link,
    supports_pipelines: bool,
    /// When a server reported that it is too old, and the connection epoch at that time.
    too_old: Option<(Instant, u64)>,
    has_warned: bool,
    batch_ids: BatchIds,
    incoming: mpsc::Receiver<QueuedDecision>,
    /// Decisions that did not fit in the previous group. They go first in the next one.
    overflow: VecDeque<QueuedDecision>,
    observer: Observer,
}

impl CommitQueue {
    async fn run(mut self, mut closing: watch::Receiver<bool>) {
        loop {
            if self.overflow.is_empty() {
                let next = tokio::select! {
                    next = self.incoming.recv() => next,
                    // Closing the channel rejects new events, but queued ones can still be received and committed.
                    _ = closing.wait_for(|closing| *closing), if !self.incoming.is_closed() => {
                        self.incoming.close();
                        continue;
                    }
                };
                let Some(next) = next else { return };
                self.overflow.push_back(next);
            }
            let round = self.next_round();
            self.commit(round).await;
            // Let the callers that just got a result queue their next events. Otherwise the next commit would
            // contain only the first of them.
            tokio::task::yield_now().await;
        }
    }

    /// Selects the events for the next commit.
    ///
    /// INVARIANT: all events of an aggregate in a group come from one decision. Otherwise the server could store
    /// the same version twice. In addition, a version that did not wait for its predecessor most likely comes from
    /// another writer, and would cause the whole group to be rejected.
    fn next_round(&mut self) -> CommitRound {
        let mut round = CommitRound::default();
        let mut aggregates = BTreeSet::new();
        let mut bytes = 0;
        let mut deferred = VecDeque::new();
        while round.events() < GROUP_EVENTS_MAX && deferred.len() < GROUP_EVENTS_MAX {
            let next = self.overflow.pop_front();
            let Some(next) = next.or_else(|| self.incoming.try_recv().ok()) else {
                break;
            };
            // The caller has stopped waiting. Skip its events, so that they are not stored after it has already
            // reported a failure.
            if next.reply.is_closed() {
                continue;
            }
            // Send a stale decision individually, because that path first checks the log or rejects the event.
            if next.started.is_stale(&self.link) {
                round.ungrouped.push(next);
                continue;
            }
            let of = next.events.first().map(|event| event.aggregate.clone());
            let is_first = aggregates.insert(of);
            if next.follows_previous {
                round.ungrouped.push(next);
                continue;
            }
            if !is_first {
                deferred.push_back(QueuedDecision {
                    follows_previous: true,
                    ..next
                });
                continue;
            }
            bytes += next.events.iter().map(|event| event.bytes).sum::<usize>();
            if bytes > GROUP_BYTES_MAX && !round.group.is_empty() {
                deferred.push_back(next);
                break;
            }
            round.group.push(next);
        }
        deferred.append(&mut self.overflow);
        self.overflow = deferred;
        round
    }

    async fn commit(&mut self, round: CommitRound) {
        let is_small = round.events() < GROUP_EVENTS_MIN;
        let CommitRound {
            mut group,
            ungrouped: mut alone,
        } = round;
        let batches = if is_small {
            BatchSupport::None
        } else {
            self.batch_support()
        };
        if batches == BatchSupport::None {
            alone.append(&mut group);
        }
        let (held, released) = oneshot::channel();
        let guard = CommitGuard {
            _held: Arc::new(held),
        };
        notify_ungrouped(alone.into_iter().map(|it| it.reply), Some(&guard));
        if !group.is_empty() {
            self.commit_batch(group, batches, &guard).await;
        }
        drop(guard);
        // Wait for all `CommitGuard` clones to be dropped. The timeout covers a caller that holds a guard but is
        // not being polled, which then delays the others by at most one attempt.
        let _ = timeout(ATTEMPT_TIMEOUT, released).await;
    }

    /// Returns the kind of batch that may currently be sent.
    fn batch_support(&mut self) -> BatchSupport {
        let is_too_old = |(at, epoch): (Instant, u64)| {
            at.elapsed() < OLD_SERVER_BACKOFF && epoch == self.link.epoch()
        };
        if self.too_old.is_some_and(is_too_old) {
            return BatchSupport::None;
        }
        let batches =
            BatchSupport::detect(&self.link.client.server_info(), self.supports_pipelines);
        if batches == BatchSupport::None {
            self.warn();
        }
        batches
    }

    fn warn(&mut self) {
        if !self.has_warned {
            self.has_warned = true;
            tracing::warn!(
                "appending events one at a time, which is slower, because a batch could write a version \
                 twice on this nats-server. Install 2.15.1 on every server and run `controlplane install` \
                 again"
            );
        }
    }

    async fn commit_batch(
        &mut self,
        group: Vec<QueuedDecision>,
        batches: BatchSupport,
        guard: &CommitGuard,
    ) {
        /// "JetStream minimum api level required"
        const TOO_OLD: u16 = 10185;
        let mut events = Vec::new();
        let mut replies = Vec::new();
        for queued in group {
            replies.push((events.len() as u64, queued.reply));
            events.extend(queued.events);
        }
        let count = events.len();
        let batch = self.batch_ids.next_id();
        let sending = send(&self.link, &batch, batches, events);
        let sent = timeout(ATTEMPT_TIMEOUT, sending).await;
        let sent = sent.unwrap_or(Err(CallError::Timeout));
        let outcome = match &sent {
            Ok(_) => CommitOutcome::Stored,
            Err(CallError::Api(_)) => CommitOutcome::Rejected,
            Err(_) => CommitOutcome::Unknown,
        };
        if let Some(observer) = self.observer.get() {
            observer(u32::try_from(count).unwrap_or(u32::MAX), outcome);
        }
        match sent {
            Ok(first) => {
                for (before, answer) in replies {
                    let _ = answer.send(GroupOutcome::Stored(first + before));
                }
            }
            Err(error) => {
                tracing::debug!(%error, events = count, "group commit failed");
                if error.api_code() == Some(TOO_OLD) {
                    self.too_old = Some((Instant::now(), self.link.epoch()));
                    self.warn();
                }
                // If the outcome is unknown, checking each event may be slow, so the next commit does not wait for
                // them.
                let guard = (outcome == CommitOutcome::Rejected).then_some(guard);
                notify_ungrouped(replies.into_iter().map(|(_, answer)| answer), guard);
            }
        }
    }
}

#[derive(Default)]
struct CommitRound {
    group: Vec<QueuedDecision>,
    /// Decisions to send individually, outside the group.
    ungrouped: Vec<QueuedDecision>,
}

impl CommitRound {
    fn events(&self) -> usize {
        self.group.iter().map(|queued| queued.events.len()).sum()
    }
}

/// Notifies each caller that it must send its events individually.
fn notify_ungrouped(
    replies: impl IntoIterator<Item = oneshot::Sender<GroupOutcome>>,
    guard: Option<&CommitGuard>,
) {
    for answer in replies {
        // If the caller has stopped waiting, the send fails and its `CommitGuard` is dropped.
        let _ = answer.send(GroupOutcome::Ungrouped(guard.cloned()));
    }
}

/// Sends events as one atomic batch and returns the sequence of the first.
async fn send(
    link: &Link,
    batch: &str,
    batches: BatchSupport,
    events: Vec<PreparedEvent>,
) -> Result<u64, CallError> {
    #[derive(Deserialize)]
    struct Committed {
        seq: u64,
        count: u64,
    }
    let count = events.len();
    let mut answer = None;
    for (number, event) in (1..).zip(events) {
        let PreparedEvent {
            subject,
            mut headers,
            payload,
            ..
        } = event;
        headers.insert("Nats-Batch-Id", batch);
        headers.insert("Nats-Batch-Sequence", number.to_string());
        if number < count {
            link.publish(subject, None, headers, payload).await?;
        } else {
            headers.insert("Nats-Batch-Commit", "1");
            if let BatchSupport::FromLevel(level) = batches {
                headers.insert("Nats-Required-Api-Level", level);
            }
            answer = Some(link.call(&subject, Some(headers), payload).await?);
        }
    }
    let answer = answer.map(|answer| answer.payload).unwrap_or_default();
    let committed: Committed = parse_response(&answer)?;
    if usize::try_from(committed.count) != Ok(count) {
        let text = format!("{} of {count} events were committed", committed.count);
        return Err(CallError::UnexpectedResponse(text));
    }
    Ok(committed.seq.saturating_sub(committed.count) + 1)
}

/// A generator of batch IDs.
///
/// INVARIANT: an ID is never reused. Messages from an abandoned batch may still be on the server or in transit, and
/// would become part of a new batch with the same ID.
struct BatchIds {
    /// A random prefix for each queue.
    prefix: String,
    generated: u64,
}

impl BatchIds {
    fn new(link: &Link) -> Self {
        let inbox = link.client.new_inbox();
        let random = inbox.rsplit_once('.').map_or(&*inbox, |(_, random)| random);
        Self {
            prefix: random.to_owned(),
            generated: 0,
        }
    }

    fn next_id(&mut self) -> String {
        self.generated += 1;
        format!("{}-{}", self.prefix, self.generated)
    }
}
