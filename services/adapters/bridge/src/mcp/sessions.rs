//! The sessions or processes of one server: one that all calls share, or one for each requester.

use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError},
    thread::available_parallelism,
    time::Duration,
};

use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::{ConnectionId, ExecutionId, Fingerprint},
    requester::{Requester, SessionRequest},
    step_error::StepError,
};
use futures::future::join_all;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};
use worker::Failure;

use super::{
    connection::McpConnection,
    endpoint::{Endpoint, Kind},
    health::Health,
    local_clients::{LocalClients, Unstartable},
    open_error::OpenError,
    selection::{Loss, Markers},
    session_state::SessionState,
};
use crate::{
    accounts::Account,
    file::{McpServer, Sessions},
};

/// A typical server process uses 50 to 100 MB, and a remote session one or two sockets.
const PROCESSES_MAX_DEFAULT: usize = 64;
const REMOTE_SESSIONS_MAX_DEFAULT: usize = 256;

/// A session keeps its state for as long as its next call can wait for approval by default.
const IDLE_TIMEOUT_DEFAULT: Duration = Duration::from_hours(24);

/// At the limit, a session is replaced only after it has been idle for this long. An agent therefore keeps its state
/// between consecutive calls, and a process that was slow to start is still there when its call is sent again.
const REPLACEABLE_AFTER: Duration = Duration::from_mins(1);

/// The shortest interval at which idle sessions are closed.
const EVICTION_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// How often sessions are checked for a client that has exited, which another process can only be polled for.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_secs(5);

const CLIENT_EXPIRED: &str = "the call was not sent, because the variables of the client that made it are no longer \
                              available: repeat it from the client";

/// Limits how many processes start at once. Otherwise, those of many new requesters compete for the CPU until all of
/// them time out, and again on each retry.
static PROCESS_STARTS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(available_parallelism().map_or(1, NonZeroUsize::get)));

pub struct SessionPool {
    pub endpoint: Endpoint,
    pub is_separate: bool,
    pub health: Health,
    /// Present if the server inherits from the client that calls it.
    pub clients: Option<Arc<dyn LocalClients>>,
    is_personal: bool,
    sessions: Mutex<BTreeMap<Owner, Entry>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    /// The session that was opened at startup, until the first call takes it.
    Nobody,
    /// All calls if sessions are shared. Otherwise, those from an earlier release, which does not identify requesters.
    Everyone,
    Requester(Digest, Option<ConnectionId>),
}

struct Entry {
    session: Arc<Session>,
    /// The client whose exit ends the session.
    client: Option<Fingerprint>,
    calls: usize,
    /// Whether the last call only started the server, and is about to be sent again.
    expects_resend: bool,
    last_used: Instant,
    /// The executions that wait for approval in this session, and until when they can.
    kept: BTreeMap<ExecutionId, Instant>,
}

pub struct Session {
    pub endpoint: Endpoint,
    pub health: Health,
    connection: tokio::sync::Mutex<Option<McpConnection>>,
    state: Mutex<SessionState>,
}

/// A call's use of a session, which prevents its eviction.
pub struct Lease<'a> {
    pub session: Arc<Session>,
    pool: &'a SessionPool,
    owner: Owner,
}

impl SessionPool {
    pub fn new(
        endpoint: Endpoint,
        is_personal: bool,
        clients: Option<Arc<dyn LocalClients>>,
    ) -> Self {
        let is_separate = is_personal || endpoint.client.sessions == Sessions::Separate;
        assert!(
            clients.is_none() || (is_separate && !is_personal),
            "a client's environment belongs to one session, which has no other account"
        );
        let pool = Self {
            is_separate,
            endpoint,
            health: Health::default(),
            clients,
            is_personal,
            sessions: Mutex::default(),
        };
        if !is_personal && pool.clients.is_none() {
            pool.lock()
                .insert(Owner::Nobody, pool.entry(pool.endpoint.clone(), None));
        }
        pool
    }

    /// Identifies the calls that may share a session.
    pub fn key(&self, session: Digest, client: Option<&Fingerprint>) -> Digest {
        match (&self.clients, client) {
            (Some(_), Some(client)) => facts_digest(&(session, client)),
            (None, _) | (_, None) => session,
        }
    }

    pub fn key_of(&self, requester: &Requester) -> Digest {
        self.key(requester.session, requester.local_client.as_ref())
    }

    /// Returns a session that no call uses, and that its caller must close.
    pub fn probe(&self, endpoint: Endpoint) -> Arc<Session> {
        self.entry(endpoint, None).session
    }

    fn entry(&self, endpoint: Endpoint, client: Option<Fingerprint>) -> Entry {
        // One user's account says nothing about the server.
        let health = if self.is_personal {
            Health::default()
        } else {
            self.health.clone()
        };
        let session = Session {
            endpoint,
            health,
            connection: tokio::sync::Mutex::default(),
            state: Mutex::default(),
        };
        Entry {
            session: Arc::new(session),
            client,
            calls: 0,
            expects_resend: false,
            last_used: Instant::now(),
            kept: BTreeMap::new(),
        }
    }

    /// Returns the session to open at startup, if no call has taken it. A tool that is personal or inherits has none.
    pub fn initial(&self) -> Option<Arc<Session>> {
        self.lock()
            .get(&Owner::Nobody)
            .map(|it| Arc::clone(&it.session))
    }

    /// Returns the requester's session, and creates it if there is room.
    pub async fn lease(
        &self,
        requester: Option<&Requester>,
        account: &Account,
    ) -> Result<Lease<'_>, Failure> {
        let owner = self.owner(requester);
        let Some(clients) = &self.clients else {
            return self
                .lease_entry(owner, || {
                    Ok(self.entry(self.endpoint.with_account(account), None))
                })
                .await;
        };
        let client = requester.and_then(|it| it.local_client.as_ref());
        let server = match clients.server(client) {
            Ok(server) => server,
            Err(Unstartable::ClientExpired) => {
                return Err(Failure::of(StepError::ClientExpired, CLIENT_EXPIRED));
            }
            Err(Unstartable::Incomplete(cause)) => {
                if client.is_some_and(|it| !clients.has_exited(it)) {
                    self.health.record_unsent(&self.endpoint, &cause);
                }
                return Err(not_startable(cause));
            }
        };
        if !self.lock().contains_key(&owner) {
            // The server of a client that has restarted may still hold a port or a lock.
            self.close_abandoned().await;
        }
        let create = || {
            let endpoint = self.endpoint.with_server(&server).map_err(not_startable)?;
            Ok(self.entry(endpoint, client.cloned()))
        };
        let lease = self.lease_entry(owner, create).await?;
        lease.session.update_roots(&server).await;
        Ok(lease)
    }

    async fn lease_entry(
        &self,
        owner: Owner,
        create: impl FnOnce() -> Result<Entry, Failure>,
    ) -> Result<Lease<'_>, Failure> {
        let mut replaced = None;
        let lease = {
            let mut sessions = self.lock();
            if let Some(initial) = sessions.remove(&Owner::Nobody) {
                sessions.insert(owner, initial);
            }
            if !sessions.contains_key(&owner) {
                let is_full = sessions.len() >= self.limit();
                let idlest = is_full.then(|| self.replaceable(&sessions)).transpose()?;
                sessions.insert(owner, create()?);
                replaced = idlest.and_then(|it| sessions.remove(&it));
            }
            let Some(entry) = sessions.get_mut(&owner) else {
                unreachable!("it has just been added");
            };
            entry.calls += 1;
            entry.expects_resend = false;
            Lease {
                session: Arc::clone(&entry.session),
                pool: self,
                owner,
            }
        };
        if let Some(replaced) = replaced {
            tracing::info!(server = %self.endpoint, "closing an idle session to stay within `sessionsMax`");
            replaced.session.close().await;
        }
        Ok(lease)
    }

    /// Keeps the requester's session for a call that waits, unless a new one would be the same.
    pub fn keep(&self, request: &SessionRequest) {
        let mut sessions = self.lock();
        let entry = sessions.get_mut(&self.owner(Some(&request.requester)));
        let Some(entry) = entry.filter(|it| it.session.state().identity().is_some()) else {
            return;
        };
        let now = Instant::now();
        let until = now.checked_add(Duration::from_millis(request.keep_ms));
        entry
            .kept
            .extend(until.map(|it| (request.execution_id, it)));
        entry.kept.retain(|_, until| now < *until);
    }

    /// Returns the session with this [`Self::key`].
    pub fn session_of(&self, requester: Digest) -> Option<Arc<Session>> {
        let is_own = |owner: &Owner| match owner {
            Owner::Requester(it, _) => *it == requester,
            Owner::Everyone => !self.is_separate,
            Owner::Nobody => false,
        };
        let sessions = self.lock();
        let (_, entry) = sessions.iter().find(|it| is_own(it.0))?;
        Some(Arc::clone(&entry.session))
    }

    fn owner(&self, requester: Option<&Requester>) -> Owner {
        match requester {
            Some(it) if self.is_separate => Owner::Requester(self.key_of(it), it.connection_id),
            Some(_) | None => Owner::Everyone,
        }
    }

    /// Closes the sessions that are no longer needed. Never returns.
    pub async fn evict(&self) {
        let abandoned = async {
            while self.clients.is_some() {
                sleep(EXIT_CHECK_INTERVAL).await;
                self.close_abandoned().await;
            }
        };
        tokio::join!(self.evict_idle(), abandoned);
    }

    /// As without the control plane, a server ends with its client, unless one of its calls is still to run in it.
    async fn close_abandoned(&self) {
        let Some(clients) = &self.clients else { return };
        let is_abandoned = |entry: &Entry| {
            entry
                .idle_for()
                .is_some_and(|it| !entry.expects_resend || it >= REPLACEABLE_AFTER)
                && entry
                    .client
                    .as_ref()
                    .is_some_and(|it| clients.has_exited(it))
        };
        self.close_where(|_, it| is_abandoned(it)).await;
    }

    /// Closes separate sessions when they have been idle for too long.
    async fn evict_idle(&self) {
        let timeout = self.idle_timeout();
        let idle_for = |owner: &Owner, entry: &Entry| match owner {
            Owner::Requester(..) => entry.idle_for(),
            Owner::Nobody | Owner::Everyone => None,
        };
        loop {
            let longest = self
                .lock()
                .iter()
                .filter_map(|(owner, it)| idle_for(owner, it))
                .max();
            sleep(
                timeout
                    .saturating_sub(longest.unwrap_or_default())
                    .max(EVICTION_INTERVAL_MIN),
            )
            .await;
            self.close_where(|owner, it| idle_for(owner, it) >= Some(timeout))
                .await;
        }
    }

    /// Closes the sessions that use a deleted credential. Their running calls finish first.
    pub async fn close_account(&self, id: ConnectionId) {
        self.close_where(|owner, _| matches!(owner, Owner::Requester(_, Some(it)) if *it == id))
            .await;
    }

    pub async fn close_all(&self) {
        self.close_where(|_, _| true).await;
    }

    async fn close_where(&self, matches: impl Fn(&Owner, &Entry) -> bool) {
        let removed: Vec<_> = self
            .lock()
            .extract_if(.., |owner, it| matches(owner, it))
            .collect();
        let mut closing = Vec::new();
        for (_, entry) in &removed {
            closing.push(entry.session.close());
        }
        join_all(closing).await;
    }

    fn replaceable(&self, sessions: &BTreeMap<Owner, Entry>) -> Result<Owner, Failure> {
        let idlest = sessions
            .iter()
            .filter_map(|(owner, it)| Some((it.idle_for()?, *owner)))
            .max();
        if let Some((idle_for, owner)) = idlest
            && idle_for >= REPLACEABLE_AFTER.min(self.idle_timeout())
        {
            return Ok(owner);
        }
        let message = format!(
            "all sessions with the MCP server are in use: wait, or raise `sessionsMax` ({}) in the tool's entry or bridge file",
            self.limit()
        );
        Err(Failure::of(StepError::ToolOccupied, message))
    }

    fn limit(&self) -> usize {
        let default = match self.endpoint.kind {
            Kind::Http(_) => REMOTE_SESSIONS_MAX_DEFAULT,
            Kind::Process(..) => PROCESSES_MAX_DEFAULT,
        };
        self.endpoint
            .client
            .sessions_max
            .map_or(default, NonZeroUsize::get)
    }

    fn idle_timeout(&self) -> Duration {
        self.endpoint
            .client
            .idle_timeout_ms
            .map_or(IDLE_TIMEOUT_DEFAULT, Duration::from_millis)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Owner, Entry>> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Another attempt would have the same values.
fn not_startable(cause: impl std::fmt::Display) -> Failure {
    Failure {
        retryable: false,
        ..Failure::of(
            StepError::CredentialsUnavailable,
            format!("the call was not sent: {cause}"),
        )
    }
}

impl Entry {
    fn idle_for(&self) -> Option<Duration> {
        let is_kept = self.kept.values().any(|until| Instant::now() < *until);
        (self.calls == 0 && !is_kept).then(|| self.last_used.elapsed())
    }
}

impl Lease<'_> {
    /// Keeps a server that was slow to start until its call is sent again, even if its client has exited.
    pub fn expect_resend(&self) {
        self.update(|entry| entry.expects_resend = true);
    }

    fn update(&self, change: impl FnOnce(&mut Entry)) {
        if let Some(entry) = self.pool.lock().get_mut(&self.owner)
            && Arc::ptr_eq(&entry.session, &self.session)
        {
            change(entry);
        }
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        self.update(|entry| {
            entry.calls -= 1;
            entry.last_used = Instant::now();
        });
    }
}

impl Session {
    /// Returns the connection. Reopens it if it was lost or if the child process's secrets have changed.
    pub async fn connection(&self) -> Result<McpConnection, OpenError> {
        let mut current = self.connection.lock().await;
        if let Some(connection) = current
            .as_ref()
            .filter(|connection| connection.is_usable(&self.endpoint))
        {
            return Ok(connection.clone());
        }
        self.state().reset();
        if let Some(lost) = current.take() {
            lost.close().await;
        }
        let _permit = match self.endpoint.kind {
            Kind::Process(..) => PROCESS_STARTS.acquire().await.ok(),
            Kind::Http(_) => None,
        };
        let opening = McpConnection::open(&self.endpoint);
        let opened = self.health.observe(&self.endpoint, opening).await;
        let connection = opened.inspect_err(|error| {
            tracing::warn!(server = %self.endpoint, %error, "cannot reach the MCP server");
        })?;
        Ok(current.insert(connection).clone())
    }

    async fn update_roots(&self, server: &McpServer) {
        if self.endpoint.roots.replace(server.roots())
            && let Some(connection) = self.connection.lock().await.as_ref()
        {
            connection.announce_roots().await;
        }
    }

    /// Before a call, learns what an earlier session had selected, and stores what this one is about to select.
    pub async fn track_selection(
        &self,
        markers: &Markers<'_>,
        action: &str,
    ) -> Result<(), Failure> {
        if self.state().needs_markers() {
            let loss = if worker::requester().is_some_and(|it| it.is_after_restore) {
                Loss {
                    actions: markers.actions.clone(),
                    reported_ago: None,
                }
            } else {
                markers.loss().await?
            };
            self.state().learn_loss(loss);
        }
        if markers.actions.contains(action) && !self.state().marked.contains(action) {
            markers.set_selected(action).await?;
            self.state().marked.insert(action.to_owned());
        }
        Ok(())
    }

    /// Stores which losses a call has reported. If that fails, they are reported again after a restart.
    pub async fn settle_loss(&self, markers: &Markers<'_>) {
        for action in markers.actions {
            let Some(ago) = self.state().reported_ago(action) else {
                continue;
            };
            let _ = markers.set_reported(action, ago).await;
            // Another call may have begun to select it in the meantime.
            if self.state().reported_ago(action).is_none() {
                let _ = markers.set_selected(action).await;
            }
        }
    }

    pub fn has_state(&self, connection: &McpConnection) -> bool {
        !self.endpoint.is_stateless() && connection.has_session()
    }

    pub fn state(&self) -> MutexGuard<'_, SessionState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub async fn close(&self) {
        if let Some(connection) = self.connection.lock().await.take() {
            connection.close().await;
        }
    }
}
