//! Resumes the executions that were unfinished at backup time, or cancels them before any service sees them.
//!
//! A service handles a message by storing the resulting events, setting the next timer, and then removing the
//! message. If that happens while the timers are being backed up, the backup may contain neither the message nor
//! the timer. The restore therefore sets an immediate timer for each resumed execution, which makes the services
//! process it and set any missing timers.

use std::sync::Arc;

use client::failure::Failure;
use contracts::{
    event::Service, facts::Actor, ids::ExecutionId, plan::Status, subject::AggregateId,
    time::Timestamp,
};
use domain::execution::{Execution, intake};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use host::{
    aggregate::load,
    clock::{Ambient as _, System},
};
use journal::{Journal, timer::Timer};
use replay::report::Unfinished;

use super::append::{CONCURRENCY, restore_actor, store};
use crate::broker::BrokerSettings;

/// Sets an immediate timer for every service that may have pending work for an unfinished execution.
pub async fn wake(broker: &BrokerSettings, unfinished: &[Unfinished]) -> Result<(), Failure> {
    let now = System.now();
    for service in [Service::Planner, Service::Verifier, Service::Executor] {
        let journal = crate::log::connect(&broker.required_options(service.as_str())?).await?;
        let pending = unfinished
            .iter()
            .filter(|it| may_have_work(service, &it.status));
        let armed = stream::iter(pending)
            .map(|it| set_timer(&journal, service, it, now))
            .buffer_unordered(CONCURRENCY)
            .try_collect::<()>();
        let armed = armed.await;
        journal.close().await;
        armed?;
    }
    Ok(())
}

/// Returns true if the service may have work to do for an execution with this status.
fn may_have_work(service: Service, status: &str) -> bool {
    let is_one_of = |statuses: &[Status]| statuses.iter().any(|it| it.to_string() == status);
    let unplanned = [Status::Received, Status::AwaitingDraft, Status::Drafted];
    match service {
        Service::Planner => is_one_of(&unplanned),
        Service::Verifier => is_one_of(&[Status::Compiled, Status::Running]),
        Service::Executor => !is_one_of(&unplanned),
        Service::Intake | Service::Projector | Service::Notifier => false,
    }
}

async fn set_timer(
    journal: &Arc<dyn Journal>,
    service: Service,
    execution: &Unfinished,
    now: Timestamp,
) -> Result<(), Failure> {
    let timer = Timer {
        service,
        aggregate: aggregate(execution)?.0,
        key: "restored".to_owned(),
        version: execution.version,
        due: now,
        after_ms: 0,
        wake: None,
        keep_existing: false,
    };
    let armed = journal.arm(&timer).await;
    Ok(armed.map_err(anyhow::Error::new)?)
}

fn aggregate(execution: &Unfinished) -> Result<(AggregateId, ExecutionId), Failure> {
    let id = execution.execution.parse().map_err(anyhow::Error::new)?;
    Ok((AggregateId::execution(execution.workspace.clone(), id), id))
}

/// Cancels the executions by storing the same event that intake stores for a cancellation request.
pub async fn cancel(broker: &BrokerSettings, unfinished: &[Unfinished]) -> Result<(), Failure> {
    let by = restore_actor()?;
    let journal = crate::log::connect(&broker.required_options(Service::Intake.as_str())?).await?;
    let cancelled = stream::iter(unfinished)
        .map(|it| cancel_one(&journal, &by, it))
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>();
    let cancelled = cancelled.await;
    journal.close().await;
    cancelled
}

async fn cancel_one(
    journal: &Arc<dyn Journal>,
    by: &Actor,
    execution: &Unfinished,
) -> Result<(), Failure> {
    let (aggregate, id) = aggregate(execution)?;
    let state = load(journal.as_ref(), &aggregate, execution.version).await;
    let state: Execution = state.map_err(anyhow::Error::new)?;
    let now = System.now();
    let events = intake::require_existing(&state, id).and_then(|known| {
        intake::cancel(
            known,
            by,
            Some(contracts::wording::CANCELLED_BY_RESTORE),
            now,
        )
    });
    let events = match events {
        // The execution is already stopping and cannot resume, so there is nothing to cancel.
        Err(intake::Rejection::Finished(_)) => Vec::new(),
        events => events.map_err(anyhow::Error::new)?,
    };
    store(journal, &aggregate, state, events, now)
        .await
        .map(drop)
}
