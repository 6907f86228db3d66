//! Gives all calls of an MCP server to one runner at a time, because its sessions exist only there.

use std::{sync::Arc, time::Duration};

use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::{SkillKey, SkillVersion},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shared_state::{Cipher, Lock, Scope, Store, StoreError};
use tokio::time::{sleep, timeout};
use worker::Worker;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How long the others wait for the last runner of a server. After an outage of the broker, its lock has expired, but it
/// still has the sessions.
const RETURN_WAIT: Duration = Duration::from_secs(8);

const RESIGN_TIMEOUT: Duration = Duration::from_secs(1);

/// The runner that has last received a server's calls.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Last {
    runner: Digest,
    has_resigned: bool,
}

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
        let lock = || self.store.lock_as(&key, Some(self.runner.to_string()));
        let last_key = last_key(skill);
        let mut held = lock().await?;
        let last: Option<Last> = self.store.get(&last_key).await?;
        if last.is_some_and(|it| it.runner != self.runner && !it.has_resigned) {
            drop(held);
            sleep(RETURN_WAIT).await;
            held = lock().await?;
        }
        let own = Last {
            runner: self.runner,
            has_resigned: false,
        };
        let replace =
            |it: &mut Option<Last>| it.replace(own).is_none_or(|it| it.runner != self.runner);
        Ok(Term {
            lock: Some(held),
            has_moved: self.store.update(&last_key, None, replace).await?,
        })
    }

    /// Lets another runner take over without waiting for this one.
    pub(crate) async fn resign(&self, skill: &SkillKey) {
        let resign = |last: &mut Option<Last>| {
            if let Some(last) = last.as_mut().filter(|it| it.runner == self.runner) {
                last.has_resigned = true;
            }
        };
        // If this fails, the other runner only starts later.
        let _ = timeout(
            RESIGN_TIMEOUT,
            self.store.update(&last_key(skill), None, resign),
        )
        .await;
    }
}

fn last_key(skill: &SkillKey) -> String {
    format!("runners/{}", facts_digest(skill))
}

impl Term {
    pub async fn lost(&self) {
        match &self.lock {
            Some(lock) => lock.lost().await,
            None => std::future::pending().await,
        }
    }
}
