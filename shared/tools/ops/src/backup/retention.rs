//! Suspends erasure in a restored control plane, which has lost later legal holds, cancellations and retention periods.

use std::collections::BTreeSet;

use client::failure::Failure;
use contracts::{
    event::Service,
    events::{RULES_VERSION, workspace::RetentionChanged},
    ids::WorkspaceId,
    retention::{LegalHold, RESTORE_HOLD, RetentionChange},
    subject::AggregateId,
};
use host::clock::{Ambient as _, System};

use super::append::{restore_actor, store};
use crate::broker::BrokerSettings;

/// Places a legal hold on each workspace in which data could become due, and returns those workspaces.
pub(super) async fn hold(broker: &BrokerSettings) -> Result<Vec<WorkspaceId>, Failure> {
    let journal = crate::log::connect(&broker.required_options(Service::Intake.as_str())?).await?;
    let hold = LegalHold {
        name: RESTORE_HOLD.parse().map_err(anyhow::Error::new)?,
        execution_ids: BTreeSet::new(),
        task_ids: BTreeSet::new(),
        values: BTreeSet::new(),
    };
    let request = RetentionChanged {
        change: RetentionChange::Held(hold),
        by: restore_actor()?,
        reason: Some("repeat the legal holds, cancellations and retention changes since the backup, then release this hold".to_owned()),
        changed_at: System.now(),
        rules: RULES_VERSION,
    };
    let mut workspaces = Vec::new();
    for (workspace, retention) in erasure::rules::retention(journal.as_ref()).await? {
        if retention.may_be_due() {
            let events = retention
                .decide(request.clone())
                .map_err(anyhow::Error::new)?;
            store(
                &journal,
                &AggregateId::erasures(workspace.clone()),
                retention,
                events,
                request.changed_at,
            )
            .await?;
            workspaces.push(workspace);
        }
    }
    journal.close().await;
    Ok(workspaces)
}
