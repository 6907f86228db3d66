//! Loads an aggregate, decides, and appends. After a conflict it decides again.
//!
//! The first decision is made on the nearest copy of the events, because an append is guarded. A
//! refusal and the answer to a repetition append nothing, so they are decided on what the leader has:
//! see [`host::tracked`].
//!
//! An execution that runs is written to all the time. A request that loses a race against its
//! driver asks for a turn, so that a cancel is decided within a few rounds, however quick the steps
//! are.

use contracts::{
    event::Event,
    ids::EventId,
    problem::{Code, Problem},
    subject::AggregateId,
    time::Timestamp,
};
use host::{
    aggregate::Aggregate,
    failpoint,
    health::Why,
    trouble::told_newer,
    turn::Asking,
    write::{self, WriteError, Writer},
};
use journal::{
    Journal,
    append::AppendError,
    history::{LoadError, Read},
};
use telemetry::{logging, metrics::decisions::Outcome, trace::told::Parent};

use crate::{Intake, call::Call, history::History, queue::Place, refusal};

/// The maximum number of times that a decision is made anew because another process wrote first.
/// The process that drives an execution writes at most once between two turns, so this many rounds
/// in a row are a fault and not bad luck.
const ROUNDS_MAX: usize = 50;

/// The readiness topic for a broker that can be reached and does not answer.
const LOG: &str = "log";
const NO_ANSWER: Why = Why::of("the broker gives no usable answer: see the log of the process");

/// The result of a decision.
pub(crate) struct Done<A> {
    pub history: History<A>,
    /// False if the same request was carried out before.
    pub appended: bool,
}

/// The events that a request leads to.
pub(crate) type Decision = Result<Vec<Event>, Problem>;

/// The trace of a request, and the place of its events in that trace. Without `cause`, nothing in the
/// log is the cause: a request is not an event.
#[derive(Clone, Copy)]
struct Lineage<'a> {
    traceparent: Option<&'a str>,
    tracestate: Option<&'a str>,
    parent: Parent,
    cause: Option<EventId>,
}

impl Call<'_> {
    /// Decides on the stored events, and appends what follows.
    pub async fn carry_out<A, D>(
        &self,
        aggregate: &AggregateId,
        decide: D,
    ) -> Result<Done<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        self.carry_out_as(None, aggregate, decide).await
    }

    /// Decides like [`Self::carry_out`], for a request that has an id of its own. Its events name it as
    /// their cause.
    pub async fn carry_out_as<A, D>(
        &self,
        request: Option<EventId>,
        aggregate: &AggregateId,
        decide: D,
    ) -> Result<Done<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let mut place = self.intake.queue.enter(aggregate).await;
        let guess: History<A> = match place.take() {
            Some(left) => left,
            None => self.intake.load(aggregate, Read::Nearest).await?,
        };
        if self.traceparent().is_none() {
            logging::belongs_to(guess.state().traceparent());
        }
        let trace = self.traceparent();
        self.decide(place, guess, aggregate, (trace, request), decide)
            .await
    }

    /// Decides like [`Self::carry_out`], but begins with a guess of the stored events. `by` holds
    /// the caller's `traceparent` and a cause. The cause tells these events from those of another
    /// process that makes the same decision in the same instant.
    pub async fn carry_out_on<A, D>(
        &self,
        guess: History<A>,
        aggregate: &AggregateId,
        by: (Option<&str>, Option<EventId>),
        decide: D,
    ) -> Result<Done<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let mut place = self.intake.queue.enter(aggregate).await;
        let guess = place.take().unwrap_or(guess);
        self.decide(place, guess, aggregate, by, decide).await
    }

    async fn decide<A, D>(
        &self,
        place: Place<'_>,
        guess: History<A>,
        aggregate: &AggregateId,
        (traceparent, cause): (Option<&str>, Option<EventId>),
        decide: D,
    ) -> Result<Done<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let parent = if self.traceparent().is_some() || self.is_seen {
            Parent::Trace
        } else {
            Parent::Root
        };
        let asked = Lineage {
            traceparent,
            tracestate: self.tracestate.as_deref(),
            parent,
            cause,
        };
        let deciding = self.intake.decide(place, guess, aggregate, asked, decide);
        let decided = deciding.await;
        let outcome = match &decided {
            Ok(done) if done.appended => Outcome::Appended,
            Ok(_) => Outcome::Nothing,
            // A fault prevented the decision, so none is counted.
            Err(problem) if problem.status >= 500 => return decided,
            Err(_) => Outcome::Rejected,
        };
        let decisions = &self.intake.host.metrics.decisions;
        decisions.made(self.operation.entry().key, outcome);
        decided
    }
}

impl Intake {
    /// Loads the events of an aggregate. Fails if this binary does not understand all of them.
    pub async fn load<A: Aggregate>(
        &self,
        aggregate: &AggregateId,
        read: Read,
    ) -> Result<History<A>, Problem> {
        let loaded = History::load(&self.host, aggregate, read).await;
        loaded.map_err(|error| self.refuse(&error))
    }

    /// Does the same as a confirmed [`Self::load`], for an aggregate that is nearly always new.
    /// Nothing is read if it does not exist.
    pub async fn load_if_there<A: Aggregate>(
        &self,
        aggregate: &AggregateId,
    ) -> Result<History<A>, Problem> {
        if !self.exists(aggregate).await? {
            return Ok(History::empty(&self.host));
        }
        let history = self.load(aggregate, Read::Confirmed).await?;
        if history.events.is_empty() {
            // The log's guard does not find the events either, and would let the aggregate begin a
            // second time.
            return Err(refusal::unread(aggregate));
        }
        Ok(history)
    }

    /// Returns whether the aggregate has any event, as confirmed by the leaders.
    pub async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Problem> {
        let exists = self.journal().exists(aggregate).await;
        exists.map_err(|error| self.refuse(&error.into()))
    }

    /// Brings a history up to the head that the leader has.
    async fn catch_up<A: Aggregate>(
        &self,
        history: &mut History<A>,
        aggregate: &AggregateId,
    ) -> Result<(), Problem> {
        let caught_up = history.catch_up(&self.host, aggregate).await;
        caught_up.map_err(|error| self.refuse(&error))
    }

    fn refuse(&self, error: &LoadError) -> Problem {
        if let LoadError::Newer { subject } = error {
            told_newer(&self.host, subject);
        } else if let LoadError::Unavailable(_) = error {
            self.host.health.unready_for_now(LOG, NO_ANSWER);
        }
        refusal::load(error)
    }

    /// Decides on a guess of the stored events, and appends what follows.
    async fn decide<A, D>(
        &self,
        mut place: Place<'_>,
        mut guess: History<A>,
        aggregate: &AggregateId,
        asked: Lineage<'_>,
        decide: D,
    ) -> Result<Done<A>, Problem>
    where
        A: Aggregate + Clone + 'static,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let confirmed = place.has_waited;
        if confirmed {
            self.catch_up(&mut guess, aggregate).await?;
        }
        let mut turn = Asking::new(&self.host, aggregate);
        let decided = self
            .decide_in_turn(guess, confirmed, &mut turn, asked, decide)
            .await;
        turn.over().await;
        if let Ok(done) = &decided {
            place.leave(&done.history);
        }
        decided
    }

    async fn decide_in_turn<A, D>(
        &self,
        guess: History<A>,
        mut confirmed: bool,
        turn: &mut Asking<'_>,
        asked: Lineage<'_>,
        decide: D,
    ) -> Result<Done<A>, Problem>
    where
        A: Aggregate,
        D: Fn(&History<A>, Timestamp) -> Decision,
    {
        let aggregate = turn.aggregate();
        let mut history = guess;
        for _ in 0..ROUNDS_MAX {
            let now = history.tracked().instant(self.host.now(), None);
            match decide(&history, now) {
                Ok(events) if !events.is_empty() => {
                    if self
                        .store(&mut history, aggregate, asked, events, now)
                        .await?
                    {
                        return Ok(Done {
                            history,
                            appended: true,
                        });
                    }
                    turn.ask().await;
                }
                Ok(_) if confirmed => {
                    return Ok(Done {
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
        tracing::warn!(%aggregate, rounds = ROUNDS_MAX, "others wrote first, every time");
        Err(Problem::new(
            Code::LogUnavailable,
            "others write here at the same time, again and again: send the same request later",
        ))
    }

    /// Returns true if all `events` are stored, and false if another event stands in the place of
    /// one of them.
    async fn store<A: Aggregate>(
        &self,
        history: &mut History<A>,
        aggregate: &AggregateId,
        asked: Lineage<'_>,
        events: Vec<Event>,
        now: Timestamp,
    ) -> Result<bool, Problem> {
        let trace = (asked.traceparent, asked.tracestate);
        let writer = Writer {
            host: &self.host,
            aggregate,
            cause: &write::cause(history.state(), asked.cause, trace),
            parent: asked.parent,
            now,
        };
        for event in events {
            match history.append(&writer, event).await {
                Ok(()) => {
                    failpoint::reach("intake.appended");
                    self.host.health.ready(LOG);
                }
                Err(WriteError::Conflict { .. }) => return Ok(false),
                Err(error) => {
                    if let WriteError::Append(AppendError::Unavailable { .. }) = &error {
                        self.host.health.unready_for_now(LOG, NO_ANSWER);
                    }
                    return Err(refusal::write(&error));
                }
            }
        }
        Ok(true)
    }

    pub fn journal(&self) -> &dyn Journal {
        self.host.journal.as_ref()
    }
}
