//! Determines which of two events was modified when the later one does not contain the hash of the earlier one.
//!
//! Either the earlier event or the hash stored in the later one was modified. The event after both settles it: if
//! it contains the hash of the later event, the later event is unmodified.

use contracts::{
    canonical::Digest,
    event::EventName,
    position::Position,
    record::Recorded,
    subject::{AggregateId, Subject},
};
use serde_json::Value;

use crate::report::{Change, Difference, Place, What};

/// An event that was read.
#[derive(Debug, Clone, Copy)]
pub struct Last {
    /// The index of its message in read order.
    pub number: u64,
    pub position: Position,
    pub version: u64,
    pub event: EventName,
    /// True if the event has already been reported as modified.
    pub is_named: bool,
    /// True if re-deriving the event produced identical bytes.
    pub is_rederived: bool,
}

/// Two consecutive events with a hash mismatch.
#[derive(Debug, Clone, Copy)]
pub struct Doubt {
    before: Last,
    after: Last,
    /// `hash` is the hash of the earlier event, and `named` is the hash that the later event contains.
    hash: Digest,
    named: Option<Digest>,
}

/// The evidence from the event after both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// The next event is chained to the later one, which is therefore unmodified.
    IsChained,
    /// The next event is not chained either. A modification of the later event explains both breaks.
    IsNot,
    /// No event follows.
    Nothing,
}

impl Last {
    pub fn new(number: u64, position: Position, recorded: &Recorded, is_named: bool) -> Self {
        Self {
            number,
            position,
            version: recorded.version(),
            event: recorded.event.name(),
            is_named,
            is_rederived: false,
        }
    }

    fn place(&self, aggregate: &AggregateId) -> Place {
        let subject = Subject {
            aggregate: aggregate.clone(),
            version: self.version,
            event: self.event,
        };
        Place::of(self.position, &subject)
    }
}

impl Doubt {
    pub fn new(before: Last, after: Last, hash: Digest, named: Option<Digest>) -> Self {
        Self {
            before,
            after,
            hash,
            named,
        }
    }

    /// Identifies the modified event. Returns the index of its message and the difference to report.
    pub fn settled(self, aggregate: &AggregateId, next: Next) -> (u64, Difference) {
        let (changed, message) = match next {
            Next::IsChained => (
                self.before,
                "the event was modified: the next event is chained to its original content",
            ),
            Next::IsNot => (self.after, NOT_CHAINED),
            // An event that is re-derived byte for byte is unmodified.
            Next::Nothing if self.before.is_rederived => (self.after, NOT_CHAINED),
            Next::Nothing => (
                self.before,
                "either this event or the hash stored in the next and final event was modified",
            ),
        };
        let value = |hash: Digest| Some(Value::from(hash.to_string()));
        let is_before = changed.number == self.before.number;
        let change = if is_before {
            Change {
                path: "/hash".to_owned(),
                expected: self.named.and_then(value),
                found: value(self.hash),
            }
        } else {
            unchained(Some(self.hash), self.named)
        };
        let difference = Difference {
            place: changed.place(aggregate),
            what: What::Chain,
            message: message.to_owned(),
            changes: vec![change],
        };
        (changed.number, difference)
    }
}

pub const NOT_CHAINED: &str = "the event was modified: it is not chained to the previous event";

pub fn unchained(expected: Option<Digest>, found: Option<Digest>) -> Change {
    let value = |hash: Digest| Value::from(hash.to_string());
    Change {
        path: "/headers/ce-prevhash".to_owned(),
        expected: expected.map(value),
        found: found.map(value),
    }
}
