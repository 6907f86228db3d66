//! Limits the executions that are waiting to start: in total, per workspace and per principal.
//!
//! The broker reports only the total. It is queried at most once per second, and only while requests are arriving.
//! Executions start in roughly the order of their admission, so the waiting ones are the newest in the [`Ledger`].
//!
//! The total omits what the services have already received, and a busy executor holds thousands of executions that it
//! has not started. Where quotas apply, a sample of the older executions is therefore looked up in the log.

use std::{sync::Mutex, time::Duration};

use contracts::{event::EventName, plan::Start, problem::Problem};
use futures::future::join_all;
use journal::{Journal, format_error_chain};
use tokio::time::{Instant, timeout};

use super::{
    NewExecution,
    file::Applicable,
    key::{Key, exceeded},
    ledger::{Entry, Ledger},
    lock,
};

/// How long a queried backlog size is cached. Executions admitted in the meantime are added to it.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The timeout for the backlog query. If the broker is failing, the append reports the error.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// The default backlog quota of a workspace once other workspaces are in use. It bounds the wait of an execution that
/// arrives before a flood is paced.
const SHARED_BACKLOG_DEFAULT: u64 = 1000;

/// The number of executions that are looked up to estimate how many have started.
const SAMPLE_SIZE: usize = 8;

/// The number of executions that are looked up concurrently, and the number of such batches per refresh.
const LOOKUP_BATCH: usize = 16;
const LOOKUP_BATCHES_MAX: usize = 16;

pub(super) struct Backlog {
    max: u64,
    state: Mutex<State>,
    /// Held by the request that is querying the backlog size. Only that request removes entries from the ledger.
    refresh_lock: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// The last queried size, plus the executions admitted since then, whether or not they have started.
    waiting: u64,
    queried_at: Option<Instant>,
    ledger: Ledger,
    /// Whether a workspace or principal has been subject to a backlog quota.
    has_quotas: bool,
}

impl State {
    fn add(&mut self, entry: Entry, quotas: &Applicable, is_shared: bool) {
        self.note_quotas(quotas, is_shared);
        self.waiting += 1;
        self.ledger.push(entry);
    }

    fn note_quotas(&mut self, quotas: &Applicable, is_shared: bool) {
        self.has_quotas |=
            workspace_quota(quotas, is_shared).is_some() || quotas.principal.backlog.is_some();
    }
}

impl Backlog {
    pub fn new(max: u64) -> Self {
        Self {
            max,
            state: Mutex::default(),
            refresh_lock: tokio::sync::Mutex::default(),
        }
    }

    /// Admits one more execution, or rejects it if a limit has been reached. `is_shared` specifies whether other
    /// workspaces are in use.
    pub fn admit(
        &self,
        key: Key,
        quotas: &Applicable,
        is_shared: bool,
        execution: &NewExecution<'_>,
    ) -> Result<Entry, Problem> {
        let mut state = lock(&self.state);
        let quota = workspace_quota(quotas, is_shared);
        state.note_quotas(quotas, is_shared);
        let ledger = &state.ledger;
        let workspace = &key.workspace;
        let own = ledger.of_principal(&key);
        if let Some(limit) = quotas.principal.backlog
            && own >= u64::from(limit.get())
        {
            return Err(exceeded(&format!(
                "{key} reached its `backlog` quota of {limit} executions waiting to start"
            )));
        }
        let reached_quota = quota.filter(|limit| ledger.of_workspace(workspace) >= *limit);
        let is_full = state.waiting >= self.max;
        let has_reserve = |limit| is_within_reserve(limit, own, ledger.reserved(workspace));
        if let Some(limit) = reached_quota.filter(|limit| !has_reserve(*limit)) {
            return Err(exceeded(&format!(
                "workspace `{workspace}` reached its `backlog` quota of {limit} executions waiting to start"
            )));
        }
        if is_full && !has_reserve(self.max) {
            return Err(exceeded(&format!(
                "{} executions are waiting to start, the limit across all workspaces is {} \
                 (`CONTROL_PLANE_WAITING_MAX`), and no reserve is left for {key}",
                state.waiting, self.max
            )));
        }
        let entry = Entry {
            key,
            aggregate: execution.aggregate.clone(),
            start: execution.start,
            is_reserved: is_full || reached_quota.is_some(),
        };
        state.add(entry.clone(), quotas, is_shared);
        Ok(entry)
    }

    /// Counts an execution that another replica has admitted.
    pub fn add(&self, entry: Entry, quotas: &Applicable, is_shared: bool) {
        lock(&self.state).add(entry, quotas, is_shared);
    }

    /// Refreshes the counts if they are stale. If another request is already refreshing them, the previous values are
    /// used.
    pub async fn refresh(&self, journal: &dyn Journal) {
        let queried_at = lock(&self.state).queried_at;
        if queried_at.is_some_and(|at| at.elapsed() < CACHE_TTL) {
            return;
        }
        let Ok(_guard) = self.refresh_lock.try_lock() else {
            return;
        };
        let admitted_before = lock(&self.state).ledger.len();
        let waiting = query_size(journal).await;
        let size = usize::try_from(waiting).unwrap_or(usize::MAX);
        let started = self
            .count_started(journal, admitted_before.saturating_sub(size))
            .await;
        {
            let mut state = lock(&self.state);
            let admitted_since = state.ledger.len().saturating_sub(admitted_before);
            state.waiting = waiting.saturating_add(admitted_since as u64);
            state.queried_at = Some(Instant::now());
            for _ in 0..started {
                state.ledger.remove(0);
            }
        }
        if size > admitted_before {
            // The ledger lacks some executions, such as those from before a restart, so the size does not reveal
            // which of its own have started.
            // After a timeout, the next refresh continues.
            let _ = timeout(QUERY_TIMEOUT, self.remove_started(journal)).await;
        }
    }

    /// Estimates how many of the oldest executions have started, given that the services have received `delivered` of
    /// them.
    async fn count_started(&self, journal: &dyn Journal, delivered: usize) -> usize {
        let sample = {
            let state = lock(&self.state);
            if !state.has_quotas {
                return delivered;
            }
            state.ledger.sample(delivered, SAMPLE_SIZE)
        };
        let lookups = sample
            .iter()
            .map(async |(index, entry)| has_left_queue(journal, entry).await.then_some(index + 1));
        match timeout(QUERY_TIMEOUT, join_all(lookups)).await {
            Ok(counts) => counts.into_iter().flatten().max().unwrap_or(0),
            Err(_) => delivered,
        }
    }

    /// Looks up the oldest executions, and removes those that are no longer waiting.
    async fn remove_started(&self, journal: &dyn Journal) {
        for _ in 0..LOOKUP_BATCHES_MAX {
            let oldest = lock(&self.state).ledger.oldest(LOOKUP_BATCH);
            let started = join_all(oldest.iter().map(|entry| has_left_queue(journal, entry))).await;
            if !started.contains(&true) {
                return;
            }
            let mut state = lock(&self.state);
            for (index, has_started) in started.into_iter().enumerate().rev() {
                if has_started {
                    state.ledger.remove(index);
                }
            }
        }
    }
}

fn workspace_quota(quotas: &Applicable, is_shared: bool) -> Option<u64> {
    let quota = quotas.workspace.backlog.map(|limit| u64::from(limit.get()));
    quota.or(is_shared.then_some(SHARED_BACKLOG_DEFAULT))
}

/// Returns whether a principal may exceed a limit that others have used up. `own` is the number of its waiting
/// executions, and `reserved` is the number that its workspace already has beyond the limit.
fn is_within_reserve(limit: u64, own: u64, reserved: u64) -> bool {
    let per_principal = (limit / 100).max(5).min(limit);
    let per_workspace = (per_principal * 10).min(limit);
    own < per_principal && reserved < per_workspace
}

/// Fails open if the size is unknown. If the broker cannot accept more events, the append reports it.
async fn query_size(journal: &dyn Journal) -> u64 {
    match timeout(QUERY_TIMEOUT, journal.backlog()).await {
        Ok(Ok(waiting)) => waiting,
        Ok(Err(error)) => {
            tracing::warn!(
                reason = format_error_chain(&error),
                "failed to query the backlog size"
            );
            0
        }
        Err(_) => {
            tracing::warn!("timed out querying the backlog size");
            0
        }
    }
}

/// Like [`query_size`], fails open: an execution that was not stored or cannot be read is not counted.
async fn has_left_queue(journal: &dyn Journal, entry: &Entry) -> bool {
    let latest = journal
        .latest(&entry.aggregate, 1)
        .await
        .unwrap_or_default();
    !latest.last().is_some_and(|recorded| {
        let event = recorded.subject.event;
        matches!(event, EventName::IntentReceived | EventName::PlanCompiled)
            || (event == EventName::PlanVerified && entry.start == Start::Auto)
    })
}
