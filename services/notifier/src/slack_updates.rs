//! Keeps the Slack message of an approval request current until the request ends.
//!
//! A posted message has one timer, whose key contains the message's ID. The timer is due when the request expires. An event
//! that may change the request makes it due at once. No other state is stored.

use std::time::Duration;

use contracts::{event::Service, record::RecordedEvent, subject::AggregateKind, time::Timestamp};
use host::{process::Host, processing_error::ProcessingError};

use crate::{
    outbox::{arm, history},
    queued_message::QueuedMessage,
};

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

/// Schedules the next update of a message that reflects the events up to `last`.
pub async fn follow(
    host: &Host,
    last: &RecordedEvent,
    message: &QueuedMessage,
    expires_at: Timestamp,
) -> Result<(), ProcessingError> {
    let execution = &last.subject.aggregate;
    let remaining = Duration::from_millis(expires_at.since_ms(host.now()));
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
