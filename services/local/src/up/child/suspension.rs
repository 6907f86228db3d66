//! Stops the services and the broker temporarily, while the other children keep running.

use client::failure::Failure;
use contracts::event::Service;
use futures::future::join_all;
use tokio::time::{Duration, sleep};

use super::{Child, Children, Stage};

/// The time that callers get to collect the last results.
const COLLECTION_TIME: Duration = Duration::from_secs(1);

impl Children {
    /// Stops the executors once their calls have finished. Intake stays available for results that workers report.
    pub async fn drain(&self) {
        join_all(
            self.services()
                .filter(|it| it.service == Some(Service::Executor))
                .map(Child::suspend),
        )
        .await;
        sleep(COLLECTION_TIME).await;
    }

    /// Completes an interrupted [`Self::drain`], while the workers are still running.
    pub(super) async fn finish_draining(&self) {
        let draining = self.services().filter(|it| *it.is_suspended.borrow());
        let draining: Vec<_> = draining.collect();
        if !draining.is_empty() {
            self.screen.note(
                "erasure",
                "the run was interrupted: the next one will erase what is still due",
            );
        }
        self.force_stop
            .run_until_cancelled(join_all(draining.into_iter().map(Child::suspend)))
            .await;
    }

    pub async fn suspend(&self) {
        self.gate.close().await;
        join_all(self.services().map(Child::suspend)).await;
        join_all(self.brokers.iter().map(Child::suspend)).await;
    }

    /// Starts every suspended child, even if one of them fails.
    pub async fn resume(&self) -> Result<(), Failure> {
        let mut results = join_all(self.brokers.iter().map(Child::resume)).await;
        results.extend(join_all(self.services().map(Child::resume)).await);
        self.gate.open();
        results.into_iter().collect()
    }

    fn services(&self) -> impl Iterator<Item = &Child> {
        self.others.iter().filter(|it| it.service.is_some())
    }
}

impl Child {
    async fn suspend(&self) {
        self.is_suspended.send_replace(true);
        // An error means that the supervisor has ended, and with it the process.
        let _ = self
            .state
            .clone()
            .wait_for(|it| it.stage == Stage::Suspended)
            .await;
    }

    async fn resume(&self) -> Result<(), Failure> {
        self.is_suspended.send_replace(false);
        self.ready().await
    }
}
