//! Durable consumption: every message is delivered until it is acknowledged.

use std::{fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use contracts::{
    event::{EventName, Service},
    ids::{EventId, WorkspaceId},
    position::Position,
    record::Recorded,
};
use tokio::time::Instant;

use crate::{
    Unavailable,
    stored::{Raw, Unreadable},
    timer::Timer,
};

/// The time after which an unacknowledged message goes to another process, unless the first process reports
/// progress. Long enough to survive a pause of the process, and short enough that a killed process is
/// replaced within 20 s.
pub const ACK_WAIT: Duration = Duration::from_secs(15);

/// The number of messages per stream that this process buffers for [`Deliveries::next`]. Enough to hide the
/// round trip to the broker, and few enough that no message waits for as long as [`ACK_WAIT`].
pub const PREFETCH: usize = 64;

/// The limit of unacknowledged messages per consumer and stream, over all processes. Delayed messages count
/// too, so the limit is well above the number that the engines hold.
pub const UNACKNOWLEDGED_MAX: usize = 10_000;

/// The reason why a service consumes messages. It is part of the consumer's name, and the permissions of the
/// broker's users depend on that name, so the set is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Purpose {
    /// Events that regularly make the service start new work.
    Drive,
    /// Events that start new work rarely, on request.
    Asked,
    /// Events that a run needs for a step: a verdict, or an answer to one.
    Steps,
    /// Events that interrupt running work. They are received even when the engine is full.
    Control,
    /// The service's own wake-ups.
    Timers,
    /// Messages that others have published for the service.
    Inbox,
}

impl Purpose {
    pub const ALL: [Self; 6] = [
        Self::Drive,
        Self::Asked,
        Self::Steps,
        Self::Control,
        Self::Timers,
        Self::Inbox,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Drive => "drive",
            Self::Asked => "asked",
            Self::Steps => "steps",
            Self::Control => "control",
            Self::Timers => "timers",
            Self::Inbox => "inbox",
        }
    }
}

/// The events that wake each service, grouped by purpose. Each event has its own durable consumer in every
/// stream that may hold it. A single consumer with several filters would be expensive: the broker would walk
/// through every subject of the stream, block by block, while appends wait. A consumer with one filter costs
/// the same on any stream.
pub const fn wakes(service: Service) -> &'static [(Purpose, &'static [EventName])] {
    match service {
        Service::Planner => &[
            (Purpose::Drive, &[EventName::IntentReceived]),
            (
                Purpose::Asked,
                &[EventName::PlanDrafted, EventName::IncidentResolved],
            ),
        ],
        Service::Verifier => &[
            (Purpose::Drive, &[EventName::PlanCompiled]),
            (
                Purpose::Asked,
                &[
                    EventName::PlanVerificationRequested,
                    EventName::IncidentResolved,
                    // Releases the budgets of steps that never ran.
                    EventName::ExecutionFailed,
                ],
            ),
            (Purpose::Steps, &[EventName::StepProposed]),
            // Separate from the executions, so that a full engine still receives a stricter policy.
            (
                Purpose::Control,
                &[
                    EventName::SkillInstallRequested,
                    EventName::PolicyActivationRequested,
                ],
            ),
        ],
        Service::Executor => &[
            (Purpose::Drive, &[EventName::PlanVerified]),
            (
                Purpose::Asked,
                &[
                    EventName::ExecutionStartRequested,
                    EventName::RetryRequested,
                ],
            ),
            (Purpose::Steps, &[EventName::StepJudged]),
            // Separate, so that a full engine still receives the events its executions wait for, such as a
            // vote or a cancel.
            (
                Purpose::Control,
                &[
                    EventName::StepReported,
                    EventName::ExecutionApproved,
                    EventName::ExecutionRejected,
                    EventName::CancelRequested,
                    EventName::Paused,
                    EventName::Resumed,
                    EventName::ExecutionSignalled,
                    EventName::StepCorrected,
                    EventName::StepResolved,
                    EventName::HoldLifted,
                    EventName::IncidentResolved,
                ],
            ),
        ],
        Service::Notifier => &[
            (
                Purpose::Drive,
                &[
                    EventName::StepBlocked,
                    EventName::ExecutionFailed,
                    EventName::PlanRejected,
                    EventName::IncidentRaised,
                ],
            ),
            (
                Purpose::Asked,
                &[EventName::NoticesSet, EventName::NoticeTestRequested],
            ),
        ],
        // Everything else comes to intake from outside.
        Service::Intake => &[(Purpose::Asked, &[EventName::ScheduleCreated])],
        // The projector follows the log without a durable consumer.
        Service::Projector => &[],
    }
}

/// The durable consumers that executions depend on, on each of their streams. An event is purged only after
/// all of them exist and have acknowledged it. The notifier's are not among them: a control plane may have
/// none, and the archive does not wait for one that is down.
pub fn on_executions() -> impl Iterator<Item = (Service, Purpose, EventName)> {
    on_log().filter(|(service, _, event)| {
        *service != Service::Notifier && !event.aggregate().in_catalogue()
    })
}

/// The durable consumers on the whole log, including those on the catalogue.
pub(crate) fn on_log() -> impl Iterator<Item = (Service, Purpose, EventName)> {
    Service::ALL.into_iter().flat_map(|service| {
        let wakes = wakes(service).iter();
        wakes.flat_map(move |&(purpose, events)| {
            events.iter().map(move |event| (service, purpose, *event))
        })
    })
}

/// A durable consumer, shared by all processes of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerSpec {
    pub service: Service,
    pub purpose: Purpose,
    /// The events to receive, each from all streams that may hold it.
    pub events: Vec<EventName>,
    /// True to receive the timers armed for this service.
    pub timers: bool,
    /// The workspace whose inbox to read.
    pub inbox: Option<WorkspaceId>,
    pub ack_wait: Duration,
    pub prefetch: usize,
}

impl ConsumerSpec {
    /// The consumer of all events that wake a service for a purpose.
    pub fn of(service: Service, purpose: Purpose) -> Self {
        let wakes = wakes(service).iter();
        let events = wakes.filter(|(of, _)| *of == purpose);
        Self::events(
            service,
            purpose,
            events.flat_map(|(_, events)| events.iter().copied()),
        )
    }

    pub fn events(
        service: Service,
        purpose: Purpose,
        events: impl IntoIterator<Item = EventName>,
    ) -> Self {
        Self {
            service,
            purpose,
            events: events.into_iter().collect(),
            timers: false,
            inbox: None,
            ack_wait: ACK_WAIT,
            prefetch: PREFETCH,
        }
    }

    pub fn timers(service: Service) -> Self {
        Self {
            timers: true,
            ..Self::events(service, Purpose::Timers, [])
        }
    }

    pub fn inbox(service: Service, workspace: WorkspaceId) -> Self {
        Self {
            inbox: Some(workspace),
            ..Self::events(service, Purpose::Inbox, [])
        }
    }

    #[must_use]
    pub fn ack_wait(self, ack_wait: Duration) -> Self {
        Self { ack_wait, ..self }
    }

    #[must_use]
    pub fn prefetch(self, prefetch: usize) -> Self {
        Self { prefetch, ..self }
    }

    /// The name on the broker of a consumer of timers or of an inbox. The names of all event consumers begin
    /// with it.
    pub fn name(&self) -> String {
        name(self.service, self.purpose)
    }

    /// The name on the broker of the consumer for one event.
    pub fn name_for(&self, event: EventName) -> String {
        name_for(self.service, self.purpose, event)
    }
}

pub(crate) fn name_for(service: Service, purpose: Purpose, event: EventName) -> String {
    // Consumer names must not contain dots.
    let event = event.as_str().replace('.', "-");
    format!("{}-{event}", name(service, purpose))
}

pub(crate) fn name(service: Service, purpose: Purpose) -> String {
    format!("{service}-{}", purpose.as_str())
}

/// A single delivery of a message.
#[derive(Clone)]
pub struct Delivery {
    pub message: Arc<Message>,
    /// Counts from 1. A higher number means that this or another process has received the message before.
    pub delivered: u64,
    /// The number of messages in the same stream that this consumer had not yet delivered to any process when
    /// this message was sent. `None` if the broker does not report it.
    pub pending: Option<u64>,
    /// The instant when the broker delivered the message to this process. Its `ack_wait` runs from here,
    /// however long the message waits in the buffer.
    pub received: Instant,
    /// The [`crate::Journal::epoch`] of the connection that delivered it.
    pub epoch: u64,
    pub handle: Handle,
}

#[derive(Debug)]
pub enum Message {
    Event {
        position: Position,
        recorded: Recorded,
    },
    Timer(Timer),
    /// A message from the inbox. Its content comes from outside and may be anything.
    Letter {
        sequence: u64,
        raw: Raw,
    },
    Unreadable {
        /// `None` for a timer.
        position: Option<Position>,
        raw: Raw,
        error: Unreadable,
    },
}

impl Message {
    /// The id of the event or timer. Events that result from it name this id as their cause.
    pub fn id(&self) -> Option<EventId> {
        match self {
            Self::Event { recorded, .. } => Some(recorded.id()),
            Self::Timer(timer) => Some(timer.id()),
            Self::Letter { .. } | Self::Unreadable { .. } => None,
        }
    }
}

/// Answers one delivery, from any task that holds it.
pub type Handle = Arc<dyn Acknowledge>;

#[async_trait]
pub trait Acknowledge: Send + Sync {
    /// Marks the message as done. The acknowledgement is sent but not confirmed: if it is lost, the message
    /// is delivered again.
    async fn ack(&self) -> Result<(), Unavailable>;

    /// Reports progress, which restarts the message's `ack_wait`. Returns an error if the broker cannot have
    /// received the report.
    async fn in_progress(&self) -> Result<(), Unavailable>;

    /// Gives up the message because another process has it by now. Nothing is sent to the broker for it,
    /// neither now nor when consumption stops.
    fn release(&self);

    /// Asks the broker to deliver the message again after `delay`, to any process.
    async fn retry_later(&self, delay: Duration) -> Result<(), Unavailable>;
}

/// Returns the current number of messages that this process has received and not answered.
pub type Unanswered = Box<dyn Fn() -> usize + Send + Sync>;

/// The messages of a durable consumer, merged from all its streams. If it is dropped without
/// [`Deliveries::stop`], its unanswered messages are delivered again after `ack_wait`, as after a crash.
#[async_trait]
pub trait Deliveries: Send {
    /// Waits for the next message, even across lost connections. Safe to cancel.
    async fn next(&mut self) -> Delivery;

    /// Returns a function that counts the messages that this process has received and not answered. It stays
    /// valid later.
    fn unanswered(&self) -> Unanswered;

    /// Stops receiving and immediately returns all unacknowledged messages to the broker, including those
    /// already handed out.
    async fn stop(self: Box<Self>) -> Result<(), Unavailable>;
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery")
            .field("message", &self.message)
            .field("delivered", &self.delivered)
            .finish_non_exhaustive()
    }
}
