//! Detects when replaying an earlier successful result would mislead the caller.
//!
//! For example, an agent calls `checkout b` but never receives the result, then calls `checkout main`, then
//! `checkout b` again. The last call joins the first execution. Reporting success would put the next commit on the
//! wrong branch. Running the call again automatically is not safe either, because for another tool that could
//! repeat a payment.

use std::collections::BTreeSet;

use client::api::Api;
use contracts::{
    ids::SkillKey,
    manifest::Effect,
    operations::{
        action::ActionSummary,
        execution::{ExecutionRecord, GetOutput, ListOutput, StepStatus, StepSummary},
    },
    plan::{Mode, Status},
    registry::OperationName,
};
use serde_json::{Value, json};

use crate::catalogue;

/// The maximum number of later executions to inspect.
const LATER_MAX: u32 = 200;

/// Returns true if the execution succeeded and the caller may have made other changes since. Calls to any skill
/// count, because several skills can operate on the same data. Returns false if the caller is not allowed to list
/// executions.
pub async fn is_stale(api: &Api, output: &GetOutput) -> bool {
    let record = &output.execution;
    // A failed execution counts as a success if all of its steps completed, which happens when a cancellation
    // arrives too late.
    let is_done =
        |step: &StepSummary| step.undoes.is_some() || step.status == StepStatus::Completed;
    let is_success = record.status == Status::Completed
        || (record.status == Status::Failed && record.steps.iter().flatten().all(is_done));
    is_success
        && has_later_write(api, record).await == Some(true)
        && has_payment_or_message(api, output).await == Some(false)
}

/// No later call overwrites those, and an agent that retries after an error would send them twice.
async fn has_payment_or_message(api: &Api, output: &GetOutput) -> Option<bool> {
    let steps = output.execution.steps.as_deref().unwrap_or_default();
    let skills = steps.iter().map(|it| it.uses.key.clone()).collect();
    let actions = actions_of(api, skills).await?;
    Some(steps.iter().any(|step| {
        let mut values = output.values.iter().flatten();
        let inputs = values
            .find(|it| it.step_id == step.id)
            .and_then(|it| it.inputs.as_ref());
        actions
            .iter()
            .filter(|it| it.skill_key == step.uses.key && it.action == step.action)
            .any(|it| is_payment_or_message(it, inputs))
    }))
}

fn is_payment_or_message(action: &ActionSummary, inputs: Option<&Value>) -> bool {
    let is_set = |pointer: &str| {
        let list = pointer.split("/*").next().unwrap_or(pointer);
        inputs.is_none_or(|it| it.pointer(list).is_some())
    };
    let mut targets = action.targets.iter().flatten();
    let has_recipient =
        targets.any(|(pointer, kind)| kind.base() == "recipient" && is_set(pointer));
    action.effect.moves_money(&action.labels) || (action.effect > Effect::Write && has_recipient)
}

async fn has_later_write(api: &Api, record: &ExecutionRecord) -> Option<bool> {
    let input =
        json!({ "actorId": api.principal, "updatedFrom": record.updated_at, "limit": LATER_MAX });
    let listed: ListOutput = match api
        .retry_while_busy(OperationName::ExecutionList, &input)
        .await
    {
        Ok(listed) => listed,
        Err(failure) => return Some(failure.status() != Some(403)),
    };
    if listed.omits_erased == Some(true) {
        return Some(true);
    }
    let later = listed.items.iter().filter(|it| {
        it.execution_id != record.execution_id
            && it.mode != Some(Mode::Observe)
            && it.status != Status::Rejected
    });
    let mut called = BTreeSet::new();
    for execution in later {
        // A single call has no effect until it finishes, but an unfinished plan may have completed steps.
        let Some(action) = execution
            .text
            .as_deref()
            .and_then(contracts::operations::intent::called_action)
        else {
            return Some(true);
        };
        called.extend(execution.status.is_terminal().then_some(action));
    }
    let skills: BTreeSet<SkillKey> = called
        .iter()
        .filter_map(|it| it.split_once('/')?.0.parse().ok())
        .collect();
    for action in actions_of(api, skills).await? {
        if action.effect == Effect::Read {
            called.remove(action.uses.as_str());
        }
    }
    Some(!called.is_empty() || listed.next_cursor.is_some())
}

async fn actions_of(api: &Api, skills: BTreeSet<SkillKey>) -> Option<Vec<ActionSummary>> {
    let mut actions = Vec::new();
    for skill in skills {
        let mut cursor = None;
        loop {
            let page = catalogue::page(api, Some(skill.clone()), cursor)
                .await
                .ok()?;
            actions.extend(page.items);
            cursor = page.next_cursor;
            if cursor.is_none() {
                break;
            }
        }
    }
    Some(actions)
}
