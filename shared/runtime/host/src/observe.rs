//! Describes the journal's messages and results to `telemetry`. Neither crate depends on the other, so that they
//! compile in parallel.

use journal::{
    Journal,
    append::AppendError,
    delivery::{Delivery, Message},
    jetstream::{CommitOutcome, Server},
    layout::{INBOX, TIMERS},
};
use telemetry::{
    logging::aggregate_span,
    metrics::{
        BrokerConnection, archiving::ServerUsage, consumption::Consumer, log::AppendOutcome,
        registry::Stream,
    },
};
use tracing::Span;

/// Returns the logging span for handling a message. Lines within it include the message's aggregate.
pub fn message_span(message: &Message) -> Span {
    match message {
        Message::Event { recorded, .. } => {
            let traceparent = recorded.attributes.traceparent.as_deref();
            aggregate_span(&recorded.subject.aggregate, traceparent)
        }
        Message::Timer(timer) => aggregate_span(&timer.aggregate, None),
        Message::Inbox { .. } | Message::Unreadable { .. } => Span::none(),
    }
}

pub fn record_delivery(metrics: &Consumer, delivery: &Delivery) {
    let stream = match &*delivery.message {
        Message::Event { position, .. } => Stream::Log(position.stream),
        Message::Timer(_) => Stream::Other(TIMERS),
        Message::Inbox { .. } => Stream::Other(INBOX),
        Message::Unreadable { position, .. } => {
            position.map_or(Stream::Other(TIMERS), |it| Stream::Log(it.stream))
        }
    };
    metrics.record_delivery(stream, delivery.delivery_count > 1, delivery.pending);
}

pub const fn failure_outcome(error: &AppendError) -> AppendOutcome {
    match error {
        AppendError::Conflict { .. } => AppendOutcome::Conflict,
        AppendError::Unavailable { .. } => AppendOutcome::Unknown,
        AppendError::NotClaimChecked { .. }
        | AppendError::DigestMismatch { .. }
        | AppendError::Payload { .. }
        | AppendError::Rejected { .. } => AppendOutcome::Rejected,
    }
}

pub const fn group_outcome(outcome: CommitOutcome) -> AppendOutcome {
    match outcome {
        CommitOutcome::Stored => AppendOutcome::Stored,
        CommitOutcome::Rejected => AppendOutcome::Rejected,
        CommitOutcome::Unknown => AppendOutcome::Unknown,
    }
}

pub fn connection(journal: &dyn Journal) -> BrokerConnection {
    BrokerConnection {
        is_connected: journal.is_connected(),
        reconnections: journal.epoch(),
    }
}

pub const fn server_usage(server: &Server) -> ServerUsage {
    ServerUsage {
        can_store: server.can_store,
        bytes: server.bytes,
        bytes_max: server.bytes_max,
    }
}
