//! Durable consumers: every message is redelivered until it is acknowledged.

use std::{fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use contracts::{
    event::{EventName, Service},
    ids::{EventId, WorkspaceId},
    position::Position,
    record::RecordedEvent,
    time::Timestamp,
};
use tokio::time::Instant;

use crate::{
    Unavailable,
    stored::{Raw, Unreadable},
    timer::Timer,
};

/// The time after which an unacknowledged message is redelivered to another process, unless the current process
/// reports progress. Long enough to tolerate a process pause, and short enough that a killed process is replaced
/// within 20 s.
pub const ACK_WAIT: Duration = Duration::from_secs(15);

/// The number of messages per stream that this process buffers for [`Deliveries::next`]. Large enough to hide
/// broker round trips, and small enough that no message waits as long as [`ACK_WAIT`].
pub const PREFETCH: usize = 64;

/// The maximum number of unacknowledged messages per consumer and stream, across all processes. Messages that await
/// delayed redelivery also count, so the limit is well above the number that the services handle at once.
pub const UNACKNOWLEDGED_MAX: usize = 10_000;

/// Why a service consumes messages. The purpose is part of the consumer name, which broker permissions refer to, so
/// the set is fixed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Purpose {
    /// Events that routinely start new work.
    Drive,
    /// Events that start new work occasionally, on request.
    OnDemand,
    /// Events that an execution needs for a step: a request for a verdict, or the verdict itself.
    Steps,
    /// Events that interrupt running work. They are received even when the engine is at capacity.
    Control,
    /// The service's own timers.
    Timers,
    /// Messages that external clients publish for the service.
    Inbox,
}

impl Purpose {
    pub const ALL: [Self; 6] = [
        Self::Drive,
        Self::OnDemand,
        Self::Steps,
        Self::Control,
        Self::Timers,
        Self::Inbox,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Drive => "drive",
            Self::OnDemand => "asked",
            Self::Steps => "steps",
            Self::Control => "control",
            Self::Timers => "timers",
            Self::Inbox => "inbox",
        }
    }
}

/// Returns the events that trigger a service, grouped by purpose. Each event type has its own durable consumer on
/// every stream that may contain it. A single consumer with several filters would be expensive, because the broker
/// would scan every subject in the stream, block by block, while blocking appends. The cost of a single-filter
/// consumer does not depend on the stream.
pub const fn triggering_events(service: Service) -> &'static [(Purpose, &'static [EventName])] {
    match service {
        Service::Planner => &[
            (Purpose::Drive, &[EventName::IntentReceived]),
            (
                Purpose::OnDemand,
                &[EventName::PlanDrafted, EventName::IncidentResolved],
            ),
        ],
        Service::Verifier => &[
            (Purpose::Drive, &[EventName::PlanCompiled]),
            (
                Purpose::OnDemand,
                &[
                    EventName::PlanVerificationRequested,
                    EventName::IncidentResolved,
                    // On failure, the verifier releases the budget reserved for steps that never ran.
                    EventName::ExecutionFailed,
                ],
            ),
            (Purpose::Steps, &[EventName::StepProposed]),
            // These events have their own consumers, so that a verifier at capacity with executions can still
            // activate a stricter policy.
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
                Purpose::OnDemand,
                &[
                    EventName::ExecutionStartRequested,
                    EventName::RetryRequested,
                ],
            ),
            (
                Purpose::Steps,
                &[EventName::StepJudged, EventName::StepClaimed],
            ),
            // These events have their own consumers, so that an executor at capacity still receives the votes,
            // cancellations and other events that its executions are waiting for.
            (
                Purpose::Control,
                &[
                    EventName::StepReported,
                    EventName::ExecutionApproved,
                    EventName::ExecutionRejected,
                    EventName::StepAnswered,
                    EventName::CancelRequested,
                    EventName::Paused,
                    EventName::Resumed,
                    EventName::ExecutionSignalled,
                    EventName::QuestionAnswered,
                    EventName::StepCorrected,
                    EventName::StepResolved,
                    EventName::HoldLifted,
                    EventName::PolicyActivated,
                    EventName::PrincipalChanged,
                    EventName::PrincipalRevoked,
                    EventName::ConnectionChanged,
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
                Purpose::OnDemand,
                &[EventName::NoticesSet, EventName::NoticeTestRequested],
            ),
            // These events change an approval request that a Slack message may display.
            (
                Purpose::Control,
                &[
                    EventName::ExecutionApproved,
                    EventName::ExecutionRejected,
                    EventName::StepAnswered,
                    EventName::VoteLapsed,
                    EventName::StepCorrected,
                    EventName::StepResolved,
                    EventName::ExecutionCommented,
                    EventName::StepCompared,
                    EventName::ExecutionStopping,
                ],
            ),
        ],
        // Intake consumes no other events. The rest of its input comes from external clients.
        Service::Intake => &[(Purpose::OnDemand, &[EventName::ScheduleCreated])],
        // The projector follows the log without a durable consumer.
        Service::Projector => &[],
    }
}

/// Returns the durable consumers that executions depend on, which exist on each execution stream. An event is
/// purged only after all of them exist and have acknowledged it. The notifier's consumers are excluded, because the
/// notifier is optional and an outage must not block archiving.
pub fn execution_consumers() -> impl Iterator<Item = (Service, Purpose, EventName)> {
    log_consumers().filter(|(service, _, event)| {
        *service != Service::Notifier && !event.aggregate().in_catalogue()
    })
}

/// Returns all durable consumers on the log, including those on the catalog.
pub(crate) fn log_consumers() -> impl Iterator<Item = (Service, Purpose, EventName)> {
    Service::ALL.into_iter().flat_map(|service| {
        let triggers = triggering_events(service).iter();
        triggers.flat_map(move |&(purpose, events)| {
            events.iter().map(move |event| (service, purpose, *event))
        })
    })
}

/// A durable consumer, shared by all processes of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerSpec {
    pub service: Service,
    pub purpose: Purpose,
    /// The event types to receive, from all streams that may contain them.
    pub events: Vec<EventName>,
    /// Whether to receive the timers scheduled for this service.
    pub timers: bool,
    /// The workspace whose inbox to read.
    pub inbox: Option<WorkspaceId>,
    pub ack_wait: Duration,
    pub prefetch: usize,
}

impl ConsumerSpec {
    /// Returns the consumer for all events that trigger a service for the given purpose.
    pub fn of(service: Service, purpose: Purpose) -> Self {
        let triggers = triggering_events(service).iter();
        let events = triggers.filter(|(of, _)| *of == purpose);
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

    /// Returns the broker-side name of a timer or inbox consumer. It is also the prefix of event consumer names.
    pub fn name(&self) -> String {
        name(self.service, self.purpose)
    }

    /// Returns the broker-side name of the consumer for one event type.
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
    /// The delivery count, starting at 1. A higher value means that this or another process received the message
    /// before.
    pub delivery_count: u64,
    /// The number of messages in the same stream that the consumer had not yet delivered to any process when this
    /// one was sent. `None` if the broker does not report it.
    pub pending: Option<u64>,
    /// When the broker delivered the message to this process. Its `ack_wait` starts at this time, including any
    /// time spent in the buffer.
    pub received: Instant,
    /// The [`crate::Journal::epoch`] of the connection that delivered it.
    pub epoch: u64,
    pub handle: Handle,
}

#[derive(Debug)]
pub enum Message {
    Event {
        position: Position,
        recorded: RecordedEvent,
    },
    Timer(Timer),
    /// An inbox message. Its content is untrusted.
    Inbox {
        sequence: u64,
        stored_at: Timestamp,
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
    /// Returns the ID of the event or timer. Resulting events record this ID as their cause.
    pub fn id(&self) -> Option<EventId> {
        match self {
            Self::Event { recorded, .. } => Some(recorded.id()),
            Self::Timer(timer) => Some(timer.id()),
            Self::Inbox { .. } | Self::Unreadable { .. } => None,
        }
    }
}

/// A handle for acknowledging one delivery from any task.
pub type Handle = Arc<dyn Acknowledge>;

#[async_trait]
pub trait Acknowledge: Send + Sync {
    /// Marks the message as done. The acknowledgment is not confirmed. If it is lost, the message is redelivered.
    async fn ack(&self) -> Result<(), Unavailable>;

    /// Reports progress, which restarts the message's `ack_wait`. Returns an error if the broker cannot have
    /// received the report.
    async fn in_progress(&self) -> Result<(), Unavailable>;

    /// Abandons the message because another process has taken it over. Nothing is sent to the broker for it, either
    /// now or when consumption stops.
    fn release(&self);

    /// Requests redelivery to any process after `delay`.
    async fn retry_later(&self, delay: Duration) -> Result<(), Unavailable>;
}

/// A function that returns how many messages this process has received but not yet acknowledged or returned.
pub type OutstandingCounter = Box<dyn Fn() -> usize + Send + Sync>;

/// The messages of a durable consumer, merged across its streams. If dropped without [`Deliveries::stop`],
/// outstanding messages are redelivered after `ack_wait`, as after a crash.
#[async_trait]
pub trait Deliveries: Send {
    /// Waits for the next message, even across reconnections. Cancel-safe.
    async fn next(&mut self) -> Delivery;

    /// Returns a function that counts this process's outstanding messages. The function remains valid for later
    /// calls.
    fn outstanding_counter(&self) -> OutstandingCounter;

    /// Stops receiving and immediately returns all unacknowledged messages to the broker, including those
    /// already handed out.
    async fn stop(self: Box<Self>) -> Result<(), Unavailable>;
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery")
            .field("message", &self.message)
            .field("delivered", &self.delivery_count)
            .finish_non_exhaustive()
    }
}
