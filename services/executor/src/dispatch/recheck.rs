//! Checks that a started call may still be sent. A worker that receives it after a delay may begin the effect only then.

use contracts::{events::executor::StepStarted, subject::AggregateId};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState, steps},
};
use host::aggregate;
use tokio::time::Instant;

use super::Call;

/// Returns `true` if the skill or the policy has changed since a step started, a hold covers it, or a vote has lapsed.
pub fn is_outdated(
    state: &ExecutionState,
    started: &StepStarted,
    decided_on: &Catalogue,
    current: &Catalogue,
) -> bool {
    let workspace = &state.workspace;
    let pin = &started.pin;
    let is_enabled =
        |catalogue: &Catalogue| catalogue.skill(workspace, pin).is_some_and(|it| it.enabled);
    let step = state.run().zip(state.effective(&started.step_id));
    let mut blocks = step
        .into_iter()
        .flat_map(|(run, step)| run.approval_requests(step.planned));
    state.covering_hold(current, pin).is_some()
        || started
            .batch_approval
            .is_some_and(|id| blocks.clone().all(|it| it.opened.block_id != id))
        || blocks.any(|it| steps::lapsed_vote(state, it, current).is_some())
        || is_enabled(current) != is_enabled(decided_on)
        || current.policy_version(workspace) != decided_on.policy_version(workspace)
}

/// When a call is resent after its reply was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resend {
    AtOnce,
    Delayed,
}

impl Call {
    /// Returns whether the call may be resent, according to the stream leaders. Returns `false` if they do not respond.
    pub(super) async fn may_resend(&self, resend: Resend) -> bool {
        let aggregate = AggregateId::execution(self.workspace.clone(), self.started.execution_id);
        let execution = aggregate::load_confirmed(self.host.journal.as_ref(), &aggregate).await;
        let catalogue = self.host.catalogue.catalogue_since(Instant::now()).await;
        let Ok(Execution::Valid(state)) = execution else {
            return false;
        };
        let Ok(catalogue) = catalogue else {
            return false;
        };
        let step = state
            .run()
            .and_then(|run| run.steps.get(&self.started.step_id));
        let is_current = step.is_some_and(|step| {
            step.attempt().is_some_and(|it| it.number == self.started.attempt)
                // Only the verifier can determine whether the task still covers the step.
                && (resend == Resend::AtOnce || !step.relies_on_task())
        });
        is_current
            && state.stop.is_none()
            && !is_outdated(&state, &self.started, &self.catalogue, &catalogue)
    }
}
