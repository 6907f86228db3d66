//! Warns while trial mode lets calls run without the approval that they require.

use client::calls;
use contracts::wording::trial_warning;

use super::{finding::Finding, setup::Setup};

pub async fn check(setup: &Setup) -> Option<Finding> {
    let active = calls::policy(&setup.api("submitter")?, None, None)
        .await
        .ok()?;
    let advice = "review them with `controlplane log --trial`, and then remove `trial`";
    Some(Finding::warning(
        trial_warning(&active.bundle.trial)?,
        advice,
    ))
}
