//! Keeps the Slack message of an approval request current until the request ends.
//!
//! A posted message has one timer, whose key contains the message's ID. The timer is due when the request expires. An event
//! that may change the request makes it due at once. No other state is stored.

use std::time::Duration;

use contracts::{
    event::{Event, Service},
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
};
use host::{process::Host, processing_error::ProcessingError};
use slack::api::PostedMessage;

use crate::{
    destinations::ValidatedDestination,
    health::backoff_delay,
    notice::Notice,
    outbox::{arm, history},
    queued_message::QueuedMessage,
    send::send,
    sources::Sources,
};

/// About two days of retries.
const CLEAR_ATTEMPTS_MAX: u32 = 200;

/// Updates the messages that were posted about earlier events of the same execution.
pub async fn request(host: &Host, event: &RecordedEvent) -> Result<(), ProcessingError> {
    let execution = &event.subject.aggregate;
    if execution.kind() != AggregateKind::Execution {
        return Ok(());
    }
    for key in host
        .journal
        .armed_keys(Service::Notifier, execution)
        .await?
    {
        if let Some(message) = QueuedMessage::parse(&key)
            .filter(|it| it.posted.is_some() && it.version < event.version())
        {
            arm(host, execution, &message, Duration::ZERO).await?;
        }
    }
    Ok(())
}

/// Replaces the message of an execution that was erased before its last update.
pub async fn clear(
    host: &Host,
    destination: &ValidatedDestination,
    execution: &AggregateId,
    message: &QueuedMessage,
) -> Result<(), ProcessingError> {
    let ValidatedDestination::SlackApp(_) = destination else {
        return Ok(());
    };
    let notice = Notice::new(
        execution.workspace(),
        host.now(),
        "This request has been erased".to_owned(),
        "",
    );
    let Err(error) = send(destination, &notice, Some(message), host.now()).await else {
        return Ok(());
    };
    let retry = QueuedMessage {
        attempts: message.attempts + 1,
        ..message.clone()
    };
    let will_retry = retry.attempts < CLEAR_ATTEMPTS_MAX;
    tracing::error!(reason = error.for_log(), posted = ?message.posted, will_retry, "cannot remove erased inputs from Slack");
    if will_retry {
        arm(host, execution, &retry, backoff_delay(retry.attempts)).await?;
    }
    Ok(())
}

/// Schedules the next update of a message that was built from `sources`.
pub async fn follow(
    host: &Host,
    sources: &Sources<'_>,
    sent: &QueuedMessage,
    posted: &PostedMessage,
) -> Result<(), ProcessingError> {
    let Event::StepBlocked(blocked) = &sources.event.event else {
        return Ok(());
    };
    let Some(last) = sources.history.last() else {
        return Ok(());
    };
    let message = &QueuedMessage {
        posted: Some(posted.clone()),
        attempts: 0,
        ..sent.clone()
    };
    let execution = &last.subject.aggregate;
    let remaining = Duration::from_millis(blocked.expires_at.since_ms(host.now()));
    arm(host, execution, message, remaining + Duration::from_secs(1)).await?;
    // An event that arrived while the message was being sent found no timer.
    let events = history(host, execution).await?;
    let mut missed = events.iter().filter(|it| it.version() > last.version());
    let triggers = journal::delivery::triggering_events(Service::Notifier);
    if missed.any(|it| {
        triggers
            .iter()
            .any(|(_, names)| names.contains(&it.event.name()))
    }) {
        arm(host, execution, message, Duration::ZERO).await?;
    }
    Ok(())
}
