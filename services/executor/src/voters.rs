//! Wakes the executions that have unused votes or wait for a team when a principal or the policy changes, so that their
//! approval requests show the current approvers and votes.
//!
//! This uses the same protocol as [`crate::lifting`], with the timer [`VOTER_CHANGED`].

use contracts::{event::Service, ids::WorkspaceId};
use domain::execution::waits::VOTER_CHANGED;
use host::{process::Host, processing_error::ProcessingError};
use journal::delivery::Delivery;

use crate::lifting::fire_timers;

pub async fn wake_all(
    host: &Host,
    delivery: &Delivery,
    workspace: &WorkspaceId,
) -> Result<(), ProcessingError> {
    let journal = &host.journal;
    let voted_on = journal.armed(Service::Executor, workspace, VOTER_CHANGED);
    fire_timers(host, delivery, VOTER_CHANGED, voted_on.await?, None).await
}
