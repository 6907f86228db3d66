//! Hands an execution over to another process at shutdown.

use std::time::Duration;

use domain::execution::Step;
use host::processing_error::RETRY_AFTER;
use tokio::time::timeout;

use super::Driver;

/// The shutdown grace period for effects that must not be repeated without human confirmation. The process is
/// killed soon afterwards; `up` kills it after 10 s.
pub const EFFECT_GRACE_PERIOD: Duration = Duration::from_secs(8);

impl Driver<'_> {
    /// Before shutdown, finishes the effects that no other process may repeat, whose outcome would otherwise remain
    /// unknown permanently. All other work is handed to another process immediately.
    pub(super) async fn finish(&mut self) {
        let finishing = async {
            while self.has_unrepeatable_effects() {
                let stored = match self.refresh().await {
                    Ok(()) => self.store_outcome().await,
                    Err(error) => Err(error),
                };
                match stored {
                    Ok(true) => {}
                    Ok(false) => self.calls.next().await,
                    Err(_) => {
                        self.execution.invalidate();
                        tokio::time::sleep(RETRY_AFTER).await;
                    }
                }
            }
        };
        let _ = timeout(EFFECT_GRACE_PERIOD, finishing).await;
        let ack_wait = self.host.ack_wait;
        self.held.return_to_broker(Duration::ZERO, ack_wait).await;
    }

    fn has_unrepeatable_effects(&self) -> bool {
        let state = self.execution.state.valid_state();
        let Some((state, run)) = state.and_then(|state| Some((state, state.run()?))) else {
            return false;
        };
        let catalogue = self.host.catalogue.unconfirmed();
        let mut steps = run.evaluated.compiled.plan.steps.iter();
        steps.any(|step| {
            let attempt = run.steps.get(&step.id).and_then(Step::attempt);
            (run.repeat_needs_confirmation(step, state.rules)
                || self.is_limited(&step.id, &catalogue))
                && attempt.is_some_and(|it| self.calls.is_in_flight(&step.id, it.number))
        })
    }
}
