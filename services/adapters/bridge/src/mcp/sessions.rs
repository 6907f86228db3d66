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
    ids::{ConnectionId, ExecutionId, Fingerprint},
    requester::{Requester, SessionRequest},
    step_error::StepError,
};
use futures::future::join_all;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};
use worker::{Call, Failure};

use super::{
    connection::McpConnection,
    endpoint::{Endpoint, Kind},
    open_error::OpenError,
    selection::{Marker, Selection, is_selecting},
};
use crate::{accounts::Account, file::Sessions};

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

/// Limits how many processes start at once. Otherwise, those of many new requesters compete for the CPU until all of
/// them time out, and again on each retry.
static PROCESS_STARTS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(available_parallelism().map_or(1, NonZeroUsize::get)));

const LOST: &str = "the call was not sent, because the MCP server has lost its session: whatever earlier calls selected there, such \
                    as a database, is reset. Select it again, and repeat the call. If the server keeps no such state, its owner can \
                    set `stateless: true`";

pub struct SessionPool {
    pub endpoint: Endpoint,
    pub is_separate: bool,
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
    calls: usize,
    last_used: Instant,
    /// The executions that wait for approval in this session, and until when they can.
    kept: BTreeMap<ExecutionId, Instant>,
}

pub struct Session {
    pub endpoint: Endpoint,
    connection: tokio::sync::Mutex<Option<McpConnection>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Identifies the connection once it has run anything but a read, and so may differ from a new one.
    identity: Option<Fingerprint>,
    selection: Selection,
    /// Whether this process has tried to set the [`Marker`].
    is_marked: bool,
}

/// A call's use of a session, which prevents its eviction.
pub struct Lease<'a> {
    pub session: Arc<Session>,
    pool: &'a SessionPool,
    owner: Owner,
}

impl SessionPool {
    pub fn new(endpoint: Endpoint, is_personal: bool) -> Self {
        let mut sessions = BTreeMap::new();
        if !is_personal {
            sessions.insert(Owner::Nobody, Entry::new(endpoint.clone()));
        }
        Self {
            is_separate: is_personal || endpoint.client.sessions == Sessions::Separate,
            endpoint,
            sessions: Mutex::new(sessions),
        }
    }

    /// Returns the session to open at startup, if no call has taken it. A personal tool has none.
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
        let mut replaced = None;
        let lease = {
            let mut sessions = self.lock();
            if let Some(initial) = sessions.remove(&Owner::Nobody) {
                sessions.insert(owner, initial);
            }
            if !sessions.contains_key(&owner) && sessions.len() >= self.limit() {
                let idlest = self.replaceable(&sessions)?;
                replaced = sessions.remove(&idlest);
            }
            let entry = sessions
                .entry(owner)
                .or_insert_with(|| Entry::new(self.endpoint.with_account(account)));
            entry.calls += 1;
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

    /// Keeps the requester's session for a call that waits, and returns its identity, unless a new one would be the same.
    pub fn keep(&self, request: &SessionRequest) -> Option<Fingerprint> {
        let mut sessions = self.lock();
        let entry = sessions.get_mut(&self.owner(Some(&request.requester)))?;
        let identity = entry.session.state().identity.clone()?;
        let now = Instant::now();
        let until = now.checked_add(Duration::from_millis(request.keep_ms));
        entry
            .kept
            .extend(until.map(|it| (request.execution_id, it)));
        entry.kept.retain(|_, until| now < *until);
        Some(identity)
    }

    /// Returns the identity of the session with this [`Requester::session`], unless a new one would be the same.
    pub fn identity(&self, requester: Digest) -> Option<Fingerprint> {
        self.session_of(requester)?.state().identity.clone()
    }

    /// Like [`Self::identity`], but only if a call has selected something in the session.
    pub fn identity_with_selection(&self, requester: Digest) -> Option<Fingerprint> {
        let session = self.session_of(requester)?;
        let state = session.state();
        state
            .identity
            .clone()
            .filter(|_id| state.selection == Selection::Made)
    }

    fn session_of(&self, requester: Digest) -> Option<Arc<Session>> {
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
            Some(it) if self.is_separate => Owner::Requester(it.session, it.connection_id),
            Some(_) | None => Owner::Everyone,
        }
    }

    /// Closes separate sessions when they have been idle for too long. Never returns.
    pub async fn evict_idle(&self) {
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

impl Entry {
    fn new(endpoint: Endpoint) -> Self {
        let session = Session {
            endpoint,
            connection: tokio::sync::Mutex::default(),
            state: Mutex::default(),
        };
        Self {
            session: Arc::new(session),
            calls: 0,
            last_used: Instant::now(),
            kept: BTreeMap::new(),
        }
    }

    fn idle_for(&self) -> Option<Duration> {
        let is_kept = self.kept.values().any(|until| Instant::now() < *until);
        (self.calls == 0 && !is_kept).then(|| self.last_used.elapsed())
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        if let Some(entry) = self.pool.lock().get_mut(&self.owner)
            && Arc::ptr_eq(&entry.session, &self.session)
        {
            entry.calls -= 1;
            entry.last_used = Instant::now();
        }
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
        self.forget_state();
        if let Some(lost) = current.take() {
            lost.close().await;
        }
        let _permit = match self.endpoint.kind {
            Kind::Process(..) => PROCESS_STARTS.acquire().await.ok(),
            Kind::Http(_) => None,
        };
        let connection = McpConnection::open(&self.endpoint)
            .await
            .inspect_err(|error| {
                tracing::warn!(server = %self.endpoint, %error, "cannot reach the MCP server");
            })?;
        Ok(current.insert(connection).clone())
    }

    /// Before a call, learns whether an earlier session had a selection, and stores that this one is about to have one.
    pub async fn track_selection(
        &self,
        connection: &McpConnection,
        marker: &Marker,
        is_selecting: bool,
    ) -> Result<(), Failure> {
        if !self.has_state(connection) {
            return Ok(());
        }
        if is_selecting {
            if !self.state().is_marked {
                marker.set(true).await?;
                self.state().is_marked = true;
            }
        } else if self.state().selection == Selection::Unknown {
            let found = if marker.is_set().await? {
                Selection::Lost
            } else {
                Selection::Absent
            };
            let mut state = self.state();
            if state.selection == Selection::Unknown {
                state.selection = found;
            }
        }
        Ok(())
    }

    /// Deletes the marker once a call has reported the loss of the selection. If that fails, the loss is reported again after a
    /// restart.
    pub async fn settle_loss(&self, marker: &Marker) {
        if self.state().selection != Selection::Absent {
            return;
        }
        self.state().is_marked = false;
        let _ = marker.set(false).await;
        // Another call may have selected something in the meantime.
        if self.state().selection == Selection::Made {
            let is_marked = marker.set(true).await.is_ok();
            self.state().is_marked = is_marked;
        }
    }

    fn has_state(&self, connection: &McpConnection) -> bool {
        !self.endpoint.is_stateless() && connection.has_session()
    }

    /// Fails if the call relies on another session. Otherwise records that the call may change this one, and returns whether
    /// an earlier call may have.
    pub fn admit(
        &self,
        call: &Call,
        connection: &McpConnection,
        is_read: bool,
    ) -> Result<bool, Failure> {
        if !self.has_state(connection) {
            return Ok(false);
        }
        let mut state = self.state();
        let is_selecting = is_selecting(&call.action, is_read);
        let is_lost = match worker::requester().and_then(|it| it.approved_session) {
            Some(bound) => state.identity != Some(bound),
            None if state.selection == Selection::Lost && !is_selecting => {
                state.selection = Selection::Absent;
                true
            }
            None => false,
        };
        let has_state = state.identity.is_some();
        // After a loss, the next approval must cover the new session, whatever runs in it until the vote.
        if !is_read || is_selecting || is_lost {
            let attempt = format!("{} {}", call.idempotency_key, call.attempt);
            let identity = || Fingerprint::of(Digest::of(attempt.as_bytes()));
            state.identity.get_or_insert_with(identity);
        }
        if is_lost {
            return Err(Failure::of(StepError::SessionLost, LOST));
        }
        if is_selecting {
            state.selection = Selection::Made;
        }
        Ok(has_state)
    }

    fn forget_state(&self) {
        let mut state = self.state();
        state.identity = None;
        if state.selection == Selection::Made {
            state.selection = Selection::Lost;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn close(&self) {
        if let Some(connection) = self.connection.lock().await.take() {
            connection.close().await;
        }
    }
}
