//! Which calls may run at the same time.

use std::collections::BTreeSet;

use contracts::step_error::StepError;
use tokio::{
    sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit},
    time::{Instant, timeout_at},
};
use worker::Failure;

/// More than the calls that can run in one session. A call that runs alone takes all permits.
const PERMITS: u32 = 1 << 20;

/// The turns within one session.
pub struct SessionTurns {
    running: Semaphore,
    exclusive: Mutex<()>,
    /// The actions that run alone, because their questions could not be attributed otherwise.
    solitary: Mutex<BTreeSet<String>>,
}

/// A call's right to run.
pub struct Turn<'a> {
    running: SemaphorePermit<'a>,
    exclusive: Option<Exclusive<'a>>,
}

struct Exclusive<'a> {
    _session: MutexGuard<'a, ()>,
    server: &'a Mutex<()>,
    /// Absent while the call waits for an answer.
    guard: Mutex<Option<MutexGuard<'a, ()>>>,
}

impl SessionTurns {
    pub fn new() -> Self {
        Self {
            running: Semaphore::new(PERMITS as usize),
            exclusive: Mutex::default(),
            solitary: Mutex::default(),
        }
    }

    /// Waits for a turn. For an exclusive call, `server` is the lock that all sessions share.
    pub async fn take<'a>(
        &'a self,
        action: &str,
        server: Option<&'a Mutex<()>>,
        until: Instant,
    ) -> Result<Turn<'a>, Failure> {
        let permits = if self.solitary.lock().await.contains(action) {
            PERMITS
        } else {
            1
        };
        let Ok(Ok(running)) = timeout_at(until, self.running.acquire_many(permits)).await else {
            return Err(Self::occupied());
        };
        let locking = async {
            let server = server?;
            Some(Exclusive {
                _session: self.exclusive.lock().await,
                server,
                guard: Mutex::new(Some(server.lock().await)),
            })
        };
        let exclusive = timeout_at(until, locking).await.map_err(|_| {
            Failure::of(
                StepError::ToolOccupied,
                "the MCP server is still running another write",
            )
        })?;
        Ok(Turn { running, exclusive })
    }

    /// Makes all later calls of an action run alone.
    pub async fn run_alone(&self, action: &str) {
        self.solitary.lock().await.insert(action.to_owned());
    }

    pub fn occupied() -> Failure {
        Failure::of(
            StepError::ToolOccupied,
            "another call is running, and this server's questions require one call at a time",
        )
    }
}

impl Turn<'_> {
    pub fn is_alone(&self) -> bool {
        self.running.num_permits() > 1
    }

    /// Lets other sessions write during a wait, and regains the turn afterwards.
    pub async fn yield_during<F: Future>(&self, wait: F) -> F::Output {
        let Some(exclusive) = &self.exclusive else {
            return wait.await;
        };
        let mut guard = exclusive.guard.lock().await;
        *guard = None;
        let output = wait.await;
        *guard = Some(exclusive.server.lock().await);
        output
    }
}
