//! Tracks the earliest time at which the executor can have made the decision that it stores.
//!
//! The optimistic concurrency check ensures that a decision has seen every earlier event of the execution. The
//! executor therefore checked its view of the catalog after the last of those events was stored, or at most half a
//! second earlier: `shared/docs/internals/architecture.md`, "The processing loop". Slow appends and pauses between
//! appends do not affect this, so the rule needs no tolerance for them.

use contracts::{event::Service, record::RecordedEvent, time::Timestamp};

/// How long the executor reuses its view of the catalog between decisions, in milliseconds. The extra 2 ms cover
/// the rounding of timestamps to whole milliseconds.
const FACTS_REUSE_MS: i64 = 500 + 2;

pub(super) struct DecisionTime {
    /// The time at which the last event before the decision was stored.
    since: Timestamp,
    last: Timestamp,
    /// The recorded time that all events of one executor decision share. If two decisions have the same time, the
    /// check is weaker but never reports a false violation.
    at: Option<Timestamp>,
}

impl DecisionTime {
    pub fn at(now: Timestamp) -> Self {
        Self {
            since: now,
            last: now,
            at: None,
        }
    }

    pub fn apply(&mut self, recorded: &RecordedEvent, now: Timestamp) {
        let is_from_executor = recorded.attributes.source == Service::Executor.source();
        let at = is_from_executor.then(|| recorded.time());
        if at.is_none() || at != self.at {
            self.since = self.last;
        }
        self.at = at;
        self.last = now;
    }

    /// Returns the earliest time at which the executor can have last checked the catalog.
    pub fn facts_since(&self) -> Timestamp {
        Timestamp::from_millis(self.since.as_millis() - FACTS_REUSE_MS)
    }
}
