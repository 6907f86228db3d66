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
    failpoint, observe,
    process::Host,
    processing_error::{ProcessingError, classify_unreadable, poison_on_panic, settle_delivery},
    tracked::Tracked,
    turn::TurnRequest,
    wake::Wake,
    write::{self, WriteError, Writer},
};

/// The number of messages per consumer that are handled concurrently. Each spends most of its time waiting for the
/// broker.
const CONCURRENT_MAX: usize = 64;

/// A service's message handler.
#[async_trait]
pub trait MessageHandler: Send + Sync + 'static {
    async fn handle(
        &self,
        host: &Host,
        wake: Wake,
        received: Instant,
    ) -> Result<(), ProcessingError>;

    /// Returns whether the handler receives the events and timers of incidents. Other handlers only see a resolved
    /// incident as a message for the affected execution.
    fn handles_incidents(&self) -> bool {
        false
    }
}

/// Handles the messages of all `specs` until shutdown, then returns unfinished ones to the broker.
pub async fn run(
    host: Arc<Host>,
    specs: Vec<ConsumerSpec>,
    handler: Arc<dyn MessageHandler>,
) -> Result<(), journal::Unavailable> {
    let mut consumers = JoinSet::new();
    for (purpose, deliveries) in consume_all(&host, specs).await? {
        let consumption = &host.metrics.consumption;
        let metrics = consumption.consumer(purpose.as_str(), deliveries.outstanding_counter());
        let handler = Arc::clone(&handler);
        consumers.spawn(consume(Arc::clone(&host), deliveries, metrics, handler));
    }
    while let Some(joined) = consumers.join_next().await {
        // A consumer panics only outside the work on an aggregate, so a restart does not repeat the panic.
        match joined {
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
    let consumers = specs.into_iter().map(async |spec| {
        let purpose = spec.purpose;
        let deliveries = host.journal.consume(spec.ack_wait(host.ack_wait)).await?;
        Ok((purpose, deliveries))
    });
    try_join_all(consumers).await
}

async fn consume(
    host: Arc<Host>,
    mut deliveries: Box<dyn Deliveries>,
    metrics: Consumer,
    handler: Arc<dyn MessageHandler>,
) -> Result<(), journal::Unavailable> {
    let mut tasks: JoinSet<()> = JoinSet::new();
    loop {
        let full = tasks.len() >= CONCURRENT_MAX;
        // `biased` polls the branches in a fixed order, which keeps simulations deterministic.
        let delivery = tokio::select! {
            biased;
            () = host.shutdown.cancelled() => break,
            Some(joined) = tasks.join_next() => match joined {
                Ok(()) => continue,
                // The handler's panics are contained. Any other stops the service, which restarts in a clean state.
                Err(error) => return Err(journal::Unavailable::new("continue", error)),
            },
            delivery = deliveries.next(), if !full => delivery,
        };
        observe::record_delivery(&metrics, &delivery);
        let span = observe::message_span(&delivery.message);
        let work = process_delivery(Arc::clone(&host), delivery, Arc::clone(&handler));
        tasks.spawn(work.instrument(span));
    }
    tasks.shutdown().await;
    deliveries.stop().await
}

async fn process_delivery(host: Arc<Host>, delivery: Delivery, handler: Arc<dyn MessageHandler>) {
    let received = Instant::now();
    tracing::debug!(
        wake = ?delivery.message.id(),
        delivered = delivery.delivery_count,
        "woken"
    );
    let outcome = {
        let handling = poison_on_panic(handle(&host, &delivery, handler.as_ref(), received));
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
    handler: &dyn MessageHandler,
    received: Instant,
) -> Result<(), ProcessingError> {
    match Wake::of(&delivery.message, delivery.epoch) {
        Some(wake)
            if wake.aggregate.kind() == AggregateKind::Incident && !handler.handles_incidents() =>
        {
            Ok(())
        }
        Some(wake) => handler.handle(host, wake, received).await,
        None => Err(classify_unreadable(&delivery.message)),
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
    ) -> Result<Vec<Event>, ProcessingError>;
}

/// A decider that performs no reads.
pub struct PureDecider<D>(pub D);

#[async_trait]
impl<A, D> Decide<A> for PureDecider<D>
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
    ) -> Result<Vec<Event>, ProcessingError> {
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
) -> Result<(), ProcessingError>
where
    A: Aggregate + Sync,
    D: Fn(&A, &Catalogue, Timestamp) -> Vec<Event> + Send + Sync,
    W: Fn(&A) -> Vec<Timer> + Send + Sync,
{
    let tracked = &mut Tracked::unloaded(host);
    settle_with(host, wake, received, tracked, &PureDecider(decide), waits).await
}

/// Like [`settle`], but for a decider that performs reads. `tracked` may be reused from an earlier message.
pub async fn settle_with<A, W>(
    host: &Host,
    wake: &Wake,
    received: Instant,
    tracked: &mut Tracked<A>,
    decider: &dyn Decide<A>,
    waits: W,
) -> Result<(), ProcessingError>
where
    A: Aggregate + Sync,
    W: Fn(&A) -> Vec<Timer> + Send + Sync,
{
    let aggregate = &wake.aggregate;
    if let Some(event) = &wake.event {
        tracked.accept_delivered(host, event, wake.epoch, received);
    }
    // Load the aggregate and confirm the catalog concurrently. The loop below requests the catalog again and gets
    // the cached confirmation.
    let catalogue = host.catalogue.confirm_since(received, 0);
    let (read, _) = join(tracked.refresh(host, aggregate, wake.version), catalogue).await;
    read?;
    if wake.event.is_none() {
        logging::record_trace(tracked.state.traceparent());
    }
    let mut since = earliest_confirmation(&tracked.state, wake, received);
    let mut appended = false;
    let mut turn_request = TurnRequest::new(host, aggregate);
    'decide: loop {
        let state = &tracked.state;
        if let Some(cause) = state.corruption() {
            return Err(ProcessingError::Poison {
                code: "AGGREGATE_CORRUPT",
                cause,
            });
        }
        let followed = host.catalogue.confirm_since(since, state.catalogue());
        let catalogue = followed.await?.catalogue;
        let now = tracked.decision_timestamp(host.now(), wake.due());
        failpoint::violate(host.service, aggregate);
        let events = decider.decide(host, state, &catalogue, now).await?;
        if events.is_empty() {
            break;
        }
        let writer = Writer {
            host,
            aggregate,
            cause: &write::cause(state, Some(wake.id), trace_context(wake)),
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
                    turn_request.request().await;
                    tracked.refresh(host, aggregate, wake.version).await?;
                    since = earliest_confirmation(&tracked.state, wake, received);
                    continue 'decide;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
    turn_request.finish().await;
    let outcome = if appended {
        Outcome::Appended
    } else {
        Outcome::Nothing
    };
    host.metrics.decisions.record(wake.input(), outcome);
    let now = tracked.decision_timestamp(host.now(), wake.due());
    for timer in waits(&tracked.state) {
        host.journal.arm(&timer.with_delay_since(now)).await?;
    }
    failpoint::reach("before-acknowledge");
    Ok(())
}

/// Returns how recent the catalog confirmation must be for a decision.
///
/// Usually, any confirmation after `received` is sufficient. If `state` contains events newer than the message,
/// returns the current time instead: one of those events may require the decision, and the catalog must be
/// confirmed after that event was stored.
fn earliest_confirmation<A: Aggregate>(state: &A, wake: &Wake, received: Instant) -> Instant {
    if state.version() > wake.version {
        Instant::now()
    } else {
        received
    }
}

/// Returns the `traceparent` and `tracestate` of the event in `wake`, if there is one.
fn trace_context(wake: &Wake) -> (Option<&str>, Option<&str>) {
    let attributes = wake.event.as_ref().map(|event| &event.attributes);
    (
        attributes.and_then(|attributes| attributes.traceparent.as_deref()),
        attributes.and_then(|attributes| attributes.tracestate.as_deref()),
    )
}
