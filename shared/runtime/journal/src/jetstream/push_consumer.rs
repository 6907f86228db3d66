//! Reads messages in order from an ephemeral push consumer, without acknowledgments. The broker's flow control
//! limits the rate. Any error terminates the consumer, and the caller creates a new one that resumes after the last
//! sequence.

use std::time::Duration;

use async_nats::{Message, Subscriber};
use connection::Reconnections;
use contracts::position::StreamId;
use futures::{FutureExt as _, StreamExt as _};
use serde::Deserialize;
use serde_json::json;
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    call::{CallError, READ_TIMEOUT, nanoseconds},
    headers::{header, status},
    link::Link,
    metadata::{DeliveryMetadata, version_of},
};
use crate::stored::{DATA_REF, StoredMessage};

const HEARTBEAT: Duration = Duration::from_secs(4);

/// The time after which the broker deletes a consumer that has no reader. It is short because expiry is the only
/// cleanup: a user that may not delete durable consumers cannot delete its own ephemeral ones either. A reader that
/// reconnects creates a new consumer.
const INACTIVE_THRESHOLD: Duration = Duration::from_secs(2);

pub(super) struct PushConsumer {
    link: Link,
    reconnections: Reconnections,
    subscriber: Subscriber,
    /// The connection epoch in which all of its messages are received.
    pub epoch: u64,
    /// The last consumer sequence received.
    received: u64,
    /// The sequence at which reading starts. It is later than requested if those messages were purged.
    pub start_sequence: u64,
    /// The number of pending messages, as last reported.
    pub pending: u64,
}

pub(super) enum PushItem {
    Message(PushedMessage),
    Control(Control),
}

/// A heartbeat or a flow control request.
pub(super) struct Control(Message);

/// The broker's response to creating a consumer.
#[derive(Deserialize)]
struct CreateResponse {
    delivered: SequenceInfo,
    num_pending: u64,
}

/// The sequence preceding the first one to be delivered. The broker skips purged sequences.
#[derive(Deserialize)]
struct SequenceInfo {
    stream_seq: u64,
}

/// A message and the metadata from its reply subject.
pub(super) struct PushedMessage {
    pub message: Message,
    pub metadata: DeliveryMetadata,
    /// The version, if the message is an event.
    pub version: Option<u64>,
}

impl PushedMessage {
    /// Returns `true` if the payload is stored separately and must be fetched.
    pub fn has_external_payload(&self) -> bool {
        header(&self.message, DATA_REF).is_some()
    }

    fn parse(message: Message) -> Option<Self> {
        Some(Self {
            metadata: DeliveryMetadata::parse(&message)?,
            version: version_of(message.subject.as_str()),
            message,
        })
    }
}

impl PushConsumer {
    /// Starts reading a stream after a sequence. Without filters, all messages are read.
    pub async fn start(
        link: &Link,
        stream: StreamId,
        after: u64,
        filters: &[String],
    ) -> Result<Self, CallError> {
        let reconnections = link.reconnections();
        let epoch = link.epoch();
        let (inbox, subscriber) = link.inbox("").await?;
        let created = create(link, stream, after, filters, &inbox).await?;
        Ok(Self {
            link: link.clone(),
            reconnections,
            subscriber,
            epoch,
            received: 0,
            start_sequence: created.delivered.stream_seq + 1,
            pending: created.num_pending,
        })
    }

    /// Waits for the next message. Cancel-safe.
    pub async fn next(&mut self) -> Result<PushItem, CallError> {
        let message = tokio::select! {
            biased;
            // Fail on a reconnection, because messages may have been lost while disconnected.
            () = self.reconnections.next() => return Err(CallError::Reconnected),
            message = timeout(HEARTBEAT * 3, self.subscriber.next()) => message,
        };
        match message {
            Ok(Some(message)) => self.process_message(message),
            Ok(None) | Err(_) => Err(CallError::Timeout),
        }
    }

    /// Returns the next message if it has already arrived.
    pub fn try_next(&mut self) -> Option<Result<PushItem, CallError>> {
        // If the subscription has ended, return `None` and leave it to `next` to report the error.
        let message = self.subscriber.next().now_or_never()??;
        Some(self.process_message(message))
    }

    /// Reads up to and including a sequence. The stream must contain that sequence and be read without filters. A
    /// timeout is needed because a consumer can exist yet send nothing.
    pub async fn read_through(&mut self, last: u64) -> Result<Vec<StoredMessage>, CallError> {
        let mut all = Vec::new();
        let mut deadline = Instant::now() + READ_TIMEOUT;
        loop {
            let item = timeout_at(deadline, self.next()).await;
            match item.map_err(|_| CallError::Timeout)?? {
                PushItem::Control(control) => {
                    self.respond(control).await?;
                }
                PushItem::Message(pushed) => {
                    let is_last = pushed.metadata.sequence >= last;
                    // Convert immediately, because the client's message format uses several times as much memory.
                    all.push(StoredMessage::from(pushed));
                    deadline = Instant::now() + READ_TIMEOUT;
                    if is_last {
                        return Ok(all);
                    }
                }
            }
        }
    }

    fn process_message(&mut self, message: Message) -> Result<PushItem, CallError> {
        if status(&message).is_some() {
            return Ok(PushItem::Control(Control(message)));
        }
        let pushed = PushedMessage::parse(message).ok_or_else(|| {
            CallError::UnexpectedResponse("a message has no delivery metadata".to_owned())
        })?;
        let DeliveryMetadata {
            consumer_sequence: consumed,
            pending,
            ..
        } = pushed.metadata;
        if consumed != self.received + 1 {
            return Err(lost_in_transit());
        }
        self.received = consumed;
        self.pending = pending;
        Ok(PushItem::Message(pushed))
    }

    /// Responds to a control message so that the broker keeps sending. Call this after consuming all earlier
    /// messages. Returns `true` if the broker has nothing more to send.
    pub async fn respond(&self, Control(message): Control) -> Result<bool, CallError> {
        if status(&message) != Some(100) {
            let text = message.description.clone().unwrap_or_default();
            return Err(CallError::ConsumerTerminated(text));
        }
        let reply_to = match &message.reply {
            Some(reply) => Some(reply.to_string()),
            None => header(&message, "Nats-Consumer-Stalled").map(str::to_owned),
        };
        let is_idle = reply_to.is_none();
        if let Some(subject) = reply_to {
            self.link.send(subject, None, bytes::Bytes::new()).await?;
        }
        let last = header(&message, "Nats-Last-Consumer").and_then(|text| text.parse().ok());
        if last.is_some_and(|last: u64| last > self.received) {
            return Err(lost_in_transit());
        }
        Ok(is_idle)
    }
}

async fn create(
    link: &Link,
    stream: StreamId,
    after: u64,
    filters: &[String],
    inbox: &str,
) -> Result<CreateResponse, CallError> {
    let mut config = json!({
        "deliver_policy": "by_start_sequence",
        "opt_start_seq": after + 1,
        "deliver_subject": inbox,
        "ack_policy": "none",
        "replay_policy": "instant",
        "flow_control": true,
        "idle_heartbeat": nanoseconds(HEARTBEAT),
        "inactive_threshold": nanoseconds(INACTIVE_THRESHOLD),
        "mem_storage": true,
        "num_replicas": 1,
    });
    if !filters.is_empty()
        && let Some(config) = config.as_object_mut()
    {
        config.insert("filter_subjects".to_owned(), json!(filters));
    }
    let stream = stream.name();
    let consumer = consumer_name(inbox);
    let request = json!({ "stream_name": stream, "config": config });
    // Pass the filters in the request body, because the API subject can hold only one.
    let operation = format!("CONSUMER.CREATE.{stream}.{consumer}");
    link.api(&operation, &request).await
}

/// Derives a consumer name from its delivery subject, so that it is unique and identifies the user.
fn consumer_name(inbox: &str) -> String {
    let name = inbox.strip_prefix("_INBOX").unwrap_or(inbox);
    name.trim_start_matches(['_', '.']).replace('.', "-")
}

fn lost_in_transit() -> CallError {
    CallError::ConsumerTerminated("messages were lost in transit".to_owned())
}
