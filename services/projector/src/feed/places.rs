//! Concurrency limits for feeds. Each feed holds a connection for as long as an execution runs. Feeds that are
//! reading stored events have lower limits, because that costs more than receiving new events.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use auth::principals::Principal;
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
};
use telemetry::metrics::{Metrics, requests::InFlight};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// The maximum number of open feeds across all callers.
const READERS_MAX: usize = 512;

/// The maximum number of open feeds per principal. It allows many browser windows while leaving capacity for
/// others.
const READERS_OF_ONE_MAX: usize = 64;

/// The maximum number of pages of stored events being read or sent at once, across all feeds. Each page waits for
/// one of the few read model connections or queries the broker, and is then held until the client has consumed it.
///
/// A turn is a permit for one page, not a whole history, so a client with a large backlog queues between pages like
/// everyone else. The turn is held until the page has been sent, because otherwise every feed could hold a page in
/// memory. A stalled client keeps its turn for at most the time limit in [`super::page`]. Live events do not need a
/// turn.
const CATCHING_UP_MAX: usize = 64;

/// The maximum number of pages per workspace. However slowly its principals read, more than half of the capacity
/// remains for other workspaces.
const CATCHING_UP_OF_WORKSPACE_MAX: usize = 24;

/// The maximum number of pages per principal. A principal can read several feeds at once, but cannot starve the
/// rest of its workspace.
const CATCHING_UP_OF_ONE_MAX: usize = 16;

/// The time a new client waits for a turn. After a restart, all clients reconnect at once, and most have little to
/// catch up on.
const PATIENCE: Duration = Duration::from_secs(2);

type Key = (WorkspaceId, PrincipalId);

pub struct Places {
    taken: Mutex<Taken>,
    catching_up: Arc<Semaphore>,
}

#[derive(Default)]
struct Taken {
    of_one: BTreeMap<Key, Own>,
    /// The turn semaphore of each workspace that has open feeds.
    of_workspaces: BTreeMap<WorkspaceId, Weak<Semaphore>>,
}

struct Own {
    readers: usize,
    catching_up: Arc<Semaphore>,
}

impl Default for Places {
    fn default() -> Self {
        Self {
            taken: Mutex::default(),
            catching_up: Arc::new(Semaphore::new(CATCHING_UP_MAX)),
        }
    }
}

impl Default for Own {
    fn default() -> Self {
        Self {
            readers: 0,
            catching_up: Arc::new(Semaphore::new(CATCHING_UP_OF_ONE_MAX)),
        }
    }
}

/// One client's feed slot, which is released when this value is dropped.
pub struct Place {
    places: Arc<Places>,
    key: Key,
    of_one: Arc<Semaphore>,
    of_workspace: Arc<Semaphore>,
    _counted: InFlight,
}

/// A permit that is held while a page of stored events is read and sent.
pub struct Turn {
    _principal: OwnedSemaphorePermit,
    _workspace: OwnedSemaphorePermit,
    _all: OwnedSemaphorePermit,
}

impl Places {
    pub fn take(
        self: &Arc<Self>,
        principal: &Principal,
        metrics: &Metrics,
    ) -> Result<Place, Problem> {
        let key = (principal.workspace.clone(), principal.actor.id.clone());
        let mut taken = self.taken();
        let taken = &mut *taken;
        let readers = taken.of_one.values().map(|own| own.readers);
        let readers = readers.sum::<usize>();
        if readers >= READERS_MAX {
            return Err(full(READERS_MAX, "across all callers"));
        }
        let own = taken.of_one.entry(key.clone()).or_default();
        if own.readers >= READERS_OF_ONE_MAX {
            return Err(full(READERS_OF_ONE_MAX, "per principal"));
        }
        own.readers += 1;
        let of_one = Arc::clone(&own.catching_up);
        Ok(Place {
            places: Arc::clone(self),
            of_one,
            of_workspace: taken.of_workspace(&principal.workspace),
            key,
            _counted: metrics.reading.reads(),
        })
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        // A panic cannot leave the counters in an inconsistent state.
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Taken {
    fn of_workspace(&mut self, workspace: &WorkspaceId) -> Arc<Semaphore> {
        self.of_workspaces
            .retain(|_, turns| turns.strong_count() > 0);
        let known = self.of_workspaces.get(workspace);
        known.and_then(Weak::upgrade).unwrap_or_else(|| {
            let turns = Arc::new(Semaphore::new(CATCHING_UP_OF_WORKSPACE_MAX));
            let kept = Arc::downgrade(&turns);
            self.of_workspaces.insert(workspace.clone(), kept);
            turns
        })
    }
}

impl Place {
    /// Acquires the turn for the first page. Fails if none becomes available after a short wait.
    pub async fn first_turn(&self) -> Result<Turn, Problem> {
        let of_one = permit(&self.of_one).await;
        let of_one = of_one.ok_or_else(|| behind(CATCHING_UP_OF_ONE_MAX, "per principal"))?;
        let of_workspace = permit(&self.of_workspace).await;
        let of_workspace =
            of_workspace.ok_or_else(|| behind(CATCHING_UP_OF_WORKSPACE_MAX, "per workspace"))?;
        let of_all = permit(&self.places.catching_up).await;
        let of_all = of_all.ok_or_else(|| behind(CATCHING_UP_MAX, "across all callers"))?;
        Ok(Turn {
            _principal: of_one,
            _workspace: of_workspace,
            _all: of_all,
        })
    }

    /// Acquires the turn for a later page, waiting indefinitely. Returns `None` if the semaphores are closed.
    pub async fn next_turn(&self) -> Option<Turn> {
        let turn = async |of: &Arc<Semaphore>| Arc::clone(of).acquire_owned().await.ok();
        Some(Turn {
            _principal: turn(&self.of_one).await?,
            _workspace: turn(&self.of_workspace).await?,
            _all: turn(&self.places.catching_up).await?,
        })
    }
}

async fn permit(of: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    let permit = timeout(PATIENCE, Arc::clone(of).acquire_owned()).await;
    permit.ok()?.ok()
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.places.taken();
        if let Some(own) = taken.of_one.get_mut(&self.key) {
            own.readers = own.readers.saturating_sub(1);
            if own.readers == 0 {
                taken.of_one.remove(&self.key);
            }
        }
    }
}

fn full(limit: usize, whose: &str) -> Problem {
    let detail =
        format!("too many open feeds (the limit is {limit} {whose}): close one or try again later");
    Problem::new(Code::RateLimited, detail)
}

fn behind(limit: usize, whose: &str) -> Problem {
    let detail = format!(
        "too many feeds are reading past events (the limit is {limit} {whose}): let them catch up, or retry \
         after the delay in `Retry-After`"
    );
    Problem::new(Code::RateLimited, detail)
}
