//! Prevents writer starvation on a busy execution. A writer requests a *turn*: a short pause in the appends of the
//! process that drives the execution, during which the writer can append without a conflict.

use contracts::subject::{AggregateId, AggregateKind};
use journal::format_error_chain;
use journal::turn::{Turn, TurnState};

use crate::process::Host;

/// A request that the process driving an execution pause, so that this writer can append. Nothing is sent until a
/// write conflict occurs.
pub struct TurnRequest<'a> {
    host: &'a Host,
    aggregate: &'a AggregateId,
    is_requested: bool,
}

impl<'a> TurnRequest<'a> {
    pub fn new(host: &'a Host, aggregate: &'a AggregateId) -> Self {
        Self {
            host,
            aggregate,
            is_requested: false,
        }
    }

    pub fn aggregate(&self) -> &'a AggregateId {
        self.aggregate
    }

    /// Requests that the process driving the execution pause its writes. Call this after each conflict, because the
    /// previous pause may have expired.
    pub async fn request(&mut self) {
        // Only executions have a driving process.
        if self.aggregate.kind() == AggregateKind::Execution {
            self.is_requested = true;
            self.announce(TurnState::Requested).await;
        }
    }

    /// Announces that this writer has finished, so that paused writers resume immediately.
    pub async fn finish(self) {
        if self.is_requested {
            self.announce(TurnState::Finished).await;
        }
    }

    async fn announce(&self, state: TurnState) {
        let turn = Turn {
            aggregate: self.aggregate.clone(),
            writer: self.host.incarnation,
            state,
        };
        if let Err(error) = self.host.journal.announce_turn(&turn).await {
            // The announcement is only an optimization, so a failure is harmless. Every append still has a
            // concurrency check.
            tracing::debug!(reason = format_error_chain(&error), aggregate = %self.aggregate, "cannot announce a turn");
        }
    }
}
