//! Turns, which let one writer ask another to pause its writes to an aggregate.
//!
//! An append is rejected if another process wrote first, so a process that writes continuously starves all other
//! writers. A starved writer therefore requests a turn, and the busy writer pauses until the turn is over.
//!
//! Turns are announced but not stored. A lost announcement only costs time, because each append's optimistic
//! concurrency check still determines which writer wins.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use contracts::{
    ids::Incarnation,
    subject::{AggregateId, ROOT},
};

/// The subject prefix for turns, followed by the aggregate and the writer.
pub const TURNS_ROOT: &str = "cp.turn";

/// The maximum length of a turn whose end is never announced. A turn needs one read and one append, which take a
/// few milliseconds. The rest is headroom for a busy disk. A writer that crashes during its turn blocks the others
/// for this long.
pub const TURN_MAX: Duration = Duration::from_secs(1);

/// An announcement of a writer's turn on an aggregate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Turn {
    pub aggregate: AggregateId,
    pub writer: Incarnation,
    pub state: TurnState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TurnState {
    Requested,
    Finished,
}

const REQUESTED: &[u8] = b"wanted";
const FINISHED: &[u8] = b"over";

impl Turn {
    pub(crate) fn subject(&self) -> String {
        let prefix = self.aggregate.prefix();
        let aggregate = prefix.strip_prefix(ROOT).unwrap_or(prefix);
        format!("{TURNS_ROOT}{aggregate}.{}", self.writer)
    }

    pub(crate) fn payload(&self) -> Bytes {
        Bytes::from_static(match self.state {
            TurnState::Requested => REQUESTED,
            TurnState::Finished => FINISHED,
        })
    }

    /// Decodes an announcement. Returns `None` if this version does not understand the message.
    pub(crate) fn decode(subject: &str, payload: &[u8]) -> Option<Self> {
        let (aggregate, writer) = subject.strip_prefix(TURNS_ROOT)?.rsplit_once('.')?;
        let state = match payload {
            REQUESTED => TurnState::Requested,
            FINISHED => TurnState::Finished,
            _ => return None,
        };
        Some(Self {
            aggregate: AggregateId::from_prefix(&format!("{ROOT}{aggregate}")).ok()?,
            writer: writer.parse().ok()?,
            state,
        })
    }
}

/// The turn announcements of all writers.
#[async_trait]
pub trait Turns: Send {
    /// Waits for the next announcement, even across reconnections. Cancel-safe.
    async fn next(&mut self) -> Turn;
}
