//! Finds the imported actions that the control plane would reject.

use client::failure::Failure;
use contracts::{
    canonical::parsing::Reader,
    ids::ActionName,
    manifest::{Optional, SkillManifest},
};
use serde_json::{Map, Value, json};
use skills::review;

use super::{DiscoveredActions, Size, SkillIdentity};

/// Skips the actions that cannot be installed, so that the rest can be. Each action is reviewed separately, because
/// a manifest that is too large as a whole is later split into several skills.
pub fn skip_uninstallable(
    found: &mut DiscoveredActions,
    names: &SkillIdentity,
) -> Result<(), Failure> {
    let mut manifest = found.proposal(names).map_err(anyhow::Error::new)?.manifest;
    manifest.metadata = Optional::Absent;
    if let Some(error) = review::full_review(&manifest).errors.first() {
        let message = format!("{}: {}", error.path, error.message);
        return Err(Failure::Unsuccessful(message));
    }
    let problem = |(name, action): (&ActionName, _)| {
        let problem = find_install_problem(&mut manifest, json!({ name.as_str(): action }))?;
        Some((name.clone(), problem))
    };
    let problems: Vec<_> = found.actions.iter().filter_map(problem).collect();
    for (name, reason) in problems {
        found.skip(&name, reason);
    }
    Ok(())
}

/// Returns the reason why a manifest with these actions cannot be installed, if any.
fn find_install_problem(manifest: &mut SkillManifest, actions: Value) -> Option<String> {
    if !Size::of(&actions).is_installable() {
        return Some(format!(
            "its schemas are too large for a manifest, which is limited to {}",
            Size::describe_limits()
        ));
    }
    let request = json!({ "manifest": { "metadata": { "actions": actions } } });
    if let Err(error) = Reader::INPUT.value(request.to_string().as_bytes()) {
        return Some(error.to_string());
    }
    manifest.metadata = Optional::Present(Map::from_iter([("actions".to_owned(), actions)]));
    let fault = review::full_review(manifest).errors.into_iter().next();
    fault.map(|fault| fault.message)
}
