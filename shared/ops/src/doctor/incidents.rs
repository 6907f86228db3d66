//! Open incidents, which require an operator.

use client::api::{Api, Over};
use contracts::{
    operations::incident::{IncidentStatus, ListInput, ListOutput},
    registry::OperationName,
    wording::count,
};

use super::{finding::Finding, setup::Setup};

/// Checks for open incidents. Returns `None` if they cannot be listed, because the address checks report that
/// failure.
pub async fn check(setup: &Setup) -> Option<Finding> {
    let context = setup.context.as_ref()?;
    let api = Api::of(context, context.asking(None, "admin").ok()?, Over::Http).ok()?;
    let input = ListInput {
        status: Some(IncidentStatus::Open),
        execution_id: None,
        code: None,
        limit: Some(1),
        cursor: None,
        at_least: None,
    };
    let output: ListOutput = api.ask(OperationName::IncidentList, &input).await.ok()?;
    let latest = output.items.first()?;
    Some(Finding::wrong(
        format!(
            "{}, most recently `{}`",
            count(output.open, "open incident"),
            latest.code
        ),
        "run `incident list`, and resolve each incident after removing its cause",
    ))
}
