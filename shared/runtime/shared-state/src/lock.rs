//! The exclusive right to a key, among all tasks of all replicas.

use std::{
    collections::HashMap,
    fs::File,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use tokio::sync::{Mutex as Queue, OwnedMutexGuard};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Follows the key in the name of its lock.
pub const SUFFIX: &str = ".lock";

/// The right of one task of this process to wait for a lock, or to hold it.
pub type Turn = OwnedMutexGuard<()>;

/// Dropping it releases the lock.
pub struct Lock {
    _file: Option<(File, Turn)>,
    _lease: Option<DropGuard>,
    lost: CancellationToken,
}

/// Tasks wait here, so that at most one of them waits for each lock in the broker or on a thread.
#[derive(Default)]
pub struct Queues(Mutex<HashMap<String, Weak<Queue<()>>>>);

impl Lock {
    pub(crate) fn of_file(file: File, turn: Turn) -> Self {
        Self {
            _file: Some((file, turn)),
            _lease: None,
            lost: CancellationToken::new(),
        }
    }

    pub(crate) fn of_lease(release: DropGuard, lost: CancellationToken) -> Self {
        Self {
            _file: None,
            _lease: Some(release),
            lost,
        }
    }

    /// Waits until another replica may hold the lock, because this one could not reach the broker in time.
    pub async fn lost(&self) {
        self.lost.cancelled().await;
    }
}

impl Queues {
    pub async fn turn(&self, key: &str) -> Turn {
        self.queue(key).lock_owned().await
    }

    fn queue(&self, key: &str) -> Arc<Queue<()>> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        queues.retain(|_, it| it.strong_count() > 0);
        let queue = queues.get(key).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert(key.to_owned(), Arc::downgrade(&queue));
        queue
    }
}
