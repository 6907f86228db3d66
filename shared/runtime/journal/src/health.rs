//! Failures that make the log unusable for a process, as reported by its readiness check.

use contracts::position::StreamId;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthError {
    /// The broker is unreachable.
    Unreachable,
    /// A stream has no leader or too few replicas, or `JetStream` is disabled. Includes the stream if it is part of
    /// the log.
    Down(Option<StreamId>),
    /// A stream cannot store more messages because a storage limit of the broker was reached.
    Full(StreamId),
    /// A write to the broker's disk failed, and the stream stores nothing more until the broker is restarted.
    WriteFailed,
    /// A consumer is missing and cannot be recreated yet.
    ConsumerMissing,
}
