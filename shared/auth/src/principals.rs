//! Authenticates callers with bearer tokens. Each token in the principals file is the credential of one principal
//! in one workspace. Tokens signed by identity providers are also accepted. See [`crate::identity`].
//!
//! The file stores only SHA-256 hashes, so read access to it does not grant API access. A slow hash would add
//! latency without adding security, because a token has at least 32 random bytes and cannot be guessed.
//!
//! If the file is missing, empty or deleted, every caller is rejected and an error is logged.
//!
//! * [`document`]: the file format
//! * [`header`]: the token of a request, and the reasons for rejecting it
//! * [`assignable`]: the grants that can be assigned to a principal
//! * [`sessions`]: signed-in browser sessions
//! * [`voters`]: checks that policies have enough eligible approvers

pub mod assignable;
mod document;
mod header;
mod sessions;
pub mod voters;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use axum::http::HeaderMap;
use contracts::{
    canonical::Digest,
    facts::{Actor, ActorType},
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
    registry::{Grant, Operation},
    time::Timestamp,
};
use serde_json::{Map, Value};
use subtle::{Choice, ConditionallySelectable as _, ConstantTimeEq as _};

pub use self::{
    document::{Credential, Document, PrincipalsError, token, token_hash},
    header::{Unauthenticated, bearer},
};
use crate::{
    identity::{self, InvalidToken, Providers},
    seal::Seal,
    secret::Secret,
    watched::Watched,
};

/// The environment variables that error messages refer to.
pub const PRINCIPALS_FILE: &str = "CONTROL_PLANE_PRINCIPALS_FILE";
pub const SESSION_KEY_FILE: &str = "CONTROL_PLANE_SESSION_KEY_FILE";

/// An authenticated caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    pub actor: Actor,
    /// The credential's workspace. The request cannot change it.
    pub workspace: WorkspaceId,
}

impl Principal {
    pub fn require(&self, grant: Grant) -> Result<(), Problem> {
        if grant.is_held_by(&self.actor) {
            Ok(())
        } else {
            Err(Problem::missing_grant(grant))
        }
    }

    /// Checks that the principal may call `operation` with this input.
    pub fn authorize(
        &self,
        operation: &Operation,
        input: &Map<String, Value>,
    ) -> Result<(), Problem> {
        operation
            .authorize(&self.actor, input)
            .map_err(Problem::missing_grant)
    }
}

/// The principals from the file, which is reloaded when it changes, and from identity providers.
pub struct Principals {
    path: Option<PathBuf>,
    watched: Watched<Vec<Credential>>,
    providers: Option<Providers>,
    /// The keys that encrypt the session cookies of users authenticated by a provider.
    seal: Option<Seal>,
}

impl Principals {
    /// Loads the file. A missing or empty file has no principals. An invalid file is an error.
    pub fn load(path: Option<&Path>) -> Result<Self, PrincipalsError> {
        let paths = path.map(Path::to_owned).into_iter().collect();
        let watched = Watched::load("the principals", paths, || match path {
            Some(path) => Document::read(path).map(|document| document.principals),
            None => Ok(Vec::new()),
        })?;
        Ok(Self {
            path: path.map(Path::to_owned),
            watched,
            providers: None,
            seal: None,
        })
    }

    /// Loads the configured principals file and identity providers. If there are neither principals nor providers,
    /// every caller is rejected and an error is logged.
    pub fn load_configured(
        file: Option<&Path>,
        providers: Option<&Path>,
        session_key: Option<&Secret>,
    ) -> anyhow::Result<Self> {
        let seal = session_key.map(Seal::parse).transpose();
        let principals = Self {
            providers: providers.map(Providers::load).transpose()?,
            seal: seal.context(SESSION_KEY_FILE)?,
            ..Self::load(file)?
        };
        let sign_ins = principals.providers().map(Providers::sign_in_providers);
        anyhow::ensure!(
            principals.seal.is_some() || sign_ins.is_none_or(|names| names.is_empty()),
            "sign-in through an identity provider requires a session key: set `{SESSION_KEY_FILE}` to a file containing the \
             same key for intake and the projector, generated for example with `openssl rand -hex 32`"
        );
        if principals.providers.is_none() {
            warn_if_empty(file, &principals.current());
        }
        Ok(principals)
    }

    /// Creates a fixed set of principals from an in-memory document.
    pub fn of(document: Document) -> Self {
        Self {
            path: None,
            watched: Watched::fixed(document.with_effective_grants().principals),
            providers: None,
            seal: None,
        }
    }

    /// Authenticates the request's token and returns its principal. May fetch a provider's keys.
    pub async fn authenticate(
        &self,
        headers: &HeaderMap,
        now: Timestamp,
    ) -> Result<Principal, Unauthenticated> {
        if let Some(session) = self.decrypt_session(headers) {
            return self.resume(&session, now);
        }
        let token = &*header::request_token(headers)?;
        let mut credentials = self.current();
        // Hash the token only if it is short enough to be in the principals file.
        let hash = (token.len() <= identity::TOKEN_BYTES_MAX).then(|| token_hash(token));
        let is_unknown = hash
            .as_ref()
            .is_some_and(|hash| find(&credentials, hash).is_none());
        if is_unknown && !identity::looks_like_jwt(token) {
            // The token may have been issued since the last check of the file.
            credentials = self.watched.latest(|_| self.read());
        }
        let Some(found) = hash.and_then(|hash| find(&credentials, &hash)) else {
            return self.authenticate_signed(token, now).await;
        };
        if !found.is_valid_at(now) {
            return Err(Unauthenticated::Expired);
        }
        Ok(found.principal(found.grants.clone()))
    }

    async fn authenticate_signed(
        &self,
        token: &str,
        now: Timestamp,
    ) -> Result<Principal, Unauthenticated> {
        let providers = self.providers.as_ref();
        let Some(providers) = providers.filter(|_| identity::looks_like_jwt(token)) else {
            return Err(Unauthenticated::Unknown);
        };
        let authenticated = providers.authenticate(token, now).await;
        self.reject_local_conflict(providers, authenticated)
    }

    pub fn providers(&self) -> Option<&Providers> {
        self.providers.as_ref()
    }

    pub fn seal(&self) -> Option<&Seal> {
        self.seal.as_ref()
    }

    /// Rejects a provider's principal if the principals file defines the same ID in that workspace.
    fn reject_local_conflict(
        &self,
        providers: &Providers,
        authenticated: Result<Principal, InvalidToken>,
    ) -> Result<Principal, Unauthenticated> {
        let principal = authenticated.map_err(Unauthenticated::Invalid)?;
        let is_same = |it: &Credential| it.belongs_to(&principal.workspace, &principal.actor.id);
        if self.current().iter().any(is_same) {
            providers.log_rejection(InvalidToken::LocalPrincipal, None);
            return Err(Unauthenticated::Invalid(InvalidToken::LocalPrincipal));
        }
        Ok(principal)
    }

    /// Returns the principal for an identity that the broker has authenticated, with the grants of its unexpired
    /// credentials. Returns `None` if it has no such credential.
    pub fn find_by_identity(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
        now: Timestamp,
    ) -> Option<Principal> {
        let credentials = self.current();
        let own = credentials.iter().filter(|it| it.belongs_to(workspace, id));
        let mut valid = own.filter(|it| it.is_valid_at(now));
        let grants = valid.clone().flat_map(|it| &it.grants).cloned().collect();
        Some(valid.next()?.principal(grants))
    }

    /// Returns the workspaces of the principals in the file. Only these principals can have a broker identity.
    pub fn workspaces(&self) -> BTreeSet<WorkspaceId> {
        let credentials = self.current();
        let workspaces = credentials.iter().map(|credential| &credential.workspace);
        workspaces.cloned().collect()
    }

    /// Returns the actor for a request that `principal` makes on behalf of the principal `named`.
    ///
    /// Acting as another principal requires the `act-as` grant. The actor has only the grants that both principals
    /// hold, so impersonation never adds permissions. If `named` is not in the principals file, it is treated as a
    /// user without grants.
    pub fn resolve_actor(
        &self,
        principal: &Principal,
        named: Option<&PrincipalId>,
        now: Timestamp,
    ) -> Result<Actor, Problem> {
        let Some(named) = named.filter(|named| **named != principal.actor.id) else {
            return Ok(principal.actor.clone());
        };
        if !Grant::ActAs.is_held_by(&principal.actor) {
            return Err(Problem::new(
                Code::ActorMismatch,
                format!(
                    "the credential belongs to `{}`: acting as another principal requires the `act-as` grant",
                    principal.actor.id
                ),
            ));
        }
        let credentials = self.current();
        let is_named = |it: &&Credential| it.belongs_to(&principal.workspace, named);
        let mut named_credentials = credentials.iter().filter(is_named);
        let shared = named_credentials
            .clone()
            .filter(|credential| credential.is_valid_at(now))
            .flat_map(|credential| credential.grants.intersection(&principal.actor.grants));
        Ok(Actor {
            via: Some(principal.actor.id.clone()),
            kind: if principal.actor.kind == ActorType::Agent {
                // An agent remains an agent when it acts as a user.
                ActorType::Agent
            } else {
                // Use the impersonated principal's type, even if its credential has expired.
                let first = named_credentials.next();
                first.map_or(ActorType::User, |credential| credential.kind)
            },
            id: named.clone(),
            grants: shared.cloned().collect(),
        })
    }

    fn current(&self) -> Arc<Vec<Credential>> {
        self.watched.current(|_| self.read())
    }

    fn read(&self) -> Result<Vec<Credential>, PrincipalsError> {
        let Some(path) = &self.path else {
            return Ok(Vec::new());
        };
        let credentials = Document::read(path)?.principals;
        if self.providers.is_none() {
            warn_if_empty(Some(path), &credentials);
        }
        Ok::<_, PrincipalsError>(credentials)
    }
}

/// Finds the credential with this hash in constant time, by comparing against every credential even after a match.
fn find<'a>(credentials: &'a [Credential], hash: &Digest) -> Option<&'a Credential> {
    let mut index = 0_u64;
    let mut found = Choice::from(0);
    for (at, credential) in (0_u64..).zip(credentials) {
        let same = credential.token_hash.bytes().ct_eq(hash.bytes());
        index.conditional_assign(&at, same);
        found |= same;
    }
    if bool::from(found) {
        credentials.get(usize::try_from(index).ok()?)
    } else {
        None
    }
}

fn warn_if_empty(path: Option<&Path>, credentials: &[Credential]) {
    if credentials.is_empty() {
        let from = path.map_or_else(|| "(no file)".to_owned(), |path| path.display().to_string());
        tracing::error!(
            file = from,
            "no principals are configured, so every request is rejected; add them to a file and set `{}`",
            PRINCIPALS_FILE
        );
    }
}
