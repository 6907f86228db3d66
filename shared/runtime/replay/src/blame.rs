//! Determines which of two consecutive events was modified when the hash chain between them is broken.
//!
//! Either the first event or the hash stored in the second was modified. The third event decides: if it contains
//! the hash of the second event, the second is intact, so the first was modified.

use contracts::{
    canonical::Digest,
    event::EventName,
    position::Position,
    record::RecordedEvent,
    subject::{AggregateId, Subject},
};
use serde_json::Value;

use crate::report::{Change, Difference, DifferenceKind, EventLocation};

/// The details of an event that are needed to report a broken hash chain.
#[derive(Debug, Clone, Copy)]
pub struct EventSummary {
    /// The index of its message in read order.
    pub number: u64,
    pub position: Position,
    pub version: u64,
    pub event: EventName,
    /// True if the event has already been reported as modified.
    pub is_reported: bool,
    /// True if re-deriving the event produced identical bytes.
    pub is_rederived: bool,
}

/// Two consecutive events with a hash mismatch.
#[derive(Debug, Clone, Copy)]
pub struct ChainMismatch {
    before: EventSummary,
    after: EventSummary,
    /// `hash` is the actual hash of `before`, and `claimed` is the hash that `after` contains.
    hash: Digest,
    claimed: Option<Digest>,
}

/// Whether the event that follows a [`ChainMismatch`] contains the hash of the mismatch's `after` event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextEvent {
    /// The next event contains the hash of `after`, which is therefore unmodified.
    Chained,
    /// The next event does not contain the hash of `after`. A modification of `after` explains both breaks.
    Unchained,
    /// No event follows.
    Absent,
}

impl EventSummary {
    pub fn new(number: u64, position: Position, recorded: &RecordedEvent, is_named: bool) -> Self {
        Self {
            number,
            position,
            version: recorded.version(),
            event: recorded.event.name(),
            is_reported: is_named,
            is_rederived: false,
        }
    }

    fn location(&self, aggregate: &AggregateId) -> EventLocation {
        let subject = Subject {
            aggregate: aggregate.clone(),
            version: self.version,
            event: self.event,
        };
        EventLocation::of(self.position, &subject)
    }
}

impl ChainMismatch {
    pub fn new(
        before: EventSummary,
        after: EventSummary,
        hash: Digest,
        named: Option<Digest>,
    ) -> Self {
        Self {
            before,
            after,
            hash,
            claimed: named,
        }
    }

    /// Identifies the modified event. Returns the index of its message and the difference to report.
    pub fn resolve(self, aggregate: &AggregateId, next: NextEvent) -> (u64, Difference) {
        let (changed, message) = match next {
            NextEvent::Chained => (
                self.before,
                "the event was modified: the next event is chained to its original content",
            ),
            NextEvent::Unchained => (self.after, NOT_CHAINED),
            // An event that is re-derived byte for byte is unmodified.
            NextEvent::Absent if self.before.is_rederived => (self.after, NOT_CHAINED),
            NextEvent::Absent => (
                self.before,
                "either this event or the hash stored in the next and final event was modified",
            ),
        };
        let value = |hash: Digest| Some(Value::from(hash.to_string()));
        let is_before = changed.number == self.before.number;
        let change = if is_before {
            Change {
                path: "/hash".to_owned(),
                expected: self.claimed.and_then(value),
                found: value(self.hash),
            }
        } else {
            hash_mismatch(Some(self.hash), self.claimed)
        };
        let difference = Difference {
            place: changed.location(aggregate),
            what: DifferenceKind::Chain,
            message: message.to_owned(),
            changes: vec![change],
        };
        (changed.number, difference)
    }
}

pub const NOT_CHAINED: &str = "the event was modified: it is not chained to the previous event";

pub fn hash_mismatch(expected: Option<Digest>, found: Option<Digest>) -> Change {
    let value = |hash: Digest| Value::from(hash.to_string());
    Change {
        path: "/headers/ce-prevhash".to_owned(),
        expected: expected.map(value),
        found: found.map(value),
    }
}
