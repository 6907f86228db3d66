//! The reasons why a process is not ready.
//!
//! The reasons are publicly visible, so they contain no workspace data: an [`UnreadyReason`] consists only of
//! static text and log positions. The details are in the process's log output.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::position::{Position, Positions, StreamId};
use journal::health::HealthError;
use tokio::time::Instant;

/// The time after which a temporary reason expires unless it is reported again. Postponed messages are retried more
/// often than this, so a persistent error remains visible.
const REASON_TTL: Duration = Duration::from_secs(10);

/// The reasons why a service is not ready, by topic. An empty map means that it is ready.
#[derive(Debug, Clone, Default)]
pub struct Health(Arc<Mutex<BTreeMap<&'static str, ReasonEntry>>>);

/// A reason why a service is not ready, safe to expose publicly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadyReason {
    message: &'static str,
    location: Option<LogLocation>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum LogLocation {
    At(Position),
    In(StreamId),
    Between(Positions, Positions),
}

impl UnreadyReason {
    pub const fn new(said: &'static str) -> Self {
        Self {
            message: said,
            location: None,
        }
    }

    #[must_use]
    pub fn at(self, position: Position) -> Self {
        let place = Some(LogLocation::At(position));
        Self {
            location: place,
            ..self
        }
    }

    /// Adds the stream, if it is known.
    #[must_use]
    pub fn within(self, stream: Option<StreamId>) -> Self {
        let place = stream.map(LogLocation::In);
        Self {
            location: place,
            ..self
        }
    }

    #[must_use]
    pub fn between(self, from: Positions, to: Positions) -> Self {
        let place = Some(LogLocation::Between(from, to));
        Self {
            location: place,
            ..self
        }
    }
}

impl fmt::Display for UnreadyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message)?;
        match &self.location {
            None => Ok(()),
            Some(LogLocation::At(Position { stream, sequence })) => {
                write!(f, " (at sequence {sequence} of `{}`)", stream.name())
            }
            Some(LogLocation::In(stream)) => write!(f, " (in `{}`)", stream.name()),
            Some(LogLocation::Between(from, to)) => write!(f, " (from `{from}` to `{to}`)"),
        }
    }
}

impl From<HealthError> for UnreadyReason {
    fn from(error: HealthError) -> Self {
        match error {
            HealthError::Unreachable => Self::new("the broker is unreachable"),
            HealthError::Down(stream) => {
                let message = "a stream is unavailable: JetStream is disabled, or the stream has no leader; if a \
                               server's disk was full, free up space and restart that server";
                Self::new(message).within(stream)
            }
            HealthError::Full(stream) => {
                let message = "the broker has reached its storage limit: add disk space or raise `max_file_store`, \
                               and restart nats-server; `controlplane doctor` shows the limit";
                Self::new(message).within(Some(stream))
            }
            HealthError::WriteFailed => Self::new(
                "the broker stopped storing events after a failed write: free up space on its disk, and then \
                 restart nats-server (`controlplane up` restarts it automatically)",
            ),
            HealthError::ConsumerMissing => {
                Self::new("a consumer is missing and cannot be recreated yet")
            }
        }
    }
}

#[derive(Debug, Clone)]
struct ReasonEntry {
    reason: UnreadyReason,
    /// When the reason expires. If `None`, it persists until it is cleared.
    expires_at: Option<Instant>,
}

impl Health {
    /// Reports a reason that persists until [`Self::ready`] is called for the topic.
    pub fn unready(&self, topic: &'static str, why: UnreadyReason) {
        self.reasons().insert(
            topic,
            ReasonEntry {
                reason: why,
                expires_at: None,
            },
        );
    }

    /// Reports a reason that expires soon unless it is reported again. Returns whether the topic
    /// was ready before.
    pub fn unready_temporarily(&self, topic: &'static str, why: UnreadyReason) -> bool {
        let now = Instant::now();
        let until = Some(now + REASON_TTL);
        let before = self.reasons().insert(
            topic,
            ReasonEntry {
                reason: why,
                expires_at: until,
            },
        );
        before.is_none_or(|before| before.expires_at.is_some_and(|until| until <= now))
    }

    pub fn ready(&self, topic: &'static str) {
        self.reasons().remove(topic);
    }

    /// Returns the current reasons, by topic.
    pub fn current_reasons(&self) -> BTreeMap<&'static str, UnreadyReason> {
        let now = Instant::now();
        let mut reasons = self.reasons();
        reasons.retain(|_, reason| reason.expires_at.is_none_or(|until| until > now));
        reasons
            .iter()
            .map(|(topic, reason)| (*topic, reason.reason.clone()))
            .collect()
    }

    fn reasons(&self) -> MutexGuard<'_, BTreeMap<&'static str, ReasonEntry>> {
        // A panic cannot leave this map partially updated, so a poisoned lock is safe to use.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
