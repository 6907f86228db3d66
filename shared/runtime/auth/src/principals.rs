//! Authenticates callers with bearer tokens. A local token is the credential of one principal in one workspace. It is
//! declared in the principals file, or issued through the API and recorded in the log. Tokens signed by identity
//! providers are also accepted. See [`crate::identity`].
//!
//! The file and the log store only SHA-256 hashes, so read access does not grant API access. A slow hash would add
//! latency without adding security, because a token has at least 32 random bytes and cannot be guessed.
//!
//! If the file is missing, empty or deleted, its principals are rejected and an error is logged.
//!
//! * [`principal`]: an authenticated caller
//! * [`document`]: the file format
//! * [`recorded`]: the principals in the log; [`roster`]: both sources combined
//! * [`header`]: the token of a request, and the reasons for rejecting it
//! * [`assignable`]: the grants that can be assigned to a principal
//! * [`sessions`]: signed-in browser sessions
//! * [`clients`]: MCP clients that act for a user; [`channels`]: the gateway's channels
//! * [`tasks`]: tokens that are limited to one task
//! * [`voters`]: checks that policies have enough eligible approvers

pub mod assignable;
pub mod channels;
pub mod clients;
mod document;
mod header;
pub mod invitations;
pub(crate) mod principal;
mod recorded;
pub mod roster;
mod sessions;
mod tasks;
pub mod voters;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::Context as _;
use axum::http::HeaderMap;
use contracts::{
    facts::{Actor, ActorType},
    ids::{PrincipalId, WorkspaceId},
    operations::health::FileVersion,
    problem::{Code, Problem},
    registry::Grant,
    time::Timestamp,
};
use domain::principal::administrators::Administrators;
use host::process::Host;

use self::{document::File, recorded::Recorded, roster::Roster, tasks::TaskTokens};
pub use self::{
    document::{Credential, Declarations, Document, PrincipalsError, token, token_hash},
    header::{CREDENTIAL_HEADERS, Unauthenticated, bearer, request_token},
    principal::Principal,
    tasks::{EndedTask, task_token},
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

/// The principals from the file, which is reloaded when it changes, from the log, and from identity providers.
pub struct Principals {
    path: Option<PathBuf>,
    watched: Watched<File>,
    recorded: Option<Recorded>,
    tasks: Option<TaskTokens>,
    providers: Option<Providers>,
    /// The keys that encrypt the session cookies of users authenticated by a provider.
    seal: Option<Seal>,
}

impl Principals {
    /// Loads the file. A missing or empty file has no principals. An invalid file is an error.
    pub fn load(path: Option<&Path>) -> Result<Self, PrincipalsError> {
        let paths = path.map(Path::to_owned).into_iter().collect();
        let watched = Watched::load("the principals", paths, || match path {
            Some(path) => File::read(path),
            None => Ok(File::default()),
        })?;
        Ok(Self {
            path: path.map(Path::to_owned),
            watched,
            recorded: None,
            tasks: None,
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
        public_url: Option<&str>,
    ) -> anyhow::Result<Self> {
        let seal = session_key.map(Seal::parse).transpose();
        let principals = Self {
            providers: providers
                .map(|path| Providers::load(path, public_url))
                .transpose()?,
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
            warn_if_empty(file, &principals.file().credentials);
        }
        Ok(principals)
    }

    /// Creates a fixed set of principals from an in-memory document.
    pub fn of(document: Document) -> Self {
        Self {
            path: None,
            watched: Watched::fixed(File {
                credentials: document.with_effective_grants().principals,
                ..File::default()
            }),
            recorded: None,
            tasks: None,
            providers: None,
            seal: None,
        }
    }

    /// Also accepts the principals that the log records, and rejects those that it has revoked.
    #[must_use]
    pub async fn with_log(mut self, host: Arc<Host>) -> Self {
        self.tasks = Some(TaskTokens::new(Arc::clone(&host)));
        let recorded = Recorded::new(host);
        recorded.directory(Duration::ZERO).await;
        self.recorded = Some(recorded);
        self
    }

    /// Authenticates the request's token and returns its principal. May fetch a provider's keys.
    pub async fn authenticate(
        &self,
        headers: &HeaderMap,
        now: Timestamp,
    ) -> Result<Principal, Unauthenticated> {
        self.authenticate_with(headers, EndedTask::Reject, now)
            .await
    }

    /// Like [`Self::authenticate`], with a choice for the tokens of ended tasks.
    pub async fn authenticate_with(
        &self,
        headers: &HeaderMap,
        ended: EndedTask,
        now: Timestamp,
    ) -> Result<Principal, Unauthenticated> {
        if let Some(session) = self.decrypt_session(headers) {
            return self.resume(&session, now).await;
        }
        let token = &*header::request_token(headers)?;
        if let Some(delegation) = self.open_delegation(token) {
            return self.admit_client(&delegation, now).await;
        }
        if let Some(pass) = self.open_channel_pass(token) {
            return self.admit_channel(&pass, now).await;
        }
        if self.open_invitation(token).is_some() {
            return Err(Unauthenticated::Invitation);
        }
        let is_signed = identity::looks_like_jwt(token);
        let mut roster = self.roster().await?;
        if let Some((tasks, task)) = self.tasks.as_ref().zip(tasks::named_task(token)) {
            return match tasks
                .authenticate(&roster, &task, token, (ended, now))
                .await
            {
                // The agent may have been added since the last check.
                Err(Unauthenticated::Revoked) => {
                    let latest = self.latest_roster().await?;
                    tasks
                        .authenticate(&latest, &task, token, (ended, now))
                        .await
                }
                authenticated => authenticated,
            };
        }
        // Hash the token only if it is short enough to be a local one.
        let hash = (token.len() <= identity::TOKEN_BYTES_MAX).then(|| token_hash(token));
        let find = |roster: &Roster| roster.by_token(&hash.ok_or(Unauthenticated::Unknown)?);
        let mut found = find(&roster);
        if found.is_err() && !is_signed {
            // The token may have been issued since the last check.
            roster = self.latest_roster().await?;
            found = find(&roster);
        }
        match (found, &self.providers) {
            (Ok(found), _) if found.is_valid_at(now) => {
                roster.admit(found.principal(found.grants.clone()))
            }
            (Ok(_), _) => Err(Unauthenticated::Expired),
            (Err(Unauthenticated::Unknown), Some(providers)) if is_signed => {
                let authenticated = providers.authenticate(token, now).await;
                self.admit_signed(providers, authenticated).await
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Returns the local principal that the request's token was issued to, even if the token is no longer valid.
    pub fn token_owner(&self, headers: &HeaderMap) -> Option<(WorkspaceId, PrincipalId)> {
        let hash = token_hash(&header::request_token(headers).ok()?);
        let directory = self.recorded.as_ref().and_then(Recorded::cached);
        let issued = directory.and_then(|directory| directory.token_owner(&hash).cloned());
        issued.or_else(|| {
            let file = self.file();
            roster::find(&file.credentials, &hash).map(|it| (it.workspace.clone(), it.id.clone()))
        })
    }

    pub fn providers(&self) -> Option<&Providers> {
        self.providers.as_ref()
    }

    pub fn seal(&self) -> Option<&Seal> {
        self.seal.as_ref()
    }

    /// Rejects a provider's principal if it is revoked, or if a local principal has the same ID in that workspace.
    async fn admit_signed(
        &self,
        providers: &Providers,
        authenticated: Result<Principal, InvalidToken>,
    ) -> Result<Principal, Unauthenticated> {
        let principal = authenticated.map_err(Unauthenticated::Invalid)?;
        let roster = self.roster().await?;
        let local = roster.credentials_of(&principal.workspace, &principal.actor.id);
        if !local.is_empty() {
            providers.log_rejection(InvalidToken::LocalPrincipal, None);
            return Err(Unauthenticated::Invalid(InvalidToken::LocalPrincipal));
        }
        roster.admit(principal)
    }

    /// Returns a local principal, with the grants of its unexpired credentials. Returns `None` if it has no such
    /// credential.
    pub async fn find_local(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
        now: Timestamp,
    ) -> Result<Option<Principal>, Problem> {
        match self.roster().await?.principal(workspace, id, now) {
            // The principal may have been added since the last check.
            None => self.find_local_confirmed(workspace, id, now).await,
            found => Ok(found),
        }
    }

    /// Like [`Self::find_local`], but reflects every change that was recorded before the call.
    pub async fn find_local_confirmed(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
        now: Timestamp,
    ) -> Result<Option<Principal>, Problem> {
        Ok(self.latest_roster().await?.principal(workspace, id, now))
    }

    /// Returns the local user administrators, reflecting every change that was recorded before the call.
    pub async fn administrators(
        &self,
        workspace: &WorkspaceId,
        now: Timestamp,
    ) -> Result<Administrators, Problem> {
        let credentials = self.latest_roster().await?.user_managers(workspace);
        let tokens = credentials.into_iter().map(|it| (it.id, it.not_after));
        Ok(Administrators::new(tokens, now))
    }

    /// Returns the principal for an identity that the broker has authenticated.
    ///
    /// The broker's users are generated from the principals file, and a revoked principal still knows its password.
    /// A name is therefore rejected if it now belongs to a principal from the API, or was reused since this process
    /// started.
    pub async fn authenticate_broker_user(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
        now: Timestamp,
    ) -> Result<Principal, Problem> {
        let roster = self.roster().await?;
        let rejected = |problem: &str| {
            let detail = format!("`{id}` in workspace `{workspace}` {problem}");
            Err(Problem::new(Code::Unauthenticated, detail))
        };
        let Some(principal) = roster.principal(workspace, id, now) else {
            return rejected("has no valid credential: contact your administrator");
        };
        let entry = roster.directory.get(workspace, id);
        if entry.is_some_and(|entry| entry.api_account().is_some()) {
            return rejected(
                "is not in the principals file, so it has no access over NATS: use HTTP",
            );
        }
        if principal.actor.name_since > self.recorded.as_ref().map(Recorded::first_sequence) {
            return rejected(
                "has the name of a revoked principal: replace its broker password, and restart the services",
            );
        }
        Ok(principal)
    }

    /// Returns the workspaces of the principals in the file. Only these principals can have a broker identity.
    pub fn workspaces(&self) -> BTreeSet<WorkspaceId> {
        let file = self.file();
        let workspaces = file.credentials.iter().map(|it| &it.workspace);
        workspaces.cloned().collect()
    }

    /// Returns what the file declares, for recording in the log. Returns `None` if there is nothing to record.
    /// Unless `is_urgent` is set, the result is the version of the file that requests were last checked against.
    pub fn declarations(&self, is_urgent: bool) -> Option<Arc<Declarations>> {
        self.recorded.as_ref()?;
        let file = if is_urgent {
            self.latest_file()
        } else {
            self.file()
        };
        file.declarations.clone()
    }

    /// Reloads the principals and the identity providers if their files have changed. Returns the version of the former.
    pub fn check_files(&self) -> FileVersion {
        if let Some(providers) = &self.providers {
            providers.check_file();
        }
        FileVersion {
            path: self.path.as_ref().map(|it| it.display().to_string()),
            fingerprint: self.latest_file().fingerprint.clone(),
        }
    }

    /// Returns whether the file has not been written since `time`.
    pub fn is_file_older_than(&self, time: Timestamp) -> bool {
        let modified = self
            .path
            .as_ref()
            .and_then(|it| it.metadata().ok()?.modified().ok());
        let age = modified.and_then(|it| it.duration_since(UNIX_EPOCH).ok());
        let millis = age.and_then(|it| it.as_millis().try_into().ok());
        millis.is_some_and(|it| Timestamp::from_millis(it) < time)
    }

    /// Returns the actor for a request that `principal` makes on behalf of the principal `named`.
    ///
    /// Acting as another principal requires the `act-as` grant. The actor has only the grants that both principals
    /// hold, so impersonation never adds permissions. If `named` is not a local principal, it is treated as a user
    /// without grants.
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
        // Authenticating `principal` has just confirmed the directory.
        let directory = self.recorded.as_ref().and_then(Recorded::cached);
        let roster = Roster {
            file: self.file(),
            directory: directory.unwrap_or_default(),
        };
        let entry = roster.directory.get(&principal.workspace, named);
        if entry.is_some_and(|entry| entry.history.revoked.is_some()) {
            let detail = format!("`{named}` has been revoked, so nobody can act on its behalf");
            return Err(Problem::new(Code::ActorMismatch, detail));
        }
        // An unknown name is accepted, so a variant of a known one would evade the separation of duties.
        if let Some(similar) = roster.directory.similar_name(&principal.workspace, named) {
            let error = domain::principal::Rejection::SimilarName(named.clone(), similar.clone());
            return Err(Problem::new(Code::ActorMismatch, error.to_string()));
        }
        let credentials = roster.credentials_of(&principal.workspace, named);
        let valid = credentials.iter().filter(|it| it.is_valid_at(now));
        let shared = valid.flat_map(|it| it.grants.intersection(&principal.actor.grants));
        let name_since = entry.and_then(|entry| entry.name_since);
        Ok(Actor {
            task: None,
            via: Some(principal.actor.id.clone()),
            name_since: name_since.max(principal.actor.name_since),
            client: None,
            kind: if principal.actor.kind == ActorType::Agent {
                // An agent remains an agent when it acts as a user.
                ActorType::Agent
            } else {
                // Use the impersonated principal's type, even if its credential has expired.
                credentials.first().map_or(ActorType::User, |it| it.kind)
            },
            id: named.clone(),
            grants: shared.cloned().collect(),
        })
    }

    async fn roster(&self) -> Result<Roster, Unauthenticated> {
        self.combine(self.file(), recorded::AGE_MAX).await
    }

    async fn latest_roster(&self) -> Result<Roster, Unauthenticated> {
        self.combine(self.latest_file(), Duration::ZERO).await
    }

    async fn combine(&self, file: Arc<File>, age_max: Duration) -> Result<Roster, Unauthenticated> {
        let directory = match &self.recorded {
            Some(recorded) => recorded.directory(age_max).await,
            None => Some(Arc::default()),
        };
        let directory = directory.ok_or(Unauthenticated::LogUnavailable)?;
        Ok(Roster { file, directory })
    }

    fn file(&self) -> Arc<File> {
        self.watched.current(|_| self.read())
    }

    fn latest_file(&self) -> Arc<File> {
        self.watched.latest(|_| self.read())
    }

    fn read(&self) -> Result<File, PrincipalsError> {
        let Some(path) = &self.path else {
            return Ok(File::default());
        };
        let file = File::read(path)?;
        if self.providers.is_none() {
            warn_if_empty(Some(path), &file.credentials);
        }
        Ok(file)
    }
}

fn warn_if_empty(path: Option<&Path>, credentials: &[Credential]) {
    if credentials.is_empty() {
        let from = path.map_or_else(|| "(no file)".to_owned(), |path| path.display().to_string());
        tracing::error!(
            file = from,
            "no principals are configured in a file, so only tokens issued through the API are accepted; add \
             principals to a file and set `{}`",
            PRINCIPALS_FILE
        );
    }
}
