//! Warns while trial mode lets calls run without the approval that they require, an edit is incomplete, or a tool has escaped
//! a restriction.

use client::calls;
use contracts::{
    bundle::Bundle,
    operations::action::ActionSummary,
    registry::OperationName,
    wording::{sanitize_text, trial_warning},
};
use rules::outdated::Outdated;
use serde_json::json;

use super::{finding::Finding, setup::Setup};

pub async fn check(setup: &Setup) -> Vec<Finding> {
    let Some(api) = setup.api("submitter") else {
        return Vec::new();
    };
    let Ok(active) = calls::policy(&api, None, None).await else {
        return Vec::new();
    };
    let advice = "review them with `controlplane log --trial`, and then remove `trial`";
    let trial = trial_warning(&active.bundle.trial).map(|it| Finding::warning(it, advice));
    let edit = active.bundle.pending.is_some().then(|| {
        Finding::warning(
            "an edit of the project file is incomplete, and only its restrictions apply",
            "see `controlplane diff`, and finish or revert the edit",
        )
    });
    let actions = calls::all_items(&api, OperationName::ActionList, json!({})).await;
    let outdated = actions.map(|it| outdated_rules(&active.bundle, &it));
    let outdated = outdated.unwrap_or_default();
    trial.into_iter().chain(edit).chain(outdated).collect()
}

pub fn outdated_rules(bundle: &Bundle, installed: &[ActionSummary]) -> Vec<Finding> {
    let describe = |outdated: Outdated| {
        let text = sanitize_text(&outdated.text);
        if outdated.is_escaped {
            Finding::problem(text, "adapt it to the tool's current version")
        } else {
            let advice = "adapt or remove it, or install the tool; until then, every edit of the rules fails";
            Finding::warning(text, advice)
        }
    };
    let outdated = rules::outdated::of_installed(bundle, installed);
    let overridden = rules::ownership::is_project_overridden(bundle).then(|| {
        Finding::problem(
            "the project file's part of the policy was edited in the workspace, so its rules may not be in effect",
            "see `controlplane policy list`, and apply the file again",
        )
    });
    overridden
        .into_iter()
        .chain(outdated.into_iter().map(describe))
        .collect()
}
