//! Handles wake-ups after a transient or permanent failure.

use std::time::Duration;

use host::{
    incident::Incident,
    trouble::{self, RETRY_AFTER, Remedy, Trouble},
};

use super::Driver;

impl Driver<'_> {
    /// Handles a failure. After a transient error, the wake-ups are redelivered shortly. Otherwise the error is
    /// reported and the wake-ups are postponed, or acknowledged if an incident was raised.
    pub(super) async fn give_up(&mut self, trouble: Trouble) {
        self.execution.distrust();
        if matches!(trouble, Trouble::Poison { .. }) {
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
            Remedy::Acknowledge => self.held.acknowledge().await,
            Remedy::Retry => self.later().await,
            Remedy::PutOff => self.much_later().await,
            Remedy::Return => {
                let ack_wait = self.host.ack_wait;
                self.held.give_back(Duration::ZERO, ack_wait).await;
            }
        }
    }

    /// Returns the wake-ups to the broker if no attempt is running. Otherwise keeps them, because this process must
    /// finish the attempts that it started.
    async fn later(&self) {
        if self.calls.is_idle() {
            self.held.give_back(RETRY_AFTER, self.host.ack_wait).await;
        } else {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }

    /// Replaces each wake-up with a timer. A wake-up whose redelivery is only delayed would still count as pending.
    async fn much_later(&self) {
        if !self.calls.is_idle() {
            return self.later().await;
        }
        for (wake, version) in self.held.wakes() {
            let aggregate = &self.aggregate;
            let due = self
                .due
                .map_or(self.recorded(), |due| due.max(self.recorded()));
            let timer = trouble::later(self.host, aggregate, wake, version, due);
            let armed = self.host.journal.arm(&timer).await;
            if armed.is_err() {
                return self.held.give_back(RETRY_AFTER, self.host.ack_wait).await;
            }
        }
        self.held.acknowledge().await;
    }
}
