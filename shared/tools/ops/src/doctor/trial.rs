//! Warns while trial mode lets calls run without the approval that they require, or an edit is incomplete.

use client::calls;
use contracts::wording::trial_warning;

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
    trial.into_iter().chain(edit).collect()
}
