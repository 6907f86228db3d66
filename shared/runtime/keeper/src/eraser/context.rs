//! What the parts of a running eraser share.

use std::{collections::BTreeSet, convert::Infallible, future::pending, sync::Arc, time::Duration};

use contracts::{
    envelope::Envelope,
    position::{Position, Positions, StreamId},
    time::Timestamp,
};
use domain::evidence::checkpoint::CheckpointSigner;
use host::process::Host;
use journal::{Unavailable, append::AppendError, format_error_chain, jetstream::Archiver};
use tokio::{sync::watch, time::sleep};

use super::{
    status::{Delay, Status},
    workspaces::Workspaces,
};
use crate::index::Lookups;

/// The delay after a failure. With the freeze that follows, a target is erased within a minute of the repair.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(15);

/// Timers stop while a machine is suspended, so a long wait is compared with the clock at this interval.
const WAIT_MAX: Duration = Duration::from_mins(10);

pub(super) struct Context<'a> {
    pub host: Arc<Host>,
    pub archiver: &'a Archiver,
    pub index: Arc<dyn Lookups>,
    pub positions: watch::Receiver<Positions>,
    pub signer: Option<Arc<CheckpointSigner>>,
    pub status: Arc<Status>,
    pub workspaces: Workspaces,
    pub prints_reports: bool,
}

impl Context<'_> {
    /// Loads each workspace whose erasures have a new event in the read model.
    pub async fn follow_workspaces(&self) -> Infallible {
        while self.catch_up().await.is_err() {
            sleep(RETRY_AFTER).await;
        }
        self.status.mark_started();
        let mut seen = 0;
        let mut failed = BTreeSet::new();
        loop {
            let reached = self.positions.borrow().get(StreamId::Catalogue);
            let mut changed = match self.index.erasing_workspaces(seen).await {
                Ok(changed) => changed,
                Err(error) => {
                    let reason = format_error_chain(&error);
                    tracing::warn!(reason, "cannot find erasure requests, will retry");
                    sleep(RETRY_AFTER).await;
                    continue;
                }
            };
            seen = reached;
            changed.extend(failed.iter().cloned());
            for workspace in changed {
                if let Err(error) = self.workspaces.load(&workspace).await {
                    let reason = format_error_chain(&error);
                    tracing::warn!(%workspace, reason, "cannot load erasure requests, will retry");
                    self.status.requests.set(&workspace, Some(Delay::Failed));
                    failed.insert(workspace);
                } else if failed.remove(&workspace) {
                    self.status.requests.set(&workspace, None);
                }
            }
            tokio::select! {
                () = self.until_read_model(|it| it.get(StreamId::Catalogue) > reached) => {}
                () = sleep(RETRY_AFTER), if !failed.is_empty() => {}
            }
        }
    }

    /// Waits until the read model has every event that is in the log now.
    pub async fn catch_up(&self) -> Result<(), Unavailable> {
        let mut end = Positions::start();
        for stream in self.host.journal.streams() {
            let sequence = self.host.journal.last_sequence(stream).await?;
            end.advance(Position { stream, sequence });
        }
        self.until_read_model(|it| it.covers(&end)).await;
        Ok(())
    }

    pub async fn until_read_model(&self, condition: impl FnMut(&Positions) -> bool) {
        let has_stopped = self.positions.clone().wait_for(condition).await.is_err();
        if has_stopped {
            // The process is exiting.
            pending::<()>().await;
        }
    }

    /// Never returns for `None`.
    pub async fn until(&self, time: Option<Timestamp>) {
        let Some(time) = time else {
            return pending().await;
        };
        while self.host.now() < time {
            sleep(Duration::from_millis(time.since_ms(self.host.now())).min(WAIT_MAX)).await;
        }
    }

    /// Returns `false` on a conflict.
    pub async fn append(&self, envelope: &Envelope) -> Result<bool, AppendError> {
        match self.host.journal.append(envelope).await {
            Ok(_) => Ok(true),
            Err(AppendError::Conflict { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }
}
