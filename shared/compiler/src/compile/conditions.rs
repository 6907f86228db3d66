//! Validates step conditions and records them with the data needed to re-evaluate them.

use std::rc::Rc;

use contracts::{ids::StepId, plan::Condition};
use serde_json::Map;

use super::{ResolvedStep, playbook::Params};
use crate::{
    condition::{
        self, ParsedCondition,
        check::{Scope, type_errors},
    },
    draft::{DraftStep, Findings},
    rules::Rules,
};

pub(super) fn read(step: &DraftStep, findings: &mut Findings) -> Option<Rc<ParsedCondition>> {
    let parsed = condition::parse(step.when.as_ref()?);
    if let Err(error) = &parsed {
        let path = format!("{}/when", step.path);
        findings.add(path, "WHEN_INVALID", error.to_string());
    }
    parsed.ok()
}

/// Checks that everything a step's condition references exists, and that the condition can evaluate to a boolean.
pub(super) fn check(
    resolved: &ResolvedStep<'_>,
    all: &[ResolvedStep<'_>],
    params: Option<&Params<'_>>,
    findings: &mut Findings,
) {
    let Some(condition) = &resolved.condition else {
        return;
    };
    let path = format!("{}/when", resolved.step.path);
    let find = |id: &StepId| super::find(all, id);
    for id in &condition.steps {
        if *id == resolved.step.id {
            let message = format!("the condition of step `{id}` reads its own output");
            findings.add(&path, "SELF_DEPENDENCY", message);
        } else if find(id).is_none() {
            let mut items = all.iter().filter_map(|other| other.step.item.as_ref());
            let message = if items.any(|item| item.list == *id) {
                format!(
                    "`{id}` expands to one step per list item: reference a single item, as in \
                     `steps[\"{id}-0\"].output`"
                )
            } else {
                format!("unknown step `{id}`")
            };
            findings.add(&path, "UNKNOWN_STEP", message);
        }
    }
    if params.is_none() && !condition.params.is_empty() {
        findings.add(
            &path,
            "PARAM_OUTSIDE_PLAYBOOK",
            "`params` is only available in a playbook: use a literal value",
        );
    }
    let item = resolved.step.item.as_ref();
    if condition.reads_item && item.is_none() && resolved.step.for_each.is_none() {
        let message = "`item` is only available in a step with `forEach`";
        findings.add(&path, "ITEM_OUTSIDE_LIST", message);
    }
    let scope = Scope {
        item: item.map(|item| &*item.schema),
        output: |id: &StepId| Some(&find(id)?.action?.1.output),
        params: params.map(|params| params.schema),
    };
    for error in type_errors(condition, scope) {
        findings.add(&path, "WHEN_INVALID", error);
    }
}

/// Returns the condition as recorded in the plan, including the parameters that it reads.
pub(super) fn build_condition(
    resolved: &ResolvedStep<'_>,
    params: Option<&Params<'_>>,
    rules: Rules,
) -> Option<Condition> {
    let parsed = resolved.condition.as_ref()?;
    let mut read = Map::new();
    for name in &parsed.params {
        if let Some(value) = params.and_then(|params| params.values.get(name)) {
            read.insert(name.clone(), value.clone());
        }
    }
    Some(Condition {
        cel: resolved.step.when.clone()?,
        engine: rules.condition_engine(),
        params: read,
        // A `null` item is omitted, and an omitted item is read back as `null`.
        item: (resolved.step.item.as_ref())
            .filter(|item| parsed.reads_item && !item.value.is_null())
            .map(|item| item.value.clone()),
    })
}
