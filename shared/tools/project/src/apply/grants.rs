//! Checks that the caller may make every change, before it makes the first.

use std::collections::BTreeSet;

use client::{api::CurrentPrincipal, failure::Failure};
use contracts::{
    operations::schedule::CreateInput,
    principal::PrincipalSource,
    registry::{Grant, Role},
};

use super::{Applier, Host, work::Work};

/// Each grant, a role that has it, and what it is needed for.
type Needs = Vec<(Grant, Role, &'static str)>;

impl<H: Host> Applier<'_, H> {
    pub(super) async fn check_grants(
        &self,
        work: &Work<'_>,
        caller: &CurrentPrincipal,
        schedules: &[CreateInput],
    ) -> Result<(), Failure> {
        let disables = !work.removed_skills.is_empty() || !work.replaced_versions.is_empty();
        let cancels = !crate::changes::stranded(self.project, self.workspace).is_empty();
        let of_admin = [
            (
                self.plan.bundle != self.workspace.bundle,
                Grant::PolicyActivate,
                "change the policy",
            ),
            (
                !work.installations.is_empty(),
                Grant::SkillInstall,
                "install tools",
            ),
            (disables, Grant::SkillDisable, "disable tools"),
            (cancels, Grant::ExecutionCancel, "cancel waiting calls"),
            (
                work.notices.is_some(),
                Grant::NoticeSet,
                "change notifications",
            ),
            (
                !work.outdated_schedules.is_empty(),
                Grant::ScheduleDisable,
                "stop schedules",
            ),
        ];
        let of_admin = of_admin.into_iter().filter(|it| it.0);
        let mut needs: Needs = of_admin
            .map(|(_, grant, purpose)| (grant, Role::Admin, purpose))
            .collect();
        if self.changes_people() {
            needs.push((
                Grant::PrincipalManage,
                Role::UserAdmin,
                "change people and agents",
            ));
        }
        if schedules.iter().any(|it| it.owner.is_some()) {
            needs.push((
                Grant::PrincipalManage,
                Role::UserAdmin,
                "give schedules to agents",
            ));
            needs.push((Grant::ScheduleDisable, Role::Admin, "replace schedules"));
        }
        let mut problems = missing(caller, &needs);
        if schedules.iter().any(|it| it.owner.is_none()) {
            let needs = vec![
                (Grant::ScheduleCreate, Role::Submitter, "create schedules"),
                (Grant::IntentSubmit, Role::Submitter, "make their calls"),
            ];
            problems.extend(missing(&self.scheduler.current_principal().await?, &needs));
        }
        if problems.is_empty() {
            return Ok(());
        }
        Err(Failure::Unsuccessful(problems.join("\n")))
    }

    fn changes_people(&self) -> bool {
        let people = &self.plan.people;
        let mut managed = people
            .managed
            .iter()
            .filter(|it| !people.roster.revoked.contains(it.0));
        let mut others = people
            .changed_roles
            .keys()
            .filter(|it| **it != self.admin.principal);
        let active = |id: &str| self.workspace.active(id);
        managed.any(|(id, account)| active(id.as_str()).is_none_or(|it| account.differs_from(it)))
            || others
                .any(|id| active(id.as_str()).is_some_and(|it| it.source != PrincipalSource::File))
            || !people
                .leaving(self.workspace, &self.plan.earlier)
                .is_empty()
    }
}

/// Describes each role that the caller lacks.
fn missing(caller: &CurrentPrincipal, needs: &Needs) -> Vec<String> {
    let lacking = || needs.iter().filter(|it| !caller.has(it.0));
    let roles: BTreeSet<_> = lacking().map(|it| it.1).collect();
    let describe = |role: Role| {
        let purposes: Vec<_> = lacking().filter(|it| it.1 == role).map(|it| it.2).collect();
        format!(
            "`{}` may not {}: give it the role `{role}`",
            caller.id,
            purposes.join(", or ")
        )
    };
    roles.into_iter().map(describe).collect()
}
