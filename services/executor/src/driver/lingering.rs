//! Keeps an idle driver alive while another delivery is about to arrive. A new driver would reload the whole history.

use std::time::Duration;

use domain::execution::{StepState, intake::caller_step};
use tokio::{sync::mpsc, time::timeout};

use super::Driver;
use crate::held::WakeDelivery;

/// The wait for a batch's next item. Its history is long, and its items may be slow.
const NEXT_ITEM_WAIT: Duration = Duration::from_secs(30);

/// The wait for a verdict, or for the claim or the result of a caller that runs the tool itself. It is short, because an
/// idle driver counts toward the process's limit.
const RESPONSE_WAIT: Duration = Duration::from_secs(1);

impl Driver<'_> {
    pub(super) async fn linger(&mut self, wakes: &mut mpsc::Receiver<WakeDelivery>) {
        let Some(wait) = self.expected_wait() else {
            return;
        };
        let next = timeout(wait, wakes.recv());
        if let Some(Ok(Some(delivery))) = self.host.shutdown.run_until_cancelled(next).await {
            self.accept_wake(delivery);
        }
    }

    fn expected_wait(&self) -> Option<Duration> {
        if self.state_with_batch().is_some() {
            return Some(NEXT_ITEM_WAIT);
        }
        let state = self
            .execution
            .state
            .valid_state()
            .filter(|it| !it.is_finished())?;
        let mut steps = state.steps()?.values();
        let awaits_verdict = steps.any(|it| matches!(it.state, StepState::Proposed { .. }));
        (awaits_verdict || caller_step(state).is_some()).then_some(RESPONSE_WAIT)
    }
}
