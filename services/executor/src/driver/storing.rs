//! Reads and appends the events of the execution being driven.

use contracts::{
    event::Event,
    ids::EventId,
    record::{Cause, RecordedEvent},
    time::Timestamp,
};
use domain::{execution::Execution, repeats};
use host::{
    catalogue::ConfirmedCatalogue,
    failpoint,
    processing_error::ProcessingError,
    write::{self, WriteError, Writer},
};
use journal::{append::BATCH_EVENTS_MAX, history::ReadConsistency};
use telemetry::trace::event_span::Parent;

use super::{Driver, FACTS_AGE_MAX, decision_context::DecisionContext};
use crate::held::CausingWake;

/// The largest event size for which `speculative_state` is kept, since it duplicates the event's values in memory.
/// After a larger event, the next batch clones the stored state instead, which shares the values.
const DUPLICATED_BYTES_MAX: usize = 4096;

impl Driver<'_> {
    /// Refreshes the state if it may be older than the held deliveries or the stream leader's state.
    pub(super) async fn refresh(&mut self) -> Result<(), ProcessingError> {
        let version = self.held.version();
        let refreshing = self.execution.refresh(self.host, &self.aggregate, version);
        Ok(refreshing.await?)
    }

    /// Loads the state from the leader.
    pub(super) async fn reload(&mut self) -> Result<(), ProcessingError> {
        let loading = self
            .execution
            .load(self.host, &self.aggregate, ReadConsistency::Confirmed);
        loading.await?;
        Ok(())
    }

    /// Returns the timestamp for a decision.
    pub(super) fn decision_timestamp(&self) -> Timestamp {
        self.execution.decision_timestamp(self.host.now(), self.due)
    }

    /// Stores one event and returns its ID. Returns `None` if another process wrote first, in which case the caller
    /// must refresh the state and decide again.
    pub(super) async fn append(
        &mut self,
        event: Event,
        wake: Option<EventId>,
        parent: Parent,
        now: Timestamp,
    ) -> Result<Option<EventId>, ProcessingError> {
        self.guard_before(&event).await?;
        let writer = Writer {
            host: self.host,
            aggregate: &self.aggregate,
            cause: &self.cause(wake),
            parent,
            now,
        };
        match self.execution.append(&writer, event).await {
            Ok((_, recorded)) => Ok(Some(recorded.id())),
            Err(WriteError::Conflict { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Stores an event in one batch with the events that follow from it.
    ///
    /// Each event is decided on the state that the previous one produces. The batch ends no later than the first
    /// step start, whose effect must be sent next. Returns the events that are known to be stored. This may be only
    /// a prefix of the batch, for example if the catalog's confirmation has become stale. The remaining events must
    /// be decided again.
    pub(super) async fn store_batch(
        &mut self,
        event: (Event, Parent),
        causing_wake: CausingWake,
        facts: &ConfirmedCatalogue,
        now: Timestamp,
    ) -> Result<Vec<RecordedEvent>, ProcessingError> {
        self.guard_before(&event.0).await?;
        let writer = Writer {
            host: self.host,
            aggregate: &self.aggregate,
            cause: &self.cause(Some(causing_wake.wake)),
            parent: Parent::Cause,
            now,
        };
        // Reuse the speculative state if its head matches. Equal heads have equal hashes, so both states were
        // built from the same events.
        let current = &self.execution.state;
        let cached = self
            .speculative_state
            .take()
            .filter(|it| it.head() == current.head());
        let mut state = cached.unwrap_or_else(|| current.clone());
        let mut sealed = Vec::new();
        let context = self.decision_context();
        let (mut next, mut parent) = event;
        loop {
            let is_start = matches!(next, Event::StepStarted(_));
            let event = writer.seal(&state, next, parent)?;
            state = state.evolve(&event.recorded);
            sealed.push(event);
            if is_start {
                failpoint::reach("before-started-stored");
                break;
            }
            // Take only the first decided event. The next iteration decides the others again.
            let due = context.decide(&state, &facts.catalogue, now);
            let Some(first) = due.into_iter().next() else {
                break;
            };
            // An event that needs a slot, a lookup or a guard is stored separately, afterwards.
            if sealed.len() >= BATCH_EVENTS_MAX
                || super::capacity::needed_slot(&state, &first, &facts.catalogue).is_some()
                || self.lookups.needs(&state, &first, &facts.catalogue)
                || state
                    .valid_state()
                    .is_some_and(|it| !repeats::steps_before(it, &first).is_empty())
            {
                break;
            }
            next = first;
            parent = causing_wake.parent;
        }

        let is_small = sealed.iter().all(|it| it.bytes() <= DUPLICATED_BYTES_MAX);
        self.speculative_state = is_small.then_some(state);
        let until = facts.started + FACTS_AGE_MAX;
        match self.execution.append_all(&writer, sealed, until).await {
            Ok(stored) => Ok(stored),
            Err(WriteError::Conflict { .. }) => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn decision_context(&self) -> DecisionContext<'_> {
        DecisionContext {
            owner: self.host.incarnation,
            held: &self.held,
            timers: &self.timers,
            calls: &self.calls,
            full_limits: &self.capacity.full,
            lookups: &self.lookups,
            token_secret: &self.token_secret,
        }
    }

    fn cause(&self, wake: Option<EventId>) -> Cause {
        write::cause::<Execution>(&self.execution.state, wake, (None, None))
    }
}
