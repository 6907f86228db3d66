//! Calls and replies that are too large for one message. `shared/docs/reference/worker-protocol.md` defines the protocol.
//!
//! A worker may only respond to requests, so the executor drives both directions. Each transfer has its own
//! subject, which keeps all its chunks on one worker of the queue group.

use std::time::Duration;

use async_nats::{Client, HeaderMap, Message, Subject, Subscriber};
use bytes::Bytes;
use futures::StreamExt as _;
use tokio::time::timeout;

use crate::wire::{Accepts, header};

/// The total size of a call or a reply, in bytes.
const LENGTH: &str = "Cp-Length";
/// The position of a chunk, in bytes.
const OFFSET: &str = "Cp-Offset";
/// The last token of the subject that accepts the chunks of a call.
const UPLOAD: &str = "Cp-Upload";
/// The last token of the subject that returns the chunks of a reply.
const DOWNLOAD: &str = "Cp-Download";

/// The largest reply that is sent as one message. Every supported broker accepts it.
pub(crate) const INLINE_BYTES_MAX: usize = 1024 * 1024;
const CHUNK_BYTES: usize = 512 * 1024;

/// The maximum size of an accepted call. The executor's own limit is lower.
const CALL_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The time after which a transfer without progress is abandoned.
pub(crate) const IDLE_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    #[error("`{LENGTH}` must be a number up to {CALL_BYTES_MAX}")]
    Length,
    #[error("a chunk has an invalid `{OFFSET}` or length")]
    Offset,
    #[error("no data received from the caller for {} seconds", IDLE_MAX.as_secs())]
    Abandoned,
    #[error(transparent)]
    Subscribe(#[from] async_nats::SubscribeError),
    #[error(transparent)]
    Publish(#[from] async_nats::PublishError),
}

/// The connection and the subjects of one served skill.
#[derive(Debug, Clone)]
pub(crate) struct Channel {
    pub client: Client,
    pub subject: String,
    /// The prefix of the executor's reply subjects.
    pub caller_inbox: String,
}

impl Channel {
    /// The subject on which the executor announces a large call.
    pub(crate) fn offers(&self) -> String {
        format!("{}.chunks", self.subject)
    }

    /// Returns the reply subject if `message` is a call from the executor to `subject`. This rejects stored
    /// messages that a JetStream consumer delivers to the subscription, which keep their original subject and have
    /// an acknowledgment subject as the reply subject.
    pub(crate) fn caller(&self, message: &Message, subject: &str) -> Option<Subject> {
        let is_call = |reply: &Subject| {
            message.subject.as_str() == subject && reply.starts_with(&self.caller_inbox)
        };
        let reply_to = message.reply.clone().filter(is_call);
        if reply_to.is_none() {
            tracing::warn!(
                subject = %message.subject,
                reply_to = message.reply.as_deref(),
                "rejected a message that is not a call from the executor"
            );
        }
        reply_to
    }

    /// Receives an announced call. Returns it as one message, with the reply subject of the last chunk.
    pub(crate) async fn receive(
        &self,
        offer: Message,
        mut reply_to: Subject,
    ) -> Result<(Message, Subject), TransferError> {
        let length = number(&offer, LENGTH).filter(|length| *length <= CALL_BYTES_MAX);
        let length = length.ok_or(TransferError::Length)?;
        let mut transfer = Transfer::open(self).await?;
        let mut body = Vec::with_capacity(length);
        while body.len() < length {
            let mut headers = HeaderMap::new();
            headers.insert(UPLOAD, transfer.id.as_str());
            (self.client)
                .publish_with_headers(reply_to, headers, Bytes::new())
                .await?;
            let (offset, chunk, next_reply_to) = transfer.next().await?;
            if offset != body.len() || chunk.is_empty() || chunk.len() > length - offset {
                return Err(TransferError::Offset);
            }
            body.extend_from_slice(&chunk);
            reply_to = next_reply_to;
        }
        let payload = body.into();
        Ok((Message { payload, ..offer }, reply_to))
    }

    /// Sends a reply, in chunks if it is large and the caller supports them.
    pub(crate) async fn send(&self, reply_to: Subject, reply: Bytes, accepts: Accepts) {
        let sent = if reply.len() > INLINE_BYTES_MAX && accepts.chunks {
            self.send_chunks(reply_to, reply).await
        } else {
            let published = self.client.publish(reply_to, reply).await;
            published.map_err(TransferError::from)
        };
        if let Err(error) = sent {
            tracing::error!(%error, "failed to deliver a reply");
        }
    }

    async fn send_chunks(&self, reply_to: Subject, reply: Bytes) -> Result<(), TransferError> {
        let mut transfer = Transfer::open(self).await?;
        let mut headers = HeaderMap::new();
        headers.insert(DOWNLOAD, transfer.id.as_str());
        headers.insert(LENGTH, reply.len().to_string());
        (self.client)
            .publish_with_headers(reply_to, headers, Bytes::new())
            .await?;
        loop {
            let (offset, _, reply_to) = transfer.next().await?;
            let end = offset.saturating_add(CHUNK_BYTES).min(reply.len());
            let chunk = reply.slice(offset.min(end)..end);
            self.client.publish(reply_to, chunk).await?;
            if end == reply.len() {
                return Ok(());
            }
        }
    }
}

/// The subscription for one transfer or question, which ends on drop.
pub(crate) struct Transfer<'a> {
    channel: &'a Channel,
    pub(crate) id: String,
    subject: String,
    requests: Subscriber,
}

impl<'a> Transfer<'a> {
    pub(crate) async fn open(channel: &'a Channel) -> Result<Self, TransferError> {
        // Use the last token of a new inbox as the transfer ID, because it is unique.
        let inbox = channel.client.new_inbox();
        let id = inbox.rsplit('.').next().unwrap_or_default().to_owned();
        let subject = format!("{}.{id}", channel.subject);
        let requests = channel.client.subscribe(subject.clone()).await?;
        Ok(Self {
            channel,
            id,
            subject,
            requests,
        })
    }

    /// Returns the executor's next request and its reply subject. Cancel-safe.
    pub(crate) async fn request(&mut self) -> Option<(Message, Subject)> {
        loop {
            let request = self.requests.next().await?;
            if let Some(reply_to) = self.channel.caller(&request, &self.subject) {
                return Some((request, reply_to));
            }
        }
    }

    /// Returns the offset, payload and reply subject of the executor's next request.
    async fn next(&mut self) -> Result<(usize, Bytes, Subject), TransferError> {
        let next = timeout(IDLE_MAX, self.request()).await.ok().flatten();
        let (request, reply_to) = next.ok_or(TransferError::Abandoned)?;
        let offset = number(&request, OFFSET).ok_or(TransferError::Offset)?;
        Ok((offset, request.payload, reply_to))
    }
}

fn number(message: &Message, name: &str) -> Option<usize> {
    header(message, name)?.parse().ok()
}
