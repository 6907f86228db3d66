//! Checks whether intents without a draft or playbook get a plan.

use contracts::{
    operations::{execution::ListOutput, health::GetOutput},
    registry::OperationName,
    wording::count,
};
use serde_json::json;

use super::{finding::Finding, setup::Setup};

/// Reports nothing if a request fails, because the address checks report an unreachable API.
pub async fn check(setup: &Setup) -> Option<Finding> {
    let api = setup.api("admin")?;
    let health: GetOutput = api.call(OperationName::HealthGet, &json!({})).await.ok()?;
    if health.external_planner_connected? {
        return Some(Finding::ok("an external planner is connected"));
    }
    let input = json!({ "status": "awaiting_draft", "limit": 1 });
    let waiting: ListOutput = api.call(OperationName::ExecutionList, &input).await.ok()?;
    Some(match waiting.total {
        0 => Finding::ok(
            "no external planner is connected, so every intent needs a draft or a playbook",
        ),
        total => Finding::warning(
            format!(
                "no external planner is connected, with {} waiting for a draft",
                count(total, "execution")
            ),
            "start one with `up --drafter FILE` or `controlplane drafter FILE`, or cancel the executions",
        ),
    })
}
