//! Checks playbook drafts as far as possible before an intent uses them. Errors are only warnings here, because a
//! plan compiled from an invalid draft is rejected later.

use compiler::{
    binding::{self, LocatedBinding, Reference, ReferenceTarget},
    condition,
    draft::{self, DraftStep, Findings},
    schema::{
        SchemaLookup,
        findings::{INVALID_VALUE, finding, nearest},
        subschema_at,
    },
};
use contracts::{
    manifest::{Playbook, SkillManifest},
    plan::Finding,
    pointer::join,
};
use serde_json::{Map, Value};

use super::{Review, is_within};

pub(super) fn check(path: &str, manifest: &SkillManifest, playbook: &Value, review: &mut Review) {
    let Ok(Playbook { params, draft, .. }) = serde_json::from_value(playbook.clone()) else {
        return;
    };
    let bound = binding::find(&draft);
    let mut findings = Findings::default();
    let steps = draft::read(&draft, &mut findings);
    let mut found = findings.into_sorted();
    // Ignore findings about values that contain a binding, which can be checked only once the parameter is known.
    let has_binding = |path: &str| {
        let mut bound = bound.iter().map(|bound| bound.path.as_str());
        bound.any(|bound| is_within(path, bound) || is_within(bound, path))
    };
    found.retain(|found| !has_binding(&found.path));
    for step in &steps {
        check_own_action(step, manifest, &mut found);
    }
    for bound in &bound {
        check_references(bound, &params, &steps, &mut found);
    }
    for step in &steps {
        check_templates(&join(&step.path, "with"), &step.with, &mut found);
        if let Some(Err(error)) = step.when.as_deref().map(condition::parse) {
            let path = join(&step.path, "when");
            found.push(finding(path, "WHEN_INVALID", error.to_string()));
        }
    }
    review
        .warnings
        .extend(found.into_iter().map(|found| Finding {
            path: format!("{path}/draft{}", found.path),
            ..found
        }));
}

/// Checks that a step that uses this skill refers to an action in its manifest.
fn check_own_action(step: &DraftStep, manifest: &SkillManifest, found: &mut Vec<Finding>) {
    let Some(uses) = &step.uses else { return };
    let metadata = manifest.metadata.given();
    let actions = metadata.and_then(|all| all.get("actions")?.as_object());
    let is_own = uses.key.as_str() == manifest.skill.key && uses.version.is_none();
    if !is_own || actions.is_some_and(|all| all.contains_key(uses.action.as_str())) {
        return;
    }
    let names = actions.into_iter().flat_map(Map::keys);
    let suggestion = nearest(uses.action.as_str(), names.map(String::as_str));
    let suggestion = suggestion.map_or_else(String::new, |suggestion| {
        format!(": did you mean `{suggestion}`?")
    });
    let message = format!("this skill has no action `{}`{suggestion}", uses.action);
    found.push(finding(join(&step.path, "uses"), "UNKNOWN_ACTION", message));
}

/// Finds strings that look like templates but are sent literally.
fn check_templates(path: &str, value: &Value, found: &mut Vec<Finding>) {
    match value {
        Value::String(text) if text.contains("{{") => {
            let message = "`{{` is sent literally: to interpolate values, write `{\"$text\": \"Dear {{/params/name}}\"}`";
            found.push(finding(path.to_owned(), INVALID_VALUE, message.to_owned()));
        }
        Value::Object(fields) if fields.keys().any(|name| name.starts_with('$')) => {}
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                check_templates(&join(path, &index.to_string()), item, found);
            }
        }
        Value::Object(fields) => {
            for (name, item) in fields {
                check_templates(&join(path, name), item, found);
            }
        }
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn check_references(
    bound: &LocatedBinding,
    params: &Value,
    steps: &[DraftStep],
    found: &mut Vec<Finding>,
) {
    let mut add = |code, message| found.push(finding(bound.path.clone(), code, message));
    let binding = match &bound.binding {
        Ok(binding) => binding,
        Err(error) => return add("BINDING_INVALID", error.to_string()),
    };
    for Reference {
        target: place,
        default,
    } in binding.references()
    {
        match place {
            ReferenceTarget::Param(pointer)
                if default.is_none() && subschema_at(params, pointer) == SchemaLookup::Absent =>
            {
                let message = format!("`params` defines no parameter at `{pointer}`");
                add("PARAM_MISSING", message);
            }
            ReferenceTarget::Output { step, .. }
                if !steps.iter().any(|known| known.id == *step) =>
            {
                add("BINDING_UNKNOWN_STEP", format!("unknown step `{step}`"));
            }
            ReferenceTarget::Param(_)
            | ReferenceTarget::Item(_)
            | ReferenceTarget::Output { .. } => {}
        }
    }
}
