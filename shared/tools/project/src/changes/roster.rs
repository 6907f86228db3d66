//! The roles that an edit gives or takes.

use std::collections::BTreeSet;

use contracts::{ids::PrincipalId, registry::Role};
use rules::people::roles_of;
use serde_json::json;

use super::Change;
use crate::{loaded::Project, people::SUSPENDED_GRANT, plan::Plan, workspace::Workspace};

pub(super) fn roster_changes(project: &Project, plan: &Plan, workspace: &Workspace) -> Vec<Change> {
    let people = &plan.people;
    let current = |id: &PrincipalId| workspace.active(id.as_str()).map(roles_of);
    let describe = |id, roles: &BTreeSet<Role>| {
        let before = current(id).unwrap_or_default();
        let consequence = if can_vote(roles) && !can_vote(&before) {
            ", so they can approve calls"
        } else if is_narrowed(&before, roles) {
            ", so they read only the calls that they decide"
        } else {
            ""
        };
        format!("~ the roles of {id}: {}{consequence}", json!(roles))
    };
    let mut changes = Vec::new();
    for (id, account) in people
        .managed
        .iter()
        .filter(|it| !people.roster.revoked.contains(it.0))
    {
        if plan.earlier.principals.contains(id) && current(id).as_ref() != Some(&account.roles) {
            // Reverting an edit that was never confirmed needs no confirmation either.
            let is_suspended = workspace
                .active(id.as_str())
                .is_some_and(|it| it.grants.contains(SUSPENDED_GRANT));
            let is_harmless = (is_suspended && plan.earlier.has_rules_of(&project.file))
                || current(id).is_some_and(|it| is_narrowed(&it, &account.roles));
            changes.push(Change {
                text: describe(id, &account.roles),
                needs_confirmation: !is_harmless,
            });
        }
        if workspace
            .principal(id.as_str())
            .is_some_and(|it| it.revoked_at.is_some())
        {
            changes.push(Change::confirmed(format!(
                "! {id} was removed, and is added again with a new token"
            )));
        }
    }
    for (id, roles) in &people.changed_roles {
        changes.push(Change {
            text: describe(id, roles),
            needs_confirmation: current(id).is_none_or(|it| Role::common(&it, roles) != *roles),
        });
    }
    let leaving = people.leaving(workspace, &plan.earlier).into_iter();
    changes.extend(leaving.map(|it| Change::confirmed(format!("! {} loses all access", it.id))));
    changes
}

fn can_vote(roles: &BTreeSet<Role>) -> bool {
    roles.iter().any(|it| it.can_vote())
}

/// Returns whether the only change is from `approver` to `team-approver`.
fn is_narrowed(before: &BTreeSet<Role>, after: &BTreeSet<Role>) -> bool {
    before - after == [Role::Approver].into() && after - before == [Role::TeamApprover].into()
}
