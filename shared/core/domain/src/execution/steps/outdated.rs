//! The changes that keep a call from being sent after its start has been stored.

use contracts::events::executor::StepStarted;

use super::lapsed_vote;
use crate::{catalogue::Catalogue, execution::state::ExecutionState};

/// Returns `true` if a started step [is stopped](ExecutionState::is_skill_stopped), has lost its account or a vote, or the
/// policy has changed.
pub fn is_outdated(
    state: &ExecutionState,
    started: &StepStarted,
    decided_on: &Catalogue,
    current: &Catalogue,
) -> bool {
    let workspace = &state.workspace;
    let step = state.run().zip(state.effective(&started.step_id));
    let mut blocks = step
        .into_iter()
        .flat_map(|(run, step)| run.approval_requests(step.planned));
    // A takeover is decided without consulting the policy, so it relies on the verdict of the attempt that it replaces.
    let allowed_under = match state.run() {
        Some(run) if started.takeover => run.verdict_policy(&started.step_id),
        Some(_) | None => decided_on.policy_version(workspace),
    };
    state.is_skill_stopped(current, &started.pin)
        || state.has_lost_connection(started, current)
        || started
            .batch_approval
            .is_some_and(|id| blocks.clone().all(|it| it.opened.block_id != id))
        || blocks.any(|it| lapsed_vote(state, it, current).is_some())
        || current.policy_version(workspace) != allowed_under
}
