//! The calls that an edit makes easier, and the totals that it restarts.

use std::collections::BTreeSet;

use contracts::{bundle::Bundle, operations::action::ActionSummary, plan::Verdict};
use policy::{engine::Engine, survey::Survey};
use rules::report::{Subject, is_protection};

use super::Change;
use crate::{loaded::Project, record::Record, workspace::Workspace};

/// Describes the limits and budgets that will not include the calls so far.
pub(super) fn total_changes(
    old: &Bundle,
    new: &Bundle,
    installed: &[ActionSummary],
) -> Vec<Change> {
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
                .any(|(_, earlier)| added.iter().any(|it| it.1.overlaps(earlier))),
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

/// Describes the calls to installed tools that become automatic, possible, or approvable by more people.
pub(super) fn looser_calls(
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
            } else if row.when.starts_with("for example") {
                format!(", {}", row.when)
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

/// Returns whether going back to the policy `old` could make a call easier. Tools that it does not know are skipped.
pub(super) fn has_stricter_calls(project: &Project, subject: &Subject<'_>, old: &Bundle) -> bool {
    let known = Record::of(old).tools;
    let Ok(old) = Engine::load(&crate::places::assumed(project, old)) else {
        return true;
    };
    let old = Survey::new(&old, is_protection);
    let new = Survey::new(subject.engine, is_protection);
    let is_new = |name| project.file.tools.contains_key(name) && !known.contains_key(name);
    let skills = subject.skills.iter().filter(|it| !is_new(&it.name));
    skills.flat_map(|it| &it.actions).any(|action| {
        let looser = old.looser_than(&new, &action.tool);
        !looser.is_complete || !looser.all.is_empty()
    })
}
