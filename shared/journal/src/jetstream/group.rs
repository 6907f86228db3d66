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
    begun::Begun,
    call::{CallError, TRY_TIMEOUT, parse_answer},
    link::Link,
    versions::Batches,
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

/// The maximum number of decisions, each with at most [`crate::append::TOGETHER_MAX`] events, queued for a stream
/// during a commit. Further callers wait for space in the queue.
const WAITING_EVENTS_MAX: usize = 1_024;

/// How long batching is disabled after a server reports that it is too old. The stream may later get a newer
/// leader, which the broker does not announce.
const TOO_OLD_FOR: Duration = Duration::from_mins(1);

/// An event as it is sent to the broker.
pub(super) struct Guarded {
    pub aggregate: AggregateId,
    pub subject: String,
    /// The headers, including the optimistic concurrency check.
    pub headers: HeaderMap,
    pub payload: Bytes,
    /// The total size of the subject, headers and payload.
    pub bytes: usize,
}

/// The result for the events of one decision in a group.
pub(super) enum Outcome {
    /// The sequence of the first event. The others follow consecutively.
    Stored(u64),
    /// The events must be sent individually. If there is a turn, the next commit waits for their first attempt.
    Alone(Option<Turn>),
}

/// The result of a group commit, for metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Stored,
    /// The broker rejected the batch, and each event was sent individually.
    Refused,
    /// There was no usable response, and each event was sent individually.
    Unknown,
}

/// A callback that receives the event count and result of each group commit.
pub(super) type Observer = Arc<OnceLock<Box<dyn Fn(u32, Fate) + Send + Sync>>>;

/// A guard for a running commit. The stream's next commit waits until all clones are dropped.
#[derive(Clone)]
pub struct Turn {
    _held: Arc<oneshot::Sender<Infallible>>,
}

/// One queue per stream, with one commit at a time. The server serializes a stream's commits, so concurrent commits
/// would only split the events into smaller groups. With 64 events in flight, two groups of 32 achieve 40% fewer
/// appends per second than one group of 64. With 256 in flight, two groups of 128 achieve 37% fewer than one of
/// 256.
pub(super) struct Groups {
    lines: BTreeMap<StreamId, mpsc::Sender<Waiting>>,
    /// The shutdown signal. Each queue holds a receiver until it has drained.
    closing: watch::Sender<bool>,
    pub observer: Observer,
}

struct Waiting {
    /// The consecutive events of one decision.
    events: Vec<Guarded>,
    begun: Begun,
    /// Whether the previous group contains an event of the same aggregate.
    follows: bool,
    answer: oneshot::Sender<Outcome>,
}

impl Groups {
    /// Starts a queue for each stream. `takes_pipelines` is whether this log's streams accept pipelines.
    pub fn start(
        link: &Link,
        streams: impl IntoIterator<Item = StreamId>,
        takes_pipelines: bool,
    ) -> Self {
        let (closing, _) = watch::channel(false);
        let observer = Observer::default();
        let lines = streams.into_iter().map(|stream| {
            let (join, joining) = mpsc::channel(WAITING_EVENTS_MAX);
            let line_of_stream = Line {
                link: link.clone(),
                takes_pipelines,
                too_old: None,
                has_warned: false,
                names: Names::of(link),
                joining,
                left: VecDeque::new(),
                observer: Arc::clone(&observer),
            };
            tokio::spawn(line_of_stream.run(closing.subscribe()));
            (stream, join)
        });
        Self {
            lines: lines.collect(),
            closing,
            observer,
        }
    }

    /// Adds the events of one decision to the next commit and waits for the result.
    pub async fn join(&self, stream: StreamId, events: Vec<Guarded>, begun: Begun) -> Outcome {
        let alone = Outcome::Alone(None);
        let Some(line) = self.lines.get(&stream) else {
            return alone;
        };
        let (answer, answered) = oneshot::channel();
        let waiting = Waiting {
            events,
            begun,
            follows: false,
            answer,
        };
        match line.send(waiting).await {
            Ok(()) => answered.await.unwrap_or(alone),
            Err(_) => alone,
        }
    }

    /// Commits the queued events, up to a timeout. Later events must be sent individually.
    pub async fn close(&self) {
        self.closing.send_replace(true);
        let _ = timeout(TRY_TIMEOUT, self.closing.closed()).await;
    }
}

/// The queue of one stream.
struct Line {
    link: Link,
    takes_pipelines: bool,
    /// When a server reported that it is too old, and the connection epoch at that time.
    too_old: Option<(Instant, u64)>,
    has_warned: bool,
    names: Names,
    joining: mpsc::Receiver<Waiting>,
    /// Decisions that did not fit in the previous group. They go first in the next one.
    left: VecDeque<Waiting>,
    observer: Observer,
}

impl Line {
    async fn run(mut self, mut closing: watch::Receiver<bool>) {
        loop {
            if self.left.is_empty() {
                let next = tokio::select! {
                    next = self.joining.recv() => next,
                    // Closing rejects new events, but queued ones can still be received.
                    _ = closing.wait_for(|closing| *closing), if !self.joining.is_closed() => {
                        self.joining.close();
                        continue;
                    }
                };
                let Some(next) = next else { return };
                self.left.push_back(next);
            }
            let round = self.take();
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
    fn take(&mut self) -> Round {
        let mut round = Round::default();
        let (mut aggregates, mut bytes) = (BTreeSet::new(), 0);
        let mut left = VecDeque::new();
        while round.events() < GROUP_EVENTS_MAX && left.len() < GROUP_EVENTS_MAX {
            let next = self.left.pop_front();
            let Some(next) = next.or_else(|| self.joining.try_recv().ok()) else {
                break;
            };
            // The caller has given up. Skip the event so that its outcome does not stay unknown for longer.
            if next.answer.is_closed() {
                continue;
            }
            // An individual append checks the log first or rejects the event.
            if next.begun.is_over(&self.link) {
                round.alone.push(next);
                continue;
            }
            let of = next.events.first().map(|event| event.aggregate.clone());
            let is_first = aggregates.insert(of);
            if next.follows {
                round.alone.push(next);
                continue;
            }
            if !is_first {
                left.push_back(Waiting {
                    follows: true,
                    ..next
                });
                continue;
            }
            bytes += next.events.iter().map(|event| event.bytes).sum::<usize>();
            if bytes > GROUP_BYTES_MAX && !round.group.is_empty() {
                left.push_back(next);
                break;
            }
            round.group.push(next);
        }
        left.append(&mut self.left);
        self.left = left;
        round
    }

    async fn commit(&mut self, round: Round) {
        let is_small = round.events() < GROUP_EVENTS_MIN;
        let Round {
            mut group,
            mut alone,
        } = round;
        let batches = if is_small {
            Batches::None
        } else {
            self.batches()
        };
        if batches == Batches::None {
            alone.append(&mut group);
        }
        let (held, ended) = oneshot::channel();
        let turn = Turn {
            _held: Arc::new(held),
        };
        dismiss(alone.into_iter().map(|it| it.answer), Some(&turn));
        if !group.is_empty() {
            self.commit_together(group, batches, &turn).await;
        }
        drop(turn);
        // The timeout covers a caller that holds its turn but is not being polled. Such a caller delays the others
        // by at most one attempt.
        let _ = timeout(TRY_TIMEOUT, ended).await;
    }

    /// Returns the kind of batch that may currently be sent.
    fn batches(&mut self) -> Batches {
        let is_too_old =
            |(at, epoch): (Instant, u64)| at.elapsed() < TOO_OLD_FOR && epoch == self.link.epoch();
        if self.too_old.is_some_and(is_too_old) {
            return Batches::None;
        }
        let batches = Batches::of(&self.link.client.server_info(), self.takes_pipelines);
        if batches == Batches::None {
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

    async fn commit_together(&mut self, group: Vec<Waiting>, batches: Batches, turn: &Turn) {
        /// "JetStream minimum api level required"
        const TOO_OLD: u16 = 10185;
        let (mut events, mut answers) = (Vec::new(), Vec::new());
        for waiting in group {
            answers.push((events.len() as u64, waiting.answer));
            events.extend(waiting.events);
        }
        let count = events.len();
        let batch = self.names.next_name();
        let sending = send(&self.link, &batch, batches, events);
        let sent = timeout(TRY_TIMEOUT, sending).await;
        let sent = sent.unwrap_or(Err(CallError::Timeout));
        let fate = match &sent {
            Ok(_) => Fate::Stored,
            Err(CallError::Api(_)) => Fate::Refused,
            Err(_) => Fate::Unknown,
        };
        if let Some(tell) = self.observer.get() {
            tell(u32::try_from(count).unwrap_or(u32::MAX), fate);
        }
        match sent {
            Ok(first) => {
                for (before, answer) in answers {
                    let _ = answer.send(Outcome::Stored(first + before));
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
                let turn = (fate == Fate::Refused).then_some(turn);
                dismiss(answers.into_iter().map(|(_, answer)| answer), turn);
            }
        }
    }
}

#[derive(Default)]
struct Round {
    group: Vec<Waiting>,
    /// Decisions to send individually, outside the group.
    alone: Vec<Waiting>,
}

impl Round {
    fn events(&self) -> usize {
        self.group.iter().map(|waiting| waiting.events.len()).sum()
    }
}

/// Notifies each caller that it must send its events individually.
fn dismiss(answers: impl IntoIterator<Item = oneshot::Sender<Outcome>>, turn: Option<&Turn>) {
    for answer in answers {
        // A caller that has given up needs no turn.
        let _ = answer.send(Outcome::Alone(turn.cloned()));
    }
}

/// Sends events as one atomic batch and returns the sequence of the first.
async fn send(
    link: &Link,
    batch: &str,
    batches: Batches,
    events: Vec<Guarded>,
) -> Result<u64, CallError> {
    #[derive(Deserialize)]
    struct Committed {
        seq: u64,
        count: u64,
    }
    let count = events.len();
    let mut answer = None;
    for (number, event) in (1..).zip(events) {
        let Guarded {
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
            if let Batches::FromLevel(level) = batches {
                headers.insert("Nats-Required-Api-Level", level);
            }
            answer = Some(link.call(&subject, Some(headers), payload).await?);
        }
    }
    let answer = answer.map(|answer| answer.payload).unwrap_or_default();
    let committed: Committed = parse_answer(&answer)?;
    if usize::try_from(committed.count) != Ok(count) {
        let text = format!("{} of {count} events were committed", committed.count);
        return Err(CallError::Answer(text));
    }
    Ok(committed.seq.saturating_sub(committed.count) + 1)
}

/// A generator of batch IDs.
///
/// INVARIANT: an ID is never reused. Messages from an abandoned batch may still be on the server or in transit, and
/// would become part of a new batch with the same ID.
struct Names {
    /// A random prefix for each queue.
    prefix: String,
    made: u64,
}

impl Names {
    fn of(link: &Link) -> Self {
        let inbox = link.client.new_inbox();
        let drawn = inbox.rsplit_once('.').map_or(&*inbox, |(_, drawn)| drawn);
        Self {
            prefix: drawn.to_owned(),
            made: 0,
        }
    }

    fn next_name(&mut self) -> String {
        self.made += 1;
        format!("{}-{}", self.prefix, self.made)
    }
}
