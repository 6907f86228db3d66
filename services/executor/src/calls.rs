//! The running attempts of this process, and their outcomes.

use std::collections::HashMap;

use contracts::ids::StepId;
use domain::execution::ending::Outcome;
use telemetry::trace::told::Parent;
use tokio::task::{Id, JoinSet};
use tracing::Instrument as _;

use crate::dispatch::{self, Call, Ran};

/// The outcome of one attempt.
#[derive(Debug, Clone)]
pub struct Brought {
    pub step: StepId,
    pub attempt: u32,
    pub outcome: Outcome,
    /// The span of the call, if there was a call.
    pub span: Option<Parent>,
}

/// The running calls of one driver. They continue while the driver waits for something else, and
/// are aborted when this is dropped.
#[derive(Default)]
pub struct Calls {
    running: JoinSet<Ran>,
    attempts: HashMap<Id, (StepId, u32)>,
    /// Outcomes that are not stored yet.
    brought: Vec<Brought>,
    /// The numbers of the attempts in `attempts` and `brought`. Each decision asks about every started step.
    under_way: HashMap<StepId, Vec<u32>>,
}

impl Calls {
    pub fn start(&mut self, call: Call) {
        let attempt = (call.started.step_id.clone(), call.started.attempt);
        self.begin(&attempt.0, attempt.1);
        let task = self.running.spawn(call.run().in_current_span());
        self.attempts.insert(task.id(), attempt);
    }

    /// Adds the outcome of an attempt that was not dispatched.
    pub fn bring(&mut self, brought: Brought) {
        self.begin(&brought.step, brought.attempt);
        self.brought.push(brought);
    }

    fn begin(&mut self, step: &StepId, attempt: u32) {
        self.under_way
            .entry(step.clone())
            .or_default()
            .push(attempt);
    }

    /// Returns `true` if every attempt has ended and its end is stored.
    pub fn is_idle(&self) -> bool {
        self.attempts.is_empty() && self.brought.is_empty()
    }

    pub fn is_under_way(&self, step: &StepId, attempt: u32) -> bool {
        self.under_way
            .get(step)
            .is_some_and(|numbers| numbers.contains(&attempt))
    }

    /// Waits until an attempt has an outcome, or for ever if none is running. Safe to cancel.
    pub async fn next(&mut self) {
        let Some(ended) = self.running.join_next_with_id().await else {
            return std::future::pending().await;
        };
        let (id, outcome, span) = match ended {
            Ok((id, Ran { outcome, span })) => (id, outcome, Some(span)),
            Err(error) => (
                error.id(),
                dispatch::lost("the call ended without an answer"),
                None,
            ),
        };
        if let Some((step, attempt)) = self.attempts.remove(&id) {
            self.brought.push(Brought {
                step,
                attempt,
                outcome,
                span,
            });
        }
    }

    /// The outcome to store next.
    pub fn to_store(&self) -> Option<&Brought> {
        self.brought.last()
    }

    /// Returns `true` if there are further outcomes to store after that.
    pub fn has_more_to_store(&self) -> bool {
        self.brought.len() > 1
    }

    /// Removes the outcome that was last returned by [`Self::to_store`], once its end is stored or refused.
    pub fn stored(&mut self) {
        if let Some(brought) = self.brought.pop()
            && let Some(numbers) = self.under_way.get_mut(&brought.step)
        {
            numbers.retain(|number| *number != brought.attempt);
        }
    }

    /// Aborts all calls and discards their outcomes, because no end can be stored any more.
    pub fn abandon(&mut self) {
        self.running.abort_all();
        self.attempts.clear();
        self.brought.clear();
        self.under_way.clear();
    }
}
