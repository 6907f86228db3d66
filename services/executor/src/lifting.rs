//! Resumes held executions when a hold is lifted.
//!
//! Each held execution sets the timer [`HOLD_LIFTED`] and then checks the holds again, so an execution whose timer
//! this module does not find has already seen that the hold was lifted. The `HoldLifted` message is acknowledged
//! only after all timers are set to fire. If this process crashes earlier, another process finishes the work.
//!
//! An agent's calls resume one at a time, in the order that the agent made them. Each call gets a timer named after
//! its predecessor, which the predecessor fires with [`resume_next`].

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    event::{Event, Service},
    events::intake::HoldLifted,
    hold::RESUMES_PER_SECOND_MAX,
    ids::{ExecutionId, PrincipalId, WorkspaceId},
    operations::intent::MCP_CHANNEL,
    subject::{AggregateId, AggregateKind},
};
use domain::{
    execution::{Execution, ExecutionState, StepState, waits::HOLD_LIFTED},
    hold::Holds,
};
use futures::future::join_all;
use host::{aggregate, failpoint, incident, process::Host, processing_error::ProcessingError};
use journal::{
    delivery::{Delivery, Message},
    timer::Timer,
};
use tokio::time::Instant;

/// The maximum number of executions that are resumed in submission order. Ordering requires reading each one's
/// history.
const ORDERED_MAX: usize = 1000;
const READ_CONCURRENCY: usize = 16;

/// The maximum time that a call waits for each earlier call from its agent, and for all of them in total.
const PREDECESSOR_MS_MAX: u64 = 60_000;
const PREDECESSORS_MS_MAX: u64 = 15 * PREDECESSOR_MS_MAX;

/// An execution to resume and, if it is an agent's held call, that agent.
type HeldExecution = (AggregateId, Option<PrincipalId>);

/// Triggers the timers of all held executions. Those covered by another hold keep waiting.
pub async fn wake_all(host: &Host, delivery: &Delivery) -> Result<(), ProcessingError> {
    let Some((hold, lifted)) = load_lift_event(host, &delivery.message).await? else {
        return Ok(());
    };
    let catalogue = host.catalogue.catalogue_since(Instant::now()).await?;
    let mut waiting = Vec::new();
    for workspace in catalogue.workspaces_covered_from(hold.workspace()) {
        waiting.extend(
            host.journal
                .armed(Service::Executor, workspace, HOLD_LIFTED)
                .await?,
        );
        // Listing a workspace's timers takes one request per shard, so report progress to prevent a redelivery.
        let _ = delivery.handle.in_progress().await;
    }
    tracing::info!(scope = %lifted.scope, executions = waiting.len(), "hold lifted");
    if waiting.len() <= ORDERED_MAX {
        let ordered = oldest_first(host, delivery, waiting).await;
        waiting = if lifted.per_second.is_none() {
            queue_calls(host, delivery, ordered).await?
        } else {
            ordered.into_iter().map(|(id, _)| id).collect()
        };
    }
    fire_timers(host, delivery, HOLD_LIFTED, waiting, lifted.per_second).await
}

/// Fires the timer `key` of each execution, in order and at the given rate.
pub(crate) async fn fire_timers(
    host: &Host,
    delivery: &Delivery,
    key: &str,
    waiting: Vec<AggregateId>,
    per_second: Option<u32>,
) -> Result<(), ProcessingError> {
    let per_second = u64::from(per_second.unwrap_or(RESUMES_PER_SECOND_MAX).max(1));
    let mut last_progress = Instant::now();
    for (index, execution) in (0_u64..).zip(waiting) {
        let after_ms = index * 1000 / per_second;
        let timer = Timer {
            key: key.to_owned(),
            ..resume_timer(host, execution, after_ms)
        };
        host.journal.arm(&timer).await?;
        failpoint::reach("after-lifted");
        if last_progress.elapsed() > host.ack_wait / 4 {
            last_progress = Instant::now();
            // If the progress report is lost, another process may repeat this work, which is harmless.
            let _ = delivery.handle.in_progress().await;
        }
    }
    Ok(())
}

/// Queues each call behind its agent's previous call, and returns the executions that resume immediately.
async fn queue_calls(
    host: &Host,
    delivery: &Delivery,
    ordered: Vec<HeldExecution>,
) -> Result<Vec<AggregateId>, ProcessingError> {
    let mut last: BTreeMap<(WorkspaceId, PrincipalId), (ExecutionId, u64)> = BTreeMap::new();
    let mut first = Vec::new();
    for (execution, agent) in ordered {
        let Some((agent, id)) = agent.zip(execution.execution_id()) else {
            first.push(execution);
            continue;
        };
        let queue = (execution.workspace().clone(), agent);
        let mut after_ms = 0;
        if let Some((predecessor, predecessor_ms)) = last.get(&queue) {
            after_ms = PREDECESSORS_MS_MAX.min(predecessor_ms + PREDECESSOR_MS_MAX);
            host.journal
                .arm(&queued_timer(host, execution, *predecessor, after_ms))
                .await?;
            let _ = delivery.handle.in_progress().await;
        } else {
            first.push(execution);
        }
        last.insert(queue, (id, after_ms));
    }
    Ok(first)
}

/// Resumes the agent's next queued call, once the given execution has finished or is waiting for something
/// external.
pub async fn resume_next(host: &Host, known: &ExecutionState) -> Result<(), ProcessingError> {
    let is_busy =
        |state: &StepState| matches!(state, StepState::Proposed { .. } | StepState::Started(_));
    let mut steps = known.steps().into_iter().flatten();
    if !known.was_held
        || !is_agent_call(known)
        || (!known.is_finished() && steps.any(|(_, it)| is_busy(&it.state)))
    {
        return Ok(());
    }
    let key = queued_timer_key(known.id);
    for next in host
        .journal
        .armed(Service::Executor, &known.workspace, &key)
        .await?
    {
        host.journal
            .arm(&queued_timer(host, next.clone(), known.id, 0))
            .await?;
        // Also fire the call's `HOLD_LIFTED` timer, so that the call is not treated as held when the next hold is
        // lifted.
        host.journal.arm(&resume_timer(host, next, 0)).await?;
    }
    Ok(())
}

fn is_agent_call(state: &ExecutionState) -> bool {
    state.intent.channel_key.as_deref() == Some(MCP_CHANNEL)
}

fn queued_timer_key(predecessor: ExecutionId) -> String {
    format!("behind:{predecessor}")
}

fn queued_timer(
    host: &Host,
    execution: AggregateId,
    predecessor: ExecutionId,
    after_ms: u64,
) -> Timer {
    Timer {
        key: queued_timer_key(predecessor),
        ..resume_timer(host, execution, after_ms)
    }
}

/// Sorts executions by submission time. An execution that cannot be read is still resumed.
async fn oldest_first(
    host: &Host,
    delivery: &Delivery,
    executions: Vec<AggregateId>,
) -> Vec<HeldExecution> {
    let mut by_submission_time = Vec::new();
    for batch in executions.chunks(READ_CONCURRENCY) {
        by_submission_time.extend(
            join_all(batch.iter().map(|id| async move {
                let loading = aggregate::load::<Execution>(host.journal.as_ref(), id, 0);
                let execution = match incident::guard(host, id, loading).await {
                    Ok(Ok(execution)) => Some(execution),
                    Ok(Err(_)) | Err(_) => None,
                };
                let state = execution.as_ref().and_then(Execution::valid_state);
                let call = state.filter(|state| is_agent_call(state) && !state.is_finished());
                let agent = call.map(|state| state.intent.actor.id.clone());
                (
                    state.map(|state| state.intent.received_at),
                    (id.clone(), agent),
                )
            }))
            .await,
        );
        let _ = delivery.handle.in_progress().await;
    }
    by_submission_time.sort_by_key(|(submitted_at, _)| *submitted_at);
    by_submission_time
        .into_iter()
        .map(|(_, waiting)| waiting)
        .collect()
}

/// Returns the hold and the `HoldLifted` event that a message refers to. The message is either the event itself or
/// the timer that replaced it when it was postponed.
async fn load_lift_event(
    host: &Host,
    message: &Message,
) -> Result<Option<(AggregateId, Arc<HoldLifted>)>, ProcessingError> {
    match message {
        Message::Event { recorded, .. } => {
            let Event::HoldLifted(lifted) = &recorded.event else {
                return Ok(None);
            };
            let hold = recorded.subject.aggregate.clone();
            Ok(Some((hold, Arc::clone(lifted))))
        }
        Message::Timer(timer) if timer.aggregate.kind() == AggregateKind::Hold => {
            let journal = host.journal.as_ref();
            let hold = &timer.aggregate;
            let holds: Holds = aggregate::load(journal, hold, timer.version).await?;
            Ok(holds.lifted.map(|lifted| (hold.clone(), lifted)))
        }
        Message::Timer(_) | Message::Inbox { .. } | Message::Unreadable { .. } => Ok(None),
    }
}

/// Builds the timer that resumes a held execution, regardless of its version. Each timer has its own due time and
/// therefore its own `Wake` ID, so that no other process can mistake it for one that it received.
fn resume_timer(host: &Host, execution: AggregateId, after_ms: u64) -> Timer {
    Timer {
        service: Service::Executor,
        aggregate: execution,
        key: HOLD_LIFTED.to_owned(),
        version: 0,
        due: host.now().plus_ms(after_ms),
        after_ms,
        wake: None,
        keep_existing: false,
    }
}
