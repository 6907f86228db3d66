//! Durable consumption with one pull consumer per event type and stream. Each consumer has a task that keeps one
//! pull request open, sized to the free space in its queue.

mod outstanding;

use std::{pin::Pin, sync::Arc, time::Duration};

use async_nats::{Message as BrokerMessage, Subscriber};
use async_trait::async_trait;
use connection::Reconnections;
use contracts::{event::Service, position::Position};
use futures::{FutureExt as _, Stream, StreamExt as _, future::try_join_all, stream};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::json;
use tokio::{
    sync::{mpsc, watch},
    task::{JoinSet, unconstrained},
    time::{Instant, timeout},
};

use self::outstanding::{OutstandingMessage, OutstandingMessages, SourceKind, return_all};
use super::{
    call::{Backoff, CallError, READ_TIMEOUT, nanoseconds},
    headers::{header_pairs, status},
    journal::JetStreamJournal,
    link::Link,
    metadata::DeliveryMetadata,
    missing_consumers::MissingGuard,
};
use crate::{
    Unavailable,
    delivery::{
        Acknowledge as _, ConsumerSpec, Deliveries, Delivery, Message, OutstandingCounter, Purpose,
        UNACKNOWLEDGED_MAX, execution_consumers, name_for,
    },
    inbox::inbox_filter,
    layout::{TIMERS, event_filter, inbox},
    stored::{Raw, Unreadable},
    timer::Timer,
};

/// How long a pull request stays open. One heartbeat interval is added so that the requests of different consumers
/// do not expire together. The broker requires at least two heartbeats per request.
const PULL_EXPIRES: Duration = Duration::from_mins(1);

/// The heartbeat interval for a clustered broker. After three missed heartbeats, the pull request is assumed to be
/// lost because its server failed. That is early enough for this process to take over redelivered work.
const HEARTBEAT: Duration = Duration::from_secs(4);

/// The heartbeat interval for a single server, where a pull request can be lost only with the connection. The
/// interval is long because each heartbeat makes the broker search for a message again. For a rare event type, the
/// broker scans every subject in the stream, or everything stored since the last search, while blocking appends.
/// The interval must not be longer either, because a purge triggers a scan of everything stored since the last
/// search.
const HEARTBEAT_SINGLE_SERVER: Duration = Duration::from_secs(15);

/// The offset between the heartbeat intervals of consecutive consumers. With about 15 consumers at 5,000 events per
/// second, simultaneous heartbeats block appends for 200 ms, whereas a single one blocks them for 15 ms.
const HEARTBEAT_OFFSET: Duration = Duration::from_millis(330);

/// The number of heartbeats that an executor receives within one `ack_wait`.
const HEARTBEATS_PER_ACK_WAIT: u32 = 8;

/// Returns the longest time without messages that is considered normal. A longer silence suggests that this process
/// was suspended. The executor relies on this limit, because it abandons a message after three quarters of
/// `ack_wait`.
fn silence_threshold(ack_wait: Duration) -> Duration {
    ack_wait / 4
}

/// The timeout for draining messages that the broker sent before a stop. They normally arrive immediately.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for creating a consumer, long enough for a leader election.
const CREATE_TIMEOUT: Duration = Duration::from_secs(20);

/// The timeout for stopping the tasks. Other processes are waiting for the messages that these tasks hold.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// The redelivery delay for a message whose payload cannot be read.
const PAYLOAD_RETRY: Duration = Duration::from_secs(1);

impl JetStreamJournal {
    pub(super) async fn consume_durably(
        &self,
        spec: ConsumerSpec,
    ) -> Result<Box<dyn Deliveries>, Unavailable> {
        let (stop, stopped) = watch::channel(false);
        let open = OutstandingMessages::default();
        let mut tasks = JoinSet::new();
        let mut queues = Vec::new();
        let sources = self.sources(&spec);
        let created = sources.into_iter().map(async |mut source| {
            let created = source.create(&self.link).await;
            created.map_err(|error| {
                let operation = format!("create the consumer `{}`", source.consumer);
                Unavailable::new(operation, error)
            })?;
            Ok::<_, Unavailable>(source)
        });
        for source in try_join_all(created).await? {
            let (queue, messages) = mpsc::channel(spec.prefetch.max(1));
            let puller = Puller {
                missing: None,
                journal: self.clone_for_task(),
                source,
                queue,
                outstanding: open.clone(),
                stopped: stopped.clone(),
                seen_empty: Instant::now(),
            };
            tasks.spawn(puller.run());
            queues.push(messages);
        }
        let merged = stream::select_all(
            queues
                .into_iter()
                .map(|mut queue| stream::poll_fn(move |context| queue.poll_recv(context)).boxed()),
        );
        Ok(Box::new(DurableDeliveries {
            link: self.link.clone(),
            merged: Box::pin(merged),
            outstanding: open,
            stop,
            tasks,
        }))
    }

    /// Counts the events that start new work and have not yet been delivered to any process.
    pub(super) async fn pending(&self) -> Result<u64, Unavailable> {
        #[derive(Deserialize)]
        struct Info {
            num_pending: u64,
        }
        let driving = execution_consumers().filter(|(_, purpose, _)| *purpose == Purpose::Drive);
        let consumers = driving.flat_map(|(service, purpose, event)| {
            let streams = self.count.streams_of(event).into_iter();
            streams.map(move |stream| (stream.name(), name_for(service, purpose, event)))
        });
        let request = consumers.map(async |(stream, consumer)| {
            let info = self.link.consumer(&stream, &consumer, READ_TIMEOUT).await;
            let info: Option<Info> = info.map_err(|error| {
                Unavailable::new("count the executions waiting to start", error)
            })?;
            // A missing consumer means that the service has never started.
            Ok(info.map_or(0, |info| info.num_pending))
        });
        Ok(try_join_all(request).await?.into_iter().sum())
    }

    /// Returns a copy of the journal for use in another task.
    pub(super) fn clone_for_task(&self) -> Self {
        Self {
            link: self.link.clone(),
            count: self.count,
            window: self.window,
            append_deadline: self.append_deadline,
            groups: self.groups.clone(),
            pipelines: self.pipelines,
            stores_budgets: self.stores_budgets,
            read_permits: Arc::clone(&self.read_permits),
            time: Arc::clone(&self.time),
            external: Arc::clone(&self.external),
            missing_consumers: self.missing_consumers.clone(),
            tier: Arc::clone(&self.tier),
            overlay: Arc::clone(&self.overlay),
            read_cache: Arc::clone(&self.read_cache),
            feeds: Arc::clone(&self.feeds),
        }
    }

    fn sources(&self, spec: &ConsumerSpec) -> Vec<Source> {
        let events = spec.events.iter().flat_map(|event| {
            let streams = self.count.streams_of(*event).into_iter();
            streams.map(|id| Source {
                kind: SourceKind::Events(id),
                stream: id.name(),
                consumer: spec.name_for(*event),
                filter: event_filter(*event),
                ack_wait: spec.ack_wait,
                shared_heartbeat: None,
                heartbeat: HEARTBEAT,
            })
        });
        // The executor needs frequent heartbeats. It gets them from its timer consumer, whose stream is small and
        // cheap to search.
        let is_executor = spec.service == Service::Executor;
        let timers = spec.timers.then(|| Source {
            kind: SourceKind::Timers,
            stream: TIMERS.to_owned(),
            consumer: spec.name(),
            filter: format!("cp.timer.due.{}.>", spec.service),
            ack_wait: spec.ack_wait,
            shared_heartbeat: is_executor
                .then(|| (spec.ack_wait / HEARTBEATS_PER_ACK_WAIT).min(HEARTBEAT_SINGLE_SERVER)),
            heartbeat: HEARTBEAT,
        });
        let inbox_source = spec.inbox.as_ref().map(|workspace| Source {
            kind: SourceKind::Inbox,
            stream: inbox(workspace),
            consumer: spec.name(),
            filter: inbox_filter(workspace),
            ack_wait: spec.ack_wait,
            shared_heartbeat: None,
            heartbeat: HEARTBEAT,
        });
        events.chain(timers).chain(inbox_source).collect()
    }
}

/// A durable consumer on one stream.
struct Source {
    kind: SourceKind,
    stream: String,
    consumer: String,
    filter: String,
    ack_wait: Duration,
    /// If set, overrides the heartbeat interval, because the process's other consumers also rely on this consumer's
    /// heartbeats to detect a suspension.
    shared_heartbeat: Option<Duration>,
    heartbeat: Duration,
}

impl Source {
    async fn create(&mut self, link: &Link) -> Result<(), CallError> {
        #[derive(Deserialize)]
        struct Made {
            cluster: Option<IgnoredAny>,
        }
        let request = json!({
            "stream_name": self.stream,
            "config": {
                "durable_name": self.consumer,
                "name": self.consumer,
                "deliver_policy": "all",
                "ack_policy": "explicit",
                "ack_wait": nanoseconds(self.ack_wait),
                "max_deliver": -1,
                "max_ack_pending": UNACKNOWLEDGED_MAX,
                "filter_subject": self.filter,
                "replay_policy": "instant",
            },
        });
        let operation = format!("CONSUMER.CREATE.{}.{}", self.stream, self.consumer);
        let created = link.api_with_retries::<Made>(&operation, &request, CREATE_TIMEOUT);
        let broker = match created.await?.cluster {
            Some(_) => HEARTBEAT,
            None => HEARTBEAT_SINGLE_SERVER + HEARTBEAT_OFFSET * self.index(),
        };
        self.heartbeat = self.shared_heartbeat.unwrap_or(broker);
        Ok(())
    }

    /// Returns the index of this consumer among the consumers on the same stream.
    fn index(&self) -> u32 {
        let is_this =
            |(service, purpose, event)| name_for(service, purpose, event) == self.consumer;
        (0..)
            .zip(execution_consumers())
            .find(|(_, it)| is_this(*it))
            .map_or(0, |(index, _)| index)
    }
}

struct Puller {
    journal: JetStreamJournal,
    source: Source,
    queue: mpsc::Sender<Delivery>,
    outstanding: OutstandingMessages,
    stopped: watch::Receiver<bool>,
    /// The last time at which no message was waiting. Any message found later arrived after this time.
    seen_empty: Instant,
    /// Reports the consumer as missing to the health check, until it is recreated or responds again.
    missing: Option<MissingGuard>,
}

/// An open pull request.
struct PullRequest {
    /// The number of messages requested.
    batch: usize,
    /// The reply subject, unique to this request. The broker sends a status message to it when the request ends.
    reply_subject: String,
    epoch: u64,
    reconnections: Reconnections,
}

/// Why a pull request ended.
enum PullEnd {
    Exhausted,
    /// The request failed. Check the consumer, then retry on a new subscription.
    Failed,
    Stopped,
}

impl Puller {
    async fn run(mut self) {
        let mut backoff = Backoff::default();
        loop {
            let Ok((inbox, mut subscriber)) = self.journal.link.inbox(".*").await else {
                return;
            };
            match self.pull(&inbox, &mut subscriber, &mut backoff).await {
                PullEnd::Stopped => return self.drain(subscriber).await,
                PullEnd::Exhausted | PullEnd::Failed => {}
            }
            tokio::select! {
                () = backoff.wait() => {}
                _ = self.stopped.wait_for(|stopped| *stopped) => return,
            }
            self.missing
                .get_or_insert_with(|| self.journal.missing_consumers.guard());
            let created = tokio::select! {
                created = self.source.create(&self.journal.link) => created,
                _ = self.stopped.wait_for(|stopped| *stopped) => return,
            };
            if created.is_ok() {
                self.missing = None;
            }
            if let Err(error) = created {
                let Source {
                    stream, consumer, ..
                } = &self.source;
                tracing::warn!(stream, consumer, %error, "cannot recreate the consumer yet");
            }
        }
    }

    async fn pull(
        &mut self,
        inbox: &str,
        subscriber: &mut Subscriber,
        backoff: &mut Backoff,
    ) -> PullEnd {
        let subject = format!(
            "$JS.API.CONSUMER.MSG.NEXT.{}.{}",
            self.source.stream, self.source.consumer
        );
        let mut number = 0_u64;
        loop {
            number += 1;
            // Only this task fills the queue, so its free capacity cannot shrink.
            let room = tokio::select! {
                slot = self.queue.reserve() => slot.is_ok(),
                _ = self.stopped.wait_for(|stopped| *stopped) => return PullEnd::Stopped,
            };
            if !room {
                return PullEnd::Stopped;
            }
            let batch = self.queue.capacity();
            let epoch = self.journal.link.epoch();
            let reconnections = self.journal.link.reconnections();
            let request = json!({
                "batch": batch,
                "expires": nanoseconds(PULL_EXPIRES + self.source.heartbeat),
                "idle_heartbeat": nanoseconds(self.source.heartbeat),
            });
            self.seen_empty = Instant::now();
            let reply_subject = format!("{inbox}.{number}");
            let sent = self.journal.link.send(
                subject.clone(),
                Some(reply_subject.clone()),
                request.to_string().into(),
            );
            if sent.await.is_err() {
                return PullEnd::Failed;
            }
            self.journal.link.suspend_detector.start();
            let pull_request = PullRequest {
                batch,
                reply_subject,
                epoch,
                reconnections,
            };
            match self.receive(pull_request, subscriber, backoff).await {
                PullEnd::Exhausted => {}
                end @ (PullEnd::Failed | PullEnd::Stopped) => return end,
            }
        }
    }

    async fn receive(
        &mut self,
        request: PullRequest,
        from: &mut Subscriber,
        backoff: &mut Backoff,
    ) -> PullEnd {
        let PullRequest {
            batch: mut remaining,
            reply_subject,
            epoch,
            mut reconnections,
        } = request;
        while remaining > 0 {
            let started = Instant::now();
            let mut is_reconnected = false;
            let message = tokio::select! {
                message = next(from, self.source.heartbeat) => message,
                // After a reconnection, send a new pull request. The open one was lost with the old connection or
                // will expire.
                () = reconnections.next() => {
                    is_reconnected = true;
                    None
                }
                _ = self.stopped.wait_for(|stopped| *stopped) => return PullEnd::Stopped,
            };
            let Some((message, waited)) = message else {
                // Before returning, deliver the messages that have already arrived.
                while remaining > 0
                    && let Some(Some(message)) = unconstrained(from.next()).now_or_never()
                {
                    if status(&message).is_none() {
                        remaining -= 1;
                        self.deliver(message, epoch).await;
                    }
                }
                return if is_reconnected {
                    PullEnd::Exhausted
                } else {
                    PullEnd::Failed
                };
            };
            let detector = &self.journal.link.suspend_detector;
            let silent_max = silence_threshold(self.source.ack_wait);
            if waited {
                self.seen_empty = detector.earliest_arrival(started, silent_max);
            } else {
                detector.record_activity(silent_max);
            }
            if matches!(status(&message), None | Some(100 | 404 | 408)) {
                self.missing = None;
            }
            match status(&message) {
                None => {
                    *backoff = Backoff::default();
                    remaining -= 1;
                    self.deliver(message, epoch).await;
                }
                Some(100) => {}
                // Ignore the final status of an earlier pull request that the broker kept across a reconnection.
                Some(404 | 408) if message.subject.as_str() != reply_subject => {}
                // This request expired, or there are no more messages for it.
                Some(404 | 408) => return PullEnd::Exhausted,
                // Retrying the same request would fail again.
                Some(400) => {
                    let Source {
                        stream, consumer, ..
                    } = &self.source;
                    let why = message.description.unwrap_or_default();
                    tracing::error!(stream, consumer, why, "the broker rejected a pull request");
                    return PullEnd::Failed;
                }
                // The consumer was deleted, its leader changed, or there are no responders.
                Some(_) => return PullEnd::Failed,
            }
        }
        PullEnd::Exhausted
    }

    async fn deliver(&self, message: BrokerMessage, epoch: u64) {
        let Some(metadata) = DeliveryMetadata::parse(&message) else {
            return;
        };
        let handle = self.handle(&message, metadata.sequence);
        let received = self.seen_empty;
        let raw = Raw {
            subject: message.subject.to_string(),
            headers: header_pairs(message.headers.as_ref()),
            payload: message.payload,
        };
        match self.message(raw, &metadata).await {
            Ok(message) => {
                let delivery = Delivery {
                    message: Arc::new(message),
                    delivery_count: metadata.delivery_count,
                    pending: Some(metadata.pending),
                    received,
                    epoch,
                    handle,
                };
                // Sending fails only if the `DurableDeliveries` was dropped.
                let _ = self.queue.send(delivery).await;
            }
            Err(error) => {
                tracing::warn!(%error, "cannot read a payload from the object store yet");
                let _ = handle.retry_later(PAYLOAD_RETRY).await;
            }
        }
    }

    async fn message(&self, raw: Raw, metadata: &DeliveryMetadata) -> Result<Message, Unavailable> {
        let sequence = metadata.sequence;
        let stream = match self.source.kind {
            SourceKind::Events(stream) => stream,
            SourceKind::Inbox => {
                return Ok(Message::Inbox {
                    sequence,
                    stored_at: metadata.stored_at,
                    raw,
                });
            }
            SourceKind::Timers => {
                return Ok(match Timer::from_bytes(&raw.payload) {
                    Ok(timer) => Message::Timer(timer),
                    Err(error) => Message::Unreadable {
                        position: None,
                        raw,
                        error: Unreadable::Timer(error),
                    },
                });
            }
        };
        let position = Position { stream, sequence };
        let entry = self.journal.decode_entry(position, raw).await?;
        Ok(match entry.recorded {
            Ok(recorded) => Message::Event { position, recorded },
            Err(error) => Message::Unreadable {
                position: Some(position),
                raw: entry.raw,
                error,
            },
        })
    }

    fn handle(&self, message: &BrokerMessage, sequence: u64) -> Arc<OutstandingMessage> {
        let key = (self.source.kind, sequence);
        let reply = message.reply.as_ref().map(ToString::to_string);
        let reply = reply.unwrap_or_default();
        self.outstanding.lock().insert(key, reply.clone());
        Arc::new(OutstandingMessage {
            link: self.journal.link.clone(),
            outstanding: self.outstanding.clone(),
            key,
            reply,
        })
    }

    /// Records the messages that the broker sent before it processed the unsubscribe as outstanding, so that they
    /// are returned for redelivery.
    async fn drain(&self, mut subscriber: Subscriber) {
        if self
            .journal
            .link
            .end_subscription(&mut subscriber)
            .await
            .is_err()
        {
            return;
        }
        while let Ok(Some(message)) = timeout(DRAIN_TIMEOUT, subscriber.next()).await {
            if let Some(metadata) = DeliveryMetadata::parse(&message) {
                self.handle(&message, metadata.sequence);
            }
        }
    }
}

/// Returns the next message and whether it required waiting, or `None` after three missed heartbeats. Cancel-safe.
async fn next(from: &mut Subscriber, heartbeat: Duration) -> Option<(BrokerMessage, bool)> {
    if let Some(message) = from.next().now_or_never() {
        return Some((message?, false));
    }
    let message = timeout(heartbeat * 3, from.next()).await.ok()??;
    Some((message, true))
}

struct DurableDeliveries {
    link: Link,
    merged: Pin<Box<dyn Stream<Item = Delivery> + Send>>,
    outstanding: OutstandingMessages,
    stop: watch::Sender<bool>,
    /// The tasks are aborted when this is dropped.
    tasks: JoinSet<()>,
}

#[async_trait]
impl Deliveries for DurableDeliveries {
    async fn next(&mut self) -> Delivery {
        match self.merged.next().await {
            Some(delivery) => delivery,
            // All tasks have exited because the connection was deliberately closed.
            None => std::future::pending().await,
        }
    }

    fn outstanding_counter(&self) -> OutstandingCounter {
        let open = self.outstanding.clone();
        Box::new(move || open.lock().len())
    }

    async fn stop(mut self: Box<Self>) -> Result<(), Unavailable> {
        self.stop.send_replace(true);
        // End the pull requests first, or the returned messages would be redelivered to this process.
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        let _ = timeout(STOP_TIMEOUT, ended).await;
        return_all(&self.link, &self.outstanding).await?;
        let flushed = self.link.flush().await;
        flushed.map_err(|error| Unavailable::new("return messages for redelivery", error))
    }
}
