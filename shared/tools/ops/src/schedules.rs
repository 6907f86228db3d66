//! Disables schedules while intake is stopped, so that their missed runs do not start.

use std::sync::Arc;

use client::failure::Failure;
use contracts::{
    ids::{PrincipalId, ScheduleId, WorkspaceId},
    subject::AggregateId,
};
use domain::schedule::{self, Schedule};
use host::{
    aggregate::load_confirmed,
    clock::{Ambient as _, System},
};
use journal::{Journal, history::LoadError};

use crate::backup::append::{service_actor, store};

/// `journal` needs the permissions of intake. Returns whether the schedule was active.
pub async fn disable(
    journal: &Arc<dyn Journal>,
    (workspace, id): (&WorkspaceId, &ScheduleId),
    by: PrincipalId,
    reason: &str,
) -> Result<bool, Failure> {
    let aggregate = AggregateId::schedule(workspace.clone(), id);
    let state: Schedule = match load_confirmed(journal.as_ref(), &aggregate).await {
        // Intake cannot run such a schedule either.
        Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_)) => {
            return Ok(false);
        }
        loaded => loaded.map_err(anyhow::Error::new)?,
    };
    if state.active().is_none() {
        return Ok(false);
    }
    let now = System.now();
    let events = schedule::disable(&state, id, &service_actor(by), Some(reason), now)
        .map_err(anyhow::Error::new)?;
    store(journal, &aggregate, state, events, now).await?;
    Ok(true)
}
