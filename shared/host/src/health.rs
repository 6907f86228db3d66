//! The reasons why a process is not ready.
//!
//! They are public, so they contain no workspace data: a [`Why`] consists only of static text and log positions.
//! The details are in the process's log output.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::position::{Position, Positions, StreamId};
use journal::fault::Fault;
use tokio::time::Instant;

/// The time after which a reason expires unless it is reported again. A postponed message is retried sooner than
/// this.
const STANDS: Duration = Duration::from_secs(10);

/// The reasons why a service is not ready, by topic. An empty map means that it is ready.
#[derive(Debug, Clone, Default)]
pub struct Health(Arc<Mutex<BTreeMap<&'static str, Reason>>>);

/// A reason why a service is not ready, safe to expose publicly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Why {
    said: &'static str,
    place: Option<Place>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Place {
    At(Position),
    In(StreamId),
    Between(Positions, Positions),
}

impl Why {
    pub const fn of(said: &'static str) -> Self {
        Self { said, place: None }
    }

    #[must_use]
    pub fn at(self, position: Position) -> Self {
        let place = Some(Place::At(position));
        Self { place, ..self }
    }

    /// Adds the stream, if it is known.
    #[must_use]
    pub fn within(self, stream: Option<StreamId>) -> Self {
        let place = stream.map(Place::In);
        Self { place, ..self }
    }

    #[must_use]
    pub fn between(self, from: Positions, to: Positions) -> Self {
        let place = Some(Place::Between(from, to));
        Self { place, ..self }
    }
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.said)?;
        match &self.place {
            None => Ok(()),
            Some(Place::At(Position { stream, sequence })) => {
                write!(f, " (at sequence {sequence} of `{}`)", stream.name())
            }
            Some(Place::In(stream)) => write!(f, " (in `{}`)", stream.name()),
            Some(Place::Between(from, to)) => write!(f, " (from `{from}` to `{to}`)"),
        }
    }
}

impl From<Fault> for Why {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Unreachable => Self::of("the broker is unreachable"),
            Fault::Down(stream) => {
                let said =
                    "a stream is unavailable: JetStream is disabled, or the stream has no leader";
                Self::of(said).within(stream)
            }
            Fault::Full(stream) => {
                let said = "a stream cannot store more messages: the broker's disk is full, or a limit was reached";
                Self::of(said).within(Some(stream))
            }
            Fault::Unheard => Self::of("a consumer is missing and cannot be recreated yet"),
        }
    }
}

#[derive(Debug, Clone)]
struct Reason {
    why: Why,
    /// When the reason expires. If `None`, it persists until it is cleared.
    until: Option<Instant>,
}

impl Health {
    /// Reports a reason that persists until [`Self::ready`] is called for the topic.
    pub fn unready(&self, topic: &'static str, why: Why) {
        self.reasons().insert(topic, Reason { why, until: None });
    }

    /// Reports a reason that expires soon unless it is reported again. Returns whether the topic
    /// was ready before.
    pub fn unready_for_now(&self, topic: &'static str, why: Why) -> bool {
        let now = Instant::now();
        let until = Some(now + STANDS);
        let before = self.reasons().insert(topic, Reason { why, until });
        before.is_none_or(|before| before.until.is_some_and(|until| until <= now))
    }

    pub fn ready(&self, topic: &'static str) {
        self.reasons().remove(topic);
    }

    /// Returns the current reasons, by topic.
    pub fn standing(&self) -> BTreeMap<&'static str, Why> {
        let now = Instant::now();
        let mut reasons = self.reasons();
        reasons.retain(|_, reason| reason.until.is_none_or(|until| until > now));
        reasons
            .iter()
            .map(|(topic, reason)| (*topic, reason.why.clone()))
            .collect()
    }

    fn reasons(&self) -> MutexGuard<'_, BTreeMap<&'static str, Reason>> {
        // A panic cannot leave this map partially updated, so a poisoned lock is safe to use.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
