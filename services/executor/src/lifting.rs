//! Wakes the executions that wait for a hold, once it is lifted.
//!
//! Each of them has armed the timer [`HOLD_LIFTED`], and looked at the holds once more after that. So
//! whoever is not listed here has seen that the hold is lifted. The message is acknowledged when all
//! timers are set to fire: if this process dies before, another one does the rest.

use std::sync::Arc;

use contracts::{
    event::{Event, Service},
    events::intake::HoldLifted,
    hold::PER_SECOND_MAX,
    subject::{AggregateId, AggregateKind},
};
use domain::{
    execution::{Execution, waits::HOLD_LIFTED},
    hold::Holds,
};
use futures::future::join_all;
use host::{aggregate, failpoint, process::Host, trouble::Trouble};
use journal::{
    delivery::{Delivery, Message},
    timer::Timer,
};
use tokio::time::Instant;

/// The most executions that are resumed in the order of their submission. Ordering reads each one's history.
const ORDERED_MAX: usize = 1000;
const READ_AT_ONCE: usize = 16;

/// Sets the timers of all executions that wait for holds. Those that another hold covers wait on.
pub async fn wake_all(host: &Host, delivery: &Delivery) -> Result<(), Trouble> {
    let Some((hold, lifted)) = lifted(host, &delivery.message).await? else {
        return Ok(());
    };
    let catalogue = host.catalogue.confirmed_since(Instant::now()).await?;
    let mut waiting = Vec::new();
    for workspace in catalogue.held_from(hold.workspace()) {
        waiting.extend(
            host.journal
                .armed(Service::Executor, workspace, HOLD_LIFTED)
                .await?,
        );
        // The list of each workspace takes a request for every shard.
        let _ = delivery.handle.in_progress().await;
    }
    tracing::info!(scope = %lifted.scope, executions = waiting.len(), "a hold is lifted");
    if waiting.len() <= ORDERED_MAX {
        waiting = oldest_first(host, delivery, waiting).await;
    }
    let pace = u64::from(lifted.per_second.unwrap_or(PER_SECOND_MAX).max(1));
    let mut told = Instant::now();
    for (place, execution) in (0_u64..).zip(waiting) {
        let after_ms = place * 1000 / pace;
        host.journal
            .arm(&goes_on(host, execution, after_ms))
            .await?;
        failpoint::reach("after-lifted");
        if told.elapsed() > host.ack_wait / 4 {
            told = Instant::now();
            // If the report is lost, another process may do the same, which is harmless.
            let _ = delivery.handle.in_progress().await;
        }
    }
    Ok(())
}

/// Sorts executions by the time of their submission. One that cannot be read is still resumed.
async fn oldest_first(
    host: &Host,
    delivery: &Delivery,
    executions: Vec<AggregateId>,
) -> Vec<AggregateId> {
    let mut dated = Vec::new();
    for batch in executions.chunks(READ_AT_ONCE) {
        dated.extend(
            join_all(batch.iter().map(|id| async move {
                let execution = aggregate::load::<Execution>(host.journal.as_ref(), id, 0)
                    .await
                    .ok();
                let known = execution.as_ref().and_then(Execution::known);
                (known.map(|known| known.intent.received_at), id.clone())
            }))
            .await,
        );
        let _ = delivery.handle.in_progress().await;
    }
    dated.sort_by_key(|(submitted_at, _)| *submitted_at);
    dated.into_iter().map(|(_, id)| id).collect()
}

/// The lifting that a message tells of. A timer stands for a message that was put off.
async fn lifted(
    host: &Host,
    message: &Message,
) -> Result<Option<(AggregateId, Arc<HoldLifted>)>, Trouble> {
    match message {
        Message::Event { recorded, .. } => {
            let Event::HoldLifted(lifted) = &recorded.event else {
                return Ok(None);
            };
            let hold = recorded.subject.aggregate.clone();
            Ok(Some((hold, Arc::clone(lifted))))
        }
        Message::Timer(timer) if timer.aggregate.kind() == AggregateKind::Hold => {
            let (journal, hold) = (host.journal.as_ref(), &timer.aggregate);
            let holds: Holds = aggregate::load(journal, hold, timer.version).await?;
            Ok(holds.lifted.map(|lifted| (hold.clone(), lifted)))
        }
        Message::Timer(_) | Message::Letter { .. } | Message::Unreadable { .. } => Ok(None),
    }
}

/// The wake-up of an execution that waited, at whatever version it is. Each has a time of its own, and
/// so an id of its own: no other process may believe that it was given the same wake-up.
fn goes_on(host: &Host, execution: AggregateId, after_ms: u64) -> Timer {
    Timer {
        service: Service::Executor,
        aggregate: execution,
        key: HOLD_LIFTED.to_owned(),
        version: 0,
        due: host.now().plus_ms(after_ms),
        after_ms,
        wake: None,
        stays: false,
    }
}
