//! What a workspace lacks, apart from its policy and its people. The policy records the file before most of this is
//! done, so comparing those records does not reveal an interrupted run.

use client::{api::Api, failure::Failure};
use contracts::{
    ids::{PrincipalId, ScheduleId, SkillKey},
    manifest::SkillManifest,
    notice::{NoticeRule, Trigger},
    operations::{
        notice,
        schedule::{CreateInput, ScheduleSummary},
        skill::{SkillStatus, SkillSummary},
    },
    registry::OperationName,
};
use serde_json::{Value, json};

use crate::{
    changes::Change, loaded::Project, plan::Plan, restrictions::SUSPENSION_REASON,
    workspace::Workspace,
};

pub struct Work<'a> {
    plan: &'a Plan,
    workspace: &'a Workspace,
    pub(super) removed_skills: Vec<&'a SkillKey>,
    pub(super) installations: Vec<&'a SkillManifest>,
    /// The skills that an operator has disabled, and whose entries are unchanged.
    pub(super) disabled_skills: Vec<&'a str>,
    pub(super) replaced_versions: Vec<&'a SkillSummary>,
    /// The input of `notice.set`, if the rules differ.
    pub(super) notices: Option<Value>,
    /// The running schedules that the file removes or changes.
    pub(super) outdated_schedules: Vec<&'a ScheduleId>,
    /// The schedules that an operator has disabled, and whose entries are unchanged.
    pub(super) disabled_schedules: Vec<&'a ScheduleId>,
    /// All other schedules of the file.
    pub(super) schedules: Vec<&'a CreateInput>,
}

impl<'a> Work<'a> {
    pub async fn find(
        api: &Api,
        project: &Project,
        plan: &'a Plan,
        workspace: &'a Workspace,
    ) -> Result<Self, Failure> {
        let mut work = Self {
            plan,
            workspace,
            removed_skills: Vec::new(),
            installations: Vec::new(),
            disabled_skills: Vec::new(),
            replaced_versions: Vec::new(),
            notices: notice_rules(api, project, plan).await?,
            outdated_schedules: Vec::new(),
            disabled_schedules: Vec::new(),
            schedules: Vec::new(),
        };
        work.add_skills();
        work.add_schedules();
        Ok(work)
    }

    /// Describes what an operator has stopped, and `apply` does not start again.
    pub fn stopped(&self) -> Vec<String> {
        let skills = self
            .disabled_skills
            .iter()
            .map(|it| format!("the tool `{it}` is disabled"));
        let schedules = self.disabled_schedules.iter();
        let schedules = schedules.map(|it| format!("the schedule `{it}` is disabled"));
        let people = &self.plan.people;
        let revoked = people
            .managed
            .keys()
            .filter(|it| people.roster.revoked.contains(*it));
        let revoked = revoked.map(|it| format!("`{it}` is revoked"));
        let all = skills.chain(schedules).chain(revoked);
        all.map(|it| format!("{it}, although the file lists it"))
            .collect()
    }

    /// Describes the work that no edit of the file accounts for.
    pub fn unfinished(&self) -> Vec<Change> {
        let Plan {
            earlier, record, ..
        } = self.plan;
        let is_unchanged = |key: &str| {
            let mut tools = record.tools.iter();
            tools.any(|(name, it)| {
                it.skills.iter().any(|it| it.as_str() == key) && earlier.tools.get(name) == Some(it)
            })
        };
        let mut lines = Vec::new();
        for manifest in &self.installations {
            let key = &manifest.skill.key;
            if is_unchanged(key) {
                lines.push(format!("+ tool {key}: it is not installed yet"));
            }
        }
        for SkillSummary {
            skill_key, version, ..
        } in &self.replaced_versions
        {
            if is_unchanged(skill_key.as_str()) {
                lines.push(format!(
                    "- version {version} of tool {skill_key}: it is still installed"
                ));
            }
        }
        if self.notices.is_some() && earlier.notifications == record.notifications {
            lines.push("~ the notification rules: they differ from the file's".to_owned());
        }
        for input in &self.schedules {
            let id = &input.schedule_id;
            let is_running = self.schedule(id).is_some_and(|it| {
                it.disabled_at.is_none()
                    && it.owner_revoked != Some(true)
                    && Some(&it.time_zone) == input.time_zone.as_ref()
            });
            let is_known = self.workspace.schedules.is_some();
            if is_known && !is_running && earlier.schedules.get(id) == record.schedules.get(id) {
                lines.push(format!(
                    "+ schedule {id}: it is not running as the file specifies"
                ));
            }
        }
        lines.into_iter().map(Change::listed).collect()
    }

    fn add_skills(&mut self) {
        let plan = self.plan;
        let known = &self.workspace.skills;
        let installed = || {
            known
                .iter()
                .filter(|it| it.status == SkillStatus::Installed)
        };
        for key in plan.earlier.skills() {
            if plan.record.skills().all(|it| it != key)
                && installed().any(|it| it.skill_key == *key)
            {
                self.removed_skills.push(key);
            }
        }
        for (name, skills) in &plan.tools {
            let is_unchanged = plan
                .earlier
                .tools
                .get(name)
                .is_some_and(|it| it.version == skills.version);
            for manifest in &skills.manifests {
                let key = manifest.skill.key.as_str();
                let same = known
                    .iter()
                    .find(|it| it.skill_key.as_str() == key && it.version == skills.version);
                match same.map(|it| it.status) {
                    Some(SkillStatus::Installed) => {}
                    Some(SkillStatus::Disabled) if is_unchanged => self.disabled_skills.push(key),
                    Some(
                        SkillStatus::Disabled | SkillStatus::Requested | SkillStatus::Rejected,
                    )
                    | None => {
                        self.installations.push(manifest);
                    }
                }
                let others = installed().filter(|it| {
                    it.skill_key.as_str() == key
                        && it.version != skills.version
                        && it.shared != Some(true)
                });
                self.replaced_versions.extend(others);
            }
        }
    }

    fn add_schedules(&mut self) {
        let plan = self.plan;
        let is_unchanged = |id| plan.earlier.schedules.get(id) == plan.record.schedules.get(id);
        for id in plan.earlier.schedules.keys() {
            let is_stopped = self.schedule(id).is_some_and(|it| it.disabled_at.is_some());
            // A removal also replaces the reason of a suspension.
            let is_suspended = is_stopped && plan.record.schedules.contains_key(id);
            if !is_unchanged(id) && !is_suspended {
                self.outdated_schedules.push(id);
            }
        }
        for input in &plan.schedules {
            let id = &input.schedule_id;
            let is_disabled = self.schedule(id).is_some_and(|it| {
                it.disabled_at.is_some()
                    && it.disabled_because.as_deref() != Some(SUSPENSION_REASON)
            });
            if is_disabled && is_unchanged(id) {
                self.disabled_schedules.push(id);
            } else {
                self.schedules.push(input);
            }
        }
    }

    /// Returns the owner of a schedule whose entry is unchanged.
    pub(super) fn unchanged_owner(&self, id: &ScheduleId) -> Option<&'a PrincipalId> {
        let is_unchanged =
            self.plan.earlier.schedules.get(id) == self.plan.record.schedules.get(id);
        if !is_unchanged {
            return None;
        }
        self.schedule(id).map(|it| &it.owner)
    }

    pub(super) fn is_running_as(&self, id: &ScheduleId, owner: &str) -> bool {
        self.unchanged_owner(id)
            .is_some_and(|it| it.as_str() == owner)
            && self.schedule(id).is_some_and(|it| it.disabled_at.is_none())
    }

    fn schedule(&self, id: &ScheduleId) -> Option<&'a ScheduleSummary> {
        let mut all = self.workspace.schedules.iter().flatten();
        all.find(|it| it.schedule_id == *id)
    }
}

/// Replaces the rules of the destinations in the file, and keeps those of all others.
async fn notice_rules(api: &Api, project: &Project, plan: &Plan) -> Result<Option<Value>, Failure> {
    let declared = &project.file.notifications;
    let earlier = &plan.earlier.notifications;
    if declared.is_empty() && earlier.is_empty() {
        return Ok(None);
    }
    let current: notice::ListOutput = api.call(OperationName::NoticeList, &json!({})).await?;
    let mut rules = current.rules.clone();
    for rule in &mut rules {
        rule.to
            .retain(|it| !declared.contains_key(it) && !earlier.contains_key(it));
    }
    rules.retain(|it| !it.to.is_empty());
    rules.extend(declared.iter().map(|(name, it)| NoticeRule {
        on: it.on.as_ref().map_or(vec![Trigger::ApprovalWaits], |it| {
            it.iter().copied().collect()
        }),
        to: vec![name.clone()],
        minutes_before: None,
    }));
    // The order of rules means nothing.
    let is_same =
        rules.len() == current.rules.len() && rules.iter().all(|it| current.rules.contains(it));
    Ok((!is_same).then(|| json!({ "rules": rules, "basedOn": current.version })))
}
