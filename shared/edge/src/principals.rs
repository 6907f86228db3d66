//! Authentication of callers by bearer tokens. Each token in the file is the credential of one principal
//! in one workspace. Tokens signed by identity providers are accepted too: see [`crate::identity`].
//!
//! The file holds SHA-256 hashes, so a reader of the file cannot call. A slow hash would cost time
//! and add nothing, because a token is at least 32 random bytes, which cannot be guessed.
//!
//! If the file is missing, empty or removed, every caller is refused, and the log says so.
//!
//! * [`given`]: the grants that a principal can be given
//! * [`sessions`]: browsers in which somebody has signed in
//! * [`voters`]: the people who could give the votes that policies ask for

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
    canonical::{Digest, reading::file},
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
    config::{Config, names},
    identity::{self, Invalid, Providers},
    session::{cookie, seal::Seal},
    watched::Watched,
};

pub mod given;
mod sessions;
pub mod voters;

/// The minimum length of a token. 32 bytes are longer than this in every text encoding.
const TOKEN_CHARS_MIN: usize = 32;

/// An authenticated caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    pub actor: Actor,
    /// The workspace of the credential. The request has no influence on it.
    pub workspace: WorkspaceId,
}

/// The file of principals.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Document {
    pub principals: Vec<Credential>,
}

impl Document {
    /// Parses the text, with roles and grants as written. `from` names the source in errors.
    pub fn parse(text: &str, from: &str) -> Result<Self, PrincipalsError> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let document: Self =
            serde_json::from_str(text).map_err(|source| PrincipalsError::Malformed {
                path: from.to_owned(),
                source,
            })?;
        let faults = contradictions(&document.principals);
        if faults.is_empty() {
            Ok(document)
        } else {
            Err(PrincipalsError::Contradictory {
                path: from.to_owned(),
                faults,
            })
        }
    }

    /// The workspaces of all principals in the file.
    pub fn workspaces(&self) -> BTreeSet<WorkspaceId> {
        let workspaces = self.principals.iter().map(|held| &held.workspace);
        workspaces.cloned().collect()
    }

    /// Reads the file, with the grants that each credential really has. A missing or empty file
    /// holds no principals, and a faulty one is an error.
    pub fn read(path: &Path) -> Result<Self, PrincipalsError> {
        Ok(Self {
            principals: read(path)?,
        })
    }

    /// Reads the file like [`Self::read`], but with roles and grants as written.
    pub fn read_as_written(path: &Path) -> Result<Self, PrincipalsError> {
        Ok(Self {
            principals: written(path)?,
        })
    }
}

/// A token and its principal. A principal may have several tokens, so that they can be replaced one
/// at a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Credential {
    pub id: PrincipalId,
    #[serde(rename = "type")]
    pub kind: ActorType,
    pub workspace: WorkspaceId,
    /// The roles. The grants that they stand for are added to `grants`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roles: BTreeSet<Role>,
    /// Grants of the registry, and any others that policies name as approvers.
    pub grants: BTreeSet<String>,
    /// The hash of the token, from [`token_hash`].
    pub token_hash: Digest,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Timestamp>,
}

/// Writes 32 random bytes as a token, in the form that callers send.
pub fn token(random: [u8; 32]) -> String {
    Digest::from_bytes(random).to_string()
}

/// The hash that the file holds for a token.
pub fn token_hash(token: &str) -> Digest {
    Digest::of(token.as_bytes())
}

#[derive(Debug, thiserror::Error)]
pub enum PrincipalsError {
    #[error("cannot read the principals in `{path}`")]
    Unreadable {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("the principals in `{path}` are not as they should be")]
    Malformed {
        path: String,
        #[source]
        source: serde_json::Error,
    },
    #[error("the principals in `{path}` contradict each other: {}", faults.join("; "))]
    Contradictory { path: String, faults: Vec<String> },
}

/// The reason why a caller is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unauthenticated {
    #[error("there is no `Authorization` header: send `Authorization: Bearer <token>`")]
    Missing,
    #[error("the `Authorization` header is not one `Bearer <token>`")]
    Malformed,
    #[error("the token is not known")]
    Unknown,
    #[error("the token has expired: ask for a new one")]
    Expired,
    #[error("{0}")]
    Invalid(Invalid),
}

impl Unauthenticated {
    /// Returns `true` if the caller sent a token and it is invalid.
    pub fn is_of_token(self) -> bool {
        match self {
            Self::Missing | Self::Malformed => false,
            Self::Unknown | Self::Expired | Self::Invalid(_) => true,
        }
    }
}

impl Unauthenticated {
    /// The time after which a retry makes sense. Present only if the token could not be verified for now.
    pub fn again_after(self) -> Option<Duration> {
        match self {
            Self::Invalid(Invalid::NoKeys { again_seconds }) => {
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
        let code = match error.again_after() {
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
    pub fn authorise(
        &self,
        operation: &Operation,
        input: &Map<String, Value>,
    ) -> Result<(), Problem> {
        operation
            .authorise(&self.actor, input)
            .map_err(Problem::missing_grant)
    }
}

/// The principals of the file, which is read again when it changes, and those of identity providers.
pub struct Principals {
    path: Option<PathBuf>,
    watched: Watched<Vec<Credential>>,
    providers: Option<Providers>,
    /// Opens the sessions of those for whom a provider vouches.
    seal: Option<Seal>,
}

impl Principals {
    /// Reads the file. A missing or empty file means that there are no principals, and a faulty one
    /// is an error.
    pub fn load(path: Option<&Path>) -> Result<Self, PrincipalsError> {
        let paths = path.map(Path::to_owned).into_iter().collect();
        let watched = Watched::load("the principals stay", paths, || match path {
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

    /// Loads the configured sources: the file of principals, and the identity providers. Without
    /// any, every caller is refused, and the log says so.
    pub fn configured(config: &Config) -> anyhow::Result<Self> {
        let providers = config.identity_providers_file.as_deref();
        let seal = config.session_key.as_ref().map(Seal::of).transpose();
        let principals = Self {
            providers: providers.map(Providers::load).transpose()?,
            seal: seal.context(names::SESSION_KEY_FILE)?,
            ..Self::load(config.principals_file.as_deref())?
        };
        let sign_ins = principals.providers.as_ref().map(Providers::sign_ins);
        anyhow::ensure!(
            principals.seal.is_some() || sign_ins.is_none_or(|names| names.is_empty()),
            "people are to sign in at an identity provider, and nothing seals their sessions: set `{}` to a \
             file with the same key for intake and the projector, such as from `openssl rand -hex 32`",
            names::SESSION_KEY_FILE
        );
        if principals.providers.is_none() {
            warn_of_nobody(config.principals_file.as_deref(), &principals.current());
        }
        Ok(principals)
    }

    /// The principals of a document that comes from no file and does not change.
    pub fn of(document: Document) -> Self {
        let credentials = document.principals.into_iter();
        let credentials = credentials.map(with_roles).map(without_forbidden);
        Self {
            path: None,
            watched: Watched::fixed(credentials.collect()),
            providers: None,
            seal: None,
        }
    }

    /// Returns the principal whose token the request carries. A provider's keys may have to be fetched first.
    pub async fn authenticate(
        &self,
        headers: &HeaderMap,
        now: Timestamp,
    ) -> Result<Principal, Unauthenticated> {
        if let Some(session) = self.sealed(headers) {
            return self.resume(&session, now);
        }
        let token = &*sent(headers)?;
        let credentials = self.current();
        // A longer text cannot be a token of the file, and is not worth hashing.
        let hash = (token.len() <= identity::TOKEN_BYTES_MAX).then(|| token_hash(token));
        let Some(found) = hash.and_then(|hash| find(&credentials, &hash)) else {
            return self.authenticate_signed(token, now).await;
        };
        if found.not_after.is_some_and(|end| now >= end) {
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
        let Some(providers) = providers.filter(|_| identity::is_alike(token)) else {
            return Err(Unauthenticated::Unknown);
        };
        let authenticated = providers.authenticate(token, now).await;
        self.foreign(providers, authenticated)
    }

    pub fn providers(&self) -> Option<&Providers> {
        self.providers.as_ref()
    }

    pub fn seal(&self) -> Option<&Seal> {
        self.seal.as_ref()
    }

    /// Refuses a principal of a provider who is known by other tokens.
    fn foreign(
        &self,
        providers: &Providers,
        authenticated: Result<Principal, Invalid>,
    ) -> Result<Principal, Unauthenticated> {
        let principal = authenticated.map_err(Unauthenticated::Invalid)?;
        let local = self
            .current()
            .iter()
            .any(|held| held.id == principal.actor.id && held.workspace == principal.workspace);
        if local {
            providers.tell(Invalid::LocalPrincipal, None);
            return Err(Unauthenticated::Invalid(Invalid::LocalPrincipal));
        }
        Ok(principal)
    }

    /// The principal that the broker has authenticated under this name. It has the grants of its
    /// unexpired credentials. Without such a credential there is no principal.
    pub fn named(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
        now: Timestamp,
    ) -> Option<Principal> {
        let credentials = self.current();
        let valid: Vec<_> = credentials
            .iter()
            .filter(|held| held.id == *id && held.workspace == *workspace)
            .filter(|held| held.not_after.is_none_or(|end| now < end))
            .collect();
        let grants = valid.iter().flat_map(|held| &held.grants);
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

    /// The workspaces of the principals in the file. Only these principals may be known to the broker.
    pub fn workspaces(&self) -> BTreeSet<WorkspaceId> {
        let credentials = self.current();
        let workspaces = credentials.iter().map(|held| &held.workspace);
        workspaces.cloned().collect()
    }

    /// Returns the actor of a request by `principal` that names `named` as its author.
    ///
    /// With the grant `act-as` this may be somebody else. The actor then has only the grants that
    /// both hold: a principal lends its name and never its grants. A name that is not in the file
    /// stands for a user without grants.
    pub fn acting(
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
                    "the credential is that of `{}`: name no one else, or get the grant `act-as`",
                    principal.actor.id
                ),
            ));
        }
        let credentials = self.current();
        let theirs: Vec<_> = credentials
            .iter()
            .filter(|held| held.id == *named && held.workspace == principal.workspace)
            .collect();
        let shared = theirs
            .iter()
            .filter(|held| held.not_after.is_none_or(|end| now < end))
            .flat_map(|held| held.grants.intersection(&principal.actor.grants));
        Ok(Actor {
            via: Some(principal.actor.id.clone()),
            kind: if principal.actor.kind == ActorType::Agent {
                // An agent does not become a person by using a person's name.
                ActorType::Agent
            } else {
                // The type of an expired credential still holds.
                theirs.first().map_or(ActorType::User, |held| held.kind)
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
                warn_of_nobody(Some(path), &credentials);
            }
            Ok::<_, PrincipalsError>(credentials)
        })
    }
}

/// Compares the hash with all credentials, even after a match, so that the time taken reveals nothing.
fn find<'a>(credentials: &'a [Credential], hash: &Digest) -> Option<&'a Credential> {
    let mut index = 0_u64;
    let mut found = Choice::from(0);
    for (at, held) in (0_u64..).zip(credentials) {
        let same = held.token_hash.bytes().ct_eq(hash.bytes());
        index.conditional_assign(&at, same);
        found |= same;
    }
    if bool::from(found) {
        credentials.get(usize::try_from(index).ok()?)
    } else {
        None
    }
}

/// The token of a request: that of its header, or else that of the browser's session.
fn sent(headers: &HeaderMap) -> Result<Cow<'_, str>, Unauthenticated> {
    if headers.contains_key(AUTHORIZATION) {
        return bearer(headers).map(Cow::Borrowed);
    }
    let token = cookie::token(headers).ok_or(Unauthenticated::Missing)?;
    if token.len() < TOKEN_CHARS_MIN {
        return Err(Unauthenticated::Unknown);
    }
    Ok(Cow::Owned(token))
}

/// The token in the header of a request, whether valid or not.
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
    let credentials = written(path)?;
    given::warn_of_slips(path, credentials.iter().flat_map(|held| &held.grants));
    let credentials = credentials.into_iter();
    let credentials: Vec<_> = credentials.map(with_roles).map(without_forbidden).collect();
    tracing::info!(
        file = %path.display(),
        credentials = credentials.len(),
        "principals loaded"
    );
    Ok(credentials)
}

fn written(path: &Path) -> Result<Vec<Credential>, PrincipalsError> {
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

/// Adds the grants that the credential's roles stand for.
fn with_roles(mut held: Credential) -> Credential {
    let granted = held
        .roles
        .iter()
        .flat_map(|role| role.grants_for(held.kind));
    let granted: Vec<_> = granted.map(|grant| grant.to_string()).collect();
    held.grants.extend(granted);
    held
}

fn contradictions(credentials: &[Credential]) -> Vec<String> {
    let mut faults = Vec::new();
    let mut tokens = BTreeMap::new();
    let mut kinds = BTreeMap::new();
    for held in credentials {
        if let Some(other) = tokens.insert(held.token_hash, &held.id) {
            faults.push(format!("`{other}` and `{}` have the same token", held.id));
        }
        let kind = *kinds
            .entry((&held.workspace, &held.id))
            .or_insert(held.kind);
        if kind != held.kind {
            faults.push(format!(
                "`{}` has two types in `{}`",
                held.id, held.workspace
            ));
        }
    }
    faults
}

/// Removes grants that a principal of this type may not hold, and logs each.
fn without_forbidden(mut held: Credential) -> Credential {
    for grant in Grant::ALL {
        if !grant.may_be_held_by(held.kind) && held.grants.remove(grant.as_str()) {
            tracing::warn!(
                principal = %held.id,
                workspace = %held.workspace,
                "the grant `{grant}` is ignored: no agent may hold it; take it out of the file"
            );
        }
    }
    held
}

fn warn_of_nobody(path: Option<&Path>, credentials: &[Credential]) {
    if credentials.is_empty() {
        let from = path.map_or_else(|| "(no file)".to_owned(), |path| path.display().to_string());
        tracing::error!(
            file = from,
            "no principals are configured: every request is refused; name them in a file and set \
             `{}`",
            names::PRINCIPALS_FILE
        );
    }
}
