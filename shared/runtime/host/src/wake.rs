//! The messages that trigger processing of an aggregate: events and timers.

use contracts::{
    event::EventName,
    ids::EventId,
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use journal::delivery::Message;
use telemetry::trace::event_span::Parent;

/// A message that triggers processing of an aggregate.
#[derive(Debug, Clone)]
pub struct Wake {
    pub aggregate: AggregateId,
    pub id: EventId,
    /// The version up to which the aggregate must be loaded before the decider runs.
    pub version: u64,
    /// When the event was stored or the timer was due.
    pub time: Timestamp,
    /// The timer's key. `None` for events.
    pub timer: Option<String>,
    /// The event itself, if the message carries one.
    pub event: Option<RecordedEvent>,
    /// The [`journal::Journal::epoch`] of the connection that delivered the message. If the epoch has changed
    /// since, the broker may have lost the event.
    pub epoch: u64,
}

impl Wake {
    /// Returns the earliest timestamp for decisions triggered by a timer. `None` for events.
    pub fn due(&self) -> Option<Timestamp> {
        self.timer.as_ref().map(|_| self.time)
    }

    /// Returns the span parent for the events that this message causes.
    pub fn parent(&self) -> Parent {
        // A timer has no span, and another aggregate's event belongs to a different trace.
        match self.event {
            Some(_) => Parent::Cause,
            None => Parent::Trace,
        }
    }

    /// Returns the kind of message, as a metric label.
    pub fn input(&self) -> &'static str {
        match (&self.event, &self.timer) {
            (Some(event), _) => event.event.name().as_str(),
            (None, Some(_)) => "timer",
            (None, None) => EventName::IncidentResolved.as_str(),
        }
    }

    /// Converts a message. Returns `None` if it is unreadable or not part of the log.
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
            Message::Inbox { .. } | Message::Unreadable { .. } => None,
        }
    }

    fn of_event(recorded: &RecordedEvent, epoch: u64) -> Self {
        let aggregate = &recorded.subject.aggregate;
        let about = match aggregate.kind() {
            AggregateKind::Incident if recorded.event.name() == EventName::IncidentResolved => {
                aggregate.execution_id()
            }
            AggregateKind::Incident
            | AggregateKind::Budget
            | AggregateKind::Task
            | AggregateKind::Execution
            | AggregateKind::Skill
            | AggregateKind::Policy
            | AggregateKind::Hold
            | AggregateKind::Schedule
            | AggregateKind::Principal => None,
        };
        match about {
            // When an incident is resolved, process the affected execution again, whatever its version.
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
