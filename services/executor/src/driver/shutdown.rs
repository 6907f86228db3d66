//! Hands an execution over to another process at shutdown.

use std::time::Duration;

use domain::execution::Step;
use host::{process::Host, processing_error::RETRY_AFTER};
use tokio::time::timeout;

use super::Driver;

/// The shutdown grace period for effects that must not be repeated without human confirmation. The process is
/// killed soon afterwards; `up` kills it after 10 s.
const EFFECT_GRACE_PERIOD: Duration = Duration::from_secs(8);

pub fn effect_grace_period(host: &Host) -> Duration {
    host.drain_timeout
        .get()
        .copied()
        .unwrap_or(EFFECT_GRACE_PERIOD)
}

impl Driver<'_> {
    /// Before shutdown, finishes the effects that no other process may repeat, whose outcome would otherwise remain
    /// unknown permanently. All other work is handed to another process immediately.
    pub(super) async fn finish(&mut self) {
        let grace_period = effect_grace_period(self.host);
        let finishing = async {
            // After a drain, there may be no other process to take over a call before it times out.
            let is_draining = self.host.drain_timeout.get().is_some();
            while self.has_unrepeatable_effects() || (is_draining && !self.calls.is_idle()) {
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
        let _ = timeout(grace_period, finishing).await;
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
