//! The messages that wake an aggregate: events and timers.

use contracts::{
    event::EventName,
    ids::EventId,
    record::Recorded,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use journal::delivery::Message;
use telemetry::trace::told::Parent;

/// A message that wakes an aggregate.
#[derive(Debug, Clone)]
pub struct Wake {
    pub aggregate: AggregateId,
    pub id: EventId,
    /// The version that a fold must have reached before it is decided on.
    pub version: u64,
    /// The time when the event was stored or the timer was due.
    pub time: Timestamp,
    /// The purpose of the timer. Absent for events.
    pub timer: Option<String>,
    /// The event itself, if the message carries one.
    pub event: Option<Recorded>,
    /// The [`journal::Journal::epoch`] of the connection that delivered the message. In a later
    /// epoch the event may be gone.
    pub epoch: u64,
}

impl Wake {
    /// The earliest instant for decisions that follow from a timer. Absent for events.
    pub fn due(&self) -> Option<Timestamp> {
        self.timer.as_ref().map(|_| self.time)
    }

    /// The parent of the spans of events that this message leads to.
    pub fn parent(&self) -> Parent {
        // A timer has no span, and another aggregate's event is in another trace.
        match self.event {
            Some(_) => Parent::Cause,
            None => Parent::Trace,
        }
    }

    /// The kind of message, as a label for metrics.
    pub fn input(&self) -> &'static str {
        match (&self.event, &self.timer) {
            (Some(event), _) => event.event.name().as_str(),
            (None, Some(_)) => "timer",
            (None, None) => EventName::IncidentResolved.as_str(),
        }
    }

    /// Returns `None` for a message that cannot be read or is not part of the log.
    pub fn of(message: &Message, epoch: u64) -> Option<Self> {
        match message {
            Message::Event { recorded, .. } => Some(Self::of_event(recorded, epoch)),
            Message::Timer(timer) => Some(Self {
                aggregate: timer.aggregate.clone(),
                id: timer.id(),
                version: timer.version,
                time: timer.due,
                timer: Some(timer.key.clone()),
                event: None,
                epoch,
            }),
            Message::Letter { .. } | Message::Unreadable { .. } => None,
        }
    }

    fn of_event(recorded: &Recorded, epoch: u64) -> Self {
        let aggregate = &recorded.subject.aggregate;
        let about = match aggregate.kind() {
            AggregateKind::Incident if recorded.event.name() == EventName::IncidentResolved => {
                aggregate.execution_id()
            }
            AggregateKind::Incident
            | AggregateKind::Budget
            | AggregateKind::Execution
            | AggregateKind::Skill
            | AggregateKind::Policy
            | AggregateKind::Hold
            | AggregateKind::Schedule => None,
        };
        match about {
            // A resolved incident wakes the execution that it was about, at whatever version that is.
            Some(id) => Self {
                aggregate: AggregateId::execution(aggregate.workspace().clone(), id),
                id: recorded.id(),
                version: 0,
                time: recorded.time(),
                timer: None,
                event: None,
                epoch,
            },
            None => Self {
                aggregate: aggregate.clone(),
                id: recorded.id(),
                version: recorded.version(),
                time: recorded.time(),
                timer: None,
                event: Some(recorded.clone()),
                epoch,
            },
        }
    }
}
