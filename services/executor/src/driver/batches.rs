//! Keeps the cost of each batch item independent of the items before it. Every item's verdict is a separate delivery.

use domain::execution::{ExecutionState, Step};

use super::Driver;

impl Driver<'_> {
    pub(super) fn state_with_batch(&self) -> Option<&ExecutionState> {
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
