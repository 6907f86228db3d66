//! Handles wake-ups after a transient or permanent failure.

use std::time::Duration;

use host::{
    incident::Incident,
    processing_error::{self, ErrorAction, ProcessingError, RETRY_AFTER},
};

use super::Driver;

impl Driver<'_> {
    /// Handles a failure. After a transient error, the wake-ups are redelivered shortly. Otherwise the error is
    /// reported and the wake-ups are postponed, or acknowledged if an incident was raised.
    pub(super) async fn handle_failure(&mut self, trouble: ProcessingError) {
        self.execution.invalidate();
        if matches!(trouble, ProcessingError::Poison { .. }) {
            self.calls.abandon();
        }
        let (aggregate, wake) = (&self.aggregate, self.held.cause().map(|lead| lead.wake));
        let about = |code, cause| Incident {
            workspace: aggregate.workspace().clone(),
            subject_id: aggregate.id().to_owned(),
            code,
            cause,
            about: aggregate.to_string(),
            event: wake,
        };
        match trouble.report(self.host, about).await {
            ErrorAction::Acknowledge => self.held.acknowledge().await,
            ErrorAction::Retry => self.retry_later().await,
            ErrorAction::Postpone => self.postpone_with_timers().await,
            ErrorAction::Return => {
                let ack_wait = self.host.ack_wait;
                self.held.return_to_broker(Duration::ZERO, ack_wait).await;
            }
        }
    }

    /// Returns the wake-ups to the broker if no attempt is running. Otherwise keeps them, because this process must
    /// finish the attempts that it started.
    async fn retry_later(&self) {
        if self.calls.is_idle() {
            self.held
                .return_to_broker(RETRY_AFTER, self.host.ack_wait)
                .await;
        } else {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }

    /// Replaces each wake-up with a timer. A wake-up whose redelivery is only delayed would still count as pending.
    async fn postpone_with_timers(&self) {
        if !self.calls.is_idle() {
            return self.retry_later().await;
        }
        for (wake, version) in self.held.wakes() {
            let aggregate = &self.aggregate;
            let due = self.due.map_or(self.last_event_time(), |due| {
                due.max(self.last_event_time())
            });
            let timer =
                processing_error::build_postpone_timer(self.host, aggregate, wake, version, due);
            let armed = self.host.journal.arm(&timer).await;
            if armed.is_err() {
                return self
                    .held
                    .return_to_broker(RETRY_AFTER, self.host.ack_wait)
                    .await;
            }
        }
        self.held.acknowledge().await;
    }
}
