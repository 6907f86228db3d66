//! The tools that an edit adds, changes or removes, and the waiting calls that it strands.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::DEVELOPMENT,
    ids::{ExecutionId, SkillKey},
    operations::{action::ActionSummary, skill::SkillStatus},
};
use rules::report::Subject;
use serde_json::json;
use skills::publisher;

use super::Change;
use crate::{
    loaded::Project,
    plan::Plan,
    record::Record,
    workspace::{Location, Workspace},
};

/// The number of changed actions that one line names.
const LISTED_MAX: usize = 12;

pub(super) fn tool_changes(
    project: &Project,
    workspace: &Workspace,
    earlier: &Record,
) -> Vec<Change> {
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

/// Returns the executions that wait for approval of a tool that is replaced or removed. They could never run.
pub fn stranded(project: &Project, workspace: &Workspace) -> BTreeMap<ExecutionId, SkillKey> {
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

/// Describes how the actions in the lock file differ from the installed ones.
pub(super) fn pinned_changes(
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
