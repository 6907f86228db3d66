//! The state that a real broker would hold.

mod archived;
mod erased;
pub(super) mod restored;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use contracts::{
    canonical::Digest,
    event::Service,
    ids::WorkspaceId,
    position::{Position, StreamId},
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use tokio::sync::mpsc;

use crate::{
    delivery::{ConsumerSpec, Message, Purpose},
    erased::Hidden,
    history::ReadConsistency,
    layout::StreamCount,
    request::Incoming,
    stored::{Entry, Raw},
    timer::Timer,
    turn::Turn,
};

/// The messages or timers that will trigger processing of an aggregate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PendingTriggers {
    /// An unacknowledged message, or a timer that replaces a postponed message.
    Message,
    /// Only timers, listed by their keys.
    Timers(BTreeSet<String>),
}

pub(super) struct State {
    now: Timestamp,
    streams: BTreeMap<StreamId, Vec<StreamMessage>>,
    /// The unpurged messages by subject.
    subjects: BTreeMap<String, (StreamId, u64)>,
    /// Archived and purged messages, by subject and sequence. Concurrency checks do not see them, so a subject may
    /// occur twice.
    archived: BTreeMap<(String, u64), StreamId>,
    /// The last purged sequence of each stream.
    purged: BTreeMap<StreamId, u64>,
    pub objects: BTreeMap<Digest, Bytes>,
    pub hidden: Hidden,

    /// Scheduled timers, keyed by `Timer::slot`. A new timer with the same key replaces the old one.
    armed: BTreeMap<String, ScheduledTimer>,
    /// Fired but unacknowledged timers, numbered in firing order.
    fired: BTreeMap<u64, Timer>,
    timers_fired: u64,
    timers_armed: u64,
    consumers: BTreeMap<String, Consumer>,
    pub servers: Vec<Server>,
    pub listeners: Vec<Listener>,
    pub members: u64,
    pub epoch: u64,
    pub lag: usize,
    /// Whether to simulate an unreadable disk, so that reads and concurrency checks on executions find nothing.
    pub reads_fail: bool,
    pub lost_responses: u32,
    pub failing_appends: u32,
    pub lost_acks: u32,
    pub observer: Option<Observer>,
}

/// A process that serves a subject.
pub(super) struct Server {
    pub subject: String,
    pub requests: mpsc::Sender<Incoming>,
}

/// A subscriber to [`Turn`] announcements.
type Listener = mpsc::Sender<Turn>;

/// A callback that receives each message as it is stored.
type Observer = Box<dyn Fn(&Entry) + Send + Sync>;

/// A stored stream message.
pub(super) struct StreamMessage {
    at: Timestamp,
    pub raw: Raw,
    /// The decoded event, if the message is valid. Cached because it has many readers.
    recorded: Option<RecordedEvent>,
}

impl StreamMessage {
    fn new(at: Timestamp, raw: Raw) -> Self {
        let recorded = raw.decode().ok();
        Self { at, raw, recorded }
    }

    pub fn entry(&self, position: Position) -> Entry {
        let recorded = match &self.recorded {
            Some(recorded) => Ok(recorded.clone()),
            None => self.raw.decode(),
        };
        Entry {
            position,
            stored_at: Some(self.at),
            raw: self.raw.clone(),
            recorded,
        }
    }
}

#[derive(Clone)]
struct ScheduledTimer {
    /// Higher than that of every timer that was scheduled earlier.
    order: u64,
    fires_at: Timestamp,
    timer: Timer,
}

/// A durable consumer.
#[derive(Clone)]
struct Consumer {
    spec: ConsumerSpec,
    /// The last sequence checked in each stream.
    cursors: BTreeMap<StreamId, u64>,
    unacknowledged: BTreeMap<Key, Unacknowledged>,
}

/// The stream and the sequence of a message. The stream is `None` for timers.
pub(super) type Key = (Option<StreamId>, u64);

#[derive(Clone)]
struct Unacknowledged {
    delivery_count: u64,
    /// The ID of the process that received the message, or `None` once the message is returned.
    member: Option<u64>,
    /// When the message becomes available for redelivery to any process.
    redeliver_at: Timestamp,
}

impl Consumer {
    fn wants(&self, raw: &Raw) -> bool {
        wants(&self.spec, raw)
    }
}

fn wants(spec: &ConsumerSpec, raw: &Raw) -> bool {
    let event = raw.subject.splitn(7, '.').last().unwrap_or_default();
    spec.events.iter().any(|wanted| wanted.as_str() == event)
}

impl State {
    pub fn empty(now: Timestamp) -> Self {
        Self {
            now,
            streams: BTreeMap::new(),
            subjects: BTreeMap::new(),
            archived: BTreeMap::new(),
            purged: BTreeMap::new(),
            objects: BTreeMap::new(),
            hidden: Hidden::default(),
            armed: BTreeMap::new(),
            fired: BTreeMap::new(),
            timers_fired: 0,
            timers_armed: 0,
            consumers: BTreeMap::new(),
            listeners: Vec::new(),
            servers: Vec::new(),
            members: 0,
            epoch: 0,
            lag: 0,
            reads_fail: false,
            lost_responses: 0,
            failing_appends: 0,
            lost_acks: 0,
            observer: None,
        }
    }

    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Advances the time. Returns `true` if a timer fired or a message became available for redelivery.
    pub fn advance(&mut self, to: Timestamp) -> bool {
        let before = self.now;
        self.now = self.now.max(to);
        let redelivery = self
            .consumers
            .values()
            .flat_map(|consumer| consumer.unacknowledged.values())
            .any(|message| before < message.redeliver_at && message.redeliver_at <= self.now);
        self.fire() || redelivery
    }

    pub fn unacknowledged(&self) -> Vec<String> {
        let all = self.consumers.iter().flat_map(|(name, consumer)| {
            consumer
                .unacknowledged
                .iter()
                .map(move |(key, message)| (name, *key, message))
        });
        all.map(|(name, key, message)| {
            let description = match self.message(key) {
                Some(Message::Event { recorded, .. }) => recorded.subject.to_string(),
                Some(Message::Timer(timer)) => format!("timer `{}`", timer.key),
                Some(Message::Inbox { raw, .. } | Message::Unreadable { raw, .. }) => raw.subject,
                None => "a deleted message".to_owned(),
            };
            format!(
                "{name} has {description}, delivered {} times, next redelivery at {}",
                message.delivery_count, message.redeliver_at
            )
        })
        .collect()
    }

    /// Returns the number of unacknowledged messages that the process with ID `member` has received from
    /// `consumer`.
    pub fn held_by(&self, consumer: &str, member: u64) -> usize {
        let messages = self
            .consumers
            .get(consumer)
            .into_iter()
            .flat_map(|consumer| consumer.unacknowledged.values());
        messages
            .filter(|message| message.member == Some(member))
            .count()
    }

    pub fn redeliver_all(&mut self) {
        for consumer in self.consumers.values_mut() {
            consumer.cursors.clear();
            consumer
                .unacknowledged
                .retain(|(stream, _), _| stream.is_none());
        }
        self.redeliver_unacknowledged();
    }

    pub fn redeliver_unacknowledged(&mut self) -> bool {
        let now = self.now;
        let mut has_any = false;
        for consumer in self.consumers.values_mut() {
            for message in consumer.unacknowledged.values_mut() {
                message.redeliver_at = now;
                has_any = true;
            }
        }
        has_any
    }

    pub fn pending_triggers(&self, aggregate: &AggregateId, count: StreamCount) -> PendingTriggers {
        let armed = self.armed.values().map(|armed| &armed.timer);
        let (postponed, armed): (Vec<_>, Vec<_>) = armed
            .filter(|timer| timer.aggregate == *aggregate)
            .partition(|timer| timer.wake.is_some());
        let fired = self.fired.values();
        let mut fired = fired.filter(|timer| timer.aggregate == *aggregate);
        if !postponed.is_empty() || fired.next().is_some() || self.is_pending(aggregate, count) {
            return PendingTriggers::Message;
        }
        PendingTriggers::Timers(armed.iter().map(|timer| timer.key.clone()).collect())
    }

    /// Returns `true` if this aggregate has a message that a matching consumer has not acknowledged.
    fn is_pending(&self, aggregate: &AggregateId, count: StreamCount) -> bool {
        let stream = count.stream_of(aggregate);
        let prefix = format!("{}.", aggregate.prefix());
        self.messages_with_prefix(&prefix)
            .iter()
            .any(|(sequence, stored)| {
                self.consumers.values().any(|consumer| {
                    let cursor = consumer.cursors.get(&stream).copied().unwrap_or(0);
                    consumer.wants(&stored.raw)
                        && (*sequence > cursor
                            || consumer
                                .unacknowledged
                                .contains_key(&(Some(stream), *sequence)))
                })
            })
    }

    pub fn is_idle(&self, count: StreamCount) -> bool {
        self.fired.is_empty()
            && self.consumers.values().all(|consumer| {
                let nothing_new = || {
                    count.streams().into_iter().all(|stream| {
                        let cursor = consumer.cursors.get(&stream).copied().unwrap_or(0);
                        !self
                            .after(stream, cursor)
                            .any(|(_, stored)| consumer.wants(&stored.raw))
                    })
                };
                consumer.unacknowledged.is_empty() && nothing_new()
            })
    }

    /// Counts the events that start new work and have not yet been delivered to any process.
    pub fn backlog(&self, streams: &[StreamId]) -> u64 {
        let consumers = self.consumers.values();
        let driving = consumers.filter(|consumer| consumer.spec.purpose == Purpose::Drive);
        let unseen = driving.flat_map(|consumer| {
            streams.iter().flat_map(|stream| {
                let cursor = consumer.cursors.get(stream).copied().unwrap_or(0);
                let after = self.after(*stream, cursor);
                after.filter(|(_, stored)| consumer.wants(&stored.raw))
            })
        });
        unseen.count() as u64
    }

    pub fn next_deadline(&self) -> Option<Timestamp> {
        let timers = self.armed.values().map(|armed| armed.fires_at);
        let deliveries = self
            .consumers
            .values()
            .flat_map(|consumer| consumer.unacknowledged.values())
            .map(|message| message.redeliver_at)
            .filter(|redeliver_at| *redeliver_at > self.now);
        timers.chain(deliveries).min()
    }

    pub fn store(&mut self, stream: StreamId, raw: Raw) -> Position {
        let messages = self.streams.entry(stream).or_default();
        let position = Position {
            stream,
            sequence: messages.len() as u64 + 1,
        };
        self.subjects
            .insert(raw.subject.clone(), (stream, position.sequence));
        let stored = StreamMessage::new(self.now, raw);
        if let Some(observer) = &self.observer {
            observer(&stored.entry(position));
        }
        messages.push(stored);
        position
    }

    pub fn end(&self, stream: StreamId) -> u64 {
        self.streams
            .get(&stream)
            .map_or(0, |messages| messages.len() as u64)
    }

    /// Returns the messages of a stream after a sequence.
    pub fn after(
        &self,
        stream: StreamId,
        after: u64,
    ) -> impl Iterator<Item = (u64, &StreamMessage)> {
        let messages = self.streams.get(&stream).map_or(&[][..], Vec::as_slice);
        let skipped = usize::try_from(after).unwrap_or(usize::MAX);
        (after + 1..).zip(messages.iter().skip(skipped))
    }

    /// Returns `true` if reads and concurrency checks work on this stream.
    pub fn can_read(&self, stream: StreamId) -> bool {
        !self.reads_fail || stream == StreamId::Catalogue
    }

    /// Returns the last sequence visible to a reader.
    pub fn visible_end(&self, stream: StreamId, read: ReadConsistency) -> u64 {
        let hidden = match read {
            ReadConsistency::Nearest => self.lag as u64,
            ReadConsistency::Confirmed => 0,
        };
        self.end(stream).saturating_sub(hidden)
    }

    pub fn arm(&mut self, timer: Timer) {
        let slot = timer.slot();
        if timer.keep_existing && self.armed.contains_key(&slot) {
            return;
        }
        let fires_at = self.now.plus_ms(timer.after_ms);
        self.timers_armed += 1;
        let order = self.timers_armed;
        self.armed.insert(
            slot,
            ScheduledTimer {
                order,
                fires_at,
                timer,
            },
        );
        self.fire();
    }

    /// Lists the executions that have a timer scheduled for `service` under `key`, oldest first.
    pub fn armed(&self, service: Service, workspace: &WorkspaceId, key: &str) -> Vec<AggregateId> {
        let mut timers: Vec<_> = self.armed.values().collect();
        timers.sort_by_key(|armed| armed.order);
        let timers = timers.into_iter().map(|armed| &armed.timer);
        let named = timers.filter(|timer| timer.service == service && timer.key == key);
        let executions = named.map(|timer| &timer.aggregate).filter(|aggregate| {
            aggregate.kind() == AggregateKind::Execution && aggregate.workspace() == workspace
        });
        executions.cloned().collect()
    }

    pub fn armed_keys(&self, service: Service, aggregate: &AggregateId) -> Vec<String> {
        let timers = self.armed.values().map(|armed| &armed.timer);
        timers
            .filter(|it| it.service == service && it.aggregate == *aggregate)
            .map(|it| it.key.clone())
            .collect()
    }

    /// Fires all due timers. Returns `true` if there were any.
    fn fire(&mut self) -> bool {
        let now = self.now;
        let mut due: Vec<_> = self
            .armed
            .extract_if(.., |_, armed| armed.fires_at <= now)
            .collect();
        due.sort_by(|(a_slot, a), (b_slot, b)| (a.fires_at, a_slot).cmp(&(b.fires_at, b_slot)));
        let has_any = !due.is_empty();
        for (_, armed) in due {
            self.timers_fired += 1;
            self.fired.insert(self.timers_fired, armed.timer);
        }
        has_any
    }

    pub fn join(&mut self, spec: ConsumerSpec) -> u64 {
        self.members += 1;
        let consumer = self
            .consumers
            .entry(spec.name())
            .or_insert_with(|| Consumer {
                spec: spec.clone(),
                cursors: BTreeMap::new(),
                unacknowledged: BTreeMap::new(),
            });
        consumer.spec = spec;
        self.members
    }

    /// Returns the next message of `consumer` for the process with ID `member`. Redeliveries take priority over new
    /// messages.
    pub fn next_delivery(
        &mut self,
        consumer: &str,
        member: u64,
        count: StreamCount,
    ) -> Option<(Key, u64, Message)> {
        let key = self.next_key(consumer, count)?;
        let message = self.message(key)?;
        let again_at = {
            let wait = self.consumers.get(consumer)?.spec.ack_wait;
            self.now.plus_ms(millis(wait))
        };
        let consumer = self.consumers.get_mut(consumer)?;
        let entry = consumer
            .unacknowledged
            .entry(key)
            .or_insert(Unacknowledged {
                delivery_count: 0,
                member: None,
                redeliver_at: again_at,
            });
        entry.delivery_count += 1;
        entry.member = Some(member);
        entry.redeliver_at = again_at;
        Some((key, entry.delivery_count, message))
    }

    fn next_key(&mut self, name: &str, count: StreamCount) -> Option<Key> {
        let consumer = self.consumers.get_mut(name)?;
        let redelivery = consumer
            .unacknowledged
            .iter()
            .find(|(_, message)| message.redeliver_at <= self.now);
        if let Some((key, _)) = redelivery {
            return Some(*key);
        }
        if consumer.spec.timers {
            let new = self.fired.iter().find(|(sequence, timer)| {
                timer.service == consumer.spec.service
                    && !consumer.unacknowledged.contains_key(&(None, **sequence))
            });
            if let Some((sequence, _)) = new {
                return Some((None, *sequence));
            }
        }
        for stream in count.streams() {
            let messages = self.streams.get(&stream).map_or(&[][..], Vec::as_slice);
            let cursor = consumer.cursors.entry(stream).or_default();
            // Purged messages are not delivered.
            *cursor = (*cursor).max(self.purged.get(&stream).copied().unwrap_or(0));
            let unseen = (1..).zip(messages).skip(usize::try_from(*cursor).ok()?);
            for (sequence, stored) in unseen {
                *cursor = sequence;
                if wants(&consumer.spec, &stored.raw) {
                    return Some((Some(stream), sequence));
                }
            }
        }
        None
    }

    fn message(&self, (stream, sequence): Key) -> Option<Message> {
        let Some(stream) = stream else {
            return self.fired.get(&sequence).cloned().map(Message::Timer);
        };
        let (_, stored) = self.after(stream, sequence - 1).next()?;
        let position = Position { stream, sequence };
        let Entry { raw, recorded, .. } = stored.entry(position);
        Some(match recorded {
            Ok(recorded) => Message::Event { position, recorded },
            Err(error) => Message::Unreadable {
                position: Some(position),
                raw,
                error,
            },
        })
    }

    pub fn ack(&mut self, consumer: &str, key: Key) {
        if self.lost_acks > 0 {
            self.lost_acks -= 1;
            return;
        }
        if let Some(consumer) = self.consumers.get_mut(consumer) {
            consumer.unacknowledged.remove(&key);
        }
        if let (None, sequence) = key {
            self.fired.remove(&sequence);
        }
    }

    /// Delays the next delivery of a message by `delay`, or by the consumer's `ack_wait`.
    pub fn postpone(&mut self, consumer: &str, key: Key, delay: Option<Duration>) {
        let Some(consumer) = self.consumers.get_mut(consumer) else {
            return;
        };
        let wait = delay.unwrap_or(consumer.spec.ack_wait);
        if let Some(message) = consumer.unacknowledged.get_mut(&key) {
            message.redeliver_at = self.now.plus_ms(millis(wait));
            if delay.is_some() {
                message.member = None;
            }
        }
    }

    /// Makes all unacknowledged messages of the process with ID `member` available for redelivery.
    pub fn leave(&mut self, consumer: &str, member: u64) {
        let Some(consumer) = self.consumers.get_mut(consumer) else {
            return;
        };
        for message in consumer.unacknowledged.values_mut() {
            if message.member == Some(member) {
                message.member = None;
                message.redeliver_at = self.now;
            }
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
