//! Keeps the cost of each batch item independent of the items before it. Every item's verdict is a separate delivery.

use std::time::Duration;

use domain::execution::{ExecutionState, Step};
use tokio::{sync::mpsc, time::timeout};

use super::Driver;
use crate::held::WakeDelivery;

/// How long an idle driver keeps the state of an execution with a batch, instead of reloading its history later.
const KEEP_STATE_FOR: Duration = Duration::from_secs(30);

impl Driver<'_> {
    fn state_with_batch(&self) -> Option<&ExecutionState> {
        let state = self
            .execution
            .state
            .valid_state()
            .filter(|it| !it.is_finished())?;
        state
            .batches
            .iter()
            .filter_map(|id| state.step(id))
            .any(Step::is_started_batch)
            .then_some(state)
    }

    /// Waits for another delivery before the driver exits.
    pub(super) async fn await_next_item(&mut self, wakes: &mut mpsc::Receiver<WakeDelivery>) {
        if self.state_with_batch().is_some()
            && let Some(Ok(Some(delivery))) = self
                .host
                .shutdown
                .run_until_cancelled(timeout(KEEP_STATE_FOR, wakes.recv()))
                .await
        {
            self.accept_wake(delivery);
        }
    }

    /// Acknowledges the deliveries that no takeover depends on. A batch may never become idle, and the broker stops
    /// delivering once too many messages are unacknowledged. The newest delivery still guarantees progress after a crash.
    pub(super) async fn acknowledge_handled(&self) {
        let Some(steps) = self.state_with_batch().and_then(ExecutionState::steps) else {
            return;
        };
        let triggers = steps.values().filter_map(|it| it.attempt()?.trigger);
        let needed = triggers
            .chain(self.held.cause().map(|it| it.wake))
            .chain(self.held.fresh())
            .collect();
        self.held.acknowledge_except(&needed).await;
    }
}
