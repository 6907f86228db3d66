//! Warns while the hold of a restore stops all work.

use contracts::{
    hold::HoldScope,
    operations::hold::{ListInput, ListOutput},
    registry::OperationName,
};

use super::{finding::Finding, setup::Setup};

pub async fn check(setup: &Setup) -> Option<Finding> {
    let api = setup.api("admin")?;
    let listed: ListOutput = api
        .call(OperationName::HoldList, &ListInput {})
        .await
        .ok()?;
    let hold = listed
        .holds
        .iter()
        .find(|it| it.scope == HoldScope::Restore)?;
    Some(Finding::warning(
        format!(
            "nothing has been sent to any tool since the restore at {}",
            hold.placed_at
        ),
        "review the unfinished work with `controlplane hold lift --restore`",
    ))
}
