//! Runs one driver per active execution. Each `Wake` (an event or a fired timer) is routed to its execution's
//! driver, which is started if necessary.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::{
    ids::WorkspaceId,
    subject::{AggregateId, AggregateKind},
};
use host::{
    engine, invariant, observe,
    process::Host,
    processing_error::{self, ProcessingError, poison_on_panic},
    wake::Wake,
};
use journal::{
    Unavailable,
    delivery::{ConsumerSpec, Delivery, Message, Purpose},
    turn::Turns,
};
use telemetry::{logging, metrics::consumption::Consumer};
use tokio::{
    sync::{Notify, mpsc},
    task::JoinSet,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use crate::{
    connections,
    driver::{self, ExitReason, effect_grace_period},
    held::{Deliveries, WakeDelivery, is_stale},
    lifting,
    slots::{self, SlotStore},
    turns::WriterTurns,
    voters,
};

/// The number of executions that one process drives concurrently. Each keeps its folded state and step inputs in
/// memory, so this also bounds memory use.
pub const DRIVERS_MAX: usize = 2048;

/// The hard limit, which includes executions woken by votes, cancellations and timers. These are exempt from
/// `DRIVERS_MAX`.
const DRIVERS_HARD_MAX: usize = 2 * DRIVERS_MAX;

/// The number of deliveries that can be queued for one driver. Additional ones are redelivered later.
const WAKES_MAX: usize = 64;

/// The redelivery delay for a message that exceeded a capacity limit.
const AT_CAPACITY_RETRY_AFTER: Duration = Duration::from_millis(250);

/// A running driver.
struct DriverHandle {
    wakes: mpsc::Sender<WakeDelivery>,
    held: Deliveries,
    turns: WriterTurns,
}

/// The running drivers, keyed by execution.
struct Fleet {
    host: Arc<Host>,
    slots: SlotStore,
    servers: Arc<driver::ServerUsage>,
    drivers: Mutex<BTreeMap<AggregateId, DriverHandle>>,
    /// Notified when a driver exits.
    driver_exited: Notify,
    /// Cancelled once shutdown has been requested and all drivers have finished.
    stopped: CancellationToken,
}

pub async fn run(host: Arc<Host>, specs: [ConsumerSpec; 5]) -> Result<(), Unavailable> {
    let fleet = Arc::new(Fleet {
        host: Arc::clone(&host),
        slots: SlotStore::new(),
        servers: Arc::default(),
        drivers: Mutex::new(BTreeMap::new()),
        driver_exited: Notify::new(),
        stopped: CancellationToken::new(),
    });
    let mut tasks = JoinSet::new();
    for (purpose, deliveries) in engine::consume_all(&host, specs).await? {
        let consumption = &host.metrics.consumption;
        let consumer_metrics =
            consumption.consumer(purpose.as_str(), deliveries.outstanding_counter());
        let fleet = Arc::clone(&fleet);
        tasks.spawn(consume(fleet, deliveries, consumer_metrics, purpose));
    }
    let turns = host.journal.turns().await?;
    tasks.spawn(forward_turn_requests(Arc::clone(&fleet), turns));
    tasks.spawn(stop(Arc::clone(&fleet)));
    tasks.spawn(keep_alive(fleet));
    while let Some(ended) = tasks.join_next().await {
        match ended {
            Ok(result) => result?,
            Err(error) => return Err(Unavailable::new("consume", error)),
        }
    }
    Ok(())
}

/// Reports the held deliveries to the broker as in progress, every quarter of `ack_wait`, even
/// while their drivers are busy.
async fn keep_alive(fleet: Arc<Fleet>) -> Result<(), Unavailable> {
    let interval = fleet.host.ack_wait / 4;
    let mut tick = tokio::time::interval_at(Instant::now() + interval, interval);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            () = fleet.stopped.cancelled() => return Ok(()),
            _ = tick.tick() => {}
        }
        let all: Vec<Deliveries> = {
            let drivers = fleet.drivers();
            drivers.values().map(|driver| driver.held.clone()).collect()
        };
        for held in all {
            held.keep_alive(fleet.host.ack_wait).await;
        }
    }
}

/// Waits for all drivers to stop before the remaining deliveries are returned to the broker.
async fn stop(fleet: Arc<Fleet>) -> Result<(), Unavailable> {
    /// The time allowed for returning the held deliveries after the effects have finished.
    const GRACE: Duration = Duration::from_secs(1);
    fleet.host.shutdown.cancelled().await;
    let _ = timeout(
        effect_grace_period(&fleet.host) + GRACE,
        fleet.wait_until_empty(),
    )
    .await;
    fleet.stopped.cancel();
    Ok(())
}

/// Forwards other writers' requests for write priority (`Turns`) to the drivers of the affected executions.
async fn forward_turn_requests(
    fleet: Arc<Fleet>,
    mut turns: Box<dyn Turns>,
) -> Result<(), Unavailable> {
    loop {
        let turn = tokio::select! {
            biased;
            () = fleet.host.shutdown.cancelled() => return Ok(()),
            turn = turns.next() => turn,
        };
        if let Some(driver) = fleet.drivers().get(&turn.aggregate) {
            driver.turns.update(turn.writer, turn.state);
        }
    }
}

async fn consume(
    fleet: Arc<Fleet>,
    mut deliveries: Box<dyn journal::delivery::Deliveries>,
    consumer_metrics: Consumer,
    purpose: Purpose,
) -> Result<(), Unavailable> {
    let shutdown = fleet.host.shutdown.clone();
    loop {
        // Only new work waits for capacity. All other messages are for executions that are already running.
        let next = async {
            if matches!(purpose, Purpose::Drive | Purpose::OnDemand) {
                fleet.wait_for_capacity().await;
            }
            deliveries.next().await
        };
        let delivery = tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            delivery = next => delivery,
        };
        observe::record_delivery(&consumer_metrics, &delivery);
        fleet.receive(delivery, purpose);
    }
    // The drivers stop on the same signal, but some must finish an effect first. The remaining deliveries are
    // returned afterwards.
    fleet.stopped.cancelled().await;
    deliveries.stop().await
}

impl Fleet {
    async fn wait_for_capacity(&self) {
        loop {
            let ended = self.driver_exited.notified();
            if self.drivers().len() < DRIVERS_MAX {
                return;
            }
            ended.await;
        }
    }

    fn receive(self: &Arc<Self>, delivery: Delivery, purpose: Purpose) {
        if is_stale(delivery.received, self.host.ack_wait) {
            // The delivery was buffered for so long that it may have been redelivered to another process.
            delivery.handle.release();
            return;
        }
        let Some(wake) = Wake::of(&delivery.message, delivery.epoch) else {
            let error = processing_error::classify_unreadable(&delivery.message);
            self.settle(delivery, Err(error));
            return;
        };
        if wake.aggregate.kind() != AggregateKind::Execution {
            self.wake_affected(delivery, wake);
            return;
        }
        let may_wait = match purpose {
            Purpose::Drive | Purpose::OnDemand => true,
            Purpose::Steps | Purpose::Control | Purpose::Inbox => false,
            // A timer that the execution set is never postponed, like a vote. A timer that replaces a
            // postponed delivery can be postponed again.
            Purpose::Timers => is_postponed(&delivery),
        };
        if may_wait && self.is_over_share(&wake) {
            let host = Arc::clone(&self.host);
            tokio::spawn(async move { processing_error::postpone(&host, &delivery).await });
            return;
        }
        let wake_delivery = WakeDelivery {
            wake,
            delivered: delivery.delivery_count,
            received: delivery.received,
            handle: Arc::clone(&delivery.handle),
        };
        if self.route_to_driver(wake_delivery).is_err() {
            tokio::spawn(async move { delivery.handle.retry_later(AT_CAPACITY_RETRY_AFTER).await });
        }
    }

    /// Wakes the executions that a lifted hold, a changed principal or policy, or a concurrency limit's timer may affect.
    fn wake_affected(self: &Arc<Self>, delivery: Delivery, wake: Wake) {
        let fleet = Arc::clone(self);
        let host = Arc::clone(&self.host);
        let span = observe::message_span(&delivery.message);
        let waking = async move {
            let workspace = wake.aggregate.workspace();
            let outcome = poison_on_panic(async {
                if let Some(limit) = wake.timer.as_deref().and_then(slots::limit_of_timer) {
                    fleet.slots.inspect(&host, workspace, limit).await
                } else if wake.aggregate.kind() == AggregateKind::Principal {
                    if !connections::is_retry(&wake) {
                        voters::wake_all(&host, &delivery, workspace).await?;
                        connections::wake_all(&host, &delivery, &wake).await?;
                    }
                    connections::delete_ended(&host, &wake).await
                } else if wake.aggregate.kind() == AggregateKind::Policy {
                    voters::wake_all(&host, &delivery, workspace).await
                } else {
                    lifting::wake_all(&host, &delivery).await
                }
            })
            .await;
            processing_error::settle_delivery(&host, &delivery, outcome).await;
        };
        tokio::spawn(waking.instrument(span));
    }

    /// Acknowledges, retries or postpones a delivery according to `outcome`. Runs in a separate task, so that the
    /// consumer is not blocked.
    fn settle(&self, delivery: Delivery, outcome: Result<(), ProcessingError>) {
        let host = Arc::clone(&self.host);
        let span = observe::message_span(&delivery.message);
        let settled =
            async move { processing_error::settle_delivery(&host, &delivery, outcome).await };
        tokio::spawn(settled.instrument(span));
    }

    /// Passes a delivery to its execution's driver, starting the driver if necessary.
    fn route_to_driver(self: &Arc<Self>, wake_delivery: WakeDelivery) -> Result<(), AtCapacity> {
        let mut drivers = self.drivers();
        let aggregate = wake_delivery.wake.aggregate.clone();
        if let Some(driver) = drivers.get(&aggregate) {
            return driver.wakes.try_send(wake_delivery).map_err(|_| AtCapacity);
        }
        if drivers.len() >= DRIVERS_HARD_MAX {
            return Err(AtCapacity);
        }
        let (wakes, receiver) = mpsc::channel(WAKES_MAX);
        let sent = wakes.try_send(wake_delivery);
        assert!(sent.is_ok(), "a new channel has room for a delivery");
        let held = Deliveries::default();
        let turns = WriterTurns::default();
        let handle = DriverHandle {
            wakes,
            held: held.clone(),
            turns: turns.clone(),
        };
        drivers.insert(aggregate.clone(), handle);
        let fleet = Arc::clone(self);
        let span = logging::aggregate_span(&aggregate, None);
        let driven = async move {
            let retire =
                |wakes: &mpsc::Receiver<WakeDelivery>| fleet.remove_if_idle(&aggregate, wakes);
            let driving = driver::run(
                &fleet.host,
                (&fleet.slots, &fleet.servers),
                &aggregate,
                receiver,
                held,
                turns,
                retire,
            );
            match invariant::contain_async(driving).await {
                Ok(ExitReason::Idle) => {}
                Ok(ExitReason::ShuttingDown) => fleet.remove_driver(&aggregate),
                // The driver contains the panics of its execution, so this one occurred while it handled a failure.
                Err(violation) => fleet.host.fail(format!("a driver panicked: {violation}")),
            }
        };
        tokio::spawn(driven.instrument(span));
        Ok(())
    }

    /// Removes a driver unless a delivery has been queued for it in the meantime. The check holds the same lock as
    /// `route_to_driver`, so no delivery is lost.
    fn remove_if_idle(
        &self,
        aggregate: &AggregateId,
        wakes: &mpsc::Receiver<WakeDelivery>,
    ) -> bool {
        let mut drivers = self.drivers();
        if !wakes.is_empty() {
            return false;
        }
        drivers.remove(aggregate);
        drop(drivers);
        self.driver_exited.notify_waiters();
        true
    }

    /// Removes a stopped driver, even if deliveries are still queued for it.
    fn remove_driver(&self, aggregate: &AggregateId) {
        self.drivers().remove(aggregate);
        self.driver_exited.notify_waiters();
    }

    /// Waits until there are no drivers left.
    async fn wait_until_empty(&self) {
        loop {
            // Created before the check, so that no driver exit is missed.
            let ended = self.driver_exited.notified();
            if self.drivers().is_empty() {
                return;
            }
            ended.await;
        }
    }

    fn drivers(&self) -> MutexGuard<'_, BTreeMap<AggregateId, DriverHandle>> {
        self.drivers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `true` if the workspace of `wake` has used its fair share: half of the executions that one process
    /// can drive.
    fn is_over_share(&self, wake: &Wake) -> bool {
        let drivers = self.drivers();
        if drivers.len() < DRIVERS_MAX / 2 || drivers.contains_key(&wake.aggregate) {
            return false;
        }
        let workspace: &WorkspaceId = wake.aggregate.workspace();
        let held = drivers
            .keys()
            .filter(|id| id.workspace() == workspace)
            .count();
        // If no other workspace is active, this one waits for capacity as usual.
        held >= DRIVERS_MAX / 2 && held < drivers.len()
    }
}

fn is_postponed(delivery: &Delivery) -> bool {
    matches!(&*delivery.message, Message::Timer(timer) if timer.wake.is_some())
}

/// The driver's queue is full, or there are too many drivers. The message is redelivered later.
struct AtCapacity;
