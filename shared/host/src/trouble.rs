//! Message processing errors and how each is handled. This is the only place that classifies errors as transient,
//! newer or poison.

use std::time::Duration;

use contracts::{
    canonical::Digest,
    ids::{EventId, WorkspaceId},
    subject::AggregateId,
    time::Timestamp,
};
use journal::chain;
use journal::{
    append::AppendError,
    delivery::{Delivery, Message},
    history::{Fault, LoadError},
    object::ObjectError,
    timer::Timer,
};

use crate::{
    catalogue::FollowError,
    health::Why,
    incident::{self, Incident, RaiseError},
    process::Host,
    wake::Wake,
    write::WriteError,
};

/// The redelivery delay after a transient error.
pub const RETRY_AFTER: Duration = Duration::from_millis(500);

/// The delay for a postponed message. It is long enough that many such messages are cheap, and jittered so that
/// they are not retried together.
const PUT_OFF_MS_MIN: u64 = 1000;
const PUT_OFF_MS_SPREAD: u64 = 4000;

/// Why a message could not be processed.
#[derive(Debug, thiserror::Error)]
pub enum Trouble {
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
    /// The process cannot continue. It exits, and a new one starts from scratch.
    #[error("{0}")]
    Fatal(String),
}

impl Trouble {
    /// Returns the error kind, as a metric label.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Transient(_) => "transient",
            Self::Newer(_) => "newer",
            Self::Stuck(_) => "stuck",
            Self::Poison { .. } => "poison",
            Self::Fatal(_) => "fatal",
        }
    }
}

impl From<LoadError> for Trouble {
    fn from(error: LoadError) -> Self {
        match error {
            LoadError::Corrupt { ref fault, .. } => Self::Poison {
                code: match fault {
                    Fault::Forked { .. } => "LOG_FORKED",
                    Fault::Hole { .. } | Fault::Chain { .. } => "AGGREGATE_CORRUPT",
                },
                cause: error.to_string(),
            },
            LoadError::Unreadable { .. } => Self::Poison {
                code: "POISON_MESSAGE",
                cause: chain(&error),
            },
            LoadError::Newer { subject } => Self::Newer(subject),
            LoadError::Unavailable(unavailable) => unavailable.into(),
        }
    }
}

impl From<FollowError> for Trouble {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::Newer(subject) => Self::Newer(subject),
            FollowError::Unavailable(unavailable) => unavailable.into(),
            FollowError::Unreadable { .. } => Self::Stuck(chain(&error)),
            FollowError::CutBack { .. } => Self::Fatal(chain(&error)),
        }
    }
}

impl From<WriteError> for Trouble {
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
            ) => Self::Transient(chain(&error)),
            WriteError::Append(
                AppendError::Refused { .. }
                | AppendError::Payload {
                    source: ObjectError::Missing(_) | ObjectError::Corrupt(_),
                    ..
                },
            ) => Self::Stuck(chain(&error)),
            // The decided event can never be stored.
            WriteError::Encode(_)
            | WriteError::Append(
                AppendError::NotClaimChecked { .. }
                | AppendError::DigestDiffers { .. }
                | AppendError::Payload {
                    source: ObjectError::TooLarge { .. },
                    ..
                },
            ) => Self::Poison {
                code: "EVENT_NOT_STORABLE",
                cause: chain(&error),
            },
        }
    }
}

impl From<RaiseError> for Trouble {
    fn from(error: RaiseError) -> Self {
        Self::Transient(chain(&error))
    }
}

impl From<journal::Unavailable> for Trouble {
    fn from(error: journal::Unavailable) -> Self {
        if error.is_refused() {
            Self::Stuck(chain(&error))
        } else {
            Self::Transient(chain(&error))
        }
    }
}

/// What to do with the messages that hit an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// Redeliver them shortly.
    Retry,
    /// Postpone them for a few seconds, because the error is persistent.
    PutOff,
    /// Acknowledge them, because an incident now records the failure.
    Acknowledge,
    /// Return them immediately, because this process is exiting.
    Return,
}

impl Trouble {
    /// Reports the error in logs, metrics and health. For a poison message, raises the incident that `about`
    /// builds.
    pub async fn report(
        self,
        host: &Host,
        about: impl FnOnce(&'static str, String) -> Incident,
    ) -> Remedy {
        host.metrics.consumption.trouble(self.kind());
        match self {
            Self::Transient(reason) => {
                tracing::warn!(reason, "transient error, will retry");
                Remedy::Retry
            }
            Self::Newer(subject) => {
                told_newer(host, &subject);
                Remedy::PutOff
            }
            Self::Stuck(reason) => {
                tracing::error!(reason, "operator action required");
                let why = "work is blocked until an operator intervenes: see the process log";
                host.health.unready_for_now("stuck", Why::of(why));
                Remedy::PutOff
            }
            Self::Fatal(reason) => {
                host.fail(reason);
                Remedy::Return
            }
            Self::Poison { code, cause } => {
                let Err(error) = incident::raise(host, &about(code, cause)).await else {
                    return Remedy::Acknowledge;
                };
                tracing::error!(reason = chain(&error), "cannot raise an incident");
                let why = "cannot store an incident: see the process log";
                host.health.unready_for_now("incidents", Why::of(why));
                Remedy::PutOff
            }
        }
    }
}

/// Acknowledges a processed message, and returns or postpones one that failed.
pub async fn settle_delivery(host: &Host, delivery: &Delivery, outcome: Result<(), Trouble>) {
    let remedy = match outcome {
        Ok(()) => Remedy::Acknowledge,
        Err(trouble) => {
            let about = |code, cause| about(&delivery.message, code, cause);
            trouble.report(host, about).await
        }
    };
    let answered = match remedy {
        Remedy::Acknowledge => delivery.handle.ack().await,
        Remedy::Retry => delivery.handle.retry_later(RETRY_AFTER).await,
        Remedy::PutOff => put_off(host, delivery).await,
        Remedy::Return => delivery.handle.retry_later(Duration::ZERO).await,
    };
    if let Err(error) = answered {
        // The broker will redeliver the message, which is harmless.
        tracing::debug!(reason = chain(&error), "cannot send the acknowledgment");
    }
}

/// Reports that an event requires a newer binary. The log output identifies the event. The public health report
/// identifies only its stream.
pub fn told_newer(host: &Host, subject: &str) {
    let stream = host.journal.stream_count().stream_of_subject(subject);
    let why = Why::of("event from a newer version: upgrade required").within(stream);
    // There may be thousands of such events, each retried repeatedly, so log only the first.
    if host.health.unready_for_now("upgrade", why) {
        tracing::error!(subject, "event from a newer version: upgrade required");
    }
}

/// Postpones a message by replacing it with a timer and acknowledging it. A message that is merely delayed still
/// counts as unacknowledged, and a few thousand of those would stall the consumer.
pub async fn put_off(host: &Host, delivery: &Delivery) -> Result<(), journal::Unavailable> {
    let Some(wake) = Wake::of(&delivery.message, delivery.epoch) else {
        return delivery.handle.retry_later(RETRY_AFTER * 10).await;
    };
    let timer = later(host, &wake.aggregate, wake.id, wake.version, wake.time);
    match host.journal.arm(&timer).await {
        Ok(()) => delivery.handle.ack().await,
        Err(_) => delivery.handle.retry_later(RETRY_AFTER).await,
    }
}

/// Builds the timer that replaces a postponed message.
///
/// It keeps the message's ID, so that attempts started under that ID can still be taken over. `due` is the
/// message's timestamp. Resulting decisions are dated no earlier, even if this process's clock is wrong. If the
/// message was itself a timer, its key is lost, and the process that next settles the aggregate schedules that
/// timer again.
pub fn later(
    host: &Host,
    aggregate: &AggregateId,
    wake: EventId,
    version: u64,
    due: Timestamp,
) -> Timer {
    let [high, low, ..] = *Digest::of(wake.to_string().as_bytes()).bytes();
    let spread = u64::from(u16::from_be_bytes([high, low])) % PUT_OFF_MS_SPREAD;
    let after_ms = PUT_OFF_MS_MIN + spread;
    Timer {
        service: host.service,
        aggregate: aggregate.clone(),
        key: format!("put-off-{wake}"),
        version,
        due,
        after_ms,
        wake: Some(wake),
        stays: false,
    }
}

/// Builds an incident for a message.
fn about(message: &Message, code: &'static str, cause: String) -> Incident {
    let (aggregate, event) = match message {
        Message::Event { recorded, .. } => (&recorded.subject.aggregate, recorded.id()),
        Message::Timer(timer) => (&timer.aggregate, timer.id()),
        Message::Letter { raw, .. } | Message::Unreadable { raw, .. } => {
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
pub fn unreadable(message: &Message) -> Trouble {
    match message {
        Message::Unreadable { raw, error, .. } if error.is_newer() => {
            Trouble::Newer(raw.subject.clone())
        }
        Message::Unreadable { error, .. } => Trouble::Poison {
            code: "POISON_MESSAGE",
            cause: chain(error),
        },
        Message::Event { .. } | Message::Timer(_) | Message::Letter { .. } => {
            Trouble::Transient("try again".to_owned())
        }
    }
}
