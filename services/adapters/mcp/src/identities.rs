//! The principals of recently used tokens, so that a tool call does not have to look up its caller first.
//!
//! An outdated entry cannot allow anything, because the API checks the token of every request.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use client::{
    api::{Api, TokenClient},
    failure::Failure,
    retry::retry_if_rate_limited,
};
use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
};

use crate::pacing::Pacing;

const ENTRIES_MAX: usize = 4096;

/// Principals by the hash of their token.
type Entries = HashMap<Digest, (PrincipalId, WorkspaceId)>;

#[derive(Default)]
pub struct Identities {
    entries: Mutex<Entries>,
    /// By token, because the principal is not known yet.
    pacing: Pacing<Digest>,
}

impl Identities {
    /// Returns a client for the token's principal. The token is checked only if it was not used recently.
    pub async fn get(&self, client: &TokenClient, token: Digest) -> Result<Api, Failure> {
        let known = || {
            let (principal, workspace) = self.entries().get(&token)?.clone();
            Some(client.clone().assume(principal, workspace))
        };
        if let Some(api) = known() {
            return Ok(api);
        }
        let allowance = self.pacing.of(token);
        let _permit = allowance.queries.acquire().await;
        match known() {
            Some(api) => Ok(api),
            None => self.identify(client, token).await,
        }
    }

    /// Checks a token with the API.
    pub async fn refresh(&self, client: &TokenClient, token: Digest) -> Result<Api, Failure> {
        let allowance = self.pacing.of(token);
        let _permit = allowance.queries.acquire().await;
        self.identify(client, token).await
    }

    async fn identify(&self, client: &TokenClient, token: Digest) -> Result<Api, Failure> {
        let identified = retry_if_rate_limited(|| client.clone().identify()).await;
        let api = identified.inspect_err(|_| drop(self.entries().remove(&token)))?;
        let mut entries = self.entries();
        if entries.len() >= ENTRIES_MAX {
            entries.clear();
        }
        entries.insert(token, (api.principal.clone(), api.workspace.clone()));
        Ok(api)
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        // A panic cannot leave an entry half-written.
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
