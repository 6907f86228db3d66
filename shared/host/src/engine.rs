//! The processing loop of the planner and verifier: consume, fold, decide and append until the decider returns no
//! events, then acknowledge.

use std::sync::Arc;

use async_trait::async_trait;
use contracts::{event::Event, subject::AggregateKind, time::Timestamp};
use domain::catalogue::Catalogue;
use futures::future::{join, try_join_all};

use journal::{
    delivery::{ConsumerSpec, Deliveries, Delivery, Purpose},
    timer::Timer,
};
use telemetry::{
    logging,
    metrics::{consumption::Consumer, decisions::Outcome},
};
use tokio::{task::JoinSet, time::Instant};
use tracing::Instrument as _;

use crate::{
    aggregate::Aggregate,
    failpoint,
    process::Host,
    tracked::Tracked,
    trouble::{Trouble, settle_delivery, unreadable},
    turn::Asking,
    wake::Wake,
    write::{self, WriteError, Writer},
};

/// The number of messages per consumer that are handled concurrently. Each spends most of its time waiting for the
/// broker.
const CONCURRENT_MAX: usize = 64;

/// A service's message handler.
#[async_trait]
pub trait Handle: Send + Sync + 'static {
    async fn handle(&self, host: &Host, wake: Wake, received: Instant) -> Result<(), Trouble>;
}

/// Handles the messages of all `specs` until shutdown, then returns unfinished ones to the broker.
pub async fn run(
    host: Arc<Host>,
    specs: Vec<ConsumerSpec>,
    handler: Arc<dyn Handle>,
) -> Result<(), journal::Unavailable> {
    let mut consumers = JoinSet::new();
    for (purpose, deliveries) in consume_all(&host, specs).await? {
        let consumption = &host.metrics.consumption;
        let counted = consumption.consumer(purpose, deliveries.unanswered());
        let handler = Arc::clone(&handler);
        consumers.spawn(consume(Arc::clone(&host), deliveries, counted, handler));
    }
    while let Some(ended) = consumers.join_next().await {
        // A panic in one consumer stops the whole service so that it restarts in a clean state.
        match ended {
            Ok(result) => result?,
            Err(error) => return Err(journal::Unavailable::new("consume", error)),
        }
    }
    Ok(())
}

/// Creates all consumers before any message is handled, so that a process killed early does not leave an incomplete
/// set.
pub async fn consume_all(
    host: &Host,
    specs: impl IntoIterator<Item = ConsumerSpec>,
) -> Result<Vec<(Purpose, Box<dyn Deliveries>)>, journal::Unavailable> {
    let made = specs.into_iter().map(async |spec| {
        let purpose = spec.purpose;
        let deliveries = host.journal.consume(spec.ack_wait(host.ack_wait)).await?;
        Ok((purpose, deliveries))
    });
    try_join_all(made).await
}

async fn consume(
    host: Arc<Host>,
    mut deliveries: Box<dyn Deliveries>,
    counted: Consumer,
    handler: Arc<dyn Handle>,
) -> Result<(), journal::Unavailable> {
    let mut working: JoinSet<()> = JoinSet::new();
    loop {
        let full = working.len() >= CONCURRENT_MAX;
        // `biased` polls the branches in a fixed order, which keeps simulations deterministic.
        let delivery = tokio::select! {
            biased;
            () = host.shutdown.cancelled() => break,
            Some(ended) = working.join_next() => match ended {
                Ok(()) => continue,
                // A panic stops the whole service so that it restarts in a clean state.
                Err(error) => return Err(journal::Unavailable::new("continue", error)),
            },
            delivery = deliveries.next(), if !full => delivery,
        };
        counted.delivered(&delivery);
        let span = logging::woken(&delivery.message);
        let work = work(Arc::clone(&host), delivery, Arc::clone(&handler));
        working.spawn(work.instrument(span));
    }
    working.shutdown().await;
    deliveries.stop().await
}

async fn work(host: Arc<Host>, delivery: Delivery, handler: Arc<dyn Handle>) {
    let received = Instant::now();
    tracing::debug!(
        wake = ?delivery.message.id(),
        delivered = delivery.delivered,
        "woken"
    );
    let outcome = {
        let handling = handle(&host, &delivery, handler.as_ref(), received);
        tokio::pin!(handling);
        let mut progress =
            tokio::time::interval_at(received + host.ack_wait / 4, host.ack_wait / 4);
        loop {
            tokio::select! {
                biased;
                outcome = &mut handling => break outcome,
                _ = progress.tick() => drop(delivery.handle.in_progress().await),
            }
        }
    };
    settle_delivery(&host, &delivery, outcome).await;
}

async fn handle(
    host: &Host,
    delivery: &Delivery,
    handler: &dyn Handle,
    received: Instant,
) -> Result<(), Trouble> {
    match Wake::of(&delivery.message, delivery.epoch) {
        // A resolved incident that does not concern an execution triggers nothing.
        Some(wake) if wake.aggregate.kind() == AggregateKind::Incident => Ok(()),
        Some(wake) => handler.handle(host, wake, received).await,
        None => Err(unreadable(&delivery.message)),
    }
}

/// A decider that must read additional data beyond the aggregate, the catalog and the time.
#[async_trait]
pub trait Decide<A>: Send + Sync {
    async fn decide(
        &self,
        host: &Host,
        state: &A,
        catalogue: &Catalogue,
        now: Timestamp,
    ) -> Result<Vec<Event>, Trouble>;
}

/// A decider that performs no reads.
struct Pure<D>(D);

#[async_trait]
impl<A, D> Decide<A> for Pure<D>
where
    A: Sync,
    D: Fn(&A, &Catalogue, Timestamp) -> Vec<Event> + Send + Sync,
{
    async fn decide(
        &self,
        _: &Host,
        state: &A,
        catalogue: &Catalogue,
        now: Timestamp,
    ) -> Result<Vec<Event>, Trouble> {
        Ok((self.0)(state, catalogue, now))
    }
}

/// Decides and appends for one aggregate until its decider returns no events, then schedules the timers that it is
/// waiting for.
pub async fn settle<A, D, W>(
    host: &Host,
    wake: &Wake,
    received: Instant,
    decide: D,
    waits: W,
) -> Result<(), Trouble>
where
    A: Aggregate + Sync,
    D: Fn(&A, &Catalogue, Timestamp) -> Vec<Event> + Send + Sync,
    W: Fn(&A) -> Vec<Timer> + Send + Sync,
{
    let tracked = &mut Tracked::unread(host);
    settle_by(host, wake, received, tracked, &Pure(decide), waits).await
}

/// Like [`settle`], but for a decider that performs reads. `tracked` may be reused from an earlier message.
pub async fn settle_by<A, W>(
    host: &Host,
    wake: &Wake,
    received: Instant,
    tracked: &mut Tracked<A>,
    decider: &dyn Decide<A>,
    waits: W,
) -> Result<(), Trouble>
where
    A: Aggregate + Sync,
    W: Fn(&A) -> Vec<Timer> + Send + Sync,
{
    let aggregate = &wake.aggregate;
    if let Some(event) = &wake.event {
        tracked.take(host, event, wake.epoch, received);
    }
    // Load the fold and confirm the catalog concurrently. The loop below requests the catalog again and gets the
    // cached confirmation.
    let catalogue = host.catalogue.confirm_since(received, 0);
    let (read, _) = join(tracked.refresh(host, aggregate, wake.version), catalogue).await;
    read?;
    if wake.event.is_none() {
        logging::belongs_to(tracked.state.traceparent());
    }
    let mut since = facts_since(&tracked.state, wake, received);
    let mut appended = false;
    let mut asking = Asking::new(host, aggregate);
    'decide: loop {
        let state = &tracked.state;
        if let Some(cause) = state.corruption() {
            return Err(Trouble::Poison {
                code: "AGGREGATE_CORRUPT",
                cause,
            });
        }
        let followed = host.catalogue.confirm_since(since, state.catalogue());
        let catalogue = followed.await?.catalogue;
        let now = tracked.instant(host.now(), wake.due());
        let events = decider.decide(host, state, &catalogue, now).await?;
        if events.is_empty() {
            break;
        }
        let writer = Writer {
            host,
            aggregate,
            cause: &write::cause(state, Some(wake.id), trace(wake)),
            parent: wake.parent(),
            now,
        };
        for event in events {
            match tracked.append(&writer, event).await {
                Ok(_) => {
                    failpoint::reach("appended");
                    appended = true;
                }
                Err(WriteError::Conflict { .. }) => {
                    asking.ask().await;
                    tracked.refresh(host, aggregate, wake.version).await?;
                    since = facts_since(&tracked.state, wake, received);
                    continue 'decide;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
    asking.over().await;
    let outcome = if appended {
        Outcome::Appended
    } else {
        Outcome::Nothing
    };
    host.metrics.decisions.made(wake.input(), outcome);
    let now = tracked.instant(host.now(), wake.due());
    for timer in waits(&tracked.state) {
        host.journal.arm(&timer.set_at(now)).await?;
    }
    failpoint::reach("before-acknowledge");
    Ok(())
}

/// Returns the time after which the catalog must have been confirmed for a decision.
///
/// This is usually when the message was received. If the fold contains newer events, it is the current time,
/// because one of them may be what requires the decision, and the catalog must be confirmed after that event was
/// stored.
fn facts_since<A: Aggregate>(state: &A, wake: &Wake, received: Instant) -> Instant {
    if state.version() > wake.version {
        Instant::now()
    } else {
        received
    }
}

/// Returns the trace context of the request that triggered the aggregate.
fn trace(wake: &Wake) -> (Option<&str>, Option<&str>) {
    let asked = wake.event.as_ref().map(|event| &event.attributes);
    (
        asked.and_then(|asked| asked.traceparent.as_deref()),
        asked.and_then(|asked| asked.tracestate.as_deref()),
    )
}
