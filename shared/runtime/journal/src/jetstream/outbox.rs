//! The JetStream implementation of the outbox.

use std::{collections::BTreeMap, time::Duration};

use async_nats::{HeaderMap, Subscriber};
use bytes::Bytes;
use contracts::{
    caller::{OUTCOME_ROOT, outcome_stream},
    ids::WorkspaceId,
    operations::outcome::OutcomeEvent,
    position::StreamId,
    registry::cloud_events::STRUCTURED,
};
use futures::StreamExt as _;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::{
    call::{CallError, READ_TIMEOUT, nanoseconds, parse_response, with_retries},
    connect::{ConnectError, open},
    inbox::fetch_message,
    link::Link,
    options::ConnectOptions,
};
use crate::{
    Unavailable,
    outbox::{Mark, ORIGIN_HEADER, Origin, Progress, Publisher, fetch_filter},
};

/// The JetStream error codes for a missing stream, a full subject and a failed concurrency check.
const NO_STREAM: u16 = 10059;
const FULL: u16 = 10077;
const CONFLICTS: [u16; 2] = [10071, 10164];

/// The time after which an unacknowledged outcome is delivered again.
const ACK_WAIT: Duration = Duration::from_secs(10);

/// The metadata key of a consumer for [`OutcomeConsumer::tenure`].
const TENURE: &str = "control-plane.tenure";

/// The outboxes of all workspaces.
#[derive(Clone)]
pub struct Outbox {
    pub(super) link: Link,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Added {
    Stored,
    /// The publisher must first acknowledge earlier outcomes.
    Full,
}

/// The state of a publisher's consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutcomeConsumer {
    /// Identifies whose outcomes it delivers. It increases when the principal is revoked, and when its name is reused.
    pub tenure: u64,
    /// Whether a client has received an outcome, or is waiting for one.
    pub is_used: bool,
}

/// The requests with which publishers fetch their outcomes. The broker responds to them.
pub struct Fetches(Subscriber);

impl Fetches {
    /// Returns the name of the next request's consumer. Cancel-safe.
    pub async fn next(&mut self) -> String {
        let Some(request) = self.0.next().await else {
            // The client has shut down.
            return std::future::pending().await;
        };
        let consumer = request.subject.rsplit('.').next();
        consumer.unwrap_or_default().to_owned()
    }
}

impl Outbox {
    pub async fn connect(options: &ConnectOptions) -> Result<Self, ConnectError> {
        let link = open(options).await?;
        Ok(Self { link })
    }

    /// Returns `false` if `install` or the broker's configuration predates the workspace's outbox.
    pub async fn exists(&self, workspace: &WorkspaceId) -> Result<bool, Unavailable> {
        let exists = self.has_stream(&outcome_stream(workspace)).await;
        exists.map_err(|error| Unavailable::new("find the outbox", error))
    }

    pub(super) async fn has_stream(&self, stream: &str) -> Result<bool, CallError> {
        let operation = format!("STREAM.INFO.{stream}");
        let request = &Value::Null;
        let info = self
            .link
            .api_with_retries::<IgnoredAny>(&operation, request, READ_TIMEOUT);
        match info.await {
            Ok(_) => Ok(true),
            Err(CallError::Forbidden(_)) => Ok(false),
            Err(error) if error.api_code() == Some(NO_STREAM) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Adds an outcome. The broker drops one whose ID it has stored in the last two minutes.
    pub async fn add(
        &self,
        publisher: &Publisher,
        event: &OutcomeEvent,
        origin: &Origin,
    ) -> Result<Added, Unavailable> {
        let mut headers = HeaderMap::new();
        headers.insert("Content-Type", STRUCTURED);
        headers.insert("Nats-Msg-Id", event.id.as_str());
        headers.insert(ORIGIN_HEADER, origin.encode());
        let subject = publisher.subject(event.kind.as_str());
        match self.store(&subject, headers, &json!(event)).await {
            Ok(_) => Ok(Added::Stored),
            Err(CallError::Api(error))
                if error.err_code == FULL && error.description.contains("per subject") =>
            {
                Ok(Added::Full)
            }
            Err(error) => Err(Unavailable::new("store an outcome", error)),
        }
    }

    pub async fn progress(&self, publisher: &Publisher) -> Result<Progress, Unavailable> {
        let operation = "read a publisher's progress";
        let request = json!({ "last_by_subj": publisher.progress_subject() });
        let found = fetch_message(&self.link, &publisher.stream(), request).await;
        let Some(message) = found.map_err(|error| Unavailable::new(operation, error))? else {
            return Ok(Progress::default());
        };
        let marks: BTreeMap<String, Mark> = serde_json::from_slice(&message.payload())
            .map_err(|error| Unavailable::new(operation, error))?;
        let parse = |(name, mark): (String, Mark)| Some((StreamId::parse_name(&name)?, mark));
        Ok(Progress {
            marks: marks.into_iter().filter_map(parse).collect(),
            revision: message.seq,
        })
    }

    /// Stores the progress, unless another process has done so since it was read.
    pub async fn save_progress(
        &self,
        publisher: &Publisher,
        progress: &Progress,
    ) -> Result<(), Unavailable> {
        let mut headers = HeaderMap::new();
        headers.insert("Nats-Rollup", "sub");
        headers.insert(
            "Nats-Expected-Last-Subject-Sequence",
            progress.revision.to_string(),
        );
        let marks = progress.marks.iter();
        let marks: BTreeMap<_, _> = marks.map(|(stream, it)| (stream.name(), it)).collect();
        let subject = publisher.progress_subject();
        match self.store(&subject, headers, &json!(marks)).await {
            Ok(_) => Ok(()),
            Err(error) if error.api_code().is_some_and(|it| CONFLICTS.contains(&it)) => Ok(()),
            Err(error) => Err(Unavailable::new("store a publisher's progress", error)),
        }
    }

    async fn store(
        &self,
        subject: &str,
        headers: HeaderMap,
        payload: &Value,
    ) -> Result<IgnoredAny, CallError> {
        let payload = Bytes::from(payload.to_string());
        let response = self.link.call(subject, Some(headers), payload).await?;
        parse_response(&response.payload)
    }

    pub async fn consumer(
        &self,
        publisher: &Publisher,
    ) -> Result<Option<OutcomeConsumer>, Unavailable> {
        #[derive(Deserialize)]
        struct Info {
            config: Value,
            delivered: Delivered,
            num_waiting: u64,
        }
        #[derive(Deserialize)]
        struct Delivered {
            consumer_seq: u64,
        }
        let stream = publisher.stream();
        let name = publisher.consumer();
        let info = self.link.consumer::<Info>(&stream, &name, READ_TIMEOUT);
        let info = info
            .await
            .map_err(|error| Unavailable::new("describe a consumer of outcomes", error))?;
        Ok(info.map(|info| {
            let tenure = info.config.get("metadata").and_then(|it| it.get(TENURE));
            let tenure = tenure.and_then(|it| it.as_str()?.parse().ok());
            OutcomeConsumer {
                tenure: tenure.unwrap_or(0),
                is_used: info.delivered.consumer_seq > 0 || info.num_waiting > 0,
            }
        }))
    }

    /// Creates a publisher's consumer, or changes its tenure.
    pub async fn set_consumer(
        &self,
        publisher: &Publisher,
        tenure: u64,
    ) -> Result<(), Unavailable> {
        let stream = publisher.stream();
        let name = publisher.consumer();
        let request = json!({
            "stream_name": stream,
            "config": {
                "durable_name": name,
                "filter_subject": publisher.subject("*"),
                "ack_policy": "explicit",
                "ack_wait": nanoseconds(ACK_WAIT),
                "deliver_policy": "all",
                "metadata": { TENURE: tenure.to_string() },
            },
        });
        let operation = format!("CONSUMER.CREATE.{stream}.{name}");
        let created = self.request(&operation, &request).await;
        created.map_err(|error| Unavailable::new("create a consumer of outcomes", error))
    }

    /// Deletes a publisher's unacknowledged outcomes.
    pub async fn discard(&self, publisher: &Publisher) -> Result<(), Unavailable> {
        let operation = format!("STREAM.PURGE.{}", publisher.stream());
        let request = json!({ "filter": publisher.subject("*") });
        let purged = self.request(&operation, &request).await;
        purged.map_err(|error| Unavailable::new("delete a publisher's outcomes", error))
    }

    async fn request(&self, operation: &str, request: &Value) -> Result<(), CallError> {
        let response = self.link.api_with_retries(operation, request, READ_TIMEOUT);
        response.await.map(|IgnoredAny| ())
    }

    /// Subscribes to the requests for a workspace's outcomes.
    pub async fn fetches(&self, workspace: &WorkspaceId) -> Result<Fetches, Unavailable> {
        let operation = "subscribe to the requests for outcomes";
        let subscriber = self.link.client.subscribe(fetch_filter(workspace)).await;
        let subscriber = subscriber.map_err(|error| Unavailable::new(operation, error))?;
        let flushed = with_retries(READ_TIMEOUT, || self.link.flush()).await;
        flushed.map_err(|error| Unavailable::new(operation, error))?;
        Ok(Fetches(subscriber))
    }

    /// Waits until the connection has been lost and restored, after which requests may have been missed.
    pub async fn reconnected(&self) {
        self.link.reconnected(self.link.epoch()).await;
    }

    pub async fn close(&self) {
        self.link.close().await;
    }
}

impl super::JetStreamJournal {
    /// Deletes and overwrites the outcomes of erased data.
    pub(super) async fn erase_outcomes(
        &self,
        workspace: &WorkspaceId,
        is_erased: impl Fn(&Origin) -> bool,
    ) -> Result<(), CallError> {
        let stream = outcome_stream(workspace);
        let link = self.link.clone();
        if !(Outbox { link }).has_stream(&stream).await? {
            return Ok(());
        }
        let filter = format!("{OUTCOME_ROOT}.{workspace}.*.*");
        let mut next = 1;
        loop {
            let request = json!({ "seq": next, "next_by_subj": filter });
            let Some(message) = self.leader_message(&stream, &request).await? else {
                return Ok(());
            };
            next = message.sequence + 1;
            if Origin::of(&message.raw).is_some_and(|it| is_erased(&it)) {
                // If the publisher has just acknowledged it, this fails, and the next attempt no longer finds it.
                let operation = format!("STREAM.MSG.DELETE.{stream}");
                let request = json!({ "seq": message.sequence });
                self.link.api::<IgnoredAny>(&operation, &request).await?;
            }
        }
    }
}
