//! Makes a workspace match a plan, through the public API.
//!
//! Each step compares the wanted state with the actual one, so an interrupted run is finished by the next. What is
//! removed goes first, and the policy is active before a new tool is, so no call is ever decided by the wrong rules.
//!
//! * [`work`]: what the workspace lacks; `grants`: whether the caller may do all of that
//! * `schedules`: who owns each schedule; `leftovers`: what happens if two runs overlap

mod destinations;
mod grants;
mod installations;
mod leftovers;
mod schedules;
pub mod work;

use std::collections::BTreeSet;

use client::{api::Api, calls, failure::Failure};
use contracts::{
    facts::ActorType,
    ids::PrincipalId,
    manifest::SkillManifest,
    operations::{
        principal::{AddInput, ChangeInput, PrincipalSummary, TokenOutput},
        schedule::CreateInput,
    },
    position::Positions,
    principal::PrincipalSource,
    problem::Code,
    registry::{OperationName, Role},
};
use rules::people::roles_of;
use serde::Deserialize;
use serde_json::{Value, json};

use self::work::Work;
use crate::{
    FILE_NAME,
    loaded::Project,
    people::SUSPENDED_GRANT,
    plan::Plan,
    restrictions::{self, SUSPENSION_REASON},
    workspace::Workspace,
};

/// What applying needs from its caller.
pub trait Host {
    /// Sets a manifest's publisher, and signs it.
    fn sign(&self, manifest: &SkillManifest) -> Result<SkillManifest, Failure>;

    /// Receives the token of a new principal, which cannot be retrieved later, or `None` for a revoked one.
    fn save_token(&self, id: &PrincipalId, token: Option<&str>) -> Result<(), Failure>;

    /// Whether a person gets an invitation, because their token must not be stored here.
    fn invites_people(&self) -> bool;

    /// Replaces the roles of someone in the principals file.
    fn set_roles(&self, id: &PrincipalId, roles: &BTreeSet<Role>) -> Result<(), Failure>;

    fn warn(&self, text: &str);
}

pub struct Applier<'a, H> {
    pub project: &'a Project,
    pub plan: &'a Plan,
    pub workspace: &'a Workspace,
    pub admin: &'a Api,
    /// The owner of the schedules that no agent can own.
    pub scheduler: &'a Api,
    pub host: &'a H,
    /// The log position of the last change so far.
    pub position: &'a mut Option<Positions>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Withdraw,
    Add,
}

impl<H: Host> Applier<'_, H> {
    pub async fn run(mut self) -> Result<(), Failure> {
        let work = Work::find(self.admin, self.project, self.plan, self.workspace).await?;
        // A missing key or grant must be reported before anything changes.
        let installations = self.signed_manifests(&work)?;
        let caller = self.admin.current_principal().await?;
        let schedules = self.with_owners(&work, &caller);
        self.check_grants(&work, &caller, &schedules).await?;
        let (lowerings, installations) = self.separate_lowerings(&work, installations).await?;
        let mut lowered = Vec::new();
        let activated = async {
            self.install_lowerings(&lowerings, &mut lowered).await?;
            self.activate(&work).await
        };
        if let Err(failure) = activated.await {
            self.withdraw_lowerings(&lowered).await;
            return Err(failure);
        }
        self.finish_removals().await?;
        let added = self.add(&work, &installations, &schedules).await;
        self.require_active().await?;
        added
    }

    async fn add(
        &mut self,
        work: &Work<'_>,
        installations: &[SkillManifest],
        schedules: &[CreateInput],
    ) -> Result<(), Failure> {
        for manifest in installations {
            self.install(manifest).await?;
        }
        self.disable_other_versions(work).await?;
        self.cancel_stranded().await?;
        self.set_principals().await?;
        self.change_roles(Direction::Add).await?;
        if self.changes_access() {
            calls::wait_for_principals().await;
        }
        self.set_schedules(work, schedules).await?;
        self.refresh_destinations().await;
        Ok(())
    }

    /// Withdraws what the file removes, and activates its policy.
    async fn activate(&mut self, work: &Work<'_>) -> Result<(), Failure> {
        self.remove(work).await?;
        // The policy records which roles the file has added, so it must never list fewer than their holders have.
        self.change_roles(Direction::Withdraw).await?;
        if let Some(input) = &work.notices {
            self.send(self.admin, OperationName::NoticeSet, input)
                .await?;
        }
        if self.plan.bundle != self.workspace.bundle {
            let based_on = Some(self.workspace.version);
            let message =
                crate::changes::history_message(&self.project.file_name(), &self.plan.changes);
            let activated = calls::activate_policy(
                self.admin,
                self.plan.bundle.clone(),
                based_on,
                Some(&message),
            )
            .await;
            let output = activated.map_err(explain_second_person)?;
            self.advance(output.position);
        }
        Ok(())
    }

    /// Returns whether someone's permissions change. A new principal's token works at once.
    fn changes_access(&self) -> bool {
        let people = &self.plan.people;
        let mut managed = people.managed.iter();
        !people.changed_roles.is_empty()
            || !people
                .leaving(self.workspace, &self.plan.earlier)
                .is_empty()
            || managed.any(|(id, account)| {
                let existing = self.workspace.active(id.as_str());
                existing.is_some_and(|it| account.differs_from(it))
            })
    }

    async fn send(
        &mut self,
        api: &Api,
        operation: OperationName,
        input: &Value,
    ) -> Result<(), Failure> {
        #[derive(Deserialize)]
        struct Output {
            position: Option<Positions>,
        }
        let output: Output = api.call(operation, input).await?;
        self.advance(output.position);
        Ok(())
    }

    /// The changes are in different streams, and the position must cover them all.
    fn advance(&mut self, reached: Option<Positions>) {
        let Some(mut reached) = reached else { return };
        if let Some(earlier) = &self.position {
            reached.advance_to(earlier);
        }
        *self.position = Some(reached);
    }

    fn signed_manifests(&self, work: &Work<'_>) -> Result<Vec<SkillManifest>, Failure> {
        for key in &work.disabled_skills {
            self.host.warn(&format!(
                "`{key}` stays disabled: to enable it, remove it from the file, apply that, and add it again"
            ));
        }
        work.installations
            .iter()
            .map(|it| self.host.sign(it))
            .collect()
    }

    async fn remove(&mut self, work: &Work<'_>) -> Result<(), Failure> {
        let plan = self.plan;
        let workspace = self.workspace;
        let reason = format!("removed from {FILE_NAME}");
        for key in &work.removed_skills {
            let input =
                json!({ "skillKey": key, "disabledBy": self.admin.principal, "reason": reason });
            self.send(self.admin, OperationName::SkillDisable, &input)
                .await?;
        }
        for id in plan.earlier.principals.difference(&plan.record.principals) {
            // A revocation is final, so it waits until this run's policy is active.
            let user = workspace.active(id.as_str()).filter(|it| {
                it.source == PrincipalSource::Api
                    && it.kind != Some(ActorType::Service)
                    && *id != self.admin.principal
            });
            if let Some(user) = user {
                if !user.grants.contains(SUSPENDED_GRANT) {
                    let position = restrictions::demote(self.admin, user, BTreeSet::new()).await?;
                    self.advance(position);
                }
                continue;
            }
            if workspace
                .principal(id.as_str())
                .is_none_or(|it| it.revoked_at.is_none() && it.source == PrincipalSource::Api)
            {
                let input = json!({ "principalId": id, "reason": reason });
                ignore_missing(
                    self.send(self.admin, OperationName::PrincipalRevoke, &input)
                        .await,
                )?;
            }
            self.host.save_token(id, None)?;
        }
        for id in plan.earlier.declared.people.keys() {
            let is_in_file = |it: &PrincipalSummary| it.source == PrincipalSource::File;
            if !plan.record.declared.people.contains_key(id)
                && workspace.active(id.as_str()).is_some_and(is_in_file)
            {
                self.host.warn(&format!(
                    "`{id}` keeps access, because the principals file lists them: to end it, run `controlplane user revoke {id}`"
                ));
            }
        }
        for id in &work.outdated_schedules {
            // If this run is interrupted, a changed schedule must not continue as it was.
            let is_kept = plan.record.schedules.contains_key(*id);
            let reason = if is_kept {
                SUSPENSION_REASON
            } else {
                reason.as_str()
            };
            let input = json!({ "scheduleId": id, "reason": reason });
            ignore_missing(
                self.send(self.admin, OperationName::ScheduleDisable, &input)
                    .await,
            )?;
        }
        Ok(())
    }

    /// Calls that wait for approval of an earlier version must not reach a different server.
    async fn disable_other_versions(&mut self, work: &Work<'_>) -> Result<(), Failure> {
        for other in &work.replaced_versions {
            let input = json!({
                "skillKey": other.skill_key, "version": other.version, "disabledBy": self.admin.principal,
                "reason": format!("replaced by an edit of {FILE_NAME}"),
            });
            self.send(self.admin, OperationName::SkillDisable, &input)
                .await?;
        }
        Ok(())
    }

    async fn cancel_stranded(&mut self) -> Result<(), Failure> {
        for (id, tool) in crate::changes::stranded(self.project, self.workspace) {
            let reason = if self.project.file.tools.contains_key(&tool) {
                format!(
                    "its tool was changed in {FILE_NAME}: call it again, unless `log` shows that it has already been done"
                )
            } else {
                format!("its tool was removed from {FILE_NAME}")
            };
            let position = calls::cancel_waiting(self.admin, id, &reason).await?;
            self.advance(position);
        }
        Ok(())
    }

    async fn set_principals(&mut self) -> Result<(), Failure> {
        let people = &self.plan.people;
        for (id, account) in &people.managed {
            let existing = self.workspace.active(id.as_str());
            let grants = account.grants_after(existing.map_or(&BTreeSet::new(), |it| &it.grants));
            match existing {
                _ if people.roster.revoked.contains(id) => {
                    self.host.warn(&format!(
                        "`{id}` stays revoked: remove the name from the file; once that is applied, you can list it again"
                    ));
                }
                None => {
                    let is_person = account.kind == ActorType::User;
                    let input = AddInput {
                        principal_id: id.clone(),
                        kind: account.kind,
                        roles: Some(account.roles.iter().copied().collect()),
                        grants: Some(grants.into_iter().collect()),
                        not_after: None,
                        invite: (is_person && self.host.invites_people()).then_some(true),
                    };
                    let output: TokenOutput =
                        self.admin.call(OperationName::PrincipalAdd, &input).await?;
                    self.host.save_token(id, Some(&output.token))?;
                    self.advance(output.position);
                }
                Some(existing) if account.differs_from(existing) => {
                    let input = json!({ "principalId": id, "roles": account.roles, "grants": grants, "basedOn": existing.version });
                    self.send(self.admin, OperationName::PrincipalChange, &input)
                        .await?;
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Changes the roles of the team members and linked users whom the file does not manage.
    async fn change_roles(&mut self, direction: Direction) -> Result<(), Failure> {
        for (id, wanted) in &self.plan.people.changed_roles {
            let Some(person) = self.workspace.active(id.as_str()) else {
                unreachable!("only an active person has roles")
            };
            let current = roles_of(person);
            let kept = Role::common(&current, wanted);
            let (before, after) = match direction {
                Direction::Withdraw => (&current, &kept),
                Direction::Add => (&kept, wanted),
            };
            if before == after {
                continue;
            }
            if person.source == PrincipalSource::File {
                self.host.set_roles(id, after)?;
            } else if *id == self.admin.principal {
                self.host.warn(&format!("you cannot change your own roles: another user administrator must give `{id}` the roles {}", json!(wanted)));
            } else {
                let input = ChangeInput {
                    principal_id: id.clone(),
                    roles: Some(after.iter().copied().collect()),
                    grants: None,
                    based_on: if *before == current {
                        person.version
                    } else {
                        None
                    },
                };
                self.send(self.admin, OperationName::PrincipalChange, &json!(input))
                    .await?;
            }
        }
        Ok(())
    }
}

/// A request that waits for a second administrator is no error in the file.
fn explain_second_person(failure: Failure) -> Failure {
    if let Failure::Rejected(rejection) = &failure
        && let Some(found) = rejection
            .findings
            .iter()
            .find(|it| it.code == policy::exemptions::SECOND_PERSON_REQUIRED)
    {
        return Failure::Unsuccessful(found.message.clone());
    }
    failure
}

fn ignore_missing(result: Result<(), Failure>) -> Result<(), Failure> {
    match result {
        Err(failure) if failure.status() == Some(404) || failure.has_code(Code::Erased) => Ok(()),
        result => result,
    }
}
