//! The in-flight attempts of this process and their outcomes.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use contracts::{ids::StepId, subject::AggregateId};
use domain::execution::attempt_outcome::Outcome;
use host::{incident, invariant::Violation};
use telemetry::trace::event_span::Parent;
use tokio::task::{Id, JoinError, JoinSet};
use tracing::Instrument as _;

use crate::dispatch::{self, Call, CallResult};

/// The outcome of one attempt.
#[derive(Debug, Clone)]
pub struct FinishedAttempt {
    pub step: StepId,
    pub attempt: u32,
    pub outcome: Outcome,
    /// The span of the call, if one was made.
    pub span: Option<Parent>,
}

/// The in-flight calls of one driver. They keep running while the driver awaits other work, and are aborted on
/// drop.
#[derive(Default)]
pub struct Calls {
    running: JoinSet<Result<CallResult, Violation>>,
    attempts: HashMap<Id, (StepId, u32)>,
    /// Outcomes that have not been stored yet, oldest first.
    finished: VecDeque<FinishedAttempt>,
    /// An index of the attempt numbers in `attempts` and `finished`, because each decision looks up every started
    /// step.
    in_flight: HashMap<StepId, Vec<u32>>,
}

impl Calls {
    pub fn start(&mut self, call: Call) {
        let attempt = (call.started.step_id.clone(), call.started.attempt);
        self.mark_in_flight(&attempt.0, attempt.1);
        let host = Arc::clone(&call.host);
        let aggregate = AggregateId::execution(call.workspace.clone(), call.started.execution_id);
        let running = async move { incident::guard(&host, &aggregate, call.run()).await };
        let task = self.running.spawn(running.in_current_span());
        self.attempts.insert(task.id(), attempt);
    }

    /// Adds the outcome of an attempt that was not dispatched.
    pub fn add_finished(&mut self, finished: FinishedAttempt) {
        self.mark_in_flight(&finished.step, finished.attempt);
        self.finished.push_back(finished);
    }

    fn mark_in_flight(&mut self, step: &StepId, attempt: u32) {
        self.in_flight
            .entry(step.clone())
            .or_default()
            .push(attempt);
    }

    /// Returns `true` if every attempt has finished and its outcome is stored.
    pub fn is_idle(&self) -> bool {
        self.attempts.is_empty() && self.finished.is_empty()
    }

    pub fn is_in_flight(&self, step: &StepId, attempt: u32) -> bool {
        self.in_flight
            .get(step)
            .is_some_and(|numbers| numbers.contains(&attempt))
    }

    /// Waits until an attempt has an outcome, or forever if none is running. Cancel-safe.
    pub async fn next(&mut self) {
        let Some(joined) = self.running.join_next_with_id().await else {
            return std::future::pending().await;
        };
        self.collect(joined);
    }

    /// Takes the outcomes of the calls that have already finished, without waiting.
    pub fn collect_finished(&mut self) {
        while let Some(joined) = self.running.try_join_next_with_id() {
            self.collect(joined);
        }
    }

    fn collect(&mut self, joined: Result<(Id, Result<CallResult, Violation>), JoinError>) {
        let lost = || dispatch::lost_outcome("the call ended without a response");
        let (id, outcome, span) = match joined {
            Ok((id, Ok(CallResult { outcome, span }))) => (id, outcome, Some(span)),
            Ok((id, Err(_))) => (id, lost(), None),
            Err(error) => (error.id(), lost(), None),
        };
        // An abandoned call has no entry.
        if let Some((step, attempt)) = self.attempts.remove(&id) {
            self.finished.push_back(FinishedAttempt {
                step,
                attempt,
                outcome,
                span,
            });
        }
    }

    /// Returns `true` if a call has failed and that is not stored yet.
    pub fn has_new_failure(&mut self) -> bool {
        self.collect_finished();
        self.finished
            .iter()
            .any(|it| matches!(it.outcome, Outcome::Failed(_)))
    }

    /// Returns the next outcome to store.
    pub fn to_store(&self) -> Option<&FinishedAttempt> {
        self.finished.front()
    }

    /// Returns `true` if more than one outcome is waiting to be stored.
    pub fn has_more_to_store(&self) -> bool {
        self.finished.len() > 1
    }

    /// Removes the outcome last returned by [`Self::to_store`], after it has been stored or rejected.
    pub fn mark_stored(&mut self) {
        let Some(finished) = self.finished.pop_front() else {
            unreachable!("an outcome stays queued until it is marked as stored");
        };
        let Some(numbers) = self.in_flight.get_mut(&finished.step) else {
            unreachable!("every queued outcome is indexed by its step");
        };
        numbers.retain(|number| *number != finished.attempt);
    }

    /// Aborts all calls and discards their outcomes, which can no longer be stored.
    pub fn abandon(&mut self) {
        self.running.abort_all();
        self.attempts.clear();
        self.finished.clear();
        self.in_flight.clear();
    }
}
