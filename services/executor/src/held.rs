//! The broker deliveries that a driver has received but not yet acknowledged. They are reported as in progress
//! while the driver works, acknowledged when the execution is idle, and released when another process takes over
//! the execution.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::ids::EventId;
use host::wake::Wake;
use journal::{Unavailable, delivery::Handle, format_error_chain};
use telemetry::trace::event_span::Parent;
use tokio::time::Instant;

/// A `Wake` and its delivery metadata.
pub struct WakeDelivery {
    pub wake: Wake,
    /// The number of deliveries so far, including this one.
    pub delivered: u64,
    pub received: Instant,
    pub handle: Handle,
}

/// The `Wake` (a delivered event or timer) that new events record as their cause.
#[derive(Debug, Clone, Copy)]
pub struct CausingWake {
    pub wake: EventId,
    pub parent: Parent,
}

struct HeldDelivery {
    wake: EventId,
    /// The parent span for the events that this delivery causes.
    parent: Parent,
    /// The version that the folded state must reach before the delivery may be acknowledged.
    version: u64,
    handle: Handle,
    /// When the delivery was last reported to the broker as in progress.
    touched: Instant,
    /// True if no decision has been made since the delivery arrived. A fresh delivery lets this process take over
    /// the attempts that another process started for the same `Wake`.
    fresh: bool,
}

/// The deliveries of one driver. They are shared with the fleet, which keeps them alive while the
/// driver waits for the broker.
#[derive(Clone, Default)]
pub struct Deliveries(Arc<Mutex<Vec<HeldDelivery>>>);

/// Returns `true` if the broker may have redelivered a message to another process because progress was not reported
/// in time. This process may have been paused, disconnected or busy.
pub fn is_lost(touched: Instant, ack_wait: Duration) -> bool {
    touched.elapsed() >= ack_wait * 3 / 4
}

/// Returns `true` if a delivery was buffered for so long that it may be lost before the next progress report, a
/// quarter of `ack_wait` from now. Such a delivery is skipped and redelivered later.
pub fn is_stale(received: Instant, ack_wait: Duration) -> bool {
    received.elapsed() >= ack_wait / 2
}

impl Deliveries {
    fn lock(&self) -> MutexGuard<'_, Vec<HeldDelivery>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a delivery. If it is a redelivery of a `Wake` that is already held, replaces that entry's handle
    /// instead.
    pub fn add(&self, wake: &Wake, handle: Handle, received: Instant) {
        let mut all = self.lock();
        if let Some(held) = all.iter_mut().find(|held| held.wake == wake.id) {
            held.handle.release();
            held.handle = handle;
            held.touched = received;
        } else {
            all.push(HeldDelivery {
                wake: wake.id,
                parent: wake.parent(),
                version: wake.version,
                handle,
                touched: received,
                fresh: true,
            });
        }
    }

    pub fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }

    /// Returns `true` if this process holds the delivery of `wake` and the broker cannot have redelivered it yet.
    pub fn holds(&self, wake: EventId, ack_wait: Duration) -> bool {
        let all = self.lock();
        all.iter()
            .any(|held| held.wake == wake && !is_lost(held.touched, ack_wait))
    }

    /// Returns the highest aggregate version among the held deliveries.
    pub fn version(&self) -> u64 {
        self.lock()
            .iter()
            .map(|held| held.version)
            .max()
            .unwrap_or(0)
    }

    /// Returns the held `Wake` that new events record as their cause.
    ///
    /// Any `Wake` that stays unacknowledged until the execution is idle would work. However, another process that
    /// also received an older one may already have acknowledged it. This function therefore picks the newest,
    /// breaking ties by the most recent progress report.
    pub fn cause(&self) -> Option<CausingWake> {
        let all = self.lock();
        all.iter()
            .max_by_key(|held| (held.version, held.touched))
            .map(|held| CausingWake {
                wake: held.wake,
                parent: held.parent,
            })
    }

    /// Returns the `Wake` ID and aggregate version of each held delivery.
    pub fn wakes(&self) -> Vec<(EventId, u64)> {
        self.lock()
            .iter()
            .map(|held| (held.wake, held.version))
            .collect()
    }

    /// Returns the `Wake` IDs of the deliveries that arrived since the last decision.
    pub fn fresh(&self) -> BTreeSet<EventId> {
        let all = self.lock();
        all.iter()
            .filter(|held| held.fresh)
            .map(|held| held.wake)
            .collect()
    }

    /// Clears `fresh` on all deliveries after a decision.
    pub fn mark_considered(&self) {
        for held in self.lock().iter_mut() {
            held.fresh = false;
        }
    }

    /// Releases the deliveries of `wakes` without acknowledging them. The process that has taken over the execution
    /// acknowledges them.
    pub fn release(&self, wakes: &BTreeSet<EventId>) {
        self.release_where(|held| wakes.contains(&held.wake));
    }

    /// Releases deliveries that the broker may have redelivered to another process. Acknowledging them would take
    /// them away from that process.
    pub fn expire(&self, ack_wait: Duration) {
        self.release_where(|held| is_lost(held.touched, ack_wait));
    }

    fn release_where(&self, predicate: impl Fn(&HeldDelivery) -> bool) {
        self.lock().retain(|held| {
            let should_release = predicate(held);
            if should_release {
                held.handle.release();
            }
            !should_release
        });
    }

    /// Reports all deliveries to the broker as in progress.
    pub async fn keep_alive(&self, ack_wait: Duration) {
        // The process may have been paused. Deliveries lost during the pause must not be reclaimed.
        self.expire(ack_wait);
        let handles: Vec<(EventId, Handle)> = {
            let all = self.lock();
            all.iter()
                .map(|held| (held.wake, Arc::clone(&held.handle)))
                .collect()
        };
        for (wake, handle) in handles {
            let now = Instant::now();
            match handle.in_progress().await {
                Ok(()) => {
                    let mut all = self.lock();
                    let held = all.iter_mut().find(|held| held.wake == wake);
                    // If the process was paused, the progress report may have arrived after a redelivery, so it
                    // does not renew a lost delivery.
                    if let Some(held) = held.filter(|held| !is_lost(held.touched, ack_wait)) {
                        held.touched = now;
                    }
                }
                error @ Err(_) => log_ack_failure(error),
            }
        }
    }

    pub async fn acknowledge(&self) {
        self.acknowledge_except(&BTreeSet::new()).await;
    }

    pub async fn acknowledge_except(&self, kept: &BTreeSet<EventId>) {
        let all: Vec<HeldDelivery> = self
            .lock()
            .extract_if(.., |it| !kept.contains(&it.wake))
            .collect();
        for held in all {
            log_ack_failure(held.handle.ack().await);
        }
    }

    pub async fn return_to_broker(&self, after: Duration, ack_wait: Duration) {
        self.expire(ack_wait);
        let all: Vec<HeldDelivery> = self.lock().drain(..).collect();
        for held in all {
            log_ack_failure(held.handle.retry_later(after).await);
        }
    }
}

fn log_ack_failure(result: Result<(), Unavailable>) {
    if let Err(error) = result {
        // The broker redelivers the message, which is harmless.
        tracing::debug!(
            reason = format_error_chain(&error),
            "failed to send an acknowledgment"
        );
    }
}
