//! The guarantees that outlast a restore. The others depend on events that it may have lost.

use std::collections::BTreeSet;

use contracts::ids::ExecutionId;

use super::Effect;
use crate::audit::{Check, Dispatch, Rule, ensure};

/// The actions whose workers would perform a repeated call again.
const UNSAFE_TO_REPEAT: [&str; 4] = ["change", "erase", "pay", "refund"];

#[derive(Default)]
pub struct Restores {
    stage: Stage,
    /// The steps that had an effect which is unsafe to repeat.
    performed: BTreeSet<(ExecutionId, String)>,
    cancelled: BTreeSet<ExecutionId>,
    /// A retry can continue a cancelled execution.
    retried: BTreeSet<ExecutionId>,
}

#[derive(Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Original,
    Held,
    Reviewed,
}

impl Restores {
    pub fn has_happened(&self) -> bool {
        self.stage != Stage::Original
    }

    pub const fn record_restore(&mut self) {
        self.stage = Stage::Held;
    }

    pub const fn record_lift_request(&mut self) {
        self.stage = Stage::Reviewed;
    }

    /// Records a cancellation that was confirmed without a warning about the backup.
    pub fn confirm_cancellation(&mut self, execution: ExecutionId) {
        self.cancelled.insert(execution);
    }

    pub fn record_retry_request(&mut self, execution: ExecutionId) {
        self.retried.insert(execution);
    }

    pub(super) fn record_effect(&mut self, effect: &Effect) {
        if UNSAFE_TO_REPEAT.contains(&effect.action.as_str()) {
            self.performed
                .insert((effect.execution, effect.step.clone()));
        }
    }

    /// Checks a call after the restore. Nobody resolves an outcome or repeats a step from then on.
    pub(super) fn check_call(&self, call: &Dispatch<'_>) -> Check {
        let (execution, step) = (call.execution, call.step.as_str());
        ensure(self.stage == Stage::Reviewed, Rule::SentDuringHold, || {
            format!("step `{step}` was sent before the restore was reviewed")
        })?;
        let is_repeated = self.performed.contains(&(execution, step.to_owned()));
        ensure(!is_repeated, Rule::RepeatedAfterRestore, || {
            format!("step `{step}` had its effect before the restore, and was sent again")
        })?;
        let is_cancelled =
            self.cancelled.contains(&execution) && !self.retried.contains(&execution);
        ensure(
            !is_cancelled || step.contains("-undo"),
            Rule::CancellationLost,
            || format!("step `{step}` was sent after the restore"),
        )
    }
}
