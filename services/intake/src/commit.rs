//! Loads an aggregate, makes a decision and appends the resulting events. Retries after a conflict.
//!
//! The first decision uses the nearest replica, which is safe because appends have an optimistic concurrency check.
//! Rejections and duplicate requests append nothing, so they are decided against the leader's state: see
//! [`host::tracked`].
//!
//! A panic in a fold or a decision raises an incident for the aggregate, and fails only the requests for it.
//!
//! An execution's driver may write continuously. A request that loses a race against the driver asks it to pause (a
//! `TurnRequest`), so that a cancellation is decided within a few rounds, however fast the steps are.

use std::time::Duration;

use contracts::{
    event::Event,
    ids::EventId,
    problem::{Code, Problem},
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use host::{
    aggregate::Aggregate,
    failpoint,
    health::UnreadyReason,
    incident,
    processing_error::report_newer,
    turn::TurnRequest,
    write::{self, WriteError, Writer},
};
use journal::{
    Journal,
    append::AppendError,
    history::{LoadError, ReadConsistency},
};
use telemetry::{logging, metrics::decisions::Outcome, trace::event_span::Parent};

use crate::{call::Call, error_response, history::History, queue::QueueSlot, state::Intake};

/// The maximum number of decision rounds when other processes keep writing first. An execution's driver pauses on
/// request and writes at most once between two pauses, so reaching this limit indicates a failure, not ordinary
/// contention.
const ROUNDS_MAX: usize = 50;

/// The length from which an execution's history is kept between requests. Each item of a batch can report its result in
/// a separate request.
const LONG_HISTORY_EVENTS: usize = 512;

/// The same for a skill or a policy, whose events are large. Each edit of a project adds some.
const EDITED_HISTORY_EVENTS: usize = 16;

/// The name of the readiness check that fails when the broker is reachable but not responding.
const LOG: &str = "log";

const NO_RESPONSE: UnreadyReason = UnreadyReason::new(
    "no usable response from the broker: see the process log; if the broker's disk was full, free up space \
     and restart it",
);

/// The result of a decision.
pub(crate) struct Committed<A> {
    pub history: History<A>,
    /// False if the request duplicates one that was already applied.
    pub appended: bool,
}

/// The events that a request produces.
pub(crate) type Decision = Result<Vec<Event>, Problem>;

/// The trace context of a request, and how its events attach to that trace. Without `cause`, the events have no
/// cause in the log, because a request is not an event.
#[derive(Clone, Copy)]
struct Lineage<'a> {
    traceparent: Option<&'a str>,
    tracestate: Option<&'a str>,
    parent: Parent,
    cause: Option<EventId>,
}

/// Returns how long a history is kept for later requests, if it is costly to load.
fn retention(aggregate: &AggregateId, events: usize) -> Option<Duration> {
    if matches!(
        aggregate.kind(),
        AggregateKind::Skill | AggregateKind::Policy
    ) {
        return (events >= EDITED_HISTORY_EVENTS).then_some(Duration::from_hours(1));
    }
    let is_long = aggregate.execution_id().is_some() && events >= LONG_HISTORY_EVENTS;
    is_long.then_some(Duration::from_secs(30))
}

impl Call<'_> {
    /// Makes a decision against the stored events and appends the resulting events.
    pub async fn commit<A, D>(
        &self,
        aggregate: &AggregateId,
        decide: D,
    ) -> Result<Committed<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        self.commit_with_id(None, aggregate, decide).await
    }

    /// Like [`Self::commit`], for a request that has its own ID. Its events record that ID as their cause.
    pub async fn commit_with_id<A, D>(
        &self,
        request: Option<EventId>,
        aggregate: &AggregateId,
        decide: D,
    ) -> Result<Committed<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let mut slot = self.intake.queue.enter(aggregate).await;
        let guess: History<A> = match slot.take() {
            Some(handed_off) => handed_off,
            None => {
                self.intake
                    .load(aggregate, ReadConsistency::Nearest)
                    .await?
            }
        };
        if self.traceparent().is_none() {
            logging::record_trace(guess.state().traceparent());
        }
        let trace = self.traceparent();
        self.decide(slot, guess, aggregate, (trace, request), decide)
            .await
    }

    /// Like [`Self::commit`], but starts from `guess`, an unconfirmed history, instead of loading one. `by`
    /// contains the caller's `traceparent` and a cause. The cause distinguishes these events from those of another
    /// process that makes the same decision at the same time.
    pub async fn commit_from_guess<A, D>(
        &self,
        guess: History<A>,
        aggregate: &AggregateId,
        by: (Option<&str>, Option<EventId>),
        decide: D,
    ) -> Result<Committed<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let mut slot = self.intake.queue.enter(aggregate).await;
        let guess = slot.take().unwrap_or(guess);
        self.decide(slot, guess, aggregate, by, decide).await
    }

    async fn decide<A, D>(
        &self,
        slot: QueueSlot<'_>,
        guess: History<A>,
        aggregate: &AggregateId,
        (traceparent, cause): (Option<&str>, Option<EventId>),
        decide: D,
    ) -> Result<Committed<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let parent = if self.traceparent().is_some() || self.has_own_span {
            Parent::Trace
        } else {
            Parent::Root
        };
        let lineage = Lineage {
            traceparent,
            tracestate: self.tracestate.as_deref(),
            parent,
            cause,
        };
        let deciding = self.intake.decide(slot, guess, aggregate, lineage, decide);
        let result = deciding.await;
        let outcome = match &result {
            Ok(committed) if committed.appended => Outcome::Appended,
            Ok(_) => Outcome::Nothing,
            // An error prevented the decision, so it is not counted.
            Err(problem) if problem.status >= 500 => return result,
            Err(_) => Outcome::Rejected,
        };
        let decisions = &self.intake.host.metrics.decisions;
        decisions.record(self.operation.entry().key, outcome);
        result
    }
}

impl Intake {
    /// Like [`Call::commit`], for events that no request caused.
    pub async fn commit<A, D>(
        &self,
        aggregate: &AggregateId,
        decide: D,
    ) -> Result<Committed<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let slot = self.queue.enter(aggregate).await;
        let guess = self.load(aggregate, ReadConsistency::Nearest).await?;
        let lineage = Lineage {
            traceparent: None,
            tracestate: None,
            parent: Parent::Root,
            cause: None,
        };
        self.decide(slot, guess, aggregate, lineage, decide).await
    }

    /// Loads the events of an aggregate. Fails if this binary does not support all of them.
    pub async fn load<A: Aggregate>(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<History<A>, Problem> {
        let loading = History::load(&self.host, aggregate, read);
        let Ok(loaded) = incident::guard(&self.host, aggregate, loading).await else {
            return Err(error_response::violation_error());
        };
        loaded.map_err(|error| self.handle_load_error(&error))
    }

    /// Like [`Self::load`] with `ReadConsistency::Confirmed`, but optimized for an aggregate that is almost always
    /// new. Reads no events if the aggregate does not exist.
    pub async fn load_if_exists<A: Aggregate>(
        &self,
        aggregate: &AggregateId,
    ) -> Result<History<A>, Problem> {
        if !self.exists(aggregate).await? {
            return Ok(History::empty(&self.host));
        }
        let history = self.load(aggregate, ReadConsistency::Confirmed).await?;
        if history.events.is_empty() {
            // The aggregate exists, but its events cannot be read. The log's concurrency check would miss them
            // too, so fail rather than create the aggregate twice.
            return Err(error_response::unreadable_error(aggregate));
        }
        Ok(history)
    }

    /// Returns whether the aggregate has any event, as confirmed by the leaders.
    pub async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Problem> {
        let exists = self.journal().exists(aggregate).await;
        exists.map_err(|error| self.handle_load_error(&error.into()))
    }

    /// Updates a history to the leader's latest event.
    async fn catch_up<A: Aggregate>(
        &self,
        history: &mut History<A>,
        aggregate: &AggregateId,
    ) -> Result<(), Problem> {
        let caught_up = history.catch_up(&self.host, aggregate).await;
        caught_up.map_err(|error| self.handle_load_error(&error))
    }

    fn handle_load_error(&self, error: &LoadError) -> Problem {
        if let LoadError::Newer { subject } = error {
            report_newer(&self.host, subject);
        } else if let LoadError::Unavailable(_) = error {
            self.host.health.unready_temporarily(LOG, NO_RESPONSE);
        }
        error_response::load_error(error)
    }

    /// Makes a decision against `guess`, a possibly stale history, and appends the resulting events.
    async fn decide<A, D>(
        &self,
        mut slot: QueueSlot<'_>,
        mut guess: History<A>,
        aggregate: &AggregateId,
        lineage: Lineage<'_>,
        decide: D,
    ) -> Result<Committed<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let confirmed = slot.has_waited;
        let mut turn = TurnRequest::new(&self.host, aggregate);
        let deciding = async {
            if confirmed {
                self.catch_up(&mut guess, aggregate).await?;
            }
            self.decide_in_turn(guess, confirmed, &mut turn, lineage, decide)
                .await
        };
        // A panic drops the history, so the next request in the queue loads its own.
        let result = incident::guard(&self.host, aggregate, deciding).await;
        let result = result.unwrap_or_else(|_| Err(error_response::violation_error()));
        turn.finish().await;
        if let Ok(committed) = &result {
            slot.hand_off(
                &committed.history,
                retention(aggregate, committed.history.events.len()),
            );
        }
        result
    }

    async fn decide_in_turn<A, D>(
        &self,
        guess: History<A>,
        mut confirmed: bool,
        turn: &mut TurnRequest<'_>,
        lineage: Lineage<'_>,
        decide: D,
    ) -> Result<Committed<A>, Problem>
    where
        A: Aggregate,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let aggregate = turn.aggregate();
        let mut history = guess;
        for _ in 0..ROUNDS_MAX {
            let now = history.tracked().decision_timestamp(self.host.now(), None);
            failpoint::violate(self.host.service, aggregate);
            match decide(&history, now) {
                Ok(events) if !events.is_empty() => {
                    if self
                        .store(&mut history, aggregate, lineage, events, now)
                        .await?
                    {
                        return Ok(Committed {
                            history,
                            appended: true,
                        });
                    }
                    turn.request().await;
                }
                Ok(_) if confirmed => {
                    return Ok(Committed {
                        history,
                        appended: false,
                    });
                }
                Err(problem) if confirmed => return Err(problem),
                Ok(_) | Err(_) => {}
            }
            self.catch_up(&mut history, aggregate).await?;
            confirmed = true;
        }
        tracing::warn!(%aggregate, rounds = ROUNDS_MAX, "giving up after repeated write conflicts");
        Err(Problem::new(
            Code::LogUnavailable,
            format!(
                "too many concurrent writes (the limit is {ROUNDS_MAX} conflicts): retry the same request later"
            ),
        ))
    }

    /// Returns true if all `events` were stored, and false if one of them conflicted with another writer's event.
    async fn store<A: Aggregate>(
        &self,
        history: &mut History<A>,
        aggregate: &AggregateId,
        lineage: Lineage<'_>,
        events: Vec<Event>,
        now: Timestamp,
    ) -> Result<bool, Problem> {
        let trace = (lineage.traceparent, lineage.tracestate);
        let writer = Writer {
            host: &self.host,
            aggregate,
            cause: &write::cause(history.state(), lineage.cause, trace),
            parent: lineage.parent,
            now,
        };
        for event in events {
            match history.append(&writer, event).await {
                Ok(()) => {
                    if aggregate.execution_id().is_some() {
                        failpoint::reach("intake.appended");
                    }
                    self.host.health.ready(LOG);
                }
                Err(WriteError::Conflict { .. }) => return Ok(false),
                Err(error) => {
                    if let WriteError::Append(AppendError::Unavailable { .. }) = &error {
                        self.host.health.unready_temporarily(LOG, NO_RESPONSE);
                    }
                    return Err(error_response::write_error(&error));
                }
            }
        }
        Ok(true)
    }

    pub fn journal(&self) -> &dyn Journal {
        self.host.journal.as_ref()
    }
}
