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
    /// A lower bound, by the broker's clock, on when the service loaded the data for its decision. That data
    /// includes everything stored before this time.
    pub facts_after: Option<Timestamp>,
}

/// The times at which the broker stored one aggregate's events.
#[derive(Default)]
pub struct Timeline {
    stored: BTreeMap<EventId, Timestamp>,
    last: Option<LastDecision>,
}

struct LastDecision {
    decision: Decision,
    stored_at: Option<Timestamp>,
    /// The time at which the broker stored the last event before this decision.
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
            by: writer(recorded),
            at: recorded.time(),
        };
        let decided_after = match &self.last {
            Some(last) if last.decision == decision => last.decided_after,
            Some(last) => last.stored_at,
            None => None,
        };
        let decision_time = DecisionTime {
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
        decision_time
    }

    /// Computes [`DecisionTime::facts_after`].
    ///
    /// Every service loads its data after receiving the message that triggers it. Only the executor reloads the
    /// data after each new event; the planner and verifier may have loaded it before the preceding event was
    /// stored. Timers are not in the log, so a decision triggered by a timer uses the time of the preceding event.
    fn facts_after(
        &self,
        recorded: &RecordedEvent,
        by: Option<Service>,
        decided_after: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let cause = recorded.attributes.causation;
        let triggered_at = cause.and_then(|cause| self.stored.get(&cause).copied());
        match triggered_at {
            Some(_) if by == Some(Service::Executor) => triggered_at.max(decided_after),
            Some(_) => triggered_at,
            None => decided_after,
        }
    }
}
