//! Outstanding messages: delivered to this process but not yet acknowledged or returned.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use contracts::position::StreamId;
use serde_json::json;

use crate::{
    Unavailable,
    delivery::Acknowledge,
    jetstream::{call::nanoseconds, link::Link},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum SourceKind {
    Events(StreamId),
    Timers,
    Inbox,
}

/// This process's outstanding messages, each with the reply subject of its latest delivery.
#[derive(Clone, Default)]
pub(super) struct OutstandingMessages(Arc<Mutex<HashMap<Key, String>>>);

pub(super) type Key = (SourceKind, u64);

impl OutstandingMessages {
    pub fn lock(&self) -> MutexGuard<'_, HashMap<Key, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct OutstandingMessage {
    pub link: Link,
    pub outstanding: OutstandingMessages,
    pub key: Key,
    pub reply: String,
}

impl OutstandingMessage {
    /// Sends an acknowledgment, but only while connected. A buffered acknowledgment could later be applied to a
    /// newer delivery, whereas sending nothing is always safe.
    async fn send_ack(&self, text: String) -> Result<(), Unavailable> {
        let sent = self.link.send(self.reply.clone(), None, text.into()).await;
        sent.map_err(|error| Unavailable::new("acknowledge a delivery", error))
    }

    /// Marks the message as handled. Returns `false` if it was already handled or has since been redelivered.
    fn close(&self) -> bool {
        let mut open = self.outstanding.lock();
        let is_open = open.get(&self.key) == Some(&self.reply);
        if is_open {
            open.remove(&self.key);
        }
        is_open
    }
}

#[async_trait]
impl Acknowledge for OutstandingMessage {
    async fn ack(&self) -> Result<(), Unavailable> {
        if !self.close() {
            return Ok(());
        }
        self.send_ack("+ACK".to_owned()).await
    }

    async fn in_progress(&self) -> Result<(), Unavailable> {
        self.send_ack("+WPI".to_owned()).await
    }

    fn release(&self) {
        self.close();
    }

    async fn retry_later(&self, delay: Duration) -> Result<(), Unavailable> {
        if !self.close() {
            return Ok(());
        }
        self.send_ack(format_nak(delay)).await
    }
}

fn format_nak(delay: Duration) -> String {
    format!("-NAK {}", json!({ "delay": nanoseconds(delay) }))
}

/// Returns all outstanding messages to the broker.
pub(super) async fn return_all(link: &Link, open: &OutstandingMessages) -> Result<(), Unavailable> {
    let replies: Vec<_> = open.lock().drain().collect();
    for (_, reply) in replies {
        let sent = link.send(reply, None, "-NAK".into()).await;
        sent.map_err(|error| Unavailable::new("return a message for redelivery", error))?;
    }
    Ok(())
}
