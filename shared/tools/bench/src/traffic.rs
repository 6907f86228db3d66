//! The baseline: an execution's message traffic without any service logic. It measures the cost of the broker and
//! its client library alone, with the same messages and the same number of processes. The cost of the services is
//! reported as a ratio to this baseline.
//!
//! Each `ProcessRole` runs in its own process. The first process appends the first event of each execution, and
//! that event triggers the next process, as with the real services. Appends use the log's optimistic concurrency
//! checks, and deliveries are acknowledged. Nothing is encoded, hashed, folded, decided or validated.
//!
//! The baseline deliberately omits authentication, retries, and everything else that makes the real system correct.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::{Context as _, anyhow};
use async_nats::{
    Client, ConnectOptions as BrokerOptions, HeaderMap, RequestErrorKind,
    jetstream::{
        self,
        consumer::{self, AckPolicy, DeliverPolicy, pull, push},
    },
};
use bytes::Bytes;
use contracts::{
    event::EventName,
    ids::{ExecutionId, WorkspaceId},
    position::StreamId,
    subject::AggregateId,
};
use futures::StreamExt as _;
use host::clock::{Ambient as _, System};
use journal::{
    jetstream::{ConnectOptions, GroupAppendOutcome, GroupCommitClient, header_map},
    layout::{StreamCount, event_filter},
};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::{Semaphore, mpsc},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::pattern::{Pattern, PatternEvent, ProcessRole};

/// The maximum number of unacknowledged appends per process.
const IN_FLIGHT_MAX: usize = 4096;

/// The number of deliveries that the planner and verifier process concurrently. `EXECUTOR_CONCURRENCY` is the number of
/// executions that the executor runs concurrently.
const DELIVERY_CONCURRENCY: usize = 64;
const EXECUTOR_CONCURRENCY: usize = 2048;

/// How long to wait for the next execution to finish before assuming that a message was lost.
const COMPLETION_TIMEOUT: Duration = Duration::from_mins(1);

/// The retry interval for a new consumer that is not responding yet.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The number of messages that a subscription buffers, matching the services.
const SUBSCRIPTION_MESSAGES: usize = 65_536;

const CALL_SUBJECT: &str = "floor.call";

/// The state of one baseline process.
pub struct Traffic {
    client: Client,
    jetstream: jetstream::Context,
    batching: Option<GroupCommitClient>,
    pattern: Pattern,
    payloads: Vec<Bytes>,
    count: StreamCount,
    workspace: WorkspaceId,
}

/// The result of generating executions. Each latency is measured from an execution's first append to its
/// completion.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct GeneratorResult {
    pub took: Duration,
    pub latencies: Vec<Duration>,
}

impl Traffic {
    pub async fn connect(
        url: &str,
        part: ProcessRole,
        pattern: Pattern,
    ) -> anyhow::Result<Arc<Self>> {
        let options = BrokerOptions::new().name(format!("floor-{}", part.as_str()));
        let addresses: Vec<&str> = url.split(',').collect();
        let client = options
            .subscription_capacity(SUBSCRIPTION_MESSAGES)
            .connect(addresses)
            .await?;
        let jetstream = jetstream::context::ContextBuilder::new()
            .max_ack_inflight(IN_FLIGHT_MAX)
            .backpressure_on_inflight(true)
            .build(client.clone());
        let count = StreamCount::try_new(pattern.streams)?;
        let batching = if pattern.grouped {
            let options = ConnectOptions::new(url, part.as_str()).streams(count);
            Some(GroupCommitClient::open(&options).await?)
        } else {
            None
        };
        let payloads = pattern.events.iter().map(|it| it.payload.clone().into());
        let payloads = payloads.collect();
        Ok(Arc::new(Self {
            client,
            jetstream,
            batching,
            count,
            payloads,
            pattern,
            workspace: "floor".parse()?,
        }))
    }

    /// Handles the messages for the given role for as long as the broker runs. Calls `ready` after subscribing.
    pub async fn serve(self: Arc<Self>, part: ProcessRole, ready: impl Fn()) -> anyhow::Result<()> {
        match part {
            // Intake consumes no messages. It starts executions in `Self::generate`.
            ProcessRole::Intake => Ok(()),
            ProcessRole::Planner => self.consume(0, DELIVERY_CONCURRENCY, part, ready).await,
            ProcessRole::Verifier => self.consume(1, DELIVERY_CONCURRENCY, part, ready).await,
            ProcessRole::Executor => self.consume(2, EXECUTOR_CONCURRENCY, part, ready).await,
            ProcessRole::Projector => self.follow(ready).await,
            ProcessRole::Worker => self.run_worker(ready).await,
        }
    }

    /// Starts `number` executions, at most `concurrency` at a time, and waits until all have finished.
    pub async fn generate(
        self: &Arc<Self>,
        number: usize,
        concurrency: usize,
    ) -> anyhow::Result<GeneratorResult> {
        let mut ended = self.completions().await?;
        let semaphore = Arc::new(Semaphore::new(concurrency));
        let (started, mut start_times) = mpsc::unbounded_channel();
        let start = Instant::now();
        let producer = {
            let traffic = Arc::clone(self);
            let semaphore = Arc::clone(&semaphore);
            tokio::spawn(async move {
                for _ in 0..number {
                    semaphore.acquire().await?.forget();
                    let traffic = Arc::clone(&traffic);
                    let started = started.clone();
                    tokio::spawn(async move {
                        let id = System.execution_id();
                        // The receiver is dropped only if the measurement has already failed.
                        let _ = started.send((id.to_string(), Instant::now()));
                        if let Err(error) = traffic.append(&id, 0).await {
                            tracing::error!(%error, "cannot start an execution");
                        }
                    });
                }
                Ok::<_, anyhow::Error>(())
            })
        };
        let mut open = BTreeMap::new();
        let mut latencies = Vec::with_capacity(number);
        while latencies.len() < number {
            let id = timeout(COMPLETION_TIMEOUT, ended.recv())
                .await?
                .context("the stream of completion events closed")?;
            while let Ok((id, at)) = start_times.try_recv() {
                open.insert(id, at);
            }
            if let Some(at) = open.remove(&id) {
                latencies.push(at.elapsed());
                semaphore.add_permits(1);
            }
        }
        producer.await??;
        Ok(GeneratorResult {
            took: start.elapsed(),
            latencies,
        })
    }

    /// Returns a channel with the ID of each execution that finishes from now on.
    async fn completions(&self) -> anyhow::Result<mpsc::Receiver<String>> {
        let last = self.pattern.events.last().context("the pattern is empty")?;
        let filter = event_filter(last.name);
        let (sender, ended) = mpsc::channel(IN_FLIGHT_MAX);
        for stream in self.log_streams() {
            let mut messages = self.push_messages(stream, filter.clone()).await?;
            let sender = sender.clone();
            tokio::spawn(async move {
                while let Some(Ok(message)) = messages.next().await {
                    let id = message.subject.split('.').nth(4).unwrap_or_default();
                    if sender.send(id.to_owned()).await.is_err() {
                        return;
                    }
                }
            });
        }
        Ok(ended)
    }

    async fn push_messages(
        &self,
        stream: StreamId,
        filter: String,
    ) -> anyhow::Result<push::Messages> {
        let inbox = self.client.new_inbox();
        let config = push::Config {
            deliver_subject: inbox,
            deliver_policy: DeliverPolicy::New,
            ack_policy: AckPolicy::None,
            filter_subject: filter,
            memory_storage: true,
            ..push::Config::default()
        };
        let stream = self.jetstream.get_stream(stream.name()).await?;
        Ok(stream.create_consumer(config).await?.messages().await?)
    }

    async fn consume(
        self: Arc<Self>,
        trigger_index: usize,
        concurrency: usize,
        part: ProcessRole,
        ready: impl Fn(),
    ) -> anyhow::Result<()> {
        let trigger = self.event(trigger_index)?;
        let mut consumers = JoinSet::new();
        for stream in self.log_streams() {
            let config = pull::Config {
                durable_name: Some(part.as_str().to_owned()),
                ack_policy: AckPolicy::Explicit,
                filter_subject: event_filter(trigger.name),
                max_ack_pending: 10_000,
                // The baseline cannot handle a redelivery, which a slow machine would otherwise cause.
                ack_wait: Duration::from_hours(1),
                memory_storage: self.pattern.state_in_memory,
                // Zero means as many replicas as the stream has.
                num_replicas: usize::from(self.pattern.state_in_memory),
                ..pull::Config::default()
            };
            let stream = self.jetstream.get_stream(stream.name()).await?;
            let consumer: consumer::Consumer<pull::Config> = stream.create_consumer(config).await?;
            self.wait_for_consumer(&consumer).await?;
            let mut messages = consumer
                .stream()
                .max_messages_per_batch(64)
                .messages()
                .await?;
            let traffic = Arc::clone(&self);
            consumers.spawn(async move {
                let semaphore = Arc::new(Semaphore::new(concurrency));
                while let Some(message) = messages.next().await {
                    let message = message?;
                    let permit = Arc::clone(&semaphore).acquire_owned().await?;
                    let traffic = Arc::clone(&traffic);
                    tokio::spawn(async move {
                        if let Err(error) =
                            traffic.handle_delivery(&message, trigger_index, part).await
                        {
                            tracing::error!(%error, "cannot advance an execution");
                        }
                        drop(permit);
                    });
                }
                Ok::<_, anyhow::Error>(())
            });
        }
        ready();
        while let Some(ended) = consumers.join_next().await {
            ended??;
        }
        Ok(())
    }

    /// Waits until the consumer responds. In a cluster, the connected server may not yet know which server hosts a
    /// new consumer, so requests fail with "no responders" at first. The probe is a pull request, but it cannot
    /// consume a message because the stream is still empty.
    async fn wait_for_consumer(
        &self,
        consumer: &consumer::Consumer<pull::Config>,
    ) -> anyhow::Result<()> {
        let info = consumer.cached_info();
        let stream = &info.stream_name;
        let name = &info.name;
        let subject = format!("$JS.API.CONSUMER.MSG.NEXT.{stream}.{name}");
        let payload = Bytes::from_static(br#"{"batch":1,"no_wait":true}"#);
        let probe = async {
            loop {
                match self.client.request(subject.clone(), payload.clone()).await {
                    Ok(_) => return Ok(()),
                    Err(error) if error.kind() == RequestErrorKind::NoResponders => {
                        sleep(RETRY_INTERVAL).await;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
        };
        timeout(COMPLETION_TIMEOUT, probe).await?
    }

    async fn handle_delivery(
        &self,
        message: &jetstream::Message,
        trigger_index: usize,
        part: ProcessRole,
    ) -> anyhow::Result<()> {
        let id = message.subject.split('.').nth(4).unwrap_or_default();
        let id: ExecutionId = id.parse()?;
        let to = if part == ProcessRole::Executor {
            self.pattern.events.len()
        } else {
            trigger_index + 2
        };
        for index in trigger_index + 1..to {
            self.append(&id, index).await?;
            self.call_after(index).await?;
        }
        message.ack().await.map_err(|error| anyhow!(error))
    }

    async fn append(&self, id: &ExecutionId, index: usize) -> anyhow::Result<()> {
        let event = self.event(index)?;
        let aggregate = AggregateId::execution(self.workspace.clone(), *id);
        let version = index as u64 + 1;
        let guard = if version == 1 {
            aggregate.filter()
        } else {
            aggregate.version_filter(version)
        };
        // The subject is the version filter with the event name in place of the wildcard.
        let subject = format!(
            "{}{}",
            aggregate.version_filter(version).trim_end_matches('>'),
            event.name
        );
        let own = event.headers.iter();
        let own = own.map(|(name, value)| (name.as_str(), value.as_str()));
        let guards = [
            ("Nats-Expected-Last-Subject-Sequence", "0"),
            ("Nats-Expected-Last-Subject-Sequence-Subject", &*guard),
        ];
        let headers: HeaderMap =
            header_map(guards.into_iter().chain(own)).context("invalid message header")?;
        let payload = self.payloads.get(index).cloned().unwrap_or_default();
        let mut permit = None;
        if let Some(batching) = &self.batching {
            let headers = headers.clone();
            let grouped = batching.append(&aggregate, subject.clone(), headers, payload.clone());
            match grouped.await {
                GroupAppendOutcome::Stored => return Ok(()),
                GroupAppendOutcome::Ungrouped(alone) => permit = alone,
            }
        }
        let publishing = self
            .jetstream
            .publish_with_headers(subject, headers, payload);
        publishing.await?.await?;
        drop(permit);
        Ok(())
    }

    /// Calls the worker if the appended event starts a step and the pattern includes calls.
    async fn call_after(&self, index: usize) -> anyhow::Result<()> {
        let event = self.pattern.events.get(index);
        if self.pattern.calls && event.is_some_and(|event| event.name == EventName::StepStarted) {
            let payload = self.payloads.get(index).cloned().unwrap_or_default();
            self.client.request(CALL_SUBJECT, payload).await?;
        }
        Ok(())
    }

    async fn follow(self: Arc<Self>, ready: impl Fn()) -> anyhow::Result<()> {
        let mut readers = JoinSet::new();
        for stream in self.log_streams() {
            let mut messages = self.push_messages(stream, String::new()).await?;
            readers.spawn(async move { while let Some(Ok(_)) = messages.next().await {} });
        }
        ready();
        while readers.join_next().await.is_some() {}
        Ok(())
    }

    async fn run_worker(self: Arc<Self>, ready: impl Fn()) -> anyhow::Result<()> {
        let mut calls = self
            .client
            .queue_subscribe(CALL_SUBJECT, "worker".to_owned())
            .await?;
        self.client.flush().await?;
        ready();
        while let Some(call) = calls.next().await {
            if let Some(reply) = call.reply {
                self.client.publish(reply, call.payload).await?;
            }
        }
        Ok(())
    }

    fn event(&self, index: usize) -> anyhow::Result<&PatternEvent> {
        let event = self.pattern.events.get(index);
        event.context("the traffic pattern has too few events")
    }

    fn log_streams(&self) -> impl Iterator<Item = StreamId> {
        let streams = self.count.streams().into_iter();
        streams.filter(|stream| *stream != StreamId::Catalogue)
    }

    /// Measures the maximum append rate of the streams. Appends the pattern's last event `number` times, each to a
    /// new execution, with `in_flight` concurrent appends. That event triggers no work in the other processes.
    pub async fn measure_appends(
        self: &Arc<Self>,
        number: usize,
        in_flight: usize,
    ) -> anyhow::Result<Duration> {
        let semaphore = Arc::new(Semaphore::new(in_flight));
        let last = self.pattern.events.len().saturating_sub(1);
        let start = Instant::now();
        let mut appends = JoinSet::new();
        for _ in 0..number {
            let permit = Arc::clone(&semaphore).acquire_owned().await?;
            let traffic = Arc::clone(self);
            while let Some(ended) = appends.try_join_next() {
                ended??;
            }
            appends.spawn(async move {
                let stored = traffic.append(&System.execution_id(), last).await;
                drop(permit);
                stored
            });
        }
        while let Some(ended) = appends.join_next().await {
            ended??;
        }
        Ok(start.elapsed())
    }
}
