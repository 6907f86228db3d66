//! How a project differs from a workspace, and which differences a person must confirm. An edit needs no confirmation
//! only if it is known to make no call easier.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::{Bundle, DEVELOPMENT},
    ids::{ExecutionId, PrincipalId, SkillKey},
    operations::{action::ActionSummary, policy::MESSAGE_CHARS_MAX, skill::SkillStatus},
    plan::Verdict,
    registry::Role,
    truncate,
};
use policy::{engine::Engine, exemptions::is_on_trial, survey::Survey};
use rules::{
    ownership::ConsoleRules,
    people::roles_of,
    report::{Subject, is_protection},
    settings::settings,
};
use serde::Serialize;
use serde_json::json;
use skills::publisher;

use crate::{
    file::Rule,
    loaded::Project,
    people::SUSPENDED_GRANT,
    plan::{Plan, declared_record},
    record::Record,
    variables,
    workspace::{Location, Workspace},
};

/// The number of changed actions that one line names.
const LISTED_MAX: usize = 12;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// It starts with `+`, `-` or `~`, or with `!` for a consequence.
    pub text: String,
    pub needs_confirmation: bool,
}

impl Change {
    fn confirmed(text: String) -> Self {
        Self {
            text,
            needs_confirmation: true,
        }
    }

    pub(crate) fn listed(text: String) -> Self {
        Self {
            text,
            needs_confirmation: false,
        }
    }
}

/// Summarizes an edit of the file `name` for the policy history. Everyone who may read the policy sees the message,
/// so it contains no commands or addresses.
pub fn history_message(name: &str, changes: &[Change]) -> String {
    let summarize = |change: &Change| {
        let (sign, subject) = change.text.split_once(' ')?;
        let verb = match sign {
            "+" => "add",
            "-" => "remove",
            "~" => "change",
            _ => return None,
        };
        let subject = match subject.split_once(": ") {
            Some((noun, details)) if noun.starts_with("rule") => format!("{noun} ({details})"),
            Some((noun, _)) => noun.to_owned(),
            None => subject.to_owned(),
        };
        Some(format!("{verb} {subject}"))
    };
    let summaries: Vec<_> = changes.iter().filter_map(summarize).collect();
    let message = if summaries.is_empty() {
        format!("Apply {name}")
    } else {
        format!("Apply {name}: {}", summaries.join("; "))
    };
    truncate::with_ellipsis(
        &message.replace(char::is_control, " "),
        MESSAGE_CHARS_MAX - 1,
    )
}

/// Returns the changes that are known before any server has been started, so that one confirmation covers them all.
pub fn before_pinning(project: &Project, workspace: &Workspace) -> Vec<Change> {
    let earlier = Record::of(&workspace.bundle);
    let repinned = project.entries().filter(|entry| {
        let versions = earlier.tools.get(entry.name).zip(entry.skills().ok());
        entry.tool.functions.is_none()
            && versions.is_some_and(|(old, new)| old.version != new.version)
    });
    let repinned = repinned.map(|it| {
        Change::confirmed(format!(
            "~ the pinned tools of {}: review them in git",
            it.name
        ))
    });
    declared(project, workspace)
        .into_iter()
        .chain(repinned)
        .collect()
}

fn tool_changes(project: &Project, workspace: &Workspace, earlier: &Record) -> Vec<Change> {
    let mut changes = Vec::new();
    for entry in project.entries() {
        let name = entry.name;
        let sign = match earlier.tools.get(name) {
            None if workspace
                .skills
                .iter()
                .any(|it| it.skill_key == *name && it.status == SkillStatus::Installed) =>
            {
                "~"
            }
            None => "+",
            Some(it) if it.entry != entry.digest() || !entry.is_pinned() => "~",
            Some(_) => continue,
        };
        changes.push(Change::confirmed(format!(
            "{sign} tool {name}: {}",
            entry.summary()
        )));
        let may_be_connected = publisher::owner(&workspace.skills, name.as_str())
            .is_some_and(|it| [publisher::CONSOLE, DEVELOPMENT].contains(&it));
        if sign == "~" && !earlier.tools.contains_key(name) && may_be_connected {
            changes.push(Change::confirmed(format!(
                "! this replaces the installed tool {name}, and deletes any connection that the console has for it; removing the entry restores neither"
            )));
        }
    }
    let removed = earlier
        .tools
        .keys()
        .filter(|it| !project.file.tools.contains_key(*it));
    changes.extend(removed.map(|it| Change::confirmed(format!("- tool {it}"))));
    changes
}

fn declared(project: &Project, workspace: &Workspace) -> Vec<Change> {
    let earlier = Record::of(&workspace.bundle);
    let file = &project.file;
    let old = &earlier.declared;
    let mut changes = tool_changes(project, workspace, &earlier);
    let agents = |ids: &[_]| {
        ids.iter()
            .cloned()
            .map(|it| (it, serde_json::Value::Null))
            .collect::<BTreeMap<_, _>>()
    };
    let record = declared_record(file);
    let mut confirmed = compare("team", (&old.teams, &file.teams), &file.teams);
    for (team, members) in &old.teams {
        let left = members
            .iter()
            .filter(|id| file.teams.get(team).is_some_and(|it| !it.contains(id)));
        confirmed.extend(left.map(|id| format!("- {id} from team {team}")));
    }
    confirmed.extend(compare("person", (&old.people, &file.people), &file.people));
    confirmed.extend(compare(
        "agent",
        (&agents(&old.agents), &agents(&file.agents)),
        &agents(&file.agents),
    ));
    confirmed.extend(compare(
        "notification",
        (&earlier.notifications, &record.notifications),
        &file.notifications,
    ));
    // Like a denial, removing a schedule only stops calls.
    let (kept, stopped): (BTreeMap<_, _>, BTreeMap<_, _>) = earlier
        .schedules
        .clone()
        .into_iter()
        .partition(|it| file.schedules.contains_key(&it.0));
    confirmed.extend(compare(
        "schedule",
        (&kept, &record.schedules),
        &file.schedules,
    ));
    confirmed.extend(compare(
        "channel",
        (&earlier.channels, &record.channels),
        &file.channels,
    ));
    let linked: BTreeSet<_> = file
        .channels
        .values()
        .flat_map(|it| it.users.values())
        .collect();
    let unknown = linked
        .into_iter()
        .filter(|it| workspace.principal(it.as_str()).is_none());
    confirmed.extend(unknown.map(|it| format!("! {it} becomes a new user")));
    if !file.rules.is_empty() {
        let console = ConsoleRules::of(&workspace.bundle).rules;
        let lost = console.iter().filter(|it| !file.rules.contains(it));
        confirmed.extend(lost.map(|it| format!("- rule from the console: {}", it.describe())));
    }
    confirmed.extend(written_changes(project, &workspace.bundle, &earlier));
    if let number @ 1.. = stranded(project, workspace).len() {
        let calls = contracts::wording::count(number as u64, "waiting call");
        confirmed.push(format!("! this cancels {calls} to the changed tools"));
    }
    changes.extend(confirmed.into_iter().map(Change::confirmed));

    let mut listed = rule_changes(&old.rules, &file.rules);
    listed.extend(stopped.keys().map(|it| format!("- schedule {it}")));
    listed.extend(compare(
        "budget",
        (&old.budgets, &file.budgets),
        &file.budgets,
    ));
    if old.trial != file.trial {
        listed.push(format!(
            "~ trial mode: {}",
            file.trial.as_ref().map_or(json!(false), |it| json!(it))
        ));
    }
    changes.extend(listed.into_iter().map(Change::listed));
    changes
}

/// Returns the executions that wait for approval of a tool that is replaced or removed. They could never run.
pub(crate) fn stranded(
    project: &Project,
    workspace: &Workspace,
) -> BTreeMap<ExecutionId, SkillKey> {
    let mut stranded = BTreeMap::new();
    let recorded = Record::of(&workspace.bundle).tools;
    // A new entry can replace a tool from the console, or from a bridge.
    let names: BTreeSet<_> = recorded.keys().chain(project.file.tools.keys()).collect();
    for name in names {
        let is_own = |key: &SkillKey| match recorded.get(name) {
            Some(tool) => tool.skills.contains(key),
            None => key == name || domain::skill::part_number(name, key.as_str()).is_some(),
        };
        let pending = workspace
            .approvals
            .iter()
            .filter_map(|it| Some((it.execution_id, it.uses.as_ref()?)));
        let pending: Vec<_> = pending.filter(|it| is_own(&it.1.key)).collect();
        if pending.is_empty() {
            continue;
        }
        let version = project
            .entries()
            .find(|it| it.name == name)
            .and_then(|it| Some(it.skills().ok()?.version));
        stranded.extend(
            pending
                .iter()
                .filter(|it| Some(&it.1.version) != version.as_ref())
                .map(|it| (it.0, name.clone())),
        );
    }
    stranded
}

/// Compares two tables. `shown` has the new entries as they are written.
fn compare<K: Ord + std::fmt::Display, V: PartialEq>(
    noun: &str,
    (old, new): (&BTreeMap<K, V>, &BTreeMap<K, V>),
    shown: &BTreeMap<K, impl Serialize>,
) -> Vec<String> {
    let changed = new.iter().filter(|(name, it)| old.get(name) != Some(it));
    let changed = changed.map(|(name, _)| {
        let sign = if old.contains_key(name) { '~' } else { '+' };
        let value = variables::without_secrets("", json!(shown.get(name)));
        if value.is_null() {
            format!("{sign} {noun} {name}")
        } else {
            format!("{sign} {noun} {name}: {value}")
        }
    });
    let removed = old.keys().filter(|it| !new.contains_key(it));
    changed
        .chain(removed.map(|it| format!("- {noun} {it}")))
        .collect()
}

fn rule_changes(old: &[Rule], new: &[Rule]) -> Vec<String> {
    let removed = old.iter().filter(|it| !new.contains(it));
    let added = new.iter().enumerate().filter(|(_, it)| !old.contains(it));
    let mut lines: Vec<_> = removed
        .map(|it| format!("- rule: {}", it.describe()))
        .collect();
    lines.extend(added.map(|(index, it)| format!("+ rule {}: {}", index + 1, it.describe())));
    if !old
        .iter()
        .filter(|it| new.contains(it))
        .eq(new.iter().filter(|it| old.contains(it)))
    {
        lines.push("~ the order of the rules".to_owned());
    }
    lines
}

/// Describes the limits and budgets that will not include the calls so far.
fn total_changes(old: &Bundle, new: &Bundle, installed: &[ActionSummary]) -> Vec<Change> {
    let mut changes = Vec::new();
    let added: Vec<_> = new
        .limits
        .iter()
        .filter(|it| !old.limits.contains_key(it.0))
        .collect();
    let mut removed = old
        .limits
        .iter()
        .filter(|it| !new.limits.contains_key(it.0));
    if old.project.is_some() && !added.is_empty() {
        changes.push(Change {
            text: "! a new limit or budget does not count the calls that were made without it"
                .to_owned(),
            needs_confirmation: removed
                .any(|(_, earlier)| added.iter().any(|it| !it.1.of.is_disjoint(&earlier.of))),
        });
    }
    if old.time_zone != new.time_zone && !old.limits.is_empty() {
        let text =
            "! in another time zone, the current totals of limits and budgets can start at zero";
        changes.push(Change::confirmed(text.to_owned()));
    }
    let is_installed = |entry: &String| {
        installed
            .iter()
            .any(|it| it.uses == *entry || it.skill_key.as_str() == entry)
    };
    for (name, limit) in &old.limits {
        if new.limits.get(name).is_some_and(|it| {
            (it.per, &it.by) != (limit.per, &limit.by)
                || limit.of.difference(&it.of).any(is_installed)
        }) {
            changes.push(Change::confirmed(format!(
                "! {name} counts other calls than before"
            )));
        }
    }
    changes
}

fn roster_changes(project: &Project, plan: &Plan, workspace: &Workspace) -> Vec<Change> {
    let people = &plan.people;
    let current = |id: &PrincipalId| workspace.active(id.as_str()).map(roles_of);
    let describe = |id, roles: &BTreeSet<Role>| {
        let is_promoted = roles.contains(&Role::Approver)
            && current(id).is_none_or(|it| !it.contains(&Role::Approver));
        let consequence = if is_promoted {
            ", so they can approve calls"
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
            changes.push(Change {
                text: describe(id, &account.roles),
                needs_confirmation: !(is_suspended && plan.earlier.has_rules_of(&project.file)),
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
            needs_confirmation: current(id).is_none_or(|it| !roles.is_subset(&it)),
        });
    }
    let leaving = people.leaving(workspace, &plan.earlier).into_iter();
    changes.extend(leaving.map(|it| Change::confirmed(format!("! {} loses all access", it.id))));
    changes
}

/// Hand-written policies can read facts that no sample covers, so any change to them may loosen something.
fn written_changes(project: &Project, active: &Bundle, earlier: &Record) -> Vec<String> {
    let current: BTreeMap<_, _> = settings(active).into_iter().collect();
    let wanted: BTreeMap<_, _> = settings(&crate::plan::written_bundle(project))
        .into_iter()
        .collect();
    let name = |at: &str| {
        contracts::pointer::tokens(at)
            .collect::<Vec<_>>()
            .join(" ")
            .replace("policies ", "policy file ")
    };
    let changed = wanted
        .iter()
        .filter(|(at, it)| current.get(*at) != Some(it));
    let removed = earlier
        .written
        .iter()
        .filter(|at| !wanted.contains_key(*at));
    changed
        .map(|(at, _)| format!("~ {}", name(at)))
        .chain(removed.map(|at| format!("- {}", name(at))))
        .collect()
}

pub(crate) fn all(
    project: &Project,
    subject: &Subject<'_>,
    plan: &Plan,
    workspace: &Workspace,
) -> Vec<Change> {
    let mut changes = declared(project, workspace);
    changes.extend(pinned_changes(project, subject, plan, workspace));
    changes.extend(roster_changes(project, plan, workspace));
    let old = &workspace.bundle;
    let is_own_edit = old.pending_source() == Some(project.source.digest());
    if (!is_own_edit || changes.is_empty())
        && let Some(edited) = old.edited()
    {
        let mut lines =
            vec!["- the restrictions of an earlier edit that was never completed".to_owned()];
        // That edit may be someone else's.
        if workspace.location == Location::Remote {
            lines.extend(looser_calls(project, subject, workspace, &edited));
        }
        changes.extend(lines.into_iter().map(Change::listed));
    }
    if settings(old) == settings(&plan.bundle) {
        return changes;
    }
    for scope in plan
        .bundle
        .trial
        .iter()
        .filter(|it| !is_on_trial(&old.trial, it))
    {
        changes.push(Change::confirmed(format!(
            "! trial mode starts for {scope}: calls below high risk run without approval"
        )));
    }
    changes.extend(total_changes(old, &plan.bundle, &workspace.actions));
    // The same rules need no confirmation after an upgrade, although they compile differently.
    if !(plan.earlier.is_outdated() && plan.earlier.has_rules_of(&project.file)) {
        changes.extend(
            looser_calls(project, subject, workspace, old)
                .into_iter()
                .map(Change::confirmed),
        );
    }
    if changes.is_empty() {
        changes.push(Change::listed("~ the generated policy".to_owned()));
    }
    changes
}

/// Describes how the actions in the lock file differ from the installed ones.
fn pinned_changes(
    project: &Project,
    subject: &Subject<'_>,
    plan: &Plan,
    workspace: &Workspace,
) -> Vec<Change> {
    let mut changes = Vec::new();
    for entry in project.entries() {
        let name = entry.name;
        let Some(earlier) = plan.earlier.tools.get(name) else {
            continue;
        };
        if plan
            .tools
            .get(name)
            .is_some_and(|it| it.version == earlier.version)
        {
            continue;
        }
        let installed: Vec<_> = workspace
            .actions
            .iter()
            .filter(|it| earlier.skills.contains(&it.skill_key))
            .collect();
        let pinned = subject
            .skills
            .iter()
            .filter(|it| it.name == *name)
            .flat_map(|it| &it.actions);
        let pinned: Vec<_> = pinned.map(|it| &it.listed).collect();
        let class = |it: &ActionSummary| json!([it.effect, it.risk, it.labels]);
        let is_reclassified = installed.iter().any(|old| {
            let mut same = pinned.iter().filter(|it| it.action == old.action);
            same.any(|new| class(old) != class(new) || old.money_inputs != new.money_inputs)
        });
        // On a developer's machine, saving the code of a function loads it.
        let is_reload = workspace.location == Location::Local
            && entry.tool.functions.is_some()
            && !is_reclassified;
        let mut details = Vec::new();
        for new in &pinned {
            match installed.iter().find(|it| it.action == new.action) {
                None => details.push(format!("adds {}", new.action)),
                // These come first, because a long list is truncated.
                Some(old) if class(old) != class(new) => {
                    details.insert(0, format!("{} becomes {}", new.action, class(new)));
                }
                Some(old) if old.input != new.input || old.description != new.description => {
                    details.push(format!("changes {}", new.action));
                }
                Some(_) => {}
            }
        }
        let removed = installed
            .iter()
            .filter(|old| pinned.iter().all(|it| it.action != old.action));
        details.extend(removed.map(|it| format!("removes {}", it.action)));
        if details.len() > LISTED_MAX {
            let more = details.split_off(LISTED_MAX).len();
            details.push(format!("and {more} more"));
        }
        if details.is_empty() && entry.tool.functions.is_some() {
            let advice = if is_reload { "" } else { ": review it in git" };
            details.push(format!("its code has changed{advice}"));
        } else if details.is_empty() && earlier.entry == entry.digest() {
            details.push(format!(
                "changes how {} is called: review it in git",
                entry.summary()
            ));
        }
        if !details.is_empty() {
            changes.push(Change {
                text: format!("~ the pinned tools of {name}: {}", details.join(", ")),
                needs_confirmation: !is_reload,
            });
        }
    }
    changes
}

/// Describes the calls to installed tools that become automatic, possible, or approvable by more people.
fn looser_calls(
    project: &Project,
    subject: &Subject<'_>,
    workspace: &Workspace,
    old: &Bundle,
) -> Vec<String> {
    let Ok(old) = Engine::load(&crate::places::assumed(project, old)) else {
        return vec!["! the active policy is invalid, so it cannot be compared".to_owned()];
    };
    let old = Survey::new(&old, is_protection);
    let new = Survey::new(subject.engine, is_protection);
    let installed: BTreeSet<_> = workspace
        .actions
        .iter()
        .map(|it| it.uses.as_str())
        .collect();
    let mut lines = Vec::new();
    let tools = subject
        .skills
        .iter()
        .flat_map(|it| &it.actions)
        .map(|it| &it.tool);
    for tool in tools.filter(|it| installed.contains(it.name().as_str())) {
        let looser = new.looser_than(&old, tool);
        if !looser.is_complete {
            lines.push(format!("! the rules for {} may be looser", tool.name()));
        }
        for row in subject.rows(tool, &looser.all) {
            let kind = if row.verdict == Verdict::Autonomous {
                "more calls run automatically"
            } else {
                "looser"
            };
            let when = if row.when.is_empty() {
                String::new()
            } else {
                format!(", if {}", row.when)
            };
            lines.push(format!(
                "! {kind}: {}: {} by {}{when}",
                row.tool, row.result, row.by
            ));
        }
    }
    lines
}
