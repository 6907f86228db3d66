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
};
use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
};

const ENTRIES_MAX: usize = 4096;

/// Principals by the hash of their token.
type Entries = HashMap<Digest, (PrincipalId, WorkspaceId)>;

#[derive(Default)]
pub struct Identities(Mutex<Entries>);

impl Identities {
    pub fn get(&self, client: &TokenClient, token: Digest) -> Option<Api> {
        let (principal, workspace) = self.entries().get(&token)?.clone();
        Some(client.clone().assume(principal, workspace))
    }

    /// Checks a token with the API.
    pub async fn refresh(&self, client: &TokenClient, token: Digest) -> Result<Api, Failure> {
        self.entries().remove(&token);
        let api = client.clone().identify().await?;
        let mut entries = self.entries();
        if entries.len() >= ENTRIES_MAX {
            entries.clear();
        }
        entries.insert(token, (api.principal.clone(), api.workspace.clone()));
        Ok(api)
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        // A panic cannot leave an entry half-written.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
