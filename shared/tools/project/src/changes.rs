//! How a project differs from a workspace, and which differences a person must confirm. An edit needs no confirmation
//! only if it is known to make no call easier.

mod loosening;
mod roster;
mod sections;
mod tools;

use contracts::{bundle::Bundle, operations::policy::MESSAGE_CHARS_MAX, truncate};
use policy::exemptions::is_on_trial;
use rules::{ownership::is_project_overridden, report::Subject, settings::settings};
use serde::Serialize;

pub use self::tools::stranded;
use self::{
    loosening::{has_stricter_calls, looser_calls, total_changes},
    roster::roster_changes,
    sections::declared,
    tools::pinned_changes,
};
use crate::{
    loaded::Project,
    plan::Plan,
    record::Record,
    workspace::{Location, Workspace},
};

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

/// Returns false only if the plan is known to forbid nothing that the policy `old` allows.
pub(crate) fn may_restrict(
    project: &Project,
    subject: &Subject<'_>,
    plan: &Plan,
    old: &Bundle,
) -> bool {
    // The effect of rules is compared below.
    let is_rule = |text: &str| text.get(2..).is_some_and(|it| it.starts_with("rule"));
    let mut texts = plan.changes.iter().map(|it| it.text.as_str());
    texts.any(|it| it.starts_with(['-', '~']) && !is_rule(it))
        || plan
            .bundle
            .limits
            .iter()
            .any(|(name, it)| old.limits.get(name) != Some(it))
        || (settings(old) != settings(&plan.bundle) && has_stricter_calls(project, subject, old))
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
    if is_project_overridden(old) {
        let text = "~ the file's part of the policy: it was edited in the workspace";
        changes.push(Change::listed(text.to_owned()));
    }
    if changes.is_empty() {
        changes.push(Change::listed("~ the generated policy".to_owned()));
    }
    changes
}
