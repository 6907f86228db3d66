//! Whether enough approvers exist for an open approval request.

use auth::principals::Principals;
use contracts::{
    facts::{Actor, ActorType, Eligible},
    ids::{PrincipalId, WorkspaceId},
    operations::execution::OpenApproval,
    registry::Grant,
    time::Timestamp,
};
use domain::principal::directory::Directory;

/// The principals of a workspace that can vote.
pub struct Approvers<'a> {
    local: Vec<Actor>,
    workspace: &'a WorkspaceId,
    directory: &'a Directory,
    principals: &'a Principals,
}

impl<'a> Approvers<'a> {
    pub fn of(
        workspace: &'a WorkspaceId,
        directory: &'a Directory,
        principals: &'a Principals,
    ) -> Self {
        let local = directory.in_workspace(workspace).filter_map(|(id, entry)| {
            let account = entry.history.active()?;
            let actor = Actor {
                task: None,
                kind: account.kind,
                id: id.clone(),
                grants: account.permissions.effective_grants.clone(),
                via: None,
                name_since: entry.name_since,
                client: None,
            };
            let may_vote =
                actor.kind != ActorType::Agent && Grant::ExecutionApprove.is_held_by(&actor);
            may_vote.then_some(actor)
        });
        Self {
            local: local.collect(),
            workspace,
            directory,
            principals,
        }
    }

    /// Returns `false` if the request certainly cannot reach its quorum without the principals in `barred`.
    pub fn can_reach(
        &self,
        approval: &OpenApproval,
        barred: &[&PrincipalId],
        now: Timestamp,
    ) -> bool {
        // Intake has not recorded the principals file yet.
        if self.directory.in_workspace(self.workspace).next().is_none() {
            return true;
        }
        let deputies = approval.deputies.iter().flatten();
        let deputies = deputies.filter(|it| it.until > now).map(|it| &it.who);
        let eligible: Vec<&Eligible> = approval.eligible.iter().chain(deputies).collect();
        let providers = self.principals.providers();
        let mut external = Vec::new();
        for who in &eligible {
            match (who, providers) {
                (_, None) => {}
                // The provider decides who has a grant.
                (Eligible::Grant(_), Some(_)) => return true,
                (Eligible::Principal(id), Some(providers)) => {
                    let entry = self.directory.get(self.workspace, id);
                    let is_revoked = entry.is_some_and(|it| it.history.revoked.is_some());
                    if providers.issues(id) && !is_revoked && !external.contains(&id) {
                        external.push(id);
                    }
                }
            }
        }
        let local = self.local.iter();
        let local = local.filter(|actor| eligible.iter().any(|who| who.includes(actor)));
        let is_excluded = |id| approval.excluded.as_ref().is_some_and(|it| it.contains(id));
        let voters = local.map(|actor| &actor.id).chain(external);
        let voters = voters.filter(|id| !barred.contains(id) && !is_excluded(*id));
        let quorum = approval.quorum as usize;
        voters.take(quorum).count() == quorum
    }
}
