//! Appends the events of one decision.

use contracts::{
    envelope::Envelope,
    event::{CodecError, Event},
    ids::EventId,
    position::Position,
    record::{Cause, Head, RecordedEvent, seal},
    subject::AggregateId,
    time::Timestamp,
};
use journal::append::{AppendAllError, AppendError};
use telemetry::trace::{
    self,
    event_span::{self, Parent},
};
use tokio::time::Instant;

use crate::{aggregate::Aggregate, failpoint, freshness::AsOf, observe, process::Host};

#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// Another process wrote first, or the folded state is so stale that a conflict could go undetected. The caller
    /// must reload the state and decide again.
    #[error("another event is already stored as version {version}")]
    Conflict { version: u64 },
    #[error(transparent)]
    Encode(#[from] CodecError),
    #[error("failed to append the event")]
    Append(#[source] AppendError),
}

/// Builds the [`Cause`] for the events appended after `state`. Uses the aggregate's own trace if it has one,
/// otherwise the request's `traceparent` and `tracestate`.
pub fn cause<A: Aggregate>(
    state: &A,
    id: Option<EventId>,
    (traceparent, tracestate): (Option<&str>, Option<&str>),
) -> Cause {
    let (traceparent, tracestate) = match state.traceparent() {
        Some(own) => (Some(own), state.tracestate()),
        None => (traceparent, tracestate),
    };
    Cause {
        id,
        traceparent: traceparent.map(str::to_owned),
        tracestate: tracestate.map(str::to_owned),
    }
}

/// Appends events to one aggregate and records which process and cause produced them.
pub struct Writer<'a> {
    pub host: &'a Host,
    pub aggregate: &'a AggregateId,
    pub cause: &'a Cause,
    /// The parent of the events' spans.
    pub parent: Parent,
    /// The time of the decision. The clock is read once per decision.
    pub now: Timestamp,
}

/// An event that is chained to its predecessor and ready to be stored.
pub struct SealedEvent {
    envelope: Envelope,
    pub recorded: RecordedEvent,
    previous_head: Option<Head>,
    parent: Parent,
}

impl SealedEvent {
    /// Returns the size of the payload.
    pub fn bytes(&self) -> usize {
        self.envelope.payload.len()
    }
}

/// The events of a decision that were stored, and the error that prevented storing the rest.
pub struct WriteOutcome {
    pub stored: Vec<RecordedEvent>,
    pub failed: Option<WriteError>,
}

impl Writer<'_> {
    /// Stores `event` as the next version after `state`.
    pub(crate) async fn append<A: Aggregate>(
        &self,
        state: &A,
        event: Event,
        as_of: AsOf,
    ) -> Result<(Position, RecordedEvent), WriteError> {
        let SealedEvent {
            envelope,
            recorded,
            previous_head: after,
            parent,
        } = self.seal(state, event, self.parent)?;
        let version = recorded.version();
        let started = self.start_append(version, as_of)?;
        let appended = self.host.journal.append(&envelope).await;
        let position = appended.map_err(|error| self.record_failure(error, version, started))?;
        self.report_stored(&recorded, after.as_ref(), parent, started);
        Ok((position, recorded))
    }

    pub fn seal<A: Aggregate>(
        &self,
        state: &A,
        event: Event,
        parent: Parent,
    ) -> Result<SealedEvent, WriteError> {
        let aggregate = self.aggregate;
        let after = state.head();
        let service = self.host.service;
        let (envelope, recorded) = seal(aggregate, after, event, service, self.cause, self.now)?;
        Ok(SealedEvent {
            envelope,
            recorded,
            previous_head: after.copied(),
            parent,
        })
    }

    /// Stores the events of one decision, each chained to its predecessor. No append starts after `until`, except
    /// for the first event.
    pub(crate) async fn append_all(
        &self,
        events: Vec<SealedEvent>,
        as_of: AsOf,
        until: Option<Instant>,
    ) -> WriteOutcome {
        let (envelopes, events): (Vec<_>, Vec<_>) = events
            .into_iter()
            .map(|it| (it.envelope, (it.recorded, it.previous_head, it.parent)))
            .unzip();
        let version_of = |index: usize| events.get(index).map_or(0, |(it, ..)| it.version());
        let started = match self.start_append(version_of(0), as_of) {
            Ok(started) => started,
            Err(error) => {
                return WriteOutcome {
                    stored: Vec::new(),
                    failed: Some(error),
                };
            }
        };
        let (count, failed) = match self.host.journal.append_all(&envelopes, until).await {
            Ok(count) => (count, None),
            Err(AppendAllError { stored, source }) => {
                let failed = self.record_failure(source, version_of(stored), started);
                (stored, Some(failed))
            }
        };
        let stored = events.into_iter().take(count);
        let stored = stored.map(|(recorded, after, parent)| {
            self.report_stored(&recorded, after.as_ref(), parent, started);
            recorded
        });
        WriteOutcome {
            stored: stored.collect(),
            failed,
        }
    }

    fn start_append(&self, version: u64, as_of: AsOf) -> Result<Instant, WriteError> {
        failpoint::reach("before-append");
        // INVARIANT: never append a version that may have been purged, because its optimistic concurrency check
        // would pass again.
        if self.host.is_fresh(as_of) {
            Ok(Instant::now())
        } else {
            Err(WriteError::Conflict { version })
        }
    }

    fn record_failure(&self, error: AppendError, version: u64, started: Instant) -> WriteError {
        self.host
            .metrics
            .log
            .record_failure(observe::failure_outcome(&error), started.elapsed());
        match error {
            AppendError::Conflict { .. } => WriteError::Conflict { version },
            AppendError::NotClaimChecked { .. }
            | AppendError::DigestMismatch { .. }
            | AppendError::Payload { .. }
            | AppendError::Rejected { .. }
            | AppendError::Unavailable { .. } => WriteError::Append(error),
        }
    }

    /// Reports a stored event to metrics, traces and the log output.
    fn report_stored(
        &self,
        recorded: &RecordedEvent,
        after: Option<&Head>,
        parent: Parent,
        started: Instant,
    ) {
        self.host
            .metrics
            .record_stored(&recorded.event, started.elapsed());
        if let Some(tracer) = &self.host.tracer
            && let Some(span) = event_span::span(recorded, after, self.cause, parent)
        {
            tracer.record(span);
        }
        tracing::debug!(
            aggregate = %self.aggregate,
            version = recorded.version(),
            event = %recorded.event.name(),
            trace = self.cause.traceparent.as_deref().and_then(trace::trace_id),
            "decided"
        );
    }
}
