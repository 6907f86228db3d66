//! Retries, postpones or acknowledges a driver's deliveries after a transient or permanent failure.

use std::time::Duration;

use host::{
    incident::Incident,
    invariant,
    processing_error::{self, ErrorAction, ProcessingError, RETRY_AFTER},
};

use super::Driver;

impl Driver<'_> {
    /// Handles a failure. After a transient error, the held messages are redelivered shortly. Otherwise the error
    /// is reported and the messages are postponed, or acknowledged if an incident was raised.
    pub(super) async fn handle_failure(&mut self, error: ProcessingError) {
        self.execution.invalidate();
        self.lookups.server.abandon();
        if let ProcessingError::Poison { code, .. } = &error {
            self.speculative_state = None;
            // The history is intact after a violated invariant, so calls in flight may finish. Once the deliveries
            // are acknowledged, the driver decides nothing and only stores outcomes. If that panics too, it gives up.
            let may_store_outcomes = *code == invariant::CODE && !self.held.is_empty();
            if !may_store_outcomes {
                self.calls.abandon();
            }
        }
        let aggregate = &self.aggregate;
        let wake = self.held.cause().map(|lead| lead.wake);
        let build_incident = |code, cause| Incident {
            workspace: aggregate.workspace().clone(),
            subject_id: aggregate.id().to_owned(),
            code,
            cause,
            about: aggregate.to_string(),
            event: wake,
        };
        match error.report(self.host, build_incident).await {
            ErrorAction::Acknowledge => self.held.acknowledge().await,
            ErrorAction::Retry => self.retry_later().await,
            ErrorAction::Postpone => self.postpone_with_timers().await,
            ErrorAction::Return => {
                let ack_wait = self.host.ack_wait;
                self.held.return_to_broker(Duration::ZERO, ack_wait).await;
            }
        }
    }

    /// Returns the held deliveries to the broker if no attempt is running. Otherwise keeps them, because this
    /// process must finish the attempts that it started.
    async fn retry_later(&self) {
        if self.calls.is_idle() {
            self.held
                .return_to_broker(RETRY_AFTER, self.host.ack_wait)
                .await;
        } else {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }

    /// Replaces each held delivery with a timer and acknowledges it. Only delaying the redelivery would leave the
    /// message counted as pending by the broker.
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
