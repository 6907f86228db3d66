//! Reports the calls that wait for their backup, and warns if calls are sent without it.

use client::api::Api;
use contracts::{
    operations::{execution, hold},
    registry::OperationName,
    wording::count,
};
use serde_json::json;

use super::finding::Finding;

/// With `recommends`, an installation that is older than the wait is advised to switch it on.
pub async fn check(api: &Api, recommends: bool) -> Option<Finding> {
    let listed: hold::ListOutput = api
        .call(OperationName::HoldList, &hold::ListInput {})
        .await
        .ok()?;
    let Some(risk) = listed.backup_risk else {
        return waiting(api).await;
    };
    let until = match risk.accepted_by.zip(risk.accepted_until) {
        Some((by, until)) => format!(": {by} has accepted that until {until}"),
        None if recommends => String::new(),
        None => return None,
    };
    Some(Finding::warning(
        format!(
            "a payment that is made during a storage outage can be repeated after a restore{until}"
        ),
        "make such calls wait with `controlplane backup --require`",
    ))
}

async fn waiting(api: &Api) -> Option<Finding> {
    let input = json!({ "waitingFor": "backup", "limit": 1 });
    let found: execution::ListOutput = api.call(OperationName::ExecutionList, &input).await.ok()?;
    (found.total > 0).then(|| {
        Finding::problem(
            format!("the backup is behind, which holds up {} that a restore could repeat", count(found.total, "call")),
            "repair the storage, or send such calls for an hour with `controlplane backup --accept-risk`",
        )
    })
}
