//! Finds mistakes in a bundle's `visible`, `labels` and `tasks` that would make a rule match less than its author expects.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::Bundle,
    operations::action::ActionSummary,
    task::TRUSTED_RESULT,
    wording::{edit_distance, sanitize_text},
};
use policy::{engine::Engine, facts::RISK_LABELS, input_schema::fields_instead_of};
use skills::review::pointers::{Side, mismatch};

/// Returns the skills and actions that `visible`, `labels` and `tasks` refer to, each with the setting that does.
pub(super) fn referenced_names(bundle: &Bundle) -> impl Iterator<Item = (String, String)> {
    let visible = bundle.visible.iter().flat_map(|(name, input)| {
        let scopes = input.from.keys();
        scopes.map(move |of| (format!("visible input `{name}`"), of.clone()))
    });
    let marked = bundle
        .tasks
        .sensitive_inputs
        .keys()
        .chain(bundle.tasks.trusted_outputs.keys());
    let marked = marked.map(|of| ("`tasks`".to_owned(), of.clone()));
    visible.chain(marked).chain(
        bundle
            .labels
            .keys()
            .map(|of| ("`labels`".to_owned(), of.clone())),
    )
}

pub(super) fn warnings(
    engine: &Engine,
    bundle: &Bundle,
    installed: &[ActionSummary],
) -> Vec<String> {
    let mut warnings = misspelled_labels(bundle);
    warnings.extend(engine.unmatchable_literals());
    let read: BTreeSet<&str> = engine.referenced_inputs().map(|(_, name)| name).collect();
    for (name, input) in &bundle.visible {
        let is_budget_key = bundle.limits.values().any(|it| it.by.contains(name));
        if !read.contains(name.as_str()) && !is_budget_key {
            warnings.push(format!(
                "no policy reads `context.inputs.{name}`, so the visible input has no effect"
            ));
        }
        warnings.extend(unknown_fields(
            &format!("visible input `{name}`"),
            &input.from,
            installed,
        ));
    }
    warnings.extend(unmatched_marks(bundle, installed));
    warnings
}

/// Returns a warning for each pointer in `tasks` that matches the schema of none of its actions.
pub fn unmatched_marks(bundle: &Bundle, installed: &[ActionSummary]) -> Vec<String> {
    let mut warnings = Vec::new();
    for (setting, table, side) in [
        (
            "sensitiveInputs",
            &bundle.tasks.sensitive_inputs,
            Side::Input,
        ),
        (
            "trustedOutputs",
            &bundle.tasks.trusted_outputs,
            Side::Output,
        ),
    ] {
        for (of, kinds) in table {
            let actions = installed
                .iter()
                .filter(|it| it.uses == *of || it.skill_key.as_str() == of);
            let schemas = actions.map(|it| match side {
                Side::Input => &it.input,
                Side::Output => &it.output,
            });
            for pointer in kinds.keys() {
                let causes: Option<Vec<_>> = schemas
                    .clone()
                    .map(|it| mismatch(it, pointer, side))
                    .collect();
                if let Some(cause) = causes.iter().flatten().next() {
                    warnings.push(sanitize_text(&format!(
                        "in `tasks.{setting}` of `{of}`, {cause}"
                    )));
                }
            }
        }
    }
    warnings
}

fn misspelled_labels(bundle: &Bundle) -> Vec<String> {
    let labels: BTreeSet<&String> = bundle.labels.values().flatten().collect();
    let warning = |label: &String| {
        let is_similar =
            |known: &&str| *known != label && edit_distance(known, &label.to_lowercase()) <= 1;
        let meant = RISK_LABELS
            .into_iter()
            .chain([TRUSTED_RESULT])
            .find(is_similar)?;
        Some(format!(
            "the label `{}` has no built-in meaning: did you mean `{meant}`?",
            sanitize_text(label)
        ))
    };
    labels.into_iter().filter_map(warning).collect()
}

/// Returns a warning for each pointer that matches the input schema of none of its actions.
fn unknown_fields(
    setting: &str,
    from: &BTreeMap<String, BTreeSet<String>>,
    installed: &[ActionSummary],
) -> Vec<String> {
    let mut warnings = Vec::new();
    for (of, pointers) in from {
        let actions = installed
            .iter()
            .filter(|it| it.uses == *of || it.skill_key.as_str() == of);
        for pointer in pointers {
            let alternatives = actions
                .clone()
                .map(|it| fields_instead_of(&it.input, pointer));
            let Some(alternatives) = alternatives
                .collect::<Option<Vec<_>>>()
                .filter(|it| !it.is_empty())
            else {
                continue;
            };
            let closest = alternatives
                .into_iter()
                .flatten()
                .min_by_key(|it| edit_distance(it, pointer));
            let hint = closest.map_or_else(String::new, |it| {
                format!(": did you mean `{}`?", sanitize_text(&it))
            });
            let pointer = sanitize_text(pointer);
            warnings.push(format!(
                "{setting} reads `{pointer}`, which is not an input of `{of}`{hint}"
            ));
        }
    }
    warnings
}
