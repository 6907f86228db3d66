//! Which of the catalog's holds apply to a workspace or a step.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    facts::Actor,
    hold::Hold,
    ids::{Pin, WorkspaceId},
};

use super::Catalogue;
use crate::hold::ActiveHolds;

impl Catalogue {
    /// Returns the holds that operators placed and that apply in a workspace, broadest first.
    pub fn holds(&self, workspace: &WorkspaceId) -> impl Iterator<Item = &Arc<Hold>> {
        self.applicable_holds(workspace).flat_map(ActiveHolds::iter)
    }

    fn applicable_holds(&self, workspace: &WorkspaceId) -> impl Iterator<Item = &ActiveHolds> {
        let own = if workspace.is_global() {
            None
        } else {
            self.holds.get(workspace)
        };
        self.holds.get(WorkspaceId::GLOBAL).into_iter().chain(own)
    }

    /// Returns the workspaces covered by a hold placed in `workspace`. A global hold covers only workspaces with a
    /// policy, because nothing runs in the others.
    pub fn workspaces_covered_from<'a>(
        &'a self,
        workspace: &'a WorkspaceId,
    ) -> BTreeSet<&'a WorkspaceId> {
        let all = workspace.is_global().then(|| self.policies.keys());
        all.into_iter().flatten().chain([workspace]).collect()
    }

    /// Returns the first hold that covers a step using this skill, in an execution submitted by `requester`.
    pub fn covering_hold(
        &self,
        workspace: &WorkspaceId,
        requester: &Actor,
        pin: &Pin,
    ) -> Option<&Arc<Hold>> {
        self.placed_hold(workspace, requester, pin)
            .or_else(|| self.principals.revocation_hold(workspace, requester))
    }

    /// Like [`Self::covering_hold`], but only among the holds that operators placed.
    pub(crate) fn placed_hold(
        &self,
        workspace: &WorkspaceId,
        actor: &Actor,
        pin: &Pin,
    ) -> Option<&Arc<Hold>> {
        self.applicable_holds(workspace).find_map(|placed| {
            let skill = self.skill(workspace, pin);
            let publisher = skill.map(|skill| skill.publisher.as_str());
            placed.covering(actor, &pin.key, publisher)
        })
    }
}
