//! Queues the notifications for an event, each as a separate timer, and responds to `notice.set` and `notice.test`
//! requests.

use std::time::Duration;

use async_trait::async_trait;
use contracts::{
    event::{Event, Service},
    events::{
        executor::{FailureCode, StepBlocked},
        intake::{NoticeTestRequested, NoticesSet},
    },
    ids::DestinationName,
    notice::{DestinationState, Trigger},
    record::RecordedEvent,
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    execution::Execution,
    notices::Notices,
    record::{confirmation::was_declined, record, review::approval_ends_at},
};
use host::{
    aggregate::check_rules_version, engine::MessageHandler, failpoint, process::Host,
    processing_error::ProcessingError, wake::Wake,
};
use journal::{history::ReadConsistency, timer::Timer};
use telemetry::metrics::notices::NoticeOutcome;
use tokio::time::Instant;

use crate::{
    available::{Available, Definitions},
    destinations::ValidatedDestination,
    health::Health,
    lists,
    notice::{Console, Notice},
    queued_message::QueuedMessage,
    report,
    send::{SendError, send},
    slack_updates,
};

/// The time after which the caller has stopped waiting for a response.
const RESPONSE_TIMEOUT_MS: u64 = 60 * 1000;

/// The first rules version for which a rejected scheduled run triggers a notification. Without this cutoff, an
/// upgrade would send one for every earlier rejection.
const REJECTION_NOTICES_SINCE_RULES: u32 = 3;

pub struct Outbox {
    pub(super) destinations: Definitions,
    pub(super) console: Option<Console>,
    pub(super) health: Health,
}

#[async_trait]
impl MessageHandler for Outbox {
    async fn handle(
        &self,
        host: &Host,
        wake: Wake,
        received: Instant,
    ) -> Result<(), ProcessingError> {
        if let Some(event) = &wake.event {
            return self.handle_event(host, event, received).await;
        }
        if let Some(message) = wake.timer.as_deref().and_then(QueuedMessage::parse) {
            return self
                .deliver(host, &wake.aggregate, &message, received)
                .await;
        }
        // Any other timer is a retry of an event that could not be handled when it arrived.
        let history = history(host, &wake.aggregate).await?;
        self.handle_event(host, event_at_version(&history, wake.version)?, received)
            .await
    }

    fn handles_incidents(&self) -> bool {
        true
    }
}

impl Outbox {
    pub fn new(destinations: Definitions, console: Option<Console>) -> Self {
        Self {
            destinations,
            console,
            health: Health::default(),
        }
    }

    /// Sets a timer for each destination that is subscribed to an event, or responds to a request.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the notifier consumes only these events"
    )]
    async fn handle_event(
        &self,
        host: &Host,
        event: &RecordedEvent,
        received: Instant,
    ) -> Result<(), ProcessingError> {
        let catalogue = host.catalogue.catalogue_since(received).await?;
        let workspace = event.subject.aggregate.workspace();
        let Some(notices) = catalogue.notices(workspace) else {
            return Ok(());
        };
        let destinations = self.destinations.available(workspace, &catalogue).await;
        if destinations.may_have_slack_app() {
            slack_updates::request(host, event).await?;
        }
        match &event.event {
            Event::StepBlocked(blocked) => {
                let now = host.now();
                for destination in notices.subscribers(Trigger::ApprovalWaits, event.time()) {
                    let is_webhook = matches!(
                        destinations.get(destination),
                        Some(ValidatedDestination::Webhook(_))
                    );
                    let wait = if is_webhook {
                        Duration::ZERO
                    } else {
                        lists::delay(blocked)
                    };
                    arm_first(host, event, Trigger::ApprovalWaits, destination, wait).await?;
                }
                for destination in notices.subscribers(Trigger::ApprovalExpires, event.time()) {
                    let ends_at = end_of_approval(host, event, blocked).await?;
                    let at = notices.reminder_at(destination, blocked.blocked_at, ends_at);
                    // Skip a reminder that is already due, for example after downtime, if the destination is also
                    // getting the first notification now.
                    if at > now || !notices.is_subscribed(Trigger::ApprovalWaits, destination) {
                        let trigger = Trigger::ApprovalExpires;
                        let wait = Duration::from_millis(at.since_ms(now));
                        arm_first(host, event, trigger, destination, wait).await?;
                    }
                }
                if let Some(at) = blocked.approval.escalates_at(blocked.blocked_at) {
                    let trigger = Trigger::ApprovalEscalated;
                    let wait = Duration::from_millis(at.since_ms(now));
                    for destination in notices.subscribers(trigger, event.time()) {
                        arm_first(host, event, trigger, destination, wait).await?;
                    }
                }
            }
            Event::ExecutionFailed(_) | Event::PlanRejected(_)
                if should_report_failure(host, event, notices).await? =>
            {
                queue_notifications(host, event, Trigger::ExecutionFailed, notices).await?;
            }
            Event::IncidentRaised(_) => {
                queue_notifications(host, event, Trigger::IncidentRaised, notices).await?;
            }
            Event::NoticesSet(set) => {
                respond_to_set(host, event, set, notices, &destinations).await?;
            }
            Event::NoticeTestRequested(test) => {
                self.respond_to_test(host, event, test, &destinations)
                    .await?;
            }
            _ => {}
        }
        failpoint::reach("notifier.armed");
        Ok(())
    }

    async fn respond_to_test(
        &self,
        host: &Host,
        event: &RecordedEvent,
        test: &NoticeTestRequested,
        destinations: &Available,
    ) -> Result<(), ProcessingError> {
        let now = host.now();
        if now.since_ms(test.requested_at) > RESPONSE_TIMEOUT_MS {
            return Ok(());
        }
        let workspace = event.subject.aggregate.workspace();
        let failed = match destinations.get(&test.destination) {
            Some(configured) => {
                let notice = Notice::test(workspace, event.id(), now, self.console.as_ref());
                let sent = send(configured, &notice, None, now).await;
                if let Err(error) = &sent {
                    let reason = error.for_log();
                    tracing::warn!(destination = %test.destination, reason, "test notification failed");
                }
                let label = test.destination.as_str();
                host.metrics.notices.record(label, delivery_outcome(&sent));
                sent.err()
            }
            None => None,
        };
        let status = destinations.status(&test.destination, failed.as_ref(), now);
        let version = Some(event.version());
        let cause = Some(event.id());
        report::store(host, workspace, version, cause, &[status]).await
    }
}

/// Reports the status of the destinations that new rules refer to.
async fn respond_to_set(
    host: &Host,
    event: &RecordedEvent,
    set: &NoticesSet,
    notices: &Notices,
    destinations: &Available,
) -> Result<(), ProcessingError> {
    let now = host.now();
    let is_replaced = notices.set.as_deref() != Some(set);
    if is_replaced && now.since_ms(set.set_at) > RESPONSE_TIMEOUT_MS {
        return Ok(());
    }
    let workspace = event.subject.aggregate.workspace();
    let statuses = notices.referenced_destinations().into_iter().map(|name| {
        match notices.destinations.get(name) {
            // A destination remains failing until a delivery succeeds.
            Some(previous)
                if previous.state == DestinationState::Failing
                    && destinations.get(name).is_some() =>
            {
                previous.clone()
            }
            Some(_) | None => destinations.status(name, None, now),
        }
    });
    let statuses: Vec<_> = statuses.collect();
    let version = Some(event.version());
    let cause = Some(event.id());
    report::store(host, workspace, version, cause, &statuses).await
}

/// Returns when a request stops accepting votes, which the intent's deadline can bring forward.
async fn end_of_approval(
    host: &Host,
    event: &RecordedEvent,
    blocked: &StepBlocked,
) -> Result<Timestamp, ProcessingError> {
    // Most intents have no deadline, and a long list blocks many steps, so avoid reading the whole history.
    let page = host.journal.page(&event.subject.aggregate, None).await?;
    let first = page.events.first().map(|(_, it)| &it.event);
    if matches!(first, Some(Event::IntentReceived(intent)) if intent.deadline_at.is_none()) {
        return Ok(blocked.expires_at);
    }
    let history = history(host, &event.subject.aggregate).await?;
    let execution = history
        .iter()
        .fold(Execution::NeverReceived, Execution::evolve);
    Ok(execution
        .valid_state()
        .map_or(blocked.expires_at, |it| approval_ends_at(it, blocked)))
}

/// Returns whether a failure has subscribers and needs their attention. A cancellation or an unconfirmed call does only
/// if it leaves an unknown outcome, and a rejected plan only if a schedule submitted it.
async fn should_report_failure(
    host: &Host,
    event: &RecordedEvent,
    notices: &Notices,
) -> Result<bool, ProcessingError> {
    if notices
        .subscribers(Trigger::ExecutionFailed, event.time())
        .next()
        .is_none()
    {
        return Ok(false);
    }
    let history = history(host, &event.subject.aggregate);
    if let Event::PlanRejected(rejected) = &event.event {
        let is_reportable = rejected.is_final && rejected.rules >= REJECTION_NOTICES_SINCE_RULES;
        return Ok(is_reportable && is_scheduled(&history.await?));
    }
    let is_cancelled = matches!(&event.event, Event::ExecutionFailed(it) if it.error_code == FailureCode::Cancelled);
    let execution = (history.await?.iter()).fold(Execution::NeverReceived, Execution::evolve);
    let Some(record) = execution.valid_state().map(record) else {
        return Ok(!is_cancelled);
    };
    Ok(record.may_have_been_done.is_some() || !(is_cancelled || was_declined(&record)))
}

fn is_scheduled(history: &[RecordedEvent]) -> bool {
    let first = history.first().map(|it| &it.event);
    matches!(first, Some(Event::IntentReceived(intent)) if intent.schedule.is_some())
}

fn delivery_outcome<T>(sent: &Result<T, SendError>) -> NoticeOutcome {
    if sent.is_ok() {
        NoticeOutcome::Sent
    } else {
        NoticeOutcome::Failed
    }
}

/// Queues an immediate notification for each subscribed destination.
async fn queue_notifications(
    host: &Host,
    event: &RecordedEvent,
    trigger: Trigger,
    notices: &Notices,
) -> Result<(), ProcessingError> {
    for destination in notices.subscribers(trigger, event.time()) {
        arm_first(host, event, trigger, destination, Duration::ZERO).await?;
    }
    Ok(())
}

async fn arm_first(
    host: &Host,
    event: &RecordedEvent,
    trigger: Trigger,
    destination: &DestinationName,
    wait: Duration,
) -> Result<(), ProcessingError> {
    let message = QueuedMessage {
        trigger,
        destination: destination.clone(),
        version: event.version(),
        attempts: 0,
        pending: None,
        posted: None,
    };
    arm(host, &event.subject.aggregate, &message, wait).await
}

/// Schedules a message for delivery after `wait`.
pub async fn arm(
    host: &Host,
    aggregate: &AggregateId,
    message: &QueuedMessage,
    wait: Duration,
) -> Result<(), ProcessingError> {
    let after_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
    let timer = Timer {
        service: Service::Notifier,
        aggregate: aggregate.clone(),
        key: message.key(),
        version: message.version,
        due: host.now().plus_ms(after_ms),
        after_ms,
        wake: None,
        keep_existing: false,
    };
    host.journal.arm(&timer).await?;
    Ok(())
}

/// Loads all events of an aggregate from the leader, so that notifications reflect the current state.
pub async fn history(
    host: &Host,
    aggregate: &AggregateId,
) -> Result<Vec<RecordedEvent>, ProcessingError> {
    let events = host
        .journal
        .load(aggregate, ReadConsistency::Confirmed)
        .await?;
    events
        .into_iter()
        .map(|(_, recorded)| {
            check_rules_version(&recorded)?;
            Ok(recorded)
        })
        .collect()
}

/// Returns the event with the given version.
pub fn event_at_version(
    history: &[RecordedEvent],
    version: u64,
) -> Result<&RecordedEvent, ProcessingError> {
    let mut events = history.iter();
    let event = events.find(|event| event.version() == version);
    event.ok_or_else(|| {
        ProcessingError::Transient(format!("version {version} is not available yet"))
    })
}
