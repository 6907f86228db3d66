//! The inputs that an answer cannot change: those that someone approved, and those that policy can read. The latter count
//! even if the call omitted them. A form has its own structure, so fields are compared by name, at any depth.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::value_digest, ids::WorkspaceId, manifest::ActionDefinition, plan::PlanStep, pointer,
    truncate,
};
use serde_json::Value;

use super::AnswerError;
use crate::{catalogue::Catalogue, execution::ExecutionState, record};

/// Checks the inputs that were approved, or that the pinned action exposes to policy.
pub(super) fn check_pinned(
    known: &ExecutionState,
    step: &PlanStep,
    response: &Value,
    catalogue: &Catalogue,
) -> Result<(), AnswerError> {
    let inputs = known.effective_for(step).inputs().unwrap_or_default();
    let action = catalogue.action(&known.workspace, &step.uses, &step.action);
    let mut protected = action
        .map(|(_, it)| exposed_by(known, step, it))
        .unwrap_or_default();
    if was_approved(known, step) {
        let given = fields(&inputs).into_iter().filter(|(_, it)| !it.is_null());
        protected.extend(given.map(|(name, _)| normalize(name)));
    }
    check(&protected, &inputs, response)
}

/// Checks the inputs that the active bundles read, or that a newer version of the action exposes.
pub(super) fn check_current(
    known: &ExecutionState,
    step: &PlanStep,
    response: &Value,
    catalogue: &Catalogue,
) -> Result<(), AnswerError> {
    let action = catalogue.successor(&known.workspace, &step.uses, &step.action);
    let mut protected = action
        .map(|it| exposed_by(known, step, it))
        .unwrap_or_default();
    let selectors = [
        step.uses.key.to_string(),
        format!("{}/{}", step.uses.key, step.action),
    ];
    for workspace in [&known.workspace, &WorkspaceId::global()] {
        let Some(policy) = catalogue.active_policy(workspace) else {
            continue;
        };
        let visible = policy.bundle.all_visible();
        for later in visible.filter_map(|it| it.1.later_for(&step.uses, &step.action)) {
            let targets = action
                .iter()
                .flat_map(|it| &it.targets)
                .flat_map(BTreeMap::keys);
            protected.extend(names(later.from.iter().chain(targets)));
        }
        for selector in &selectors {
            let visible = policy
                .bundle
                .all_visible()
                .flat_map(|(_, it)| [&it.from, &it.others])
                .filter_map(|it| it.get(selector));
            protected.extend(names(visible.flatten()));
            let sensitive = policy.bundle.tasks.sensitive_inputs.get(selector);
            protected.extend(names(sensitive.into_iter().flat_map(BTreeMap::keys)));
        }
    }
    check(
        &protected,
        &known.effective_for(step).inputs().unwrap_or_default(),
        response,
    )
}

/// Returns whether an approver or the end user has agreed to the call, possibly in advance.
fn was_approved(known: &ExecutionState, step: &PlanStep) -> bool {
    let state = known.step(&step.id);
    state.is_some_and(|it| it.block.is_some() || it.relies_on_task())
        || record::verdict(known, &step.id).is_some_and(|it| it.confirmation.is_some())
}

/// Returns the names of an action's visible inputs, targets and amounts.
fn exposed_by(
    known: &ExecutionState,
    step: &PlanStep,
    action: &ActionDefinition,
) -> BTreeSet<String> {
    // Policy checks proposed targets only in a task that a host opened.
    let proposed = if known.requester().task.is_some() || was_approved(known, step) {
        action.targets.as_ref()
    } else {
        None
    };
    let targets = action.sensitive_inputs.as_ref().or(proposed);
    let mut exposed = names(
        action
            .visible
            .values()
            .chain(targets.into_iter().flat_map(BTreeMap::keys)),
    );
    if let Some(amount) = &action.amount {
        exposed.extend(names(amount.pointers()));
        exposed.extend(amount.unknown_if.iter().map(|it| normalize(it)));
    }
    exposed
}

fn names<'a>(pointers: impl Iterator<Item = &'a String>) -> BTreeSet<String> {
    pointers
        .flat_map(|it| pointer::tokens(it))
        .map(|it| normalize(&it))
        .collect()
}

fn check(
    protected: &BTreeSet<String>,
    inputs: &Value,
    response: &Value,
) -> Result<(), AnswerError> {
    let mut given: BTreeMap<String, Vec<&Value>> = BTreeMap::new();
    for (name, value) in fields(inputs) {
        given.entry(normalize(name)).or_default().push(value);
    }
    for (name, value) in response.get("content").into_iter().flat_map(fields) {
        let key = normalize(name);
        if !protected.contains(&key) {
            continue;
        }
        let answered = value_digest(value);
        if given
            .get(&key)
            .is_none_or(|all| all.iter().any(|it| value_digest(it) != answered))
        {
            return Err(AnswerError::ChangesInput(truncate::chars(name, 64)));
        }
    }
    Ok(())
}

/// Returns the fields of a value at any depth.
fn fields(value: &Value) -> Vec<(&String, &Value)> {
    let mut found = Vec::new();
    let mut pending = vec![value];
    while let Some(value) = pending.pop() {
        pending.extend(value.as_array().into_iter().flatten());
        if let Some(object) = value.as_object() {
            found.extend(object);
            pending.extend(object.values());
        }
    }
    found
}

/// Makes `account_id` and `accountId` the same name.
fn normalize(name: &str) -> String {
    name.to_lowercase().replace(['_', '-', ' '], "")
}
