//! A user keeps the grants and tokens that it had at the chosen time and still has.

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        principal::{PrincipalChanged, PrincipalTokensChanged},
    },
    ids::{PrincipalId, WorkspaceId},
    principal::{Permissions, PrincipalSource, effective_grants},
    subject::AggregateId,
};
use domain::principal::{self, Account, PrincipalHistory, administrators::manages_users};

use super::Rollback;

impl Rollback<'_> {
    pub(super) async fn users(&mut self, workspace: &WorkspaceId) -> anyhow::Result<()> {
        let timeline = self.timeline;
        let mut was_managed = false;
        let mut has_administrator = false;
        for (id, entry) in timeline.latest.principals().in_workspace(workspace) {
            let kept = self.user(workspace, id, &entry.history).await?;
            was_managed |= self.is_administrator(&entry.history);
            has_administrator |= self.is_administrator(&kept);
        }
        if was_managed && !has_administrator {
            let advice = format!(
                "no administrator is left: run `controlplane user add ID --role admin --role user-admin --workspace {workspace} --principals FILE`"
            );
            self.report(workspace, &advice);
        }
        Ok(())
    }

    async fn user(
        &mut self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
        history: &PrincipalHistory,
    ) -> anyhow::Result<PrincipalHistory> {
        let state = history.clone();
        let Some(latest) = history.active() else {
            return Ok(state);
        };
        let aggregate = AggregateId::principal(workspace.clone(), id);
        let earlier = self.timeline.then.principals().get(workspace, id);
        // After a revocation, the same ID belongs to another user.
        let earlier = earlier.filter(|it| it.history.revocations == history.revocations);
        let Some(then) = earlier.and_then(|it| it.history.active()) else {
            let events =
                principal::revoke(history, id, Some(&self.reason), Some(&self.by), self.now);
            return self
                .append(
                    &aggregate,
                    state,
                    events,
                    &format!("revoked the user `{id}`"),
                )
                .await;
        };
        let events = self.revoke_grants(id, then, latest);
        let state = self
            .append(
                &aggregate,
                state,
                events,
                &format!("revoked the later grants of `{id}`"),
            )
            .await?;
        let events = self.revoke_tokens(id, then, latest);
        self.append(
            &aggregate,
            state,
            events,
            &format!("revoked the later tokens of `{id}`"),
        )
        .await
    }

    fn revoke_grants(&self, id: &PrincipalId, then: &Account, latest: &Account) -> Vec<Event> {
        let old = &then.permissions;
        let new = &latest.permissions;
        if new.effective_grants.is_subset(&old.effective_grants) {
            return Vec::new();
        }
        let roles = &old.known_roles() & &new.known_roles();
        let mut grants = &old.grants & &new.grants;
        // Different roles can have grants in common.
        let common = &old.effective_grants & &new.effective_grants;
        grants.extend(&common - &effective_grants(latest.kind, &roles, &grants));
        let changed = PrincipalChanged {
            principal_id: id.clone(),
            permissions: Permissions::new(latest.kind, &roles, grants),
            by: Some(self.by.clone()),
            changed_at: self.now,
            rules: RULES_VERSION,
        };
        vec![changed.into()]
    }

    fn revoke_tokens(&self, id: &PrincipalId, then: &Account, latest: &Account) -> Vec<Event> {
        let mut revoked = Vec::new();
        let mut updated = Vec::new();
        for (hash, token) in &latest.tokens {
            match then.tokens.get(hash) {
                None => revoked.push(*hash),
                Some(old) if old.not_after.is_some_and(|end| token.is_valid_at(end)) => {
                    updated.push(*old);
                }
                Some(_) => {}
            }
        }
        if revoked.is_empty() && updated.is_empty() {
            return Vec::new();
        }
        let changed = PrincipalTokensChanged {
            principal_id: id.clone(),
            issued: Vec::new(),
            updated,
            revoked,
            by: Some(self.by.clone()),
            changed_at: self.now,
            rules: RULES_VERSION,
        };
        vec![changed.into()]
    }

    fn is_administrator(&self, history: &PrincipalHistory) -> bool {
        history.active().is_some_and(|account| {
            // The principals file supplies its users' tokens.
            let can_sign_in = account.source == PrincipalSource::File
                || account.tokens.values().any(|it| it.is_valid_at(self.now));
            can_sign_in && manages_users(&account.permissions)
        })
    }
}
