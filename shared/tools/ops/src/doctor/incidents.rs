//! Checks for open incidents, which require an operator's attention.

use contracts::{
    operations::incident::{IncidentStatus, ListInput, ListOutput},
    registry::OperationName,
    wording::count,
};

use super::{finding::Finding, setup::Setup};

/// Checks for open incidents. Returns `None` if they cannot be listed, because the address checks report that
/// failure.
pub async fn check(setup: &Setup) -> Option<Finding> {
    let api = setup.api("admin")?;
    let input = ListInput {
        status: Some(IncidentStatus::Open),
        execution_id: None,
        code: None,
        limit: Some(1),
        cursor: None,
        at_least: None,
    };
    let output: ListOutput = api.call(OperationName::IncidentList, &input).await.ok()?;
    let latest = output.items.first()?;
    Some(Finding::problem(
        format!(
            "{}, most recently `{}`",
            count(output.open, "open incident"),
            latest.code
        ),
        "run `incident list`, and resolve each incident after removing its cause",
    ))
}
