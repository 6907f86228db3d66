//! Appends events in place of intake, such as those that a restore decides.

use std::{collections::BTreeSet, sync::Arc};

use client::failure::Failure;
use contracts::{
    event::{Event, Service},
    facts::{Actor, ActorType},
    ids::PrincipalId,
    record::{Cause, seal},
    subject::AggregateId,
    time::Timestamp,
};
use domain::execution::intake::RESTORE_ACTOR;
use host::aggregate::Aggregate;
use journal::Journal;

/// The number of aggregates processed concurrently. Most of the time is spent waiting for the broker.
pub(super) const CONCURRENCY: usize = 64;

pub(super) fn restore_actor() -> Result<Actor, Failure> {
    Ok(service_actor(
        RESTORE_ACTOR.parse().map_err(anyhow::Error::new)?,
    ))
}

pub(crate) const fn service_actor(id: PrincipalId) -> Actor {
    Actor {
        task: None,
        kind: ActorType::Service,
        id,
        grants: BTreeSet::new(),
        via: None,
        name_since: None,
        client: None,
    }
}

/// Stores the events, and returns the state after them.
pub(crate) async fn store<A: Aggregate>(
    journal: &Arc<dyn Journal>,
    aggregate: &AggregateId,
    mut state: A,
    events: Vec<Event>,
    now: Timestamp,
) -> Result<A, Failure> {
    let cause = Cause {
        id: None,
        traceparent: state.traceparent().map(str::to_owned),
        tracestate: state.tracestate().map(str::to_owned),
    };
    for event in events {
        let sealed = seal(aggregate, state.head(), event, Service::Intake, &cause, now);
        let (envelope, recorded) = sealed.map_err(anyhow::Error::new)?;
        journal
            .append(&envelope)
            .await
            .map_err(anyhow::Error::new)?;
        state = state.evolve(&recorded);
    }
    Ok(state)
}
