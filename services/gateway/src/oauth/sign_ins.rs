//! The clients that users have signed in to, in one stored value for each user. It contains no tokens. It is not part of
//! a backup, so a restore cannot revive a revoked sign-in.

use std::{fs, path::Path, time::Duration};

use anyhow::Context as _;
use client::secrets::read_json;
use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::{PrincipalId, WorkspaceId},
    time::Timestamp,
};
use host::clock::{Ambient as _, System};
use serde::{Deserialize, Serialize};
use shared_state::{Store, StoreError};

/// A sign-in ends if its client does not refresh it for 30 days.
const IDLE_MS_MAX: u64 = 30 * 24 * 60 * 60 * 1000;
const LIFETIME: Option<Duration> = Some(Duration::from_millis(IDLE_MS_MAX));

/// Beyond this number, a user's new sign-in replaces the one that was refreshed least recently.
const PER_USER_MAX: usize = 50;

/// How long a replaced refresh token remains usable. Each window of a client may have its own copy.
const ROTATION_GRACE_MS: u64 = 30 * 60 * 1000;

/// The number of replaced refresh tokens that can be in that period.
const REPLACED_MAX: usize = 32;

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
    /// When the latest refresh tokens were replaced, starting with the one before the current one.
    #[serde(default)]
    pub replaced_at: Vec<Timestamp>,
}

pub struct SignIns(Store);

impl User {
    /// Identifies the user's sign-ins.
    pub fn owner(&self) -> Digest {
        facts_digest(&(&self.workspace, &self.id))
    }
}

impl SignIn {
    fn is_active(&self) -> bool {
        System.now().since_ms(self.refreshed_at) < IDLE_MS_MAX
    }

    /// Returns whether a refresh token is accepted. The current one is replaced.
    fn use_token(&mut self, generation: u64, now: Timestamp) -> bool {
        let is_recent = |replaced: &Timestamp| now.since_ms(*replaced) < ROTATION_GRACE_MS;
        if generation == self.generation {
            self.generation += 1;
            self.refreshed_at = now;
            self.replaced_at.insert(0, now);
            let recent = self.replaced_at.iter().take_while(|it| is_recent(it));
            self.replaced_at.truncate(recent.count().min(REPLACED_MAX));
        }
        let mut replaced = (0..self.generation).rev().zip(&self.replaced_at);
        replaced.any(|(it, at)| it == generation && is_recent(at))
    }
}

impl SignIns {
    pub fn new(store: &Store) -> Self {
        Self(store.clone())
    }

    /// Repeating it completes an interrupted import.
    pub async fn import(&self, file: &Path) -> anyhow::Result<()> {
        let stored: Option<Vec<SignIn>> = read_json(file).context(
            "the sign-ins of MCP clients are damaged: delete their file, and sign in again",
        )?;
        let Some(stored) = stored else { return Ok(()) };
        for sign_in in stored.iter().filter(|it| it.is_active()) {
            let owner = sign_in.user.owner();
            let set = |stored: &mut Option<Digest>| *stored = Some(owner);
            self.0.update(&owner_key(sign_in.id), LIFETIME, set).await?;
            self.add(sign_in).await?;
        }
        fs::remove_file(file).with_context(|| format!("cannot delete `{}`", file.display()))
    }

    /// `owner` is absent from the tokens of imported sign-ins.
    pub async fn find(
        &self,
        owner: Option<Digest>,
        id: Digest,
    ) -> Result<Option<SignIn>, StoreError> {
        let owner = match owner {
            Some(owner) => Some(owner),
            None => self.0.get(&owner_key(id)).await?,
        };
        let Some(owner) = owner else { return Ok(None) };
        Ok(self.of(owner).await?.into_iter().find(|it| it.id == id))
    }

    pub async fn of(&self, owner: Digest) -> Result<Vec<SignIn>, StoreError> {
        let mut all: Vec<SignIn> = self.0.get(&list_key(owner)).await?.unwrap_or_default();
        all.retain(SignIn::is_active);
        Ok(all)
    }

    pub async fn add(&self, sign_in: &SignIn) -> Result<(), StoreError> {
        self.change(&sign_in.user, |all| {
            if all.iter().any(|it| it.id == sign_in.id) {
                return;
            }
            if all.len() >= PER_USER_MAX {
                let oldest = all.iter().min_by_key(|it| it.refreshed_at).map(|it| it.id);
                all.retain(|it| Some(it.id) != oldest);
            }
            all.push(sign_in.clone());
        })
        .await
    }

    pub async fn remove(&self, sign_in: &SignIn) -> Result<(), StoreError> {
        self.change(&sign_in.user, |all| all.retain(|it| it.id != sign_in.id))
            .await
    }

    /// Uses a refresh token. An outdated one may have been stolen, so it ends the sign-in, and the result is `None`.
    pub async fn rotate(
        &self,
        known: &SignIn,
        generation: u64,
    ) -> Result<Option<SignIn>, StoreError> {
        self.change(&known.user, |all| {
            let sign_in = all.iter_mut().find(|it| it.id == known.id)?;
            if sign_in.use_token(generation, System.now()) {
                return Some(sign_in.clone());
            }
            all.retain(|it| it.id != known.id);
            None
        })
        .await
    }

    async fn change<T>(
        &self,
        user: &User,
        edit: impl Fn(&mut Vec<SignIn>) -> T,
    ) -> Result<T, StoreError> {
        let edit_list = |stored: &mut Option<Vec<SignIn>>| {
            let mut all = stored.take().unwrap_or_default();
            all.retain(SignIn::is_active);
            let result = edit(&mut all);
            *stored = Some(all).filter(|it| !it.is_empty());
            result
        };
        let key = list_key(user.owner());
        self.0.update(&key, LIFETIME, edit_list).await
    }
}

fn list_key(owner: Digest) -> String {
    format!("sign-ins/{owner}")
}

fn owner_key(sign_in: Digest) -> String {
    format!("owners/{sign_in}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_token_works_for_thirty_minutes_after_its_own_replacement() {
        let minute = |number: i64| Timestamp::from_millis(number * 60_000);
        let digest = Digest::of(b"");
        let mut sign_in = SignIn {
            id: digest,
            user: User {
                id: "ann".parse().unwrap(),
                workspace: WorkspaceId::global(),
                credential: digest,
            },
            client_id: digest,
            client: "Editor".to_owned(),
            destination: "localhost".to_owned(),
            skill: None,
            generation: 0,
            refreshed_at: minute(0),
            replaced_at: Vec::new(),
        };
        assert!(sign_in.use_token(0, minute(60)));
        assert!(sign_in.use_token(1, minute(80)));
        assert!(sign_in.use_token(0, minute(89)));
        assert!(!sign_in.use_token(0, minute(90)));
        assert!(sign_in.use_token(1, minute(109)));
        assert!(!sign_in.use_token(1, minute(110)));
        assert!(!sign_in.use_token(3, minute(110)));
        assert_eq!(sign_in.generation, 2);
    }
}
