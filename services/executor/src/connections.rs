//! Reacts to a change of a user's connections: wakes the executions that wait for one, and has the bridges delete the
//! credentials of those that have ended.
//!
//! Waking uses the same protocol as [`crate::lifting`], with the timer [`CONNECTION_CHANGED`].

use contracts::{
    connection::{BridgeCommand, BridgeReply, BridgeRequest},
    event::Service,
    ids::PrincipalId,
    record::RecordedEvent,
};
use domain::{execution::waits::CONNECTION_CHANGED, principal::PrincipalHistory};
use futures::future::join_all;
use host::{bridges, process::Host, processing_error::ProcessingError, wake::Wake};
use journal::{delivery::Delivery, history::ReadConsistency, timer::Timer};
use tokio::time::Instant;

use crate::lifting::fire_timers;

/// The delay before a deletion is repeated equals the time since the connection ended, within these bounds.
const RETRY_MS_MIN: u64 = 2_000;
const RETRY_MS_MAX: u64 = 60 * 60 * 1000;

/// The time after which a bridge is presumed to be permanently gone.
const ABANDON_MS: u64 = 30 * 24 * RETRY_MS_MAX;

const RETRY_PREFIX: &str = "delete-credentials-";

/// Returns whether a wake-up only repeats a deletion.
pub fn is_retry(wake: &Wake) -> bool {
    wake.timer
        .as_deref()
        .is_some_and(|it| it.starts_with(RETRY_PREFIX))
}

pub async fn wake_all(
    host: &Host,
    delivery: &Delivery,
    wake: &Wake,
) -> Result<(), ProcessingError> {
    let workspace = wake.aggregate.workspace();
    let waiting = host
        .journal
        .armed(Service::Executor, workspace, CONNECTION_CHANGED);
    fire_timers(host, delivery, CONNECTION_CHANGED, waiting.await?, None).await
}

/// Deletes the credentials of the connections that the wake-up's event ended, or sets a timer to try again.
pub async fn delete_ended(host: &Host, wake: &Wake) -> Result<(), ProcessingError> {
    let loaded = host
        .journal
        .load(&wake.aggregate, ReadConsistency::Confirmed)
        .await?;
    let events = loaded.into_iter().map(|(_, event)| event);
    let events: Vec<_> = events.filter(|it| it.version() <= wake.version).collect();
    let Some((change, earlier)) = events.split_last() else {
        return Ok(());
    };
    let requests = deletions(earlier, change);
    if requests.is_empty() {
        return Ok(());
    }
    let catalogue = host.catalogue.catalogue_since(Instant::now()).await?;
    let ask = |request| bridges::ask(host, &catalogue, wake.aggregate.workspace(), request);
    let replies = join_all(requests.iter().map(ask)).await;
    let Some(reply) = replies.iter().find(|it| **it != BridgeReply::Deleted) else {
        return Ok(());
    };
    let now = host.now();
    let elapsed_ms = now.since_ms(change.time());
    if elapsed_ms > ABANDON_MS {
        tracing::error!(
            ?reply,
            "a revoked credential was never deleted: remove its bridge's credential store"
        );
        return Ok(());
    }
    tracing::warn!(?reply, "cannot delete a revoked credential yet, will retry");
    let after_ms = elapsed_ms.clamp(RETRY_MS_MIN, RETRY_MS_MAX);
    let timer = Timer {
        service: Service::Executor,
        aggregate: wake.aggregate.clone(),
        key: format!("{RETRY_PREFIX}{}", wake.version),
        version: wake.version,
        due: now.plus_ms(after_ms),
        after_ms,
        wake: None,
        keep_existing: false,
    };
    Ok(host.journal.arm(&timer).await?)
}

fn deletions(earlier: &[RecordedEvent], change: &RecordedEvent) -> Vec<BridgeRequest> {
    let Ok(user) = change.subject.aggregate.id().parse::<PrincipalId>() else {
        return Vec::new();
    };
    let before = earlier
        .iter()
        .fold(PrincipalHistory::default(), PrincipalHistory::evolve);
    let after = before.clone().evolve(change).connections;
    before
        .connections
        .into_iter()
        .filter(|(skill, old)| after.get(skill).is_none_or(|it| it.id != old.id))
        .map(|(skill, old)| BridgeRequest {
            skill,
            user: user.clone(),
            command: BridgeCommand::Delete {
                connection_id: old.id,
            },
        })
        .collect()
}
