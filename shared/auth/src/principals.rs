//! Authenticates callers with bearer tokens. Each token in the principals file is the credential of one principal
//! in one workspace. Tokens signed by identity providers are also accepted. See [`crate::identity`].
//!
//! The file stores only SHA-256 hashes, so read access to it does not grant API access. A slow hash would add
//! latency without adding security, because a token has at least 32 random bytes and cannot be guessed.
//!
//! If the file is missing, empty or deleted, every caller is rejected and an error is logged.
//!
//! * [`assignable`]: the grants that can be assigned to a principal
//! * [`sessions`]: signed-in browser sessions
//! * [`voters`]: checks that policies have enough eligible approvers

pub mod assignable;
mod sessions;
pub mod voters;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use axum::http::{HeaderMap, header::AUTHORIZATION};
use contracts::{
    canonical::{Digest, parsing::file},
    facts::{Actor, ActorType},
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
    registry::{Grant, Operation, Role},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use subtle::{Choice, ConditionallySelectable as _, ConstantTimeEq as _};

use crate::{
    cookie,
    identity::{self, InvalidToken, Providers},
    seal::Seal,
    secret::Secret,
    watched::Watched,
};

/// The environment variables that error messages refer to.
pub const PRINCIPALS_FILE: &str = "CONTROL_PLANE_PRINCIPALS_FILE";
pub const SESSION_KEY_FILE: &str = "CONTROL_PLANE_SESSION_KEY_FILE";

/// The minimum token length. Every text encoding of 32 bytes is longer than this.
const TOKEN_CHARS_MIN: usize = 32;

/// An authenticated caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    pub actor: Actor,
    /// The credential's workspace. The request cannot change it.
    pub workspace: WorkspaceId,
}

/// The principals file.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Document {
    pub principals: Vec<Credential>,
}

impl Document {
    /// Parses the content of a principals file without expanding roles. `from` is the file name used in error
    /// messages.
    pub fn parse(text: &str, from: &str) -> Result<Self, PrincipalsError> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let document: Self =
            serde_json::from_str(text).map_err(|source| PrincipalsError::Malformed {
                path: from.to_owned(),
                source,
            })?;
        let conflicts = find_inconsistencies(&document.principals);
        if conflicts.is_empty() {
            Ok(document)
        } else {
            Err(PrincipalsError::Inconsistent {
                path: from.to_owned(),
                faults: conflicts,
            })
        }
    }

    /// Returns the workspaces of all principals in the file.
    pub fn workspaces(&self) -> BTreeSet<WorkspaceId> {
        let workspaces = self
            .principals
            .iter()
            .map(|credential| &credential.workspace);
        workspaces.cloned().collect()
    }

    /// Reads the file and computes each credential's effective grants. A missing or empty file has no principals.
    /// An invalid file is an error.
    pub fn read(path: &Path) -> Result<Self, PrincipalsError> {
        Ok(Self {
            principals: read(path)?,
        })
    }

    /// Like [`Self::read`], but returns roles and grants as written.
    pub fn read_unexpanded(path: &Path) -> Result<Self, PrincipalsError> {
        Ok(Self {
            principals: read_unexpanded(path)?,
        })
    }
}

/// A token and its principal. A principal may have several tokens so that they can be rotated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Credential {
    pub id: PrincipalId,
    #[serde(rename = "type")]
    pub kind: ActorType,
    pub workspace: WorkspaceId,
    /// The roles, whose grants are added to `grants`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roles: BTreeSet<Role>,
    /// Grants from the registry, and custom grants that policies require of approvers.
    pub grants: BTreeSet<String>,
    /// The hash of the token, from [`token_hash`].
    pub token_hash: Digest,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Timestamp>,
}

/// Encodes 32 random bytes as a bearer token.
pub fn token(random: [u8; 32]) -> String {
    Digest::from_bytes(random).to_string()
}

/// Returns the hash that the file stores for a token.
pub fn token_hash(token: &str) -> Digest {
    Digest::of(token.as_bytes())
}

#[derive(Debug, thiserror::Error)]
pub enum PrincipalsError {
    #[error("cannot read the principals file `{path}`")]
    Unreadable {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("invalid principals file `{path}`")]
    Malformed {
        path: String,
        #[source]
        source: serde_json::Error,
    },
    #[error("conflicting principals in `{path}`: {}", faults.join("; "))]
    Inconsistent { path: String, faults: Vec<String> },
}

/// Why authentication failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unauthenticated {
    #[error("missing `Authorization` header: send `Authorization: Bearer <token>`")]
    Missing,
    #[error("malformed `Authorization` header: expected exactly one `Bearer <token>`")]
    Malformed,
    #[error("unknown token")]
    Unknown,
    #[error("the token has expired: request a new one")]
    Expired,
    #[error("{0}")]
    Invalid(InvalidToken),
}

impl Unauthenticated {
    /// Returns `true` if the caller sent a token and it was rejected.
    pub fn is_token_rejected(self) -> bool {
        match self {
            Self::Missing | Self::Malformed => false,
            Self::Unknown | Self::Expired | Self::Invalid(_) => true,
        }
    }
}

impl Unauthenticated {
    /// Returns the retry delay if the token could not be verified because the provider's keys are unavailable.
    pub fn retry_after(self) -> Option<Duration> {
        match self {
            Self::Invalid(InvalidToken::KeysUnavailable { again_seconds }) => {
                Some(Duration::from_secs(again_seconds.into()))
            }
            Self::Missing | Self::Malformed | Self::Unknown | Self::Expired | Self::Invalid(_) => {
                None
            }
        }
    }
}

impl From<Unauthenticated> for Problem {
    fn from(error: Unauthenticated) -> Self {
        let code = match error.retry_after() {
            Some(_) => Code::TokenUnverifiable,
            None => Code::Unauthenticated,
        };
        Self::new(code, error.to_string())
    }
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
            Some(path) => read(path),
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
        let sign_ins = principals
            .providers
            .as_ref()
            .map(Providers::sign_in_providers);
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
        let credentials = document.principals.into_iter();
        let credentials = credentials.map(expand_roles).map(remove_forbidden_grants);
        Self {
            path: None,
            watched: Watched::fixed(credentials.collect()),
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
        let token = &*request_token(headers)?;
        let credentials = self.current();
        // Hash the token only if it is short enough to be in the principals file.
        let hash = (token.len() <= identity::TOKEN_BYTES_MAX).then(|| token_hash(token));
        let Some(found) = hash.and_then(|hash| find(&credentials, &hash)) else {
            return self.authenticate_signed(token, now).await;
        };
        if found.not_after.is_some_and(|expires_at| now >= expires_at) {
            return Err(Unauthenticated::Expired);
        }
        Ok(Principal {
            actor: Actor {
                via: None,
                kind: found.kind,
                id: found.id.clone(),
                grants: found.grants.clone(),
            },
            workspace: found.workspace.clone(),
        })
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
        let local = self.current().iter().any(|credential| {
            credential.id == principal.actor.id && credential.workspace == principal.workspace
        });
        if local {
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
        let valid: Vec<_> = credentials
            .iter()
            .filter(|credential| credential.id == *id && credential.workspace == *workspace)
            .filter(|credential| {
                credential
                    .not_after
                    .is_none_or(|expires_at| now < expires_at)
            })
            .collect();
        let grants = valid.iter().flat_map(|credential| &credential.grants);
        Some(Principal {
            actor: Actor {
                via: None,
                kind: valid.first()?.kind,
                id: id.clone(),
                grants: grants.cloned().collect(),
            },
            workspace: workspace.clone(),
        })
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
        let named_credentials: Vec<_> = credentials
            .iter()
            .filter(|credential| {
                credential.id == *named && credential.workspace == principal.workspace
            })
            .collect();
        let shared = named_credentials
            .iter()
            .filter(|credential| {
                credential
                    .not_after
                    .is_none_or(|expires_at| now < expires_at)
            })
            .flat_map(|credential| credential.grants.intersection(&principal.actor.grants));
        Ok(Actor {
            via: Some(principal.actor.id.clone()),
            kind: if principal.actor.kind == ActorType::Agent {
                // An agent remains an agent when it acts as a user.
                ActorType::Agent
            } else {
                // Use the impersonated principal's type, even if its credential has expired.
                named_credentials
                    .first()
                    .map_or(ActorType::User, |credential| credential.kind)
            },
            id: named.clone(),
            grants: shared.cloned().collect(),
        })
    }

    fn current(&self) -> Arc<Vec<Credential>> {
        self.watched.current(|_| {
            let Some(path) = &self.path else {
                return Ok(Vec::new());
            };
            let credentials = read(path)?;
            if self.providers.is_none() {
                warn_if_empty(Some(path), &credentials);
            }
            Ok::<_, PrincipalsError>(credentials)
        })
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

/// Returns the token from the `Authorization` header, or else from the session cookie.
fn request_token(headers: &HeaderMap) -> Result<Cow<'_, str>, Unauthenticated> {
    if headers.contains_key(AUTHORIZATION) {
        return bearer(headers).map(Cow::Borrowed);
    }
    let token = cookie::token(headers).ok_or(Unauthenticated::Missing)?;
    if token.len() < TOKEN_CHARS_MIN {
        return Err(Unauthenticated::Unknown);
    }
    Ok(Cow::Owned(token))
}

/// Returns the bearer token from the `Authorization` header, without authenticating it.
pub fn bearer(headers: &HeaderMap) -> Result<&str, Unauthenticated> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let value = values.next().ok_or(Unauthenticated::Missing)?;
    if values.next().is_some() {
        return Err(Unauthenticated::Malformed);
    }
    let text = value.to_str().map_err(|_| Unauthenticated::Malformed)?;
    match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
            let token = token.trim_start_matches(' ');
            if token.contains(' ') || token.is_empty() {
                Err(Unauthenticated::Malformed)
            } else if token.len() < TOKEN_CHARS_MIN {
                Err(Unauthenticated::Unknown)
            } else {
                Ok(token)
            }
        }
        Some(_) | None => Err(Unauthenticated::Malformed),
    }
}

fn read(path: &Path) -> Result<Vec<Credential>, PrincipalsError> {
    let credentials = read_unexpanded(path)?;
    assignable::warn_about_typos(
        path,
        credentials.iter().flat_map(|credential| &credential.grants),
    );
    let credentials = credentials.into_iter();
    let credentials: Vec<_> = credentials
        .map(expand_roles)
        .map(remove_forbidden_grants)
        .collect();
    tracing::info!(
        file = %path.display(),
        credentials = credentials.len(),
        "principals loaded"
    );
    Ok(credentials)
}

fn read_unexpanded(path: &Path) -> Result<Vec<Credential>, PrincipalsError> {
    let shown = || path.display().to_string();
    let unreadable = |source| PrincipalsError::Unreadable {
        path: shown(),
        source,
    };
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(source) => return Err(unreadable(source)),
    };
    let file = file::decode(&bytes, path)
        .map_err(|error| unreadable(io::Error::new(io::ErrorKind::InvalidData, error)))?;
    Ok(Document::parse(&file.json, &shown())?.principals)
}

/// Expands the credential's roles into grants.
fn expand_roles(mut credential: Credential) -> Credential {
    let granted = credential
        .roles
        .iter()
        .flat_map(|role| role.grants_for(credential.kind));
    let granted: Vec<_> = granted.map(|grant| grant.to_string()).collect();
    credential.grants.extend(granted);
    credential
}

fn find_inconsistencies(credentials: &[Credential]) -> Vec<String> {
    let mut conflicts = Vec::new();
    let mut tokens = BTreeMap::new();
    let mut kinds = BTreeMap::new();
    for credential in credentials {
        if let Some(other) = tokens.insert(credential.token_hash, &credential.id) {
            conflicts.push(format!(
                "`{other}` and `{}` have the same token",
                credential.id
            ));
        }
        let kind = *kinds
            .entry((&credential.workspace, &credential.id))
            .or_insert(credential.kind);
        if kind != credential.kind {
            conflicts.push(format!(
                "`{}` has two different types in workspace `{}`",
                credential.id, credential.workspace
            ));
        }
    }
    conflicts
}

/// Removes and logs the grants that a principal of this type may not hold.
fn remove_forbidden_grants(mut held: Credential) -> Credential {
    for grant in Grant::ALL {
        if !grant.may_be_held_by(held.kind) && held.grants.remove(grant.as_str()) {
            tracing::warn!(
                principal = %held.id,
                workspace = %held.workspace,
                "ignoring grant `{grant}` because agents may not hold it; remove it from the file"
            );
        }
    }
    held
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
