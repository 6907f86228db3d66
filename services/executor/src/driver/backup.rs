//! Delays a call that is unsafe to repeat until the backup knows of it.
//!
//! A restore gives every such step of an unfinished run an unknown outcome. A run that the backup lacks would instead
//! be repeated by its caller's retry. One wait for each run is therefore enough.

use contracts::ids::{RunId, StepId};
use domain::{
    catalogue::Catalogue,
    execution::{ExecutionState, steps::needs_backup},
};
use host::process::Host;

/// What a driver knows about the backup of its execution.
#[derive(Default)]
pub(super) struct Backup {
    is_external: bool,
    covered_run: Option<RunId>,
    /// The result of a wait since the last [`Self::renew`].
    may_send: Option<bool>,
}

impl Backup {
    pub async fn renew(&mut self, host: &Host) {
        self.is_external = host.journal.has_external_backup().await;
        self.may_send = None;
    }

    pub fn is_behind(&self) -> bool {
        self.may_send == Some(false)
    }

    /// Returns whether a step may be started or offered only after [`Self::wait`].
    pub fn is_needed_by(&self, known: &ExecutionState, id: &StepId) -> bool {
        if !self.is_external || self.may_send.is_some() {
            return false;
        }
        let Some((run, state)) = known.run().zip(known.step(id)) else {
            return false;
        };
        // A further attempt can continue a run that the backup has as failed.
        let is_covered = state.attempts == 0 && self.covered_run == Some(run.id(known.id));
        let step = run.evaluated.compiled.plan.step(id);
        !is_covered && step.is_some_and(|it| needs_backup(known, run, (it, state)))
    }

    pub async fn wait(&mut self, host: &Host, known: &ExecutionState, catalogue: &Catalogue) {
        let may_send = host
            .may_send_unrepeatable(&known.workspace, catalogue)
            .await;
        self.covered_run = known
            .run()
            .filter(|_run| may_send)
            .map(|it| it.id(known.id));
        self.may_send = Some(may_send);
    }
}
