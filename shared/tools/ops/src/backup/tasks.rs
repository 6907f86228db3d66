//! Ends the tasks and standing approvals of a restored control plane.
//!
//! A restored task has forgotten what its agent read, paid and used up after the backup, so it must allow nothing.

use std::sync::Arc;

use client::failure::Failure;
use contracts::{event::Service, ids::TaskId, subject::AggregateId};
use domain::task::{Task, requests};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use host::{
    aggregate::load_confirmed,
    clock::{Ambient as _, System},
};
use journal::{Journal, history::LoadError};

use super::append::{CONCURRENCY, restore_actor, store};
use crate::broker::BrokerSettings;

pub(super) async fn end(broker: &BrokerSettings, tasks: &[AggregateId]) -> Result<(), Failure> {
    let journal = crate::log::connect(&broker.required_options(Service::Intake.as_str())?).await?;
    let ended = stream::iter(tasks)
        .map(|it| end_one(&journal, it))
        .buffer_unordered(CONCURRENCY)
        .try_collect()
        .await;
    journal.close().await;
    ended
}

async fn end_one(journal: &Arc<dyn Journal>, aggregate: &AggregateId) -> Result<(), Failure> {
    let id: TaskId = aggregate.id().parse().map_err(anyhow::Error::new)?;
    let mut task: Task = match load_confirmed(journal.as_ref(), aggregate).await {
        // Replay reports such a task, and the verifier allows none of its calls.
        Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_)) => {
            return Ok(());
        }
        loaded => loaded.map_err(anyhow::Error::new)?,
    };
    let by = restore_actor()?;
    let now = System.now();
    if !id.is_implicit() {
        let events = requests::close(&task, id, &by, now).map_err(anyhow::Error::new)?;
        return store(journal, aggregate, task, events, now).await.map(drop);
    }
    // Closing an implicit task would also make it forget what it has read.
    for approval in task.summary.approvals.clone() {
        let events =
            requests::revoke(&task, id, approval.id, &by, now).map_err(anyhow::Error::new)?;
        task = store(journal, aggregate, task, events, now).await?;
    }
    Ok(())
}
