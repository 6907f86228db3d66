//! Deletes the bytes of hidden erasures. Every step can be interrupted and repeated.

use std::{convert::Infallible, sync::Arc};

use futures::FutureExt as _;
use tokio::{sync::Mutex, time::sleep};
use uuid::Uuid;

use super::{
    due::{DAMAGED, Due},
    pace::{Pace, later},
    state::{Lease, Padding, unique_id},
};
use crate::{
    Unavailable,
    erased::PendingErasure,
    format_error_chain,
    generation::StorageError,
    jetstream::{archiver::Archiver, call::CallError, journal::JetStreamJournal},
};

/// Every workspace can read this, so it omits the cause.
const FAILED: &str =
    "the storage or the broker has failed: the projector logs the cause, and retries";

pub struct Sweeper<'a> {
    pub(super) archiver: &'a Archiver,
    pub(super) journal: &'a JetStreamJournal,
    pub(super) pace: Pace,
    id: Uuid,
    /// The padding of the objects' stream in an unfinished sweep, so that a retry does not append more.
    pub(super) object_padding: Mutex<Option<Padding>>,
}

impl<'a> Sweeper<'a> {
    pub fn new(archiver: &'a Archiver) -> Self {
        Self {
            archiver,
            journal: &archiver.journal,
            pace: Pace::of(archiver.live),
            id: unique_id(),
            object_padding: Mutex::default(),
        }
    }

    /// Returns the erasures whose bytes are now gone, or none if there is nothing to delete. Retries after errors, and
    /// waits while another process is sweeping.
    pub async fn sweep(&self) -> Vec<Arc<PendingErasure>> {
        let mut attempted = Vec::new();
        let mut has_found_damage = false;
        loop {
            let attempt = async {
                let due = self.due(has_found_damage).boxed().await?;
                if due.hidden.erasures.is_empty() {
                    let awaits_repair = due.hidden.obstacle.as_deref() == Some(DAMAGED);
                    self.report(due.hidden.obstacle).await?;
                    return Ok((!awaits_repair).then(Vec::new));
                }
                let records: Vec<_> = due.hidden.erasures.iter().map(|it| it.record).collect();
                if records != attempted {
                    attempted = records;
                    *self.object_padding.lock().await = None;
                }
                if !self.acquire_lease().await? {
                    return Ok(None);
                }
                tokio::select! {
                    deleted = self.delete(&due).boxed() => deleted?,
                    Err(lost) = self.keep_lease().boxed() => return Err(lost),
                }
                self.report(due.hidden.obstacle).await?;
                Ok(Some(due.hidden.erasures))
            };
            match attempt.boxed().await {
                Ok(Some(swept)) => return swept,
                Ok(None) => {}
                Err(error) => {
                    has_found_damage |= error.is_damage();
                    let reason = format_error_chain(&error);
                    tracing::warn!(reason, "deleting erased data failed, will retry");
                    // If the broker is unavailable, no request can be queried either.
                    let _ = self.report(Some(FAILED.to_owned())).await;
                }
            }
            sleep(self.pace.recheck * 3).await;
        }
    }

    /// Stops hiding swept erasures. Call this once their completion is stored.
    pub async fn finish(&self, swept: &[Arc<PendingErasure>]) -> Result<(), StorageError> {
        // A backup that lacks the completion needs the tombstones to repeat the sweep.
        self.ship().boxed().await?;
        for erasure in swept {
            self.archiver.withdraw(erasure.record).await?;
        }
        Ok(())
    }

    /// The broker comes first, because the backup and the archiver copy whatever it still has to the storage.
    async fn delete(&self, due: &Due) -> Result<(), StorageError> {
        self.journal.binding().await?;
        self.journal
            .tier
            .generation()
            .await?
            .require_current()
            .await?;
        self.delete_from_broker(due).boxed().await?;
        self.delete_from_storage(due).boxed().await
    }

    pub(super) async fn report(&self, obstacle: Option<String>) -> Result<(), CallError> {
        self.journal
            .change_erasure_state(|it| it.obstacle.clone_from(&obstacle))
            .await
    }

    /// Two sweepers must not rewrite one segment, because one could bring back what the other has removed.
    async fn acquire_lease(&self) -> Result<bool, CallError> {
        let now = self.journal.now().await?;
        self.journal
            .change_erasure_state(|state| {
                if state
                    .sweeper
                    .is_none_or(|it| it.holder == self.id || it.until < now)
                {
                    state.sweeper = Some(Lease {
                        holder: self.id,
                        until: later(now, self.pace.lease),
                    });
                }
            })
            .await?;
        let lease = self.journal.erasure_state().await?.sweeper;
        Ok(lease.is_some_and(|it| it.holder == self.id))
    }

    /// Fails if any other process has held the lease in the meantime.
    pub(super) async fn renew_lease(&self) -> Result<(), StorageError> {
        let lease = self.journal.erasure_state().await?.sweeper;
        if lease.is_some_and(|it| it.holder == self.id) && self.acquire_lease().await? {
            return Ok(());
        }
        Err(Unavailable::new("delete erased data", "another projector has taken over").into())
    }

    async fn keep_lease(&self) -> Result<Infallible, StorageError> {
        loop {
            sleep(self.pace.lease / 4).await;
            self.renew_lease().await?;
        }
    }
}
