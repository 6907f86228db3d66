//! Checks the manifest that is derived from a skill's code.

use client::failure::{Failure, format_findings};
use contracts::{
    manifest::{AmountPointer, SkillManifest},
    plan::Finding,
};
use serde_json::Value;
use skills::review::full_review;

/// Returns the warnings.
pub fn check(manifest: &SkillManifest) -> Result<Vec<Finding>, Failure> {
    let review = full_review(manifest);
    if !review.errors.is_empty() {
        let errors: Vec<_> = format_findings(review.errors.iter()).collect();
        return Err(Failure::Unsuccessful(format!(
            "the derived manifest is invalid\n{}",
            errors.join("\n")
        )));
    }
    reject_hidden_defaults(manifest)?;
    Ok(review.warnings)
}

/// Rejects a default for an input that policy reads. The handler would apply it after policy and approvers have decided.
fn reject_hidden_defaults(manifest: &SkillManifest) -> Result<(), Failure> {
    for (name, action) in manifest
        .skill_metadata()
        .into_iter()
        .flat_map(|it| it.actions)
    {
        let amount = action.amount.iter().flat_map(AmountPointer::pointers);
        let mut pointers = amount.chain(action.visible.values()).chain(
            action
                .sensitive_inputs
                .iter()
                .flatten()
                .map(|(pointer, _)| pointer),
        );
        if let Some(pointer) = pointers.find(|it| has_default(&action.input, it)) {
            return Err(Failure::Unsuccessful(format!(
                "policy reads the input `{pointer}` of `{name}`, but would not see its default: remove the default"
            )));
        }
    }
    Ok(())
}

/// Returns whether the input, or an object that contains it, has a default other than null or an empty list.
fn has_default(root: &Value, pointer: &str) -> bool {
    let mut schemas = pointer.split('/').skip(1).scan(root, |schema, name| {
        let target = schema
            .get("$ref")
            .and_then(|it| root.pointer(it.as_str()?.strip_prefix('#')?))
            .unwrap_or(schema);
        *schema = target
            .pointer(&format!("/properties/{name}"))
            .or_else(|| target.get("items"))?;
        Some(*schema)
    });
    schemas.any(|it| {
        it.get("default")
            .is_some_and(|it| !it.is_null() && !it.as_array().is_some_and(Vec::is_empty))
    })
}
