//! The time of a decision according to two clocks. The deciding service's clock may be wrong. The broker's clock is
//! shared by all services, but shows only when events were stored.

use std::collections::BTreeMap;

use contracts::{event::Service, ids::EventId, record::RecordedEvent, time::Timestamp};

use crate::origin::writer;

#[derive(Debug, Clone, Copy)]
pub struct DecisionTime {
    /// `ce-time`: the service's clock, but never earlier than the previous event.
    pub decided_at: Timestamp,
    /// The time the event was stored, by the broker's clock. It can be much later if the service was paused in
    /// between.
    pub stored_at: Option<Timestamp>,
    /// The latest time, by the broker's clock, at which the service had certainly not yet loaded its facts. The
    /// facts include everything stored by then.
    pub facts_after: Option<Timestamp>,
}

/// The storage times of one aggregate's events.
#[derive(Default)]
pub struct Timeline {
    stored: BTreeMap<EventId, Timestamp>,
    last: Option<LastDecision>,
}

struct LastDecision {
    decision: Decision,
    stored_at: Option<Timestamp>,
    /// The storage time of the event that precedes the whole decision.
    decided_after: Option<Timestamp>,
}

/// The values shared by all events of one decision.
#[derive(PartialEq, Eq)]
struct Decision {
    by: Option<Service>,
    at: Timestamp,
}

impl Timeline {
    /// Adds the next event and returns the time of its decision.
    pub fn observe(
        &mut self,
        recorded: &RecordedEvent,
        stored_at: Option<Timestamp>,
    ) -> DecisionTime {
        let decision = Decision {
            by: writer(&recorded.event),
            at: recorded.time(),
        };
        let decided_after = match &self.last {
            Some(last) if last.decision == decision => last.decided_after,
            Some(last) => last.stored_at,
            None => None,
        };
        let moment = DecisionTime {
            decided_at: decision.at,
            stored_at,
            facts_after: self.facts_after(recorded, decision.by, decided_after),
        };
        if let Some(at) = stored_at {
            self.stored.insert(recorded.id(), at);
        }
        self.last = Some(LastDecision {
            decision,
            stored_at,
            decided_after,
        });
        moment
    }

    /// Computes [`DecisionTime::facts_after`].
    ///
    /// Every service loads its facts after receiving the message that wakes it. Only the executor reloads them for
    /// each state that it reaches; the planner and verifier may have loaded them before the event that they decide
    /// on was stored. Timers are not in the log, so for them the only reference is the event before the decision.
    fn facts_after(
        &self,
        recorded: &RecordedEvent,
        by: Option<Service>,
        decided_after: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let cause = recorded.attributes.causation;
        let woken_after = cause.and_then(|cause| self.stored.get(&cause).copied());
        match woken_after {
            Some(_) if by == Some(Service::Executor) => woken_after.max(decided_after),
            Some(_) => woken_after,
            None => decided_after,
        }
    }
}
