//! Creates the schedules. An agent owns them, so that their runs do not have the permissions of whoever ran `apply`.

use client::{api::CurrentPrincipal, failure::Failure};
use contracts::{
    facts::ActorType,
    ids::{PrincipalId, ScheduleId},
    operations::schedule::CreateInput,
    problem::Code,
    registry::{Grant, OperationName, Role},
};
use serde_json::json;

use super::{Applier, Host, work::Work};
use crate::SCHEDULER;

impl<H: Host> Applier<'_, H> {
    /// Returns the schedules to create. Those without an owner belong to `self.scheduler`.
    pub(super) fn with_owners(
        &self,
        work: &Work<'_>,
        caller: &CurrentPrincipal,
    ) -> Vec<CreateInput> {
        let may_name_agent = caller.has(Grant::PrincipalManage);
        let mut schedules = Vec::new();
        for input in &work.schedules {
            let id = &input.schedule_id;
            let mut input = (*input).clone();
            if input.owner.is_none() && !self.needs_person(work, &input) {
                if may_name_agent {
                    input.owner = Some(scheduler());
                } else if work.is_running_as(id, SCHEDULER) {
                    continue;
                } else {
                    self.host.warn(&format!(
                        "the schedule `{id}` runs with the permissions of `{}`: to run it as an agent, give `{}` the role `user-admin`",
                        self.scheduler.principal, caller.id
                    ));
                }
            }
            schedules.push(input);
        }
        schedules
    }

    /// An agent has no personal accounts, and rules may rely on the owner of a schedule from an earlier release.
    fn needs_person(&self, work: &Work<'_>, input: &CreateInput) -> bool {
        let id = &input.schedule_id;
        let call = self
            .project
            .file
            .schedules
            .get(id)
            .and_then(|it| it.call.as_deref());
        let skill = call.and_then(|it| it.split_once('/')).map(|it| it.0);
        let is_personal = self.plan.record.tools.iter().any(|(name, tool)| {
            let entry = self.project.file.tools.get(name);
            tool.skills.iter().any(|it| Some(it.as_str()) == skill)
                && entry.is_some_and(|it| !it.personal.is_off())
        });
        is_personal
            || work
                .unchanged_owner(id)
                .is_some_and(|it| it.as_str() != SCHEDULER)
    }

    fn uses_disabled_tool(&self, work: &Work<'_>, id: &ScheduleId) -> bool {
        let schedule = self.project.file.schedules.get(id);
        let call = schedule.and_then(|it| it.call.as_deref()?.split_once('/'));
        call.is_some_and(|it| work.disabled_skills.contains(&it.0))
    }

    pub(super) async fn set_schedules(
        &mut self,
        work: &Work<'_>,
        schedules: &[CreateInput],
    ) -> Result<(), Failure> {
        for id in &work.disabled_schedules {
            self.host.warn(&format!(
                "the schedule `{id}` stays disabled until its entry changes"
            ));
        }
        let is_by_scheduler = |it: &CreateInput| it.owner == Some(scheduler());
        // One that was revoked stays so, like everyone else.
        if schedules.iter().any(is_by_scheduler)
            && self.workspace.principal(SCHEDULER).is_none()
            && !self.plan.people.managed.contains_key(&scheduler())
        {
            let input = json!({ "principalId": SCHEDULER, "type": ActorType::Agent, "roles": [Role::Agent] });
            self.send(self.admin, OperationName::PrincipalAdd, &input)
                .await?;
        }
        for input in schedules {
            let id = &input.schedule_id;
            let api = if input.owner.is_some() {
                self.admin
            } else {
                self.scheduler
            };
            // The server leaves an identical schedule unchanged.
            match self.send(api, OperationName::ScheduleCreate, &json!(input)).await {
                Err(failure) if failure.has_code(Code::Erased) => self.host.warn(&format!(
                    "the schedule `{id}` was erased, and does not run: remove its entry, or rename it"
                )),
                Err(failure) if failure.has_code(Code::OwnerUnknown) && input.owner.is_some() => {
                    self.host.warn(&format!("the schedule `{id}` does not run, because its agent is revoked or may not make calls: set `agent` to another one"));
                }
                Err(failure) if failure.has_code(Code::PlanRejected) && self.uses_disabled_tool(work, id) => {
                    self.host.warn(&format!("the schedule `{id}` cannot run, because its tool is disabled"));
                }
                created => created?,
            }
        }
        Ok(())
    }
}

fn scheduler() -> PrincipalId {
    let Ok(id) = SCHEDULER.parse() else {
        unreachable!("the name is valid")
    };
    id
}
