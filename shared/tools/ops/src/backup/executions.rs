//! Resumes the executions that were unfinished at backup time, or cancels them before any service sees them.
//!
//! A service handles a message by storing the resulting events, setting the next timer, and then removing the
//! message. If that happens while the timers are being backed up, the backup may contain neither the message nor
//! the timer. The restore therefore sets an immediate timer for each resumed execution, which makes the services
//! process it and set any missing timers.

use std::sync::Arc;

use client::failure::Failure;
use contracts::{
    event::Service, ids::ExecutionId, plan::Status, subject::AggregateId, time::Timestamp,
};
use domain::execution::{Execution, ExecutionState, intake};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use host::{
    aggregate::load_confirmed,
    clock::{Ambient as _, System},
};
use journal::{Journal, timer::Timer};
use replay::report::Unfinished;

use super::append::{CONCURRENCY, restore_actor, store};
use crate::broker::BrokerSettings;

/// The services that process executions.
pub(super) const WOKEN: [Service; 3] = [Service::Planner, Service::Verifier, Service::Executor];

/// Sets an immediate timer for every service that may have pending work for an unfinished execution.
pub async fn wake(broker: &BrokerSettings, unfinished: &[Unfinished]) -> Result<(), Failure> {
    let now = System.now();
    for service in WOKEN {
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
/// Returns those that were not already stopping.
pub async fn cancel<'a>(
    broker: &BrokerSettings,
    unfinished: &'a [Unfinished],
    submitted_after: Option<Timestamp>,
) -> Result<Vec<&'a Unfinished>, Failure> {
    let by = restore_actor()?;
    let reason = Some(contracts::wording::CANCELLED_BY_RESTORE);
    request_all(broker, unfinished, |known, now| {
        if submitted_after.is_some_and(|at| known.intent.received_at <= at) {
            return Ok(Vec::new());
        }
        intake::cancel(known, &by, reason, now)
    })
    .await
}

/// Comments on the executions, which warns their approvers and makes their compensations require approval.
pub async fn mark(
    broker: &BrokerSettings,
    unfinished: &[Unfinished],
    backup_taken_at: Timestamp,
) -> Result<(), Failure> {
    let by = restore_actor()?;
    let text = format!(
        "Restored from a backup taken at {backup_taken_at}. This request may have run, or been rejected or cancelled, since then. \
         Even if approved, a step that is unsafe to repeat is sent only after an operator confirms that it did not run."
    );
    request_all(broker, unfinished, |known, now| {
        // Only an execution that is stopping or full accepts no comment.
        Ok(intake::comment(known, &text, &by, now).unwrap_or_default())
    })
    .await
    .map(drop)
}

/// Returns the executions that got an event.
async fn request_all<'a>(
    broker: &BrokerSettings,
    unfinished: &'a [Unfinished],
    decide: impl Fn(&ExecutionState, Timestamp) -> intake::Decision,
) -> Result<Vec<&'a Unfinished>, Failure> {
    let journal = crate::log::connect(&broker.required_options(Service::Intake.as_str())?).await?;
    let stored = stream::iter(unfinished)
        .map(|it| request(&journal, it, &decide))
        .buffered(CONCURRENCY)
        .try_collect::<Vec<_>>()
        .await;
    journal.close().await;
    Ok(stored?.into_iter().flatten().collect())
}

async fn request<'a>(
    journal: &Arc<dyn Journal>,
    execution: &'a Unfinished,
    decide: impl Fn(&ExecutionState, Timestamp) -> intake::Decision,
) -> Result<Option<&'a Unfinished>, Failure> {
    let (aggregate, id) = aggregate(execution)?;
    let state = load_confirmed(journal.as_ref(), &aggregate).await;
    let state: Execution = state.map_err(anyhow::Error::new)?;
    let now = System.now();
    let events = match intake::require_existing(&state, id).and_then(|known| decide(known, now)) {
        // The execution is already stopping, and cannot resume.
        Err(intake::Rejection::Finished(_)) => Vec::new(),
        events => events.map_err(anyhow::Error::new)?,
    };
    let is_changed = !events.is_empty();
    store(journal, &aggregate, state, events, now).await?;
    Ok(is_changed.then_some(execution))
}
