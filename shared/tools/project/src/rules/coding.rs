//! Lets a file name the hook's skill before it is installed. A clone needs a running control plane for `hook install`.

use contracts::{manifest::SkillMetadata, operations::action::ActionSummary};
use rules::coding::{ACTIONS, SKILL, VERSION, is_named_by};

use crate::{file::ProjectFile, plan::summary, workspace::Workspace};

/// Returns the indices of the rules that name the skill, unless it is installed or is one of the file's tools.
pub(crate) fn awaiting_rules(file: &ProjectFile, workspace: &Workspace) -> Vec<usize> {
    let installed = workspace.actions.iter().map(|it| &it.skill_key);
    if installed
        .chain(file.tools.keys())
        .any(|it| it.as_str() == SKILL)
    {
        return Vec::new();
    }
    let rules = file.rules.iter().enumerate();
    rules
        .filter(|it| is_named_by(it.1))
        .map(|it| it.0)
        .collect()
}

/// Returns the actions that `hook install` will add, if a rule awaits them.
pub(crate) fn awaited_actions(file: &ProjectFile, workspace: &Workspace) -> Vec<ActionSummary> {
    if awaiting_rules(file, workspace).is_empty() {
        return Vec::new();
    }
    let Ok(metadata) = serde_json::from_str::<SkillMetadata>(ACTIONS) else {
        unreachable!("the hook's actions are valid")
    };
    let actions = metadata.actions.iter();
    actions
        .filter_map(|it| summary((SKILL, VERSION), it))
        .collect()
}
