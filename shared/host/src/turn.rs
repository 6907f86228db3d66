//! Requests a turn on an execution that another process writes to continuously.

use contracts::subject::{AggregateId, AggregateKind};
use journal::format_error_chain;
use journal::turn::{Turn, TurnState};

use crate::process::Host;

/// A writer's request for a turn. It is sent only after a write conflict and costs nothing before then.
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
    /// previous turn may have expired.
    pub async fn request(&mut self) {
        // Only executions have a driving process.
        if self.aggregate.kind() == AggregateKind::Execution {
            self.is_requested = true;
            self.announce(TurnState::Requested).await;
        }
    }

    /// Ends the turn so that other writers resume immediately.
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
            // Turns are advisory. Every append has a concurrency check regardless.
            tracing::debug!(reason = format_error_chain(&error), aggregate = %self.aggregate, "cannot announce a turn");
        }
    }
}
