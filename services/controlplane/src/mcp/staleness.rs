//! Detects a replayed success that would mislead its caller.
//!
//! After `checkout b` (never collected) and `checkout main`, another `checkout b` joins the first one. Running it
//! could repeat a payment, and reporting success would put the next commit on the wrong branch.

use std::collections::BTreeSet;

use contracts::{
    ids::SkillKey,
    manifest::Effect,
    operations::execution::{ExecutionRecord, ListOutput, StepStatus, StepSummary},
    plan::{Mode, Status},
    registry::OperationName,
};
use serde_json::json;

use super::{call, catalogue};
use crate::api::Api;

/// The most later executions that are inspected.
const LATER_MAX: u32 = 200;

/// Returns whether the caller may have changed something with one of the execution's skills since it completed.
/// Other skills do not count, because an agent may use them in parallel. Without the right to list executions,
/// nothing is stale.
pub async fn is_stale(api: &Api, record: &ExecutionRecord) -> bool {
    // A cancellation may have come too late to stop the call.
    let is_done =
        |step: &StepSummary| step.undoes.is_some() || step.status == StepStatus::Completed;
    let is_success = record.status == Status::Completed
        || (record.status == Status::Failed && record.steps.iter().flatten().all(is_done));
    let steps = record.steps.iter().flatten().filter(|_| is_success);
    let skills: BTreeSet<_> = steps.map(|step| &step.uses.key).collect();
    for skill in skills {
        if has_later_write(api, record, skill).await == Some(true) {
            return true;
        }
    }
    false
}

async fn has_later_write(api: &Api, record: &ExecutionRecord, skill: &SkillKey) -> Option<bool> {
    let input = json!({
        "actorId": api.principal, "skillKey": skill,
        "createdFrom": record.updated_at, "limit": LATER_MAX,
    });
    let listed: ListOutput = api.ask(OperationName::ExecutionList, &input).await.ok()?;
    let later = listed
        .items
        .iter()
        .filter(|it| it.execution_id != record.execution_id && it.mode != Some(Mode::Observe));
    // A single call has no effect before it ends, but an unfinished plan may have completed steps.
    let later = later.filter(|it| {
        let is_call = it
            .text
            .as_ref()
            .is_some_and(|text| text.starts_with(call::TEXT_PREFIX));
        it.status != Status::Rejected && (it.status.is_terminal() || !is_call)
    });
    let mut texts: BTreeSet<_> = later.map(|it| it.text.clone()).collect();
    let mut cursor = None;
    while !texts.is_empty() {
        let page = catalogue::page(api, Some(skill.clone()), cursor)
            .await
            .ok()?;
        for read in page.items.iter().filter(|it| it.effect == Effect::Read) {
            texts.remove(&Some(call::text_of(read)));
        }
        cursor = page.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
    Some(!texts.is_empty())
}
