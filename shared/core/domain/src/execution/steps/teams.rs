//! Keeps the approvers of a request equal to the current members of its teams.

use std::collections::BTreeSet;

use contracts::{
    event::Event,
    events::{RULES_VERSION, executor::ApproversChanged},
    facts::Eligible,
    ids::StepId,
};

use crate::{
    catalogue::Catalogue,
    execution::{
        context::Context,
        state::{ExecutionState, Run},
        step::{Block, Step},
    },
};

/// Returns the event for the first request of this step whose teams have changed.
pub(super) fn change_event(
    known: &ExecutionState,
    run: &Run,
    (step, state): (&StepId, &Step),
    context: &Context<'_>,
) -> Option<Event> {
    let (block, Change { added, removed }) = state
        .approval_requests()
        .find_map(|it| Some((it, changed_approvers(known, it, context.catalogue)?)))?;
    let event = ApproversChanged {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        block_id: block.opened.block_id,
        added,
        removed,
        changed_at: context.now,
        catalogue: context.catalogue.sequence(),
        rules: RULES_VERSION,
    };
    Some(event.into())
}

struct Change {
    added: BTreeSet<Eligible>,
    removed: BTreeSet<Eligible>,
}

/// Returns how `catalogue` changes the approvers of a request, unless the request already has them or newer ones.
fn changed_approvers(
    known: &ExecutionState,
    block: &Block,
    catalogue: &Catalogue,
) -> Option<Change> {
    let rule = &block.opened.approval;
    if catalogue.sequence() < block.approvers_as_of {
        return None;
    }
    let bundle = &catalogue.active_policy(&known.workspace)?.bundle;
    let mut current = rule.current_approvers(bundle)?;
    // A team still lists someone after `user revoke`.
    current.retain(|member| match member {
        Eligible::Principal(id) => {
            let entry = catalogue.principals().get(&known.workspace, id);
            entry.is_none_or(|it| it.history.revoked.is_none())
        }
        Eligible::Grant(_) => true,
    });
    let added = &current - &rule.eligible;
    let removed = &(&rule.eligible - &current) | &rule.former_deputies(bundle);
    (!added.is_empty() || !removed.is_empty()).then_some(Change { added, removed })
}

impl ExecutionState {
    /// Returns the open request that a vote on `step` responds to, if a team decides it.
    pub fn team_request(&self, step: &StepId) -> Option<&Block> {
        let state = self.step(&self.rejection_target(step))?;
        let block = state.open_block()?;
        let is_waiting = !self.is_finished() && self.may_progress(state);
        (is_waiting && !block.opened.approval.lists.is_empty()).then_some(block)
    }

    /// Returns whether a vote on `step` must wait until the executor has recorded a change to its team.
    pub fn awaits_team_change(&self, step: &StepId, catalogue: &Catalogue) -> bool {
        self.team_request(step)
            .is_some_and(|it| changed_approvers(self, it, catalogue).is_some())
    }
}
