//! The clients that users have signed in to. The file contains no tokens. It is not part of a backup, so a restore
//! cannot revive a revoked sign-in.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
    time::Timestamp,
};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, task::spawn_blocking};

use super::error::{ErrorCode, OAuthError};

/// A sign-in ends if its client does not refresh it for 30 days.
const IDLE_MS_MAX: u64 = 30 * 24 * 60 * 60 * 1000;

/// Beyond this number, a user's new sign-in replaces the one that was refreshed least recently.
const PER_USER_MAX: usize = 50;

/// How long the previous refresh token remains usable, because a client may refresh concurrently or lose a response.
const ROTATION_GRACE_MS: u64 = 60_000;

#[derive(Clone, Serialize, Deserialize)]
pub struct User {
    pub id: PrincipalId,
    pub workspace: WorkspaceId,
    /// The hash of the token with which the user authenticated.
    pub credential: Digest,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SignIn {
    pub id: Digest,
    pub user: User,
    pub client_id: Digest,
    pub client: String,
    pub destination: String,
    pub skill: Option<String>,
    /// The number of the current refresh token.
    pub generation: u64,
    pub refreshed_at: Timestamp,
}

pub struct SignIns {
    /// Locked while the file is written. Readers do not wait for that.
    file: Arc<Mutex<PathBuf>>,
    stored: watch::Sender<Vec<SignIn>>,
}

impl SignIn {
    pub fn belongs_to(&self, user: &User) -> bool {
        self.user.id == user.id && self.user.workspace == user.workspace
    }

    fn is_active(&self) -> bool {
        System.now().since_ms(self.refreshed_at) < IDLE_MS_MAX
    }
}

impl SignIns {
    pub fn open(file: PathBuf) -> anyhow::Result<Self> {
        let stored = read_json(&file).context(
            "the sign-ins of MCP clients are damaged: delete their file, and sign in again",
        )?;
        Ok(Self {
            file: Arc::new(Mutex::new(file)),
            stored: watch::Sender::new(stored.unwrap_or_default()),
        })
    }

    pub fn get(&self, id: Digest) -> Option<SignIn> {
        let all = self.stored.borrow();
        all.iter().find(|it| it.id == id && it.is_active()).cloned()
    }

    pub fn of(&self, user: &User) -> Vec<SignIn> {
        let all = self.stored.borrow();
        all.iter()
            .filter(|it| it.belongs_to(user) && it.is_active())
            .cloned()
            .collect()
    }

    pub async fn add(&self, sign_in: SignIn) -> Result<(), OAuthError> {
        self.change(move |all| {
            let own = all.iter().filter(|it| it.belongs_to(&sign_in.user));
            if own.clone().count() >= PER_USER_MAX {
                let oldest = own.min_by_key(|it| it.refreshed_at).map(|it| it.id);
                all.retain(|it| Some(it.id) != oldest);
            }
            all.push(sign_in);
        })
        .await
    }

    pub async fn remove(&self, id: Digest) -> Result<(), OAuthError> {
        if self.get(id).is_none() {
            return Ok(());
        }
        self.change(move |all| all.retain(|it| it.id != id)).await
    }

    /// Uses a refresh token. An outdated one may have been stolen, so it ends the sign-in, and the result is `None`.
    pub async fn rotate(&self, id: Digest, generation: u64) -> Result<Option<SignIn>, OAuthError> {
        self.change(move |all| {
            let now = System.now();
            let sign_in = all.iter_mut().find(|it| it.id == id)?;
            if generation == sign_in.generation {
                sign_in.generation += 1;
                sign_in.refreshed_at = now;
            }
            if generation + 1 == sign_in.generation
                && now.since_ms(sign_in.refreshed_at) < ROTATION_GRACE_MS
            {
                return Some(sign_in.clone());
            }
            all.retain(|it| it.id != id);
            None
        })
        .await
    }

    /// Applies a change once it is stored, even if the request is cancelled in between.
    async fn change<T: Send + 'static>(
        &self,
        edit: impl FnOnce(&mut Vec<SignIn>) -> T + Send + 'static,
    ) -> Result<T, OAuthError> {
        let file = Arc::clone(&self.file);
        let stored = self.stored.clone();
        let written = spawn_blocking(move || -> std::io::Result<T> {
            let file = file.lock().unwrap_or_else(PoisonError::into_inner);
            let mut all = stored.borrow().clone();
            all.retain(SignIn::is_active);
            let result = edit(&mut all);
            write_private_json(&file, &all)?;
            stored.send_replace(all);
            Ok(result)
        });
        let written = written.await.unwrap_or_else(|error| Err(error.into()));
        written.map_err(|error| {
            ErrorCode::TemporarilyUnavailable.because(format!("cannot store the sign-in: {error}"))
        })
    }
}
