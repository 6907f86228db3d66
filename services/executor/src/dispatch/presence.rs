//! Notices that the worker of a long call has exited or frozen. The call would otherwise seem to run until its timeout.

use std::{future::pending, time::Duration};

use contracts::{presence::SUBJECT_TOKEN, step_error::StepError};
use domain::execution::attempt_outcome::Failure;
use journal::request::{Request, RequestError, skill_subject};
use tokio::time::{Instant, sleep_until};

use super::Call;

/// Most calls end before their first probe.
const FIRST_PROBE_AFTER: Duration = Duration::from_millis(500);
const PROBE_INTERVAL: Duration = Duration::from_secs(3);

/// The number of consecutive probes without a reply after which the call is lost.
const MISSES_MAX: u32 = 5;

/// A call with a shorter timeout is not probed, because that ends it soon enough.
const TIMEOUT_MS_MIN: u64 = 60_000;

impl Call {
    /// Returns once the worker no longer confirms the call. Workers need not support probes, so silence from the start counts
    /// only for a bridge that has subscribed to them.
    pub(super) async fn wait_for_lost_worker(&self, name: &str) -> Failure {
        if self.step.timeout_ms < TIMEOUT_MS_MIN {
            return pending().await;
        }
        let mut next = Instant::now() + FIRST_PROBE_AFTER;
        let mut misses = None;
        let action = self
            .catalogue
            .action(&self.workspace, &self.step.uses, &self.step.action);
        let is_bridge = action.is_some_and(|it| it.1.mcp.is_some());
        while misses < Some(MISSES_MAX) {
            sleep_until(next).await;
            next = Instant::now() + PROBE_INTERVAL;
            match self.probe(name).await {
                Ok(()) => misses = Some(0),
                Err(RequestError::NoResponders { .. }) if misses.is_none() && !is_bridge => {
                    return pending().await;
                }
                Err(RequestError::Timeout { .. }) if misses.is_none() && is_bridge => {
                    misses = Some(1);
                }
                Err(RequestError::NoResponders { .. } | RequestError::Timeout { .. }) => {
                    misses = misses.map(|it| it + 1);
                }
                // This process's own connection has failed.
                Err(
                    RequestError::NotConnected { .. }
                    | RequestError::ConnectionClosed { .. }
                    | RequestError::Unavailable(_),
                ) => {}
            }
        }
        Failure::of(
            StepError::CallLost,
            "the worker or runner stopped responding during the call",
        )
    }

    async fn probe(&self, name: &str) -> Result<(), RequestError> {
        let request = Request {
            subject: format!("{}.{SUBJECT_TOKEN}", skill_subject(&self.workspace, name)),
            headers: Vec::new(),
            payload: self.started.idempotency_key.to_string().into(),
            timeout: PROBE_INTERVAL,
            dedicated_connection: false,
        };
        self.host.journal.request(request).await.map(drop)
    }
}
