//! Message processing errors and how each is handled. Only this module decides whether an error is transient,
//! requires an upgrade, or is permanent (a poison message).

use std::time::Duration;

use contracts::{
    canonical::Digest,
    ids::{EventId, WorkspaceId},
    subject::AggregateId,
    time::Timestamp,
};
use futures::FutureExt as _;
use journal::{
    append::AppendError,
    delivery::{Delivery, Message},
    format_error_chain,
    history::{HistoryError, LoadError},
    object::ObjectError,
    timer::Timer,
};

use crate::{
    catalogue::FollowError,
    health::UnreadyReason,
    incident::{self, Incident, RaiseError},
    invariant::{self, Violation},
    process::Host,
    wake::Wake,
    write::WriteError,
};

/// The redelivery delay after a transient error.
pub const RETRY_AFTER: Duration = Duration::from_millis(500);

/// The minimum delay for a postponed message. It is long enough that many postponed messages cause little load.
/// Jitter is added so that they are not all retried at once.
const POSTPONE_MS_MIN: u64 = 1000;
const POSTPONE_MS_JITTER: u64 = 4000;

/// Why a message could not be processed.
#[derive(Debug, thiserror::Error)]
pub enum ProcessingError {
    /// A transient error. The message is redelivered.
    #[error("{0}")]
    Transient(String),
    /// Only a newer binary can handle the event.
    #[error("event from a newer version: upgrade required ({0})")]
    Newer(String),
    /// An operator must intervene. The message is postponed until then.
    #[error("{0}")]
    Stuck(String),
    /// A permanent error. An incident is raised, and then the message is acknowledged.
    #[error("{cause}")]
    Poison { code: &'static str, cause: String },
    /// This aggregate or subject was erased, so its messages need no processing.
    #[error("`{0}` was erased")]
    Erased(String),
    /// The process cannot continue. It exits, and a new one starts from scratch.
    #[error("{0}")]
    Fatal(String),
}

impl ProcessingError {
    /// Adapts an error from an aggregate that an execution depends on, such as a budget. An unreadable one does not
    /// make the execution corrupt: the execution waits until it is repaired.
    #[must_use]
    pub fn of_other_aggregate(self, remedy: &str) -> Self {
        match self {
            Self::Poison { cause, .. } => Self::Stuck(format!("{cause}: {remedy}")),
            Self::Erased(_)
            | Self::Transient(_)
            | Self::Newer(_)
            | Self::Stuck(_)
            | Self::Fatal(_) => self,
        }
    }
}

impl ProcessingError {
    /// Returns the error kind, as a metric label.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Transient(_) => "transient",
            Self::Newer(_) => "newer",
            Self::Stuck(_) => "stuck",
            Self::Poison { .. } => "poison",
            Self::Fatal(_) => "fatal",
            Self::Erased(_) => "erased",
        }
    }
}

impl From<LoadError> for ProcessingError {
    fn from(error: LoadError) -> Self {
        match error {
            LoadError::Corrupt { ref fault, .. } => Self::Poison {
                code: match fault {
                    HistoryError::Forked { .. } => crate::incident::FORKED,
                    HistoryError::VersionGap { .. } | HistoryError::BrokenChain { .. } => {
                        "AGGREGATE_CORRUPT"
                    }
                },
                cause: error.to_string(),
            },
            LoadError::Unreadable { .. } => Self::Poison {
                code: incident::POISON,
                cause: format_error_chain(&error),
            },
            LoadError::Erased(stub) => Self::Erased(stub.subject.aggregate.to_string()),
            LoadError::Newer { subject } => Self::Newer(subject),
            LoadError::Unavailable(unavailable) => unavailable.into(),
        }
    }
}

impl From<FollowError> for ProcessingError {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::Newer(subject) => Self::Newer(subject),
            FollowError::Unavailable(unavailable) => unavailable.into(),
            FollowError::Unreadable { .. } => Self::Stuck(format_error_chain(&error)),
            FollowError::LogTruncated { .. } | FollowError::EventsLost(_) => {
                Self::Fatal(format_error_chain(&error))
            }
        }
    }
}

impl From<WriteError> for ProcessingError {
    fn from(error: WriteError) -> Self {
        match &error {
            WriteError::Conflict { .. }
            | WriteError::Append(
                AppendError::Conflict { .. }
                | AppendError::Unavailable { .. }
                | AppendError::Payload {
                    source: ObjectError::Unavailable(_),
                    ..
                },
            ) => Self::Transient(format_error_chain(&error)),
            WriteError::Append(
                AppendError::Rejected { .. }
                | AppendError::Payload {
                    source: ObjectError::Missing(_) | ObjectError::Corrupt(_),
                    ..
                },
            ) => Self::Stuck(format_error_chain(&error)),
            // The decided event can never be stored.
            WriteError::Encode(_)
            | WriteError::Append(
                AppendError::NotClaimChecked { .. }
                | AppendError::DigestMismatch { .. }
                | AppendError::Payload {
                    source: ObjectError::TooLarge { .. },
                    ..
                },
            ) => Self::Poison {
                code: "EVENT_NOT_STORABLE",
                cause: format_error_chain(&error),
            },
        }
    }
}

impl From<Violation> for ProcessingError {
    fn from(violation: Violation) -> Self {
        Self::Poison {
            code: invariant::CODE,
            cause: violation.to_string(),
        }
    }
}

impl From<RaiseError> for ProcessingError {
    fn from(error: RaiseError) -> Self {
        Self::Transient(format_error_chain(&error))
    }
}

impl From<journal::Unavailable> for ProcessingError {
    fn from(error: journal::Unavailable) -> Self {
        if error.is_permanent() {
            Self::Stuck(format_error_chain(&error))
        } else {
            Self::Transient(format_error_chain(&error))
        }
    }
}

/// Runs the work on one aggregate. A panic makes its message a poison message.
pub fn poison_on_panic<T>(
    work: impl Future<Output = Result<T, ProcessingError>>,
) -> impl Future<Output = Result<T, ProcessingError>> {
    invariant::contain_async(work).map(|contained| contained?)
}

/// What to do with the messages that hit an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorAction {
    /// Redeliver them shortly.
    Retry,
    /// Postpone them for a few seconds, because the error is persistent.
    Postpone,
    /// Acknowledge them, because an incident now records the failure.
    Acknowledge,
    /// Return the messages to the broker immediately, because this process is exiting.
    Return,
}

impl ProcessingError {
    /// Reports the error in logs, metrics and health. For a poison message, raises the incident that `about`
    /// builds.
    pub async fn report(
        self,
        host: &Host,
        about: impl FnOnce(&'static str, String) -> Incident,
    ) -> ErrorAction {
        if !matches!(self, Self::Erased(_)) {
            host.metrics.consumption.record_error(self.kind());
        }
        match self {
            Self::Transient(reason) => {
                tracing::warn!(reason, "transient error, will retry");
                ErrorAction::Retry
            }
            Self::Newer(subject) => {
                report_newer(host, &subject);
                ErrorAction::Postpone
            }
            Self::Stuck(reason) => {
                tracing::error!(reason, "operator action required");
                let why = "work is blocked until an operator intervenes: see the process log";
                host.health
                    .unready_temporarily("stuck", UnreadyReason::new(why));
                if let Some((aggregate, violation)) = host.catalogue.violation() {
                    let incident = Incident::of_violation(aggregate, violation);
                    incident::raise_or_log(host, &incident).await;
                }
                ErrorAction::Postpone
            }
            Self::Fatal(reason) => {
                host.fail(reason);
                ErrorAction::Return
            }
            Self::Poison { code, cause } => raise(host, &about(code, cause)).await,
            Self::Erased(erased) => {
                let incident = about(
                    incident::POISON,
                    format!("it depends on `{erased}`, which was erased"),
                );
                if incident.about == erased {
                    ErrorAction::Acknowledge
                } else {
                    raise(host, &incident).await
                }
            }
        }
    }
}

async fn raise(host: &Host, incident: &Incident) -> ErrorAction {
    let Err(error) = incident::raise(host, incident).await else {
        return ErrorAction::Acknowledge;
    };
    tracing::error!(
        reason = format_error_chain(&error),
        "cannot raise an incident"
    );
    let why = "cannot store an incident: see the process log";
    host.health
        .unready_temporarily("incidents", UnreadyReason::new(why));
    ErrorAction::Postpone
}

/// Acknowledges the message if `outcome` is a success. Otherwise reports the error and applies the resulting
/// [`ErrorAction`].
pub async fn settle_delivery(
    host: &Host,
    delivery: &Delivery,
    outcome: Result<(), ProcessingError>,
) {
    let action = match outcome {
        Ok(()) => ErrorAction::Acknowledge,
        Err(trouble) => {
            let about = |code, cause| build_incident(&delivery.message, code, cause);
            trouble.report(host, about).await
        }
    };
    let ack_result = match action {
        ErrorAction::Acknowledge => delivery.handle.ack().await,
        ErrorAction::Retry => delivery.handle.retry_later(RETRY_AFTER).await,
        ErrorAction::Postpone => postpone(host, delivery).await,
        ErrorAction::Return => delivery.handle.retry_later(Duration::ZERO).await,
    };
    if let Err(error) = ack_result {
        // The broker will redeliver the message, which is harmless.
        tracing::debug!(
            reason = format_error_chain(&error),
            "cannot send the acknowledgment"
        );
    }
}

/// Reports that an event requires a newer binary. The log output identifies the event. The public health report
/// identifies only its stream.
pub fn report_newer(host: &Host, subject: &str) {
    let stream = host.journal.stream_count().stream_of_subject(subject);
    let reason = UnreadyReason::new("event from a newer version: upgrade required").within(stream);
    // There may be thousands of such events, each retried repeatedly, so log only the first.
    if host.health.unready_temporarily("upgrade", reason) {
        tracing::error!(subject, "event from a newer version: upgrade required");
    }
}

/// Postpones a message by replacing it with a timer and acknowledging it. A message that is merely delayed still
/// counts as unacknowledged, and a few thousand of those would stall the consumer.
pub async fn postpone(host: &Host, delivery: &Delivery) -> Result<(), journal::Unavailable> {
    let Some(wake) = Wake::of(&delivery.message, delivery.epoch) else {
        return delivery.handle.retry_later(RETRY_AFTER * 10).await;
    };
    let timer = build_postpone_timer(host, &wake.aggregate, wake.id, wake.version, wake.time);
    match host.journal.arm(&timer).await {
        Ok(()) => delivery.handle.ack().await,
        Err(_) => delivery.handle.retry_later(RETRY_AFTER).await,
    }
}

/// Builds the timer that replaces a postponed message.
///
/// The timer keeps the message's ID, so that attempts started under that ID can still be taken over. `due` is the
/// message's timestamp. Decisions triggered by the timer are never dated before `due`, even if this process's clock
/// is wrong. If the message was itself a timer, its key is lost, and the process that next handles the aggregate
/// schedules the original timer again.
pub fn build_postpone_timer(
    host: &Host,
    aggregate: &AggregateId,
    wake: EventId,
    version: u64,
    due: Timestamp,
) -> Timer {
    let [high, low, ..] = *Digest::of(wake.to_string().as_bytes()).bytes();
    let spread = u64::from(u16::from_be_bytes([high, low])) % POSTPONE_MS_JITTER;
    let after_ms = POSTPONE_MS_MIN + spread;
    Timer {
        service: host.service,
        aggregate: aggregate.clone(),
        key: format!("put-off-{wake}"),
        version,
        due,
        after_ms,
        wake: Some(wake),
        keep_existing: false,
    }
}

/// Builds an incident for a message.
fn build_incident(message: &Message, code: &'static str, cause: String) -> Incident {
    let (aggregate, event) = match message {
        Message::Event { recorded, .. } => (&recorded.subject.aggregate, recorded.id()),
        Message::Timer(timer) => (&timer.aggregate, timer.id()),
        Message::Inbox { raw, .. } | Message::Unreadable { raw, .. } => {
            let workspace = raw
                .subject
                .split('.')
                .nth(1)
                .and_then(|token| token.parse().ok());
            return Incident {
                workspace: workspace.unwrap_or_else(WorkspaceId::global),
                subject_id: Digest::of(raw.subject.as_bytes()).to_string(),
                code,
                cause,
                about: raw.subject.clone(),
                event: None,
            };
        }
    };
    Incident {
        workspace: aggregate.workspace().clone(),
        subject_id: aggregate.id().to_owned(),
        code,
        cause,
        about: aggregate.to_string(),
        event: Some(event),
    }
}

/// Classifies an unreadable message as poison or as an event from a newer version.
pub fn classify_unreadable(message: &Message) -> ProcessingError {
    match message {
        Message::Unreadable { raw, error, .. } if error.is_newer() => {
            ProcessingError::Newer(raw.subject.clone())
        }
        Message::Unreadable { raw, .. } if raw.stub().is_some() => {
            ProcessingError::Erased(raw.subject.clone())
        }
        Message::Unreadable { error, .. } => ProcessingError::Poison {
            code: incident::POISON,
            cause: format_error_chain(error),
        },
        Message::Event { .. } | Message::Timer(_) | Message::Inbox { .. } => {
            ProcessingError::Transient("try again".to_owned())
        }
    }
}
