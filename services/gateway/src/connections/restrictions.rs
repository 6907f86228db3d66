//! Keeps a new version of a connection from escaping the rules that were written for an earlier one.

use contracts::{
    bundle::Bundle, manifest::SkillManifest, operations::skill::SkillSummary, problem::Problem,
};

use super::{
    changes::is_listed,
    discovery::{Discovered, invalid},
};

const ADVICE: &str =
    "place a hold on the tools, remove that rule, connect them, and write it again";

/// `known` has every version that was ever installed.
pub fn check(found: &Discovered, bundle: &Bundle, known: &[SkillSummary]) -> Result<(), Problem> {
    let key = found.name.as_str();
    let parts = found
        .manifests
        .iter()
        .flat_map(SkillManifest::skill_metadata);
    let definitions: Vec<_> = parts.flat_map(|it| it.actions).collect();
    let actions = definitions
        .iter()
        .map(|(name, it)| (name.as_str(), &it.input));
    let actions: Vec<_> = actions.collect();
    if let Some(cause) = rules::outdated::restrictions(bundle, key, &actions).first() {
        return Err(invalid(
            "name",
            format!("with these tools, {cause}: {ADVICE}"),
        ));
    }
    // Policies name each part separately, and an earlier version may have been divided differently.
    let references = [
        format!("Skill::\"{key}\""),
        format!("SkillAction::\"{key}/"),
    ];
    let is_named = |text: &String| references.iter().any(|it| text.contains(it));
    let mut further_parts = found.manifests.iter().skip(1);
    if further_parts.any(|it| !is_listed(it, known)) && bundle.policies.values().any(is_named) {
        let message = format!(
            "this API is split into parts, which a rule for `{key}` would not all cover: {ADVICE}"
        );
        return Err(invalid("name", message));
    }
    Ok(())
}
