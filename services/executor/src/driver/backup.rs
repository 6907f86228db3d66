//! Delays a call that is unsafe to repeat until the backup knows of it.
//!
//! A restore gives every such step of an unfinished run an unknown outcome. A run that the backup lacks would instead
//! be repeated by its caller's retry. One wait for each run is therefore enough.

use contracts::events::executor::StepStarted;
use domain::execution::steps::needs_no_call;

use super::Driver;

impl Driver<'_> {
    /// Returns whether it waited, in which case the attempt may have been held or cancelled since.
    pub(super) async fn await_backup(&mut self, started: &StepStarted) -> bool {
        // A further attempt can continue a run that the backup has as failed.
        let is_covered =
            started.attempt == 1 && self.awaited_backup_for.as_ref() == Some(&started.run_id);
        if is_covered || !self.sends_unrepeatable_call(started) {
            return false;
        }
        if !self
            .host
            .await_backup(&started.step_id, started.timeout_at)
            .await
        {
            return false;
        }
        self.awaited_backup_for = Some(started.run_id);
        true
    }

    fn sends_unrepeatable_call(&self, started: &StepStarted) -> bool {
        let Some(state) = self.execution.state.valid_state() else {
            return false;
        };
        let Some(run) = state.run() else {
            return false;
        };
        let step = run.evaluated.compiled.plan.step(&started.step_id);
        !started.may_have_run
            && step.is_some_and(|it| {
                !needs_no_call(it) && run.repeat_needs_confirmation(it, state.rules)
            })
    }
}
