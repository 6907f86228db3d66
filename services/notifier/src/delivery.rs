//! Delivery of due messages. A failed message is retried with increasing backoff, independently of other messages.

use std::{collections::BTreeSet, time::Duration};

use contracts::{
    event::Event,
    notice::{Destination, DestinationState},
    operations::similar::COMPARISON_WAIT_MS,
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::notices::Notices;
use host::{failpoint, process::Host, processing_error::ProcessingError};
use telemetry::metrics::notices::NoticeOutcome;
use tokio::time::Instant;

use crate::{
    available::Available,
    destinations::ValidatedDestination,
    health::{DeliverySlot, FAILURE_THRESHOLD, Lane, backoff_delay},
    notice::{self, Notice},
    outbox::{Outbox, arm, event_at_version, history},
    queued_message::QueuedMessage,
    report,
    send::{SendError, send},
    slack_updates,
    sources::Sources,
};

/// The time after which an undelivered message is dropped.
const RETRY_PERIOD_MS: u64 = 24 * 60 * 60 * 1000;

/// How long a Slack message is postponed if its request has not been compared with others yet.
const COMPARISON_DELAY: Duration = Duration::from_millis(250);

impl Outbox {
    /// Sends a message or schedules a retry.
    pub(super) async fn deliver(
        &self,
        host: &Host,
        aggregate: &AggregateId,
        message: &QueuedMessage,
        received: Instant,
    ) -> Result<(), ProcessingError> {
        let name = &message.destination;
        let workspace = aggregate.workspace();
        let catalogue = host.catalogue.catalogue_since(received).await?;
        let notices = catalogue.notices(workspace);
        let destinations = self.destinations.available(workspace, &catalogue).await;
        let Some(known) = destinations.get(name) else {
            return retain(host, aggregate, message, notices, &destinations).await;
        };
        let count = |outcome| host.metrics.notices.record(name.as_str(), outcome);
        let lane = lane(message);
        let slot = match self.health.acquire(name, lane) {
            Ok(slot) => slot,
            Err(wait) => return arm(host, aggregate, message, wait).await,
        };
        let history = match history(host, aggregate).await {
            Err(ProcessingError::Erased(_)) if message.posted.is_some() => {
                return slack_updates::clear(host, known, aggregate, message).await;
            }
            loaded => loaded?,
        };
        let event = event_at_version(&history, message.version)?;
        let now = host.now();

        let (secrets, task) = crate::secrets::load(host, &history, &catalogue).await?;

        let sources = Sources {
            trigger: message.trigger,
            event,
            history: &history,
            secrets: &secrets,
            task: &task,
            catalogue: &catalogue,
            destination: known,
            is_update: message.posted.is_some(),
            now,
        };
        let notice = notice::compose(&sources, self.console.as_ref()).map(|notice| Notice {
            teams: deciding_teams(event),
            ..notice
        });
        let notice = match notice {
            Some(notice) if is_wanted(notices, message, known, &notice) => notice,
            Some(_) | None => {
                count(NoticeOutcome::Outdated);
                return Ok(());
            }
        };
        if lane == Lane::New
            && notice.card.as_ref().is_some_and(|it| !it.is_compared)
            && now.since_ms(event.time()) < COMPARISON_WAIT_MS
        {
            return arm(host, aggregate, message, COMPARISON_DELAY).await;
        }
        let notice = Notice {
            id: notice::id(event, message.trigger, name.as_str()),
            ..notice
        };
        let previous = notices.and_then(|notices| notices.destinations.get(name));
        // The status reports whether new messages arrive. An update may concern a channel that is no longer used.
        let sets_status = lane == Lane::New;
        let status = |error: Option<&SendError>| destinations.status(name, error, now);
        let sent = send(known, &notice, Some(message), now).await;
        if let Ok(Some(posted)) = &sent
            && notice.card.is_some()
        {
            slack_updates::follow(host, &sources, message, posted).await?;
        }
        let Err(error) = sent else {
            failpoint::reach("notifier.sent");
            slot.record_success();
            count(NoticeOutcome::Sent);
            if sets_status
                && previous.is_some_and(|previous| previous.state != DestinationState::Ready)
            {
                store_status(host, event, status(None)).await;
            }
            return Ok(());
        };
        let (is_failing, retry) = record_failure(&slot, &error, message);
        let delay = error.retry_after().unwrap_or_default();
        slot.pause(delay);
        drop(slot);
        count(NoticeOutcome::Failed);
        let reason = error.for_log();
        tracing::warn!(destination = %name, id = %notice.id, reason, "notification delivery failed");
        let failing = status(Some(&error));
        let is_known = |it: &Destination| it.state == failing.state && it.error == failing.error;
        if sets_status && is_failing && !previous.is_some_and(is_known) {
            store_status(host, event, failing).await;
        }
        match retry {
            Some(message) => {
                schedule_retry(host, event, &message, &notice.title, delay, name.as_str()).await
            }
            None => Ok(()),
        }
    }
}

/// Retains a message whose destination is not available, because the operator may add it or update the project.
async fn retain(
    host: &Host,
    aggregate: &AggregateId,
    message: &QueuedMessage,
    notices: Option<&Notices>,
    destinations: &Available,
) -> Result<(), ProcessingError> {
    let name = &message.destination;
    let label = destinations.label(name);
    if !is_subscribed(notices, message) {
        host.metrics.notices.record(label, NoticeOutcome::Outdated);
        return Ok(());
    }
    let history = history(host, aggregate).await?;
    let event = event_at_version(&history, message.version)?;
    let known = notices.and_then(|notices| notices.destinations.get(name));
    if known.is_none_or(|known| known.state != DestinationState::Unknown) {
        store_status(host, event, destinations.status(name, None, host.now())).await;
    }
    host.metrics.notices.record(label, NoticeOutcome::Failed);
    let title = message.trigger.as_str();
    schedule_retry(host, event, message, title, Duration::ZERO, label).await
}

/// Schedules a retry, unless the retry period has elapsed. `label` is the destination's name in metrics.
async fn schedule_retry(
    host: &Host,
    event: &RecordedEvent,
    message: &QueuedMessage,
    title: &str,
    delay_min: Duration,
    label: &str,
) -> Result<(), ProcessingError> {
    let name = &message.destination;
    let now = host.now();
    // Keep retrying while the approval is open, because a reminder or an escalation may be due days after its
    // event.
    let grace_ms = if message.posted.is_some() {
        RETRY_PERIOD_MS
    } else {
        0
    };
    let is_approval_open = matches!(&event.event, Event::StepBlocked(blocked) if now < blocked.expires_at.plus_ms(grace_ms));
    if now.since_ms(event.time()) > RETRY_PERIOD_MS && !is_approval_open {
        tracing::error!(destination = %name, title, "dropping a notification: the retry period has elapsed");
        host.metrics.notices.record(label, NoticeOutcome::Dropped);
        return Ok(());
    }
    let retry = QueuedMessage {
        attempts: message.attempts + 1,
        ..message.clone()
    };
    arm(
        host,
        &event.subject.aggregate,
        &retry,
        backoff_delay(retry.attempts).max(delay_min),
    )
    .await
}

fn lane(message: &QueuedMessage) -> Lane {
    match message.posted {
        Some(_) => Lane::Update,
        None => Lane::New,
    }
}

/// Returns whether to report the destination as failing, and the message to retry. Only a failure of the destination
/// itself delays other messages.
fn record_failure(
    slot: &DeliverySlot<'_>,
    error: &SendError,
    message: &QueuedMessage,
) -> (bool, Option<QueuedMessage>) {
    if let SendError::Recipients { pending, .. } = *error {
        slot.record_success();
        let retry = QueuedMessage {
            pending,
            ..message.clone()
        };
        return (true, pending.is_some().then_some(retry));
    }
    let is_failing = if error.is_specific_to_message() {
        message.attempts + 1 >= FAILURE_THRESHOLD
    } else {
        slot.record_failure()
    };
    (is_failing, Some(message.clone()))
}

/// A posted message must lose its buttons even if its rule has been removed.
fn is_wanted(
    notices: Option<&Notices>,
    message: &QueuedMessage,
    destination: &ValidatedDestination,
    notice: &Notice,
) -> bool {
    if let ValidatedDestination::SlackApp(app) = destination {
        return message.posted.is_some()
            || (is_subscribed(notices, message) && app.channel_for(notice).is_some());
    }
    message.posted.is_none() && is_subscribed(notices, message)
}

fn deciding_teams(event: &RecordedEvent) -> Option<BTreeSet<String>> {
    let Event::StepBlocked(blocked) = &event.event else {
        return None;
    };
    let lists = blocked.approval.lists.iter();
    Some(lists.flat_map(|it| it.teams.clone()).collect())
}

/// Returns false if the rules have changed and the destination is no longer subscribed.
fn is_subscribed(notices: Option<&Notices>, message: &QueuedMessage) -> bool {
    notices.is_some_and(|notices| notices.is_subscribed(message.trigger, &message.destination))
}

/// Stores the status of a destination. A failure is only logged, because it must not cause this message to be sent
/// again. The next message updates the status.
async fn store_status(host: &Host, event: &RecordedEvent, status: Destination) {
    let workspace = event.subject.aggregate.workspace();
    let stored = report::store(host, workspace, None, Some(event.id()), &[status]).await;
    if let Err(trouble) = stored {
        tracing::warn!(reason = %trouble, "failed to store the destination status");
    }
}
