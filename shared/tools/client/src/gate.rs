//! Delays requests while the services are paused, so that callers do not see a short pause as a failure.

use std::{sync::Arc, time::Duration};

use contracts::problem::{Code, Problem};
use tokio::{
    sync::{RwLock, RwLockReadGuard, watch},
    time::timeout,
};

/// Shorter than the request timeout of clients, so that they learn that nothing was processed.
const DELAY_MAX: Duration = Duration::from_secs(25);

/// A request that takes longer is waiting for an event, and its caller can repeat it.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(3);

/// Clones share one gate, which is initially open.
#[derive(Clone, Default)]
pub struct Gate {
    is_closed: watch::Sender<bool>,
    in_flight: Arc<RwLock<()>>,
}

impl Gate {
    /// Waits until the gate is open. The request is in flight until the guard is dropped.
    pub async fn enter(&self) -> Result<RwLockReadGuard<'_, ()>, Problem> {
        let mut is_closed = self.is_closed.subscribe();
        if timeout(DELAY_MAX, is_closed.wait_for(|it| !it))
            .await
            .is_err()
        {
            let detail = "the control plane is paused for an erasure run, and did not process this request: try again later";
            return Err(Problem::new(Code::ServiceUnavailable, detail));
        }
        Ok(self.in_flight.read().await)
    }

    /// Delays new requests, and waits for those in flight.
    pub async fn close(&self) {
        self.is_closed.send_replace(true);
        let _ = timeout(IN_FLIGHT_TIMEOUT, self.in_flight.write()).await;
    }

    pub fn open(&self) {
        self.is_closed.send_replace(false);
    }
}
