//! Stores the outcomes of the attempts that this process has started.

use std::time::Duration;

use contracts::time::Timestamp;
use domain::execution::attempt_outcome;
use host::{catalogue::ConfirmedCatalogue, failpoint, processing_error::ProcessingError};
use telemetry::trace::event_span::Parent;
use tokio::time::timeout;

use super::{Driver, is_fresh};
use crate::{calls::FinishedAttempt, held::CausingWake};

/// How long a step's outcome waits for the catalog, so that it can be stored in one batch with the next events.
const FACTS_TIMEOUT: Duration = Duration::from_millis(100);

/// The key of the timer that notifies the process now driving an execution that this process has stored an
/// attempt's outcome. The timer is set before the outcome is stored, and fires after `RESUME_WITHIN_MS` unless this
/// process triggers it earlier.
const RESUME_TIMER: &str = "go-on";
const RESUME_WITHIN_MS: u64 = 5_000;

impl Driver<'_> {
    /// Stores the outcome of one attempt. Returns `false` if there is none.
    pub(super) async fn store_outcome(&mut self) -> Result<bool, ProcessingError> {
        // Outcomes come before decisions: a failure must stop further starts, and a decision visits each running step.
        self.calls.collect_finished();
        let Some(finished) = self.calls.to_store().cloned() else {
            return Ok(false);
        };
        let FinishedAttempt {
            step,
            attempt,
            outcome,
            span,
        } = finished;
        let batch = self.prepare_batch().await;
        let now = self.decision_timestamp();
        match attempt_outcome::finish_attempt(&self.execution.state, &step, attempt, &outcome, now)
        {
            Ok(event) => {
                let cause = self.held.cause();
                if cause.is_none() {
                    // This process holds no unacknowledged delivery, so nothing would be redelivered if it crashed
                    // right after storing the outcome. The timer keeps the execution from stalling.
                    self.resume_later().await?;
                }
                failpoint::reach("before-end-stored");
                let parent = span.or(cause.map(|cause| cause.parent));
                let parent = parent.unwrap_or(Parent::Trace);
                if let Some((cause, facts)) = batch {
                    let stored = self
                        .store_batch((event, parent), cause, &facts, now)
                        .await?;
                    if !stored.is_empty() {
                        self.calls.mark_stored();
                        self.has_stored_outcome = true;
                        failpoint::reach("after-end-stored");
                    }
                    self.send_started(stored, cause, &facts).await?;
                    return Ok(true);
                }
                let wake = cause.map(|cause| cause.wake);
                let stored = self.append(event, wake, parent, now).await?;
                if stored.is_some() {
                    self.calls.mark_stored();
                    self.has_stored_outcome = true;
                    failpoint::reach("after-end-stored");
                }
            }
            Err(refused) => {
                // The rejection may be due to stale state. Reload, and discard the outcome only if the state has
                // not changed.
                let version = self.execution.state.version();
                self.reload().await?;
                if self.execution.state.version() == version {
                    tracing::info!(
                        %step, attempt, %refused,
                        "attempt result rejected"
                    );
                    self.calls.mark_stored();
                }
            }
        }
        Ok(true)
    }

    /// Has some process look at the execution again within [`RESUME_WITHIN_MS`].
    pub(super) async fn resume_later(&self) -> Result<(), ProcessingError> {
        let timer = self.timer(
            RESUME_TIMER.to_owned(),
            self.last_event_time(),
            RESUME_WITHIN_MS,
        );
        Ok(self.host.journal.arm(&timer).await?)
    }

    /// Wakes the execution's current driver after this process has stored an outcome. That driver may already be
    /// idle although further events are due.
    pub(super) async fn wake_current_driver(&mut self) -> Result<(), ProcessingError> {
        let timer = self.timer(RESUME_TIMER.to_owned(), self.last_event_time(), 0);
        self.host.journal.arm(&timer).await?;
        self.has_stored_outcome = false;
        Ok(())
    }

    /// Returns the time of the latest known event.
    pub(super) fn last_event_time(&self) -> Timestamp {
        let head = self.execution.state.head();
        head.map_or(Timestamp::from_millis(0), |head| head.time)
    }

    /// Returns the causing `Wake` and the catalog, which are needed to store the next events in one batch with an
    /// attempt's outcome.
    ///
    /// Batching is useful only if the journal combines several events into one commit. Returns `None` if another
    /// process is driving the execution, if more outcomes are waiting, or if the catalog is not available within
    /// [`FACTS_TIMEOUT`], because the outcome must not be delayed.
    async fn prepare_batch(&self) -> Option<(CausingWake, ConfirmedCatalogue)> {
        let is_stopping = self.host.shutdown.is_cancelled();
        if is_stopping || !self.host.journal.supports_batches() || self.calls.has_more_to_store() {
            return None;
        }
        let facts = timeout(FACTS_TIMEOUT, self.facts()).await.ok()?.ok();
        let facts = facts.filter(is_fresh)?;
        self.held.expire(self.host.ack_wait);
        self.yield_to_others();
        Some((self.held.cause()?, facts))
    }
}
