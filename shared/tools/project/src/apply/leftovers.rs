//! Removes what overlapping runs would leave behind. A run adds its tools, people and schedules after it has activated its policy,
//! so another run can replace that policy in between. Nothing would then record that the file manages those additions.
//!
//! The later run looks for them once its own policy is active, and the earlier one once it has added them all.

use std::collections::BTreeSet;

use client::{calls, failure::Failure};
use contracts::{
    operations::{principal::ChangeInput, skill::SkillStatus},
    principal::PrincipalSource,
    registry::OperationName,
};
use rules::people::roles_of;
use serde_json::json;

use super::{Applier, Host, ignore_missing};
use crate::{FILE_NAME, record::Record, restrictions::SUSPENSION_REASON, workspace::Workspace};

impl<H: Host> Applier<'_, H> {
    /// Revokes the people that this run has suspended, and removes what an earlier run has added meanwhile.
    pub(super) async fn finish_removals(&mut self) -> Result<(), Failure> {
        let plan = self.plan;
        if plan.earlier == plan.record {
            return Ok(());
        }
        self.withdraw(&plan.earlier, &plan.record).await
    }

    /// Fails if another run has replaced this one's policy, and then removes what only this run's file lists.
    pub(super) async fn require_active(&mut self) -> Result<(), Failure> {
        let active = calls::policy(self.admin, None, self.position.clone()).await?;
        let active = Record::of(&active.bundle);
        if active == Record::of(&self.plan.bundle) {
            return Ok(());
        }
        self.withdraw(&self.plan.record, &active).await?;
        Err(Failure::Unsuccessful(
            "another `apply` has replaced this one before it finished".to_owned(),
        ))
    }

    /// Removes whatever exists of the entries that `old` has and `new` lacks.
    async fn withdraw(&mut self, old: &Record, new: &Record) -> Result<(), Failure> {
        let location = self.workspace.location;
        let workspace = Workspace::fetch(self.admin, location, self.position.clone()).await?;
        let reason = format!("removed from {FILE_NAME}");
        let mut commands = Vec::new();
        for key in old.skills().filter(|key| new.skills().all(|it| it != *key)) {
            let mut versions = workspace.skills.iter().filter(|it| it.skill_key == *key);
            if versions.any(|it| it.status == SkillStatus::Installed && it.shared != Some(true)) {
                let input = json!({ "skillKey": key, "disabledBy": self.admin.principal, "reason": reason });
                commands.push((OperationName::SkillDisable, input));
            }
        }
        let user = |id: &str| {
            let user = workspace.active(id)?;
            (user.source == PrincipalSource::Api && user.id != self.admin.principal).then_some(user)
        };
        for id in old.principals.difference(&new.principals) {
            if user(id.as_str()).is_some() {
                let input = json!({ "principalId": id, "reason": reason });
                commands.push((OperationName::PrincipalRevoke, input));
                self.host.save_token(id, None)?;
            }
        }
        for (id, added) in old
            .added_roles
            .iter()
            .filter(|it| !new.principals.contains(it.0))
        {
            let withdrawn = added - new.added_roles.get(id).unwrap_or(&BTreeSet::new());
            if let Some(user) = user(id.as_str()).filter(|it| !roles_of(it).is_disjoint(&withdrawn))
            {
                let input = ChangeInput {
                    principal_id: id.clone(),
                    roles: Some(roles_of(user).difference(&withdrawn).copied().collect()),
                    grants: None,
                    based_on: user.version,
                };
                commands.push((OperationName::PrincipalChange, json!(input)));
            }
        }
        let schedules = workspace.schedules.iter().flatten();
        for id in schedules
            .filter(|it| it.disabled_at.is_none())
            .map(|it| &it.schedule_id)
        {
            let reason = match (old.schedules.get(id), new.schedules.get(id)) {
                (Some(_), None) => reason.as_str(),
                (Some(own), Some(other)) if own != other => SUSPENSION_REASON,
                _ => continue,
            };
            let input = json!({ "scheduleId": id, "reason": reason });
            commands.push((OperationName::ScheduleDisable, input));
        }
        for (operation, input) in commands {
            ignore_missing(self.send(self.admin, operation, &input).await)?;
        }
        Ok(())
    }
}
