//! Applies the restrictions of an edit whose other parts must wait, for a confirmation, a second administrator or a server.
//! The active policy stays as it is, and gains the file's rules as a [pending edit](policy::pending).
//! The tools and schedules that the edit removes stop, and users lose the roles that it takes from them.

use std::collections::{BTreeMap, BTreeSet};

use client::{api::Api, calls, failure::Failure};
use contracts::{
    bundle::{ALL_TOOLS, Bundle, PendingEdit},
    facts::ActorType,
    ids::{ScheduleId, SkillKey},
    operations::{
        principal::{ChangeInput, ChangeOutput, PrincipalSummary},
        schedule::DisableOutput,
        several::Several,
    },
    position::Positions,
    principal::PrincipalSource,
    registry::{OperationName, Role},
    rule::{Rule, Text},
};
use domain::policy::NO_POLICY;
use policy::{
    engine::Engine,
    pending::is_same_budget,
    survey::{Survey, Tool},
};
use rules::{
    cedar::{ANY_ACTION, Policy},
    compile::Compiled,
    people::roles_of,
    report::is_protection,
    scope::{Scope, Skill, split},
};
use serde_json::json;

use crate::{
    file::ProjectFile,
    loaded::Project,
    people::{People, SUSPENDED_GRANT},
    places,
    plan::{known_skills, with_generated},
    record::Record,
    source::Problem,
    workspace::{Location, Workspace},
};

/// What commands report while an edit is pending.
pub const IN_EFFECT: &str = "its restrictions already apply: each call gets the stricter verdict of the old and the new rules, and removed tools, schedules and roles are suspended";

/// Marks a schedule that runs again if the edit is reverted. It is stored in the log, so it must not change.
pub const SUSPENSION_REASON: &str = "suspended by an edit of the project file";

const REMOVED_TOOLS_FILE: &str = "controlplane-removed.cedar";

/// Makes the file's restrictions take effect. Returns whether it has any, and updates `position` if the policy changes.
pub async fn apply(
    api: &Api,
    project: &Project,
    workspace: &Workspace,
    position: &mut Option<Positions>,
) -> Result<bool, Failure> {
    let Some(bundle) = bundle(project, workspace) else {
        return Ok(false);
    };
    let is_restricted = bundle.pending.is_some();
    if bundle != workspace.bundle {
        let verb = if is_restricted { "Apply" } else { "Withdraw" };
        let message = format!(
            "{verb} the restrictions of an edit of {}",
            project.file_name()
        );
        *position = calls::activate_policy(api, bundle, Some(workspace.version), Some(&message))
            .await?
            .position;
    }
    let demotions = demotions(project, workspace);
    let has_demotions = !demotions.is_empty();
    for (user, kept) in demotions {
        let demoted = demote(api, user, kept).await.map_err(|failure| {
            let id = &user.id;
            let cause = failure.chain();
            anyhow::anyhow!("any stricter rules apply, but `{id}` keeps the roles that the edit removes: {cause}")
        });
        *position = demoted?.or(position.take());
    }
    let running = workspace
        .schedules
        .iter()
        .flatten()
        .filter(|it| it.disabled_at.is_none());
    let outdated = outdated_schedules(project, &Record::of(&workspace.bundle));
    for schedule in running.filter(|it| outdated.contains(&it.schedule_id)) {
        let input = json!({ "scheduleId": schedule.schedule_id, "reason": SUSPENSION_REASON });
        let output: DisableOutput = api.call(OperationName::ScheduleDisable, &input).await?;
        *position = output.position.or(position.take());
    }
    if has_demotions {
        calls::wait_for_principals().await;
    }
    if is_restricted {
        // The next command must see the result.
        calls::policy(api, None, position.clone()).await?;
    }
    Ok(is_restricted)
}

/// Returns the active bundle with the file's restrictions, or `None` if its new rules have an error.
pub fn bundle(project: &Project, workspace: &Workspace) -> Option<Bundle> {
    let mut bundle = Bundle {
        pending: None,
        ..workspace.bundle.clone()
    };
    let earlier = Record::of(&bundle);
    let is_unused = workspace.version == NO_POLICY && bundle.project.is_none();
    let denials = removed_tool_denials(project, &earlier);
    let is_certain = earlier.is_outdated()
        || !denials.is_empty()
        || !outdated_schedules(project, &earlier).is_empty()
        || !demotions(project, workspace).is_empty();
    let keeps_rules = project
        .base
        .iter()
        .chain([&earlier])
        .any(|it| it.has_rules_of(&project.file));
    if is_unused || (keeps_rules && !is_certain) {
        return Some(bundle);
    }
    let compiled = compile(project, workspace, &earlier)?;
    let edited: Bundle =
        serde_json::from_value(with_generated(project, &compiled, &bundle, &earlier)).ok()?;
    let load = |it| Engine::load(&places::assumed(project, it)).ok();
    let is_certain = is_certain || restricts_later_tools(&earlier.declared, &project.file);
    if is_certain || is_stricter(&load(&edited)?, &load(&bundle)?, workspace) {
        let mut pending = without_conflicts(edited, &bundle);
        pending.source = Some(project.source.digest());
        if !denials.is_empty() {
            pending
                .policies
                .insert(REMOVED_TOOLS_FILE.to_owned(), denials.join("\n\n"));
        }
        bundle.pending = Some(Box::new(pending));
        if workspace.location == Location::Local && bundle.places.is_empty() {
            bundle.places = places::here(project, &bundle);
        }
    }
    Some(bundle)
}

/// Returns a policy for each skill of the tools that the edit removes.
fn removed_tool_denials(project: &Project, earlier: &Record) -> Vec<String> {
    let removed = earlier
        .tools
        .iter()
        .filter(|it| !project.file.tools.contains_key(it.0))
        .filter(|(name, _)| project.base.iter().all(|it| it.tools.contains_key(*name)));
    let deny = |(number, key): (u32, &SkillKey)| Policy {
        id: format!("removed-tool-{number}"),
        annotations: vec![(
            "reason",
            format!("an edit of the project file removes `{key}`"),
        )],
        labels: Vec::new(),
        is_permit: false,
        action: ANY_ACTION,
        resource: Scope::Pattern(key.clone(), ALL_TOOLS.to_owned()).constraint(),
        when: Vec::new(),
        unless: Vec::new(),
    };
    let skills = (1..).zip(removed.flat_map(|it| &it.1.skills));
    skills.map(|it| deny(it).text()).collect()
}

/// Returns the schedules that the edit removes or changes.
fn outdated_schedules(project: &Project, earlier: &Record) -> BTreeSet<ScheduleId> {
    let [active, own] = [earlier, project.base.as_ref().unwrap_or(earlier)].map(|it| {
        it.outdated_schedules(&project.file)
            .cloned()
            .collect::<BTreeSet<_>>()
    });
    &active & &own
}

/// Returns the users who lose a role through the edit, each with the roles that remain.
pub fn demotions<'a>(
    project: &Project,
    workspace: &'a Workspace,
) -> Vec<(&'a PrincipalSummary, BTreeSet<Role>)> {
    let earlier = Record::of(&workspace.bundle);
    let Ok(people) = People::of(&project.file, workspace, &earlier) else {
        return Vec::new();
    };
    let leaving = people
        .leaving(workspace, &earlier)
        .into_iter()
        .map(|it| (it, BTreeSet::new()));
    let managed = people
        .managed
        .iter()
        .filter(|it| earlier.principals.contains(it.0));
    let staying = managed
        .map(|(id, it)| (id, &it.roles))
        .chain(&people.changed_roles);
    let staying = staying.filter_map(|(id, wanted)| {
        let user = workspace.active(id.as_str())?;
        Some((user, Role::common(&roles_of(user), wanted)))
    });
    let is_demoted = |(user, kept): &(&PrincipalSummary, BTreeSet<Role>)| {
        // A channel must still be able to report what happens to its requests.
        user.source == PrincipalSource::Api
            && user.kind != Some(ActorType::Service)
            && *kept != roles_of(user)
            && project
                .base
                .iter()
                .all(|it| it.principals.contains(&user.id) || it.added_roles.contains_key(&user.id))
    };
    leaving.chain(staying).filter(is_demoted).collect()
}

/// Unlike a revocation, this keeps the user's tokens and accounts, so reverting the edit restores everything.
pub(crate) async fn demote(
    api: &Api,
    user: &PrincipalSummary,
    kept: BTreeSet<Role>,
) -> Result<Option<Positions>, Failure> {
    let marker = kept.is_empty().then(|| SUSPENDED_GRANT.to_owned());
    let input = ChangeInput {
        principal_id: user.id.clone(),
        roles: Some(kept.into_iter().collect()),
        grants: Some(user.grants.iter().cloned().chain(marker).collect()),
        based_on: user.version,
    };
    let output: ChangeOutput = api.call(OperationName::PrincipalChange, &input).await?;
    Ok(output.position)
}

/// Compiles the rules without starting a server. One that is not pinned has the tools that are installed.
fn compile(project: &Project, workspace: &Workspace, earlier: &Record) -> Option<Compiled> {
    let tools: BTreeMap<_, _> = project
        .entries()
        .filter_map(|it| Some((it.name.clone(), it.skills().ok()?)))
        .collect();
    let mut skills = known_skills(project, &tools, workspace, &Record::default());
    for entry in project.entries() {
        for skill in skills.iter_mut().filter(|it| it.name == *entry.name) {
            skill.paths = entry.paths();
        }
    }
    let unlisted: Vec<_> = project
        .file
        .tools
        .keys()
        .filter(|it| !tools.contains_key(*it))
        .map(SkillKey::as_str)
        .collect();
    let mut available = project.clone();
    for rule in &mut available.file.rules {
        remove_unlisted(rule, &unlisted, &skills);
    }
    // A restriction needs no permission to manage people.
    let known = Workspace {
        principals: Some(workspace.principals.clone().unwrap_or_default()),
        ..workspace.clone()
    };
    let people = People::of(&project.file, &known, earlier).ok()?;
    let compile =
        |it: &Project| crate::rules::compile(it, &skills, &people.roster, (workspace, earlier));
    let (compiled, problems) = compile(&available);
    // A rule that has stopped working, for example because its approver left, must not delay a new one.
    let is_in_new_rule = |problem: &Problem| {
        let rule = problem.rule().and_then(|it| project.file.rules.get(it));
        rule.is_some_and(|it| !earlier.declared.rules.contains(it))
    };
    if problems.iter().any(is_in_new_rule) {
        return None;
    }
    if problems.is_empty() {
        return Some(compiled);
    }
    // Without its `ask`, those who have left a team would still decide.
    for problem in problems.iter().filter(|it| it.at.ends_with("/approvers")) {
        let rule = available.file.rules.get_mut(problem.rule()?)?;
        rule.deny = rule.ask.take();
        rule.approvers = None;
        rule.quorum = None;
        rule.reason =
            Some("too few people can approve this call: correct the project file".to_owned());
    }
    Some(compile(&available).0)
}

/// Removes the tools that only an `unlisted` server could have. A rule without any tool keeps its position.
fn remove_unlisted(rule: &mut Rule, unlisted: &[&str], skills: &[Skill]) {
    let is_kept = |pattern: &&String| {
        !unlisted.contains(&split(pattern).0)
            || Scope::resolve_all(&Several::one((*pattern).clone()), skills).is_ok()
    };
    for patterns in [&mut rule.allow, &mut rule.ask, &mut rule.deny]
        .into_iter()
        .flatten()
    {
        match Several::of(patterns.iter().filter(is_kept).cloned()) {
            Some(kept) => *patterns = kept,
            None => rule.amount = Some(Text::String(String::new())),
        }
    }
}

/// Returns whether an edit may be stricter for a tool that is not installed yet, which no sample of calls covers.
fn restricts_later_tools(old: &ProjectFile, new: &ProjectFile) -> bool {
    let is_open = |patterns: &Several<String>| patterns.iter().any(|it| split(it).0 == ALL_TOOLS);
    let open_rules = |file: &ProjectFile| -> Vec<Rule> {
        let all = file.rules.iter().cloned();
        all.filter(|rule| rule.decision().is_some_and(|it| is_open(it.1)))
            .collect()
    };
    let [before, after] = [old, new].map(open_rules);
    let is_plain_allow = |it: &&Rule| it.allow.is_some() && it.limit.is_none();
    // It is not stricter if it only adds such rules, or removes restrictions.
    let mut remaining = before.iter();
    let mut kept = after
        .iter()
        .filter(|it| before.contains(it) || !is_plain_allow(it));
    let keeps_order = kept.all(|rule| remaining.any(|it| it == rule));
    let mut allows = before.iter().filter(|it| it.allow.is_some());
    let mut budgets = new.budgets.iter().filter(|it| is_open(&it.1.tools));
    !keeps_order
        || allows.any(|it| !after.contains(it))
        || budgets.any(|(name, it)| old.budgets.get(name) != Some(it))
}

/// Returns whether `new` may treat some call to an installed tool more strictly.
fn is_stricter(new: &Engine, old: &Engine, workspace: &Workspace) -> bool {
    let [new, old] = [new, old].map(|it| Survey::new(it, is_protection));
    workspace.actions.iter().any(|it| {
        let found = old.looser_than(&new, &Tool::of(it));
        !found.is_complete || !found.all.is_empty()
    })
}

/// Renames the inputs and budgets that the active bundle defines differently.
fn without_conflicts(edited: Bundle, active: &Bundle) -> PendingEdit {
    let mut pending = PendingEdit {
        policies: edited.policies,
        trial: edited.trial,
        teams: edited.teams,
        ..PendingEdit::default()
    };
    let mut rename = |name: String, conflicts: bool| {
        if !conflicts {
            return name;
        }
        let renamed = format!("{name}_new");
        for text in pending.policies.values_mut() {
            for end in [" ", ".", ")", ",", "\""] {
                *text = text.replace(&format!("{name}{end}"), &format!("{renamed}{end}"));
            }
        }
        renamed
    };
    for (name, input) in edited.visible {
        let conflicts = active.visible.get(&name).is_some_and(|it| *it != input);
        pending.visible.insert(rename(name, conflicts), input);
    }
    for (name, limit) in edited.limits {
        let conflicts = active
            .limits
            .get(&name)
            .is_some_and(|it| !is_same_budget(it, &limit));
        pending.limits.insert(rename(name, conflicts), limit);
    }
    pending
}
