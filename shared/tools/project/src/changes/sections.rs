//! Compares the sections of a project file with those that were applied.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{bundle::Bundle, ids::ChannelName, wording::count};
use rules::{ownership::ConsoleRules, people::is_from_provider, settings::settings};
use serde::Serialize;
use serde_json::json;

use super::{Change, stranded, tools::tool_changes};
use crate::{
    file::Rule, loaded::Project, plan::declared_record, record::Record, variables,
    workspace::Workspace,
};

pub(super) fn declared(project: &Project, workspace: &Workspace) -> Vec<Change> {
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
    let removed = earlier.channels.keys();
    let removed = removed.filter(|it| !file.channels.contains_key(*it));
    confirmed.extend(removed.filter_map(|it| describe_waiting_requests(it, workspace)));
    let linked: BTreeSet<_> = file
        .channels
        .values()
        .flat_map(|it| it.users.values())
        .collect();
    let unknown = linked
        .into_iter()
        .filter(|it| workspace.principal(it.as_str()).is_none() && !is_from_provider(it));
    confirmed.extend(unknown.map(|it| format!("! {it} becomes a new user")));
    if !file.rules.is_empty() {
        let console = ConsoleRules::of(&workspace.bundle).rules;
        let lost = console.iter().filter(|it| !file.rules.contains(it));
        confirmed.extend(lost.map(|it| format!("- rule from the console: {}", it.describe())));
    }
    confirmed.extend(written_changes(project, &workspace.bundle, &earlier));
    if let number @ 1.. = stranded(project, workspace).len() {
        let calls = count(number as u64, "waiting call");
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

/// Removing a channel revokes its principal, which holds its requests. A later channel with that name cannot read them.
fn describe_waiting_requests(removed: &ChannelName, workspace: &Workspace) -> Option<String> {
    let principal = Some(channels::settings::principal(removed));
    let approvals = workspace.approvals.iter();
    let own = approvals.filter(|it| it.actor_id == principal || it.actor_via == principal);
    let executions: BTreeSet<_> = own.map(|it| it.execution_id).collect();
    (!executions.is_empty()).then(|| {
        let requests = count(executions.len() as u64, "waiting request");
        format!(
            "! this holds {requests} from channel {removed}, which can never reply to them: decide them first"
        )
    })
}
