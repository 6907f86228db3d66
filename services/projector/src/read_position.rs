//! Tracks the position of the read model, for callers who wait for it to catch up.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    position::{Position, Positions, StreamId},
    problem::{Code, Problem},
};
use host::mutex::lock;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// How long a query waits for the read model to reach the caller's position. The projection normally lags by
/// milliseconds; a longer lag means that the read model is being rebuilt.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a query without a position waits for buffered events. It is still answered if the projection is stalled.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(250);

/// The positions of the read model, updated after each stored batch.
#[derive(Clone)]
pub struct ReadPosition {
    positions: watch::Receiver<Positions>,
    streams: Vec<StreamId>,
    waiters: Arc<Waiters>,
    /// The end of the log at startup, if the read model was empty then.
    rebuilt_at: Option<Positions>,
}

/// The callers waiting for a position. While there are any, the projection does not delay its writes.
#[derive(Debug, Default)]
pub struct Waiters {
    count: AtomicUsize,
    arrived: Notify,
    /// How far the projection has read the log, including the events that it has not stored yet.
    received: Mutex<Positions>,
}

/// Counts a caller as waiting until the guard is dropped.
struct WaiterGuard<'a>(&'a Waiters);

impl Waiters {
    pub fn has_waiters(&self) -> bool {
        self.count.load(Ordering::Relaxed) > 0
    }

    /// Completes when another caller starts waiting.
    pub async fn changed(&self) {
        self.arrived.notified().await;
    }

    pub fn note_received(&self, positions: impl Iterator<Item = Position>) {
        let mut received = lock(&self.received);
        positions.for_each(|it| received.advance(it));
    }

    fn register(&self) -> WaiterGuard<'_> {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.arrived.notify_one();
        WaiterGuard(self)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ReadPosition {
    pub fn new(
        positions: watch::Receiver<Positions>,
        streams: Vec<StreamId>,
        waiters: Arc<Waiters>,
        end: Positions,
    ) -> Self {
        let is_empty = Positions::start().covers(&positions.borrow());
        Self {
            rebuilt_at: is_empty.then_some(end),
            positions,
            streams,
            waiters,
        }
    }

    /// Has the projection store the events that it has received, so that readers do not notice that it delays them.
    pub async fn refresh(&self) {
        let received = lock(&self.waiters.received).clone();
        let _ = tokio::time::timeout(REFRESH_TIMEOUT, self.wait_for(Some(&received))).await;
    }

    /// Like [`Self::wait_for`], but also waits for a rebuild, during which a list would silently omit items.
    pub async fn wait_for_lists(&self, wanted: Option<&Positions>) -> Result<(), Problem> {
        let rebuilding = |problem| Problem {
            detail: "the read model is being rebuilt: try again later".to_owned(),
            ..problem
        };
        self.wait_for(self.rebuilt_at.as_ref())
            .await
            .map_err(rebuilding)?;
        self.wait_for(wanted).await
    }

    /// Waits until the read model has reached `wanted`.
    pub async fn wait_for(&self, wanted: Option<&Positions>) -> Result<(), Problem> {
        let Some(wanted) = wanted else {
            return Ok(());
        };
        self.check(wanted)?;
        if self.covers(wanted) {
            return Ok(());
        }
        let mut positions = self.positions.clone();
        let _wait = self.waiters.register();
        let covered = positions.wait_for(|reached| reached.covers(wanted));
        if let Ok(Ok(_)) = tokio::time::timeout(WAIT_TIMEOUT, covered).await {
            return Ok(());
        }
        // The read model is lagging too far behind, or the projection has stopped.
        let reached = self.positions.borrow().clone();
        let detail = format!(
            "the read model did not reach the position within the limit of {} s: {}",
            WAIT_TIMEOUT.as_secs(),
            Code::PositionNotReached.advice()
        );
        Err(Problem::new(Code::PositionNotReached, detail).with_position(reached))
    }

    /// Waits briefly for events after `reached`, and returns the position of the read model. The caller does not
    /// count as waiting, so the projection keeps batching its writes.
    pub async fn wait_past(&self, reached: &Positions, shutdown: &CancellationToken) -> Positions {
        let mut positions = self.positions.clone();
        let has_grown = async {
            let _ = positions.wait_for(|now| !reached.covers(now)).await;
        };
        let _ = tokio::time::timeout(WAIT_TIMEOUT, shutdown.run_until_cancelled(has_grown)).await;
        self.positions.borrow().clone()
    }

    /// Waits without a limit until the read model has reached `wanted`. The projection keeps batching its writes.
    pub async fn reached(&self, wanted: &Positions) {
        let mut positions = self.positions.clone();
        // It fails only once the projection has stopped.
        let _ = positions.wait_for(|now| now.covers(wanted)).await;
    }

    /// Returns the position of the read model.
    pub fn current(&self) -> Positions {
        self.positions.borrow().clone()
    }

    /// Waits without a limit until the read model is past `seen` in any stream. Cancel-safe.
    pub async fn past(&self, seen: &Positions) {
        let mut positions = self.positions.clone();
        if positions.wait_for(|now| !seen.covers(now)).await.is_err() {
            // The projection has stopped, so the process is exiting.
            std::future::pending::<()>().await;
        }
    }

    /// Waits without a limit until the read model has a catalog event after `sequence`. Cancel-safe.
    pub async fn past_catalogue(&self, sequence: u64) {
        let mut positions = self.positions.clone();
        let is_past = |now: &Positions| now.get(StreamId::Catalogue) > sequence;
        if positions.wait_for(is_past).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns true if the read model has already reached `wanted`.
    pub fn covers(&self, wanted: &Positions) -> bool {
        self.positions.borrow().covers(wanted)
    }

    /// Rejects a position in a stream that this log does not have, because it would never be reached.
    pub fn check(&self, wanted: &Positions) -> Result<(), Problem> {
        let known = wanted.iter().all(|it| self.streams.contains(&it.stream));
        if known {
            Ok(())
        } else {
            let message = "the position belongs to a different log: use a position returned by this deployment";
            Err(one_finding("/atLeast", INVALID_VALUE, message.to_owned()))
        }
    }
}
