//! Gives all calls of an MCP server to one runner at a time, because its sessions exist only there.

use std::{sync::Arc, time::Duration};

use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::{SkillKey, SkillVersion},
};
use serde_json::Value;
use shared_state::{Cipher, Lock, Scope, Store, StoreError};
use tokio::time::sleep;
use worker::Worker;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// One runner, among those of its workspace.
#[derive(Clone)]
pub struct Placement {
    store: Store,
    runner: Digest,
}

/// The right to receive a server's calls, until it is dropped or lost.
pub(crate) struct Term {
    /// Absent if the broker has no shared state, in which case all runners receive calls.
    lock: Option<Lock>,
    /// Whether another runner has had the calls since this one.
    pub has_moved: bool,
}

/// The entries contain only the IDs of runners.
struct Unencrypted;

impl Cipher for Unencrypted {
    fn seal(&self, value: &Value) -> Result<String, StoreError> {
        Ok(value.to_string())
    }

    fn open(&self, text: &str) -> Result<Option<Value>, StoreError> {
        Ok(serde_json::from_str(text).ok())
    }
}

impl Placement {
    /// A runner that restarts with the same ID gets its servers back at once.
    pub fn new(worker: &Worker, workspace: &str, runner: Digest) -> Self {
        let store = Store::in_broker(worker, Scope::tools(workspace), Arc::new(Unencrypted));
        Self { store, runner }
    }

    /// Waits until no other runner serves this version.
    pub(crate) async fn acquire(&self, skill: &SkillKey, version: &SkillVersion) -> Term {
        loop {
            match self.try_acquire(skill, version).await {
                Ok(term) => return term,
                Err(error) if error.is_unsupported() => {
                    tracing::warn!(%skill, "if there are several runners, a session can lose its state, because {error}");
                    return Term {
                        lock: None,
                        has_moved: false,
                    };
                }
                Err(error) => {
                    tracing::warn!(%skill, "cannot determine which runner serves it: {error}");
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    async fn try_acquire(
        &self,
        skill: &SkillKey,
        version: &SkillVersion,
    ) -> Result<Term, StoreError> {
        self.store.check().await?;
        let key = format!("runners/{}", facts_digest(&(skill, version)));
        let lock = self
            .store
            .lock_as(&key, Some(self.runner.to_string()))
            .await?;
        let last = format!("runners/{}", facts_digest(skill));
        let replace = |it: &mut Option<Digest>| it.replace(self.runner) != Some(self.runner);
        let has_moved = self.store.update(&last, None, replace).await?;
        Ok(Term {
            lock: Some(lock),
            has_moved,
        })
    }
}

impl Term {
    pub async fn lost(&self) {
        match &self.lock {
            Some(lock) => lock.lost().await,
            None => std::future::pending().await,
        }
    }
}
