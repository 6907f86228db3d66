//! Checks that a started call may still be sent. A worker that receives it after a delay may begin the effect only then.

use contracts::{events::executor::FailureCode, hold::PROPAGATION_DELAY_MAX, subject::AggregateId};
use domain::execution::{Execution, steps::is_outdated};
use host::aggregate;
use tokio::time::Instant;

use super::Call;

/// Why a call is sent again within its attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resend {
    /// Its reply has just been lost.
    AtOnce,
    /// Its reply was lost, and the call could not be resent at once.
    Delayed,
    /// A worker is probably running it. Only a stop prevents this, because the outcome would otherwise stay unknown.
    Poll,
}

impl Call {
    /// Returns whether the call may be resent, according to the stream leaders. Returns `false` if they do not respond in time.
    pub(super) async fn may_resend(&self, resend: Resend) -> bool {
        let aggregate = AggregateId::execution(self.workspace.clone(), self.started.execution_id);
        let execution = aggregate::load_confirmed(self.host.journal.as_ref(), &aggregate).await;
        let asked_at = Instant::now();
        let catalogue = self.host.catalogue.catalogue_since(asked_at).await;
        if asked_at.elapsed() > PROPAGATION_DELAY_MAX {
            // A hold may have been placed since.
            return false;
        }
        let Ok(Execution::Valid(state)) = execution else {
            return false;
        };
        let Ok(catalogue) = catalogue else {
            return false;
        };
        let step = state
            .run()
            .and_then(|run| run.steps.get(&self.started.step_id));
        let Some(step) = step else {
            return false;
        };
        if step
            .attempt()
            .is_none_or(|it| it.number != self.started.attempt)
        {
            return false;
        }
        if resend == Resend::Poll {
            let is_cancelled = step.compensates.is_none()
                && state.stop_with_code(FailureCode::Cancelled).is_some();
            return !is_cancelled
                && !state.is_skill_stopped(&catalogue, &self.started.pin)
                && !state.has_lost_connection(&self.started, &catalogue);
        }
        // Only the verifier can determine whether the task still covers the step.
        let needs_verdict = resend == Resend::Delayed && step.relies_on_task();
        !needs_verdict
            && state.stop.is_none()
            && !is_outdated(&state, &self.started, &self.catalogue, &catalogue)
    }
}
