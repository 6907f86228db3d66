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

/// The fields of a step that contain a condition.
pub(super) const WHEN: &str = "when";
pub(super) const UNTIL: &str = "poll/until";

pub(super) fn read(
    rules: Rules,
    step: &DraftStep,
    (field, text): (&str, Option<&String>),
    findings: &mut Findings,
) -> Option<Rc<ParsedCondition>> {
    let message = match condition::parse(text?) {
        Ok(it) if it.reads_output && field == WHEN => {
            "`output` is only available in `poll`: use `steps.<id>.output`".to_owned()
        }
        Ok(it) if !it.reads_output && field == UNTIL => {
            "`until` must read the step's `output`, as in `output.state == \"ready\"`".to_owned()
        }
        Ok(it) if !it.outcomes.is_empty() && !rules.control_flow() => {
            "only the `output` of a step can be read".to_owned()
        }
        Ok(parsed) => return Some(parsed),
        Err(error) => error.to_string(),
    };
    findings.add(format!("{}/{field}", step.path), "WHEN_INVALID", message);
    None
}

/// Checks that everything a step's conditions reference exists, and that they can evaluate to a boolean.
pub(super) fn check(
    resolved: &ResolvedStep<'_>,
    all: &[ResolvedStep<'_>],
    params: Option<&Params<'_>>,
    findings: &mut Findings,
) {
    for (field, condition) in [(WHEN, &resolved.condition), (UNTIL, &resolved.until)] {
        if let Some(condition) = condition {
            check_one(resolved, (field, condition), all, params, findings);
        }
    }
}

fn check_one(
    resolved: &ResolvedStep<'_>,
    (field, condition): (&str, &ParsedCondition),
    all: &[ResolvedStep<'_>],
    params: Option<&Params<'_>>,
    findings: &mut Findings,
) {
    let path = format!("{}/{field}", resolved.step.path);
    let find = |id: &StepId| super::find(all, id);
    for id in condition.outputs.union(&condition.outcomes) {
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
    let batch_item = resolved
        .batch
        .as_ref()
        .and_then(|it| super::batches::item_schema(it, all));
    let scope = Scope {
        item: item.map(|item| &*item.schema).or(batch_item.as_ref()),
        polled: resolved.action.map(|(_, it)| &it.output),
        output: |id: &StepId| find(id)?.output.as_deref(),
        params: params.map(|params| params.schema),
    };
    for error in type_errors(condition, scope) {
        findings.add(&path, "WHEN_INVALID", error);
    }
}

/// Returns the condition as recorded in the plan, including the parameters that it reads.
pub(super) fn build_condition(
    resolved: &ResolvedStep<'_>,
    text: &str,
    params: Option<&Params<'_>>,
    rules: Rules,
) -> Condition {
    let Ok(parsed) = condition::parse(text) else {
        unreachable!("a malformed condition has a finding")
    };
    let mut read = Map::new();
    for name in &parsed.params {
        if let Some(value) = params.and_then(|params| params.values.get(name)) {
            read.insert(name.clone(), value.clone());
        }
    }
    Condition {
        cel: text.to_owned(),
        engine: rules.condition_engine(),
        params: read,
        // A `null` item is omitted, and an omitted item is read back as `null`.
        item: (resolved.step.item.as_ref())
            .filter(|item| parsed.reads_item && !item.value.is_null())
            .map(|item| item.value.clone()),
    }
}
