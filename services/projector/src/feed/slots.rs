//! Concurrency limits for feeds. Each feed holds a connection for as long as an execution runs. Feeds that are
//! catching up on stored events have lower limits, because that costs more than receiving new events.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use auth::principals::Principal;
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
};
use host::mutex::lock;
use telemetry::metrics::{Metrics, requests::InFlight};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limiter::{permit, shared_semaphore};

/// The maximum number of open feeds across all callers.
const FEEDS_MAX: usize = 512;

/// The maximum number of open feeds per principal. It allows many browser windows while leaving capacity for
/// others.
const FEEDS_PER_PRINCIPAL_MAX: usize = 64;

/// The maximum number of pages of stored events being read or sent at once, across all feeds. Each page waits for
/// one of the few read model connections or queries the broker, and is then held until the client has consumed it.
///
/// A [`PagePermit`] covers one page, not a whole history, so a client with a large backlog queues between pages
/// like everyone else. The permit is held until the page has been sent, because otherwise every feed could hold a
/// page in memory. A stalled client keeps its permit for at most the time limit in [`super::page`]. Live events do
/// not need a permit.
const CATCHING_UP_MAX: usize = 64;

/// The maximum number of concurrent [`PagePermit`]s per workspace. However slowly its principals read, more than
/// half of the capacity remains for other workspaces.
const CATCHING_UP_PER_WORKSPACE_MAX: usize = 24;

/// The maximum number of concurrent [`PagePermit`]s per principal. A principal can read several feeds at once, but
/// cannot starve the rest of its workspace.
const CATCHING_UP_PER_PRINCIPAL_MAX: usize = 16;

/// How long a new client waits for a [`PagePermit`]. A short wait absorbs the burst after a restart, when all
/// clients reconnect at once and most have little to catch up on.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(2);

type Key = (WorkspaceId, PrincipalId);

pub struct FeedSlots {
    usage: Mutex<SlotUsage>,
    catching_up: Arc<Semaphore>,
}

#[derive(Default)]
struct SlotUsage {
    by_principal: BTreeMap<Key, PrincipalUsage>,
    /// The semaphore that limits [`PagePermit`]s, for each workspace that has open feeds.
    by_workspace: BTreeMap<WorkspaceId, Weak<Semaphore>>,
}

struct PrincipalUsage {
    open_feeds: usize,
    catching_up: Arc<Semaphore>,
}

impl Default for FeedSlots {
    fn default() -> Self {
        Self {
            usage: Mutex::default(),
            catching_up: Arc::new(Semaphore::new(CATCHING_UP_MAX)),
        }
    }
}

impl Default for PrincipalUsage {
    fn default() -> Self {
        Self {
            open_feeds: 0,
            catching_up: Arc::new(Semaphore::new(CATCHING_UP_PER_PRINCIPAL_MAX)),
        }
    }
}

/// One client's feed slot, which is released when this value is dropped.
pub struct FeedSlot {
    slots: Arc<FeedSlots>,
    key: Key,
    per_principal: Arc<Semaphore>,
    per_workspace: Arc<Semaphore>,
    _in_flight: InFlight,
}

/// A permit that is held while a page of stored events is read and sent.
pub struct PagePermit {
    _principal: OwnedSemaphorePermit,
    _workspace: OwnedSemaphorePermit,
    _all: OwnedSemaphorePermit,
}

impl FeedSlots {
    pub fn acquire(
        self: &Arc<Self>,
        principal: &Principal,
        metrics: &Metrics,
    ) -> Result<FeedSlot, Problem> {
        let key = (principal.workspace.clone(), principal.actor.id.clone());
        let mut usage = lock(&self.usage);
        let usage = &mut *usage;
        let open_feeds = usage.by_principal.values().map(|own| own.open_feeds);
        let open_feeds = open_feeds.sum::<usize>();
        if open_feeds >= FEEDS_MAX {
            return Err(too_many_feeds(FEEDS_MAX, "across all callers"));
        }
        let own = usage.by_principal.entry(key.clone()).or_default();
        if own.open_feeds >= FEEDS_PER_PRINCIPAL_MAX {
            return Err(too_many_feeds(FEEDS_PER_PRINCIPAL_MAX, "per principal"));
        }
        own.open_feeds += 1;
        let by_workspace = &mut usage.by_workspace;
        let workspace = principal.workspace.clone();
        Ok(FeedSlot {
            slots: Arc::clone(self),
            per_principal: Arc::clone(&own.catching_up),
            per_workspace: shared_semaphore(by_workspace, workspace, CATCHING_UP_PER_WORKSPACE_MAX),
            key,
            _in_flight: metrics.read_model.track_feed(),
        })
    }
}

impl FeedSlot {
    /// Acquires the permit for the first page. Fails if none becomes available within [`ACQUIRE_TIMEOUT`].
    pub async fn acquire_first_permit(&self) -> Result<PagePermit, Problem> {
        let per_principal = permit(&self.per_principal, ACQUIRE_TIMEOUT).await;
        let per_principal = per_principal
            .ok_or_else(|| too_many_catching_up(CATCHING_UP_PER_PRINCIPAL_MAX, "per principal"))?;
        let per_workspace = permit(&self.per_workspace, ACQUIRE_TIMEOUT).await;
        let per_workspace = per_workspace
            .ok_or_else(|| too_many_catching_up(CATCHING_UP_PER_WORKSPACE_MAX, "per workspace"))?;
        let total = permit(&self.slots.catching_up, ACQUIRE_TIMEOUT).await;
        let total =
            total.ok_or_else(|| too_many_catching_up(CATCHING_UP_MAX, "across all callers"))?;
        Ok(PagePermit {
            _principal: per_principal,
            _workspace: per_workspace,
            _all: total,
        })
    }

    /// Acquires the permit for a later page, waiting indefinitely. Returns `None` if the semaphores are closed.
    pub async fn acquire_next_permit(&self) -> Option<PagePermit> {
        let acquire = async |of: &Arc<Semaphore>| Arc::clone(of).acquire_owned().await.ok();
        Some(PagePermit {
            _principal: acquire(&self.per_principal).await?,
            _workspace: acquire(&self.per_workspace).await?,
            _all: acquire(&self.slots.catching_up).await?,
        })
    }
}

impl Drop for FeedSlot {
    fn drop(&mut self) {
        let mut usage = lock(&self.slots.usage);
        if let Some(own) = usage.by_principal.get_mut(&self.key) {
            own.open_feeds = own.open_feeds.saturating_sub(1);
            if own.open_feeds == 0 {
                usage.by_principal.remove(&self.key);
            }
        }
    }
}

fn too_many_feeds(limit: usize, scope: &str) -> Problem {
    let detail =
        format!("too many open feeds (the limit is {limit} {scope}): close one or try again later");
    Problem::new(Code::RateLimited, detail)
}

fn too_many_catching_up(limit: usize, scope: &str) -> Problem {
    let detail = format!(
        "too many feeds are reading past events (the limit is {limit} {scope}): let them catch up, or retry \
         after the delay in `Retry-After`"
    );
    Problem::new(Code::RateLimited, detail)
}
