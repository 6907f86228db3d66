//! Executions that had not ended when a backup was taken: they go on, or are cancelled before any
//! service sees them.
//!
//! A service that is woken by a message stores what follows, arms the next timer, and then removes
//! the message. If it does so while the timers are written out, a backup may have neither message
//! nor timer. So every execution that goes on is woken once, and then arms its timers itself.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    event::Service,
    facts::{Actor, ActorType},
    ids::ExecutionId,
    plan::Status,
    record::{Cause, seal},
    subject::AggregateId,
    time::Timestamp,
};
use domain::execution::{Execution, intake};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use host::{
    aggregate::{Aggregate as _, load},
    clock::{Ambient as _, System},
};
use journal::{Journal, timer::Timer};
use replay::report::Unfinished;

use crate::{broker::Known, failure::Failure, log};

/// The number of executions that are looked after at once. Each waits for the broker most of the
/// time.
const AT_ONCE: usize = 64;

/// Wakes all services that may have something to do for an execution.
pub async fn wake(broker: &Known, unfinished: &[Unfinished]) -> Result<(), Failure> {
    let now = System.now();
    for service in [Service::Planner, Service::Verifier, Service::Executor] {
        let journal = log::connect(&broker.needed(service.as_str())?).await?;
        let woken = unfinished.iter().filter(|it| concerns(service, &it.status));
        let armed = stream::iter(woken)
            .map(|it| arm(&journal, service, it, now))
            .buffer_unordered(AT_ONCE)
            .try_collect::<()>();
        let armed = armed.await;
        journal.close().await;
        armed?;
    }
    Ok(())
}

/// Returns true if a service may have to decide on an execution with this status.
fn concerns(service: Service, status: &str) -> bool {
    let is_one_of = |these: &[Status]| these.iter().any(|it| it.to_string() == status);
    let unplanned = [Status::Received, Status::AwaitingDraft, Status::Drafted];
    match service {
        Service::Planner => is_one_of(&unplanned),
        Service::Verifier => is_one_of(&[Status::Compiled, Status::Running]),
        Service::Executor => !is_one_of(&unplanned),
        Service::Intake | Service::Projector | Service::Notifier => false,
    }
}

async fn arm(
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
        stays: false,
    };
    let armed = journal.arm(&timer).await;
    Ok(armed.map_err(anyhow::Error::new)?)
}

fn aggregate(execution: &Unfinished) -> Result<(AggregateId, ExecutionId), Failure> {
    let id = execution.execution.parse().map_err(anyhow::Error::new)?;
    Ok((AggregateId::execution(execution.workspace.clone(), id), id))
}

/// Asks for the end of executions, as intake would for a caller.
pub async fn cancel(broker: &Known, unfinished: &[Unfinished]) -> Result<(), Failure> {
    let by = Actor {
        kind: ActorType::Service,
        id: "restore".parse().map_err(anyhow::Error::new)?,
        grants: BTreeSet::new(),
        via: None,
    };
    let journal = log::connect(&broker.needed(Service::Intake.as_str())?).await?;
    let cancelled = stream::iter(unfinished)
        .map(|it| cancel_one(&journal, &by, it))
        .buffer_unordered(AT_ONCE)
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
    const REASON: &str = "restored from a backup: what it did since then is not known";
    let (aggregate, id) = aggregate(execution)?;
    let state = load(journal.as_ref(), &aggregate, execution.version).await;
    let state: Execution = state.map_err(anyhow::Error::new)?;
    let now = System.now();
    let decided =
        intake::existing(&state, id).and_then(|known| intake::cancel(known, by, Some(REASON), now));
    let decided = match decided {
        // It is stopping already, and cannot resume.
        Err(intake::Rejection::Ended(_)) => Vec::new(),
        decided => decided.map_err(anyhow::Error::new)?,
    };
    let cause = Cause {
        id: None,
        traceparent: state.traceparent().map(str::to_owned),
        tracestate: state.tracestate().map(str::to_owned),
    };
    // A cancel is one event, or none if it was asked for before.
    for event in decided.into_iter().take(1) {
        let sealed = seal(
            &aggregate,
            state.head(),
            event,
            Service::Intake,
            &cause,
            now,
        );
        let (envelope, _) = sealed.map_err(anyhow::Error::new)?;
        let appended = journal.append(&envelope).await;
        appended.map_err(anyhow::Error::new)?;
    }
    Ok(())
}
