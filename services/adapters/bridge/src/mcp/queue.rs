//! The queue of a server, which decides which calls run at the same time.
//!
//! A call waits only for calls that it cannot overlap with. Requesters take turns: when a call ends, its requester's
//! waiting calls of the same kind move behind those of everyone else.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::{canonical::Digest, server_queue::RESERVATION, step_error::StepError};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout_at},
};
use worker::Failure;

/// The maximum number of running calls of one requester.
const REQUESTER_CALLS_MAX: usize = 64;

/// Absent in the calls of an earlier release.
type RequesterId = Option<Digest>;

/// What decides which other calls a call can overlap with.
#[derive(Debug, Clone)]
pub struct Need {
    /// The call's idempotency key.
    pub key: String,
    pub action: String,
    pub requester: RequesterId,
    /// Equal for the calls that share a session.
    pub session: RequesterId,
    pub is_exclusive: bool,
}

#[derive(Default)]
pub struct Queue(Mutex<State>);

#[derive(Default)]
struct State {
    /// In the order in which they get their turns.
    waiting: Vec<Entry>,
    /// The calls that have their turn.
    active: Vec<Entry>,
    /// The actions that run alone in their session, because their questions could not be attributed otherwise.
    solitary: BTreeSet<String>,
}

struct Entry {
    need: Need,
    is_alone: bool,
    stage: watch::Sender<Stage>,
    /// When the entry is dropped. Absent once the call has arrived and has its turn.
    expires: Option<Instant>,
    /// The call has failed, and its turn lasts until the executor has stored that.
    awaits_executor: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Waiting,
    Granted,
    /// An exclusive call waits for an answer, so other sessions can write.
    Yielding,
    /// It has its answer, and precedes all waiting calls.
    Resuming,
}

/// A call's right to run.
pub struct Turn {
    queue: Arc<Queue>,
    key: String,
    is_exclusive: bool,
    has_failed: bool,
    pub is_alone: bool,
}

impl Queue {
    /// Queues a call that has not been sent yet, or keeps its place. Returns whether it gets its turn within `wait`.
    pub async fn reserve(self: &Arc<Self>, need: Need, wait: Duration) -> bool {
        self.wait(need, Instant::now() + wait).await
    }

    /// Takes the turn of a call that has arrived. One without a reservation waits for it.
    pub async fn take(self: &Arc<Self>, need: Need, until: Instant) -> Result<Turn, Failure> {
        let key = need.key.clone();
        self.wait(need, until).await;
        let mut state = self.lock();
        let mut reserved = state.active.iter_mut().filter(|it| it.expires.is_some());
        let entry = reserved
            .find(|it| it.need.key == key)
            .ok_or_else(occupied)?;
        entry.expires = None;
        entry.awaits_executor = false;
        Ok(Turn {
            queue: Arc::clone(self),
            key,
            is_exclusive: entry.need.is_exclusive,
            has_failed: false,
            is_alone: entry.is_alone,
        })
    }

    /// Gives up a place or a reservation. Has no effect on a running call.
    pub fn leave(self: &Arc<Self>, key: &str) {
        let mut state = self.lock();
        state.waiting.retain(|it| it.need.key != key);
        let count = state.active.len();
        state
            .active
            .retain(|it| it.need.key != key || it.expires.is_none());
        if state.active.len() < count {
            self.grant(&mut state);
        }
    }

    /// Like [`Self::leave`], for a call that has been answered, possibly without taking its turn.
    pub fn release_unused(self: &Arc<Self>, key: &str) {
        let is_kept = |it: &Entry| it.need.key == key && it.awaits_executor;
        if !self.lock().active.iter().any(is_kept) {
            self.leave(key);
        }
    }

    /// Makes all later calls of an action run alone in their session.
    pub fn run_alone(&self, action: &str) {
        self.lock().solitary.insert(action.to_owned());
    }

    async fn wait(self: &Arc<Self>, need: Need, until: Instant) -> bool {
        let mut stage = self.enter(need, until);
        let granted = stage.wait_for(|it| *it != Stage::Waiting);
        timeout_at(until, granted).await.is_ok_and(|it| it.is_ok())
    }

    fn enter(self: &Arc<Self>, need: Need, until: Instant) -> watch::Receiver<Stage> {
        let mut state = self.lock();
        if let Some(entry) = state.active.iter_mut().find(|it| it.need.key == need.key) {
            entry.expires = entry.expires.map(|_| Instant::now() + RESERVATION);
            return entry.stage.subscribe();
        }
        let expires = Some(until + RESERVATION);
        if let Some(entry) = state.waiting.iter_mut().find(|it| it.need.key == need.key) {
            entry.expires = entry.expires.max(expires);
            return entry.stage.subscribe();
        }
        let (sender, receiver) = watch::channel(Stage::Waiting);
        let is_alone = state.solitary.contains(&need.action);
        state.waiting.push(Entry {
            need,
            is_alone,
            stage: sender,
            expires,
            awaits_executor: false,
        });
        self.grant(&mut state);
        receiver
    }

    /// Drops the entries that have expired, and gives a turn to each call that can run.
    fn grant(self: &Arc<Self>, state: &mut State) {
        let now = Instant::now();
        let is_current = |it: &Entry| it.expires.is_none_or(|at| now < at);
        state.active.retain(is_current);
        state.waiting.retain(is_current);
        let mut load = Load::default();
        for entry in &state.active {
            load.add(entry);
        }
        let resuming = state.active.iter().find(|it| it.stage() == Stage::Resuming);
        if let Some(entry) = resuming.filter(|_entry| !load.is_writing) {
            entry.stage.send_replace(Stage::Granted);
            load.is_writing = true;
        }
        for mut entry in state.waiting.extract_if(.., |it| load.admit(it)) {
            entry.expires = Some(now + RESERVATION);
            self.watch_reservation(&entry);
            state.active.push(entry);
        }
    }

    /// Passes on a turn whose call never arrives.
    fn watch_reservation(self: &Arc<Self>, entry: &Entry) {
        let queue = Arc::clone(self);
        let key = entry.need.key.clone();
        tokio::spawn(async move {
            while let Some(expires) = queue.expiry(&key) {
                if expires <= Instant::now() {
                    return queue.grant(&mut queue.lock());
                }
                sleep_until(expires).await;
            }
        });
    }

    fn expiry(&self, key: &str) -> Option<Instant> {
        self.lock()
            .active
            .iter()
            .find(|it| it.need.key == key)?
            .expires
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entry {
    fn stage(&self) -> Stage {
        *self.stage.borrow()
    }
}

/// What the calls that have their turn leave for others.
#[derive(Default)]
struct Load {
    calls: BTreeMap<RequesterId, usize>,
    is_writing: bool,
    used_sessions: BTreeSet<RequesterId>,
    writing_sessions: BTreeSet<RequesterId>,
    /// The sessions in which a call runs alone, or waits to.
    closed_sessions: BTreeSet<RequesterId>,
}

impl Load {
    fn add(&mut self, entry: &Entry) {
        let need = &entry.need;
        *self.calls.entry(need.requester).or_default() += 1;
        self.used_sessions.insert(need.session);
        if need.is_exclusive {
            self.is_writing |= entry.stage() == Stage::Granted;
            self.writing_sessions.insert(need.session);
        }
        if entry.is_alone {
            self.closed_sessions.insert(need.session);
        }
    }

    /// Grants a waiting call its turn if it can run.
    fn admit(&mut self, entry: &Entry) -> bool {
        let need = &entry.need;
        let is_blocked = (need.is_exclusive
            && (self.is_writing || self.writing_sessions.contains(&need.session)))
            || self.calls.get(&need.requester) >= Some(&REQUESTER_CALLS_MAX)
            || self.closed_sessions.contains(&need.session);
        if is_blocked {
            return false;
        }
        if entry.is_alone && self.used_sessions.contains(&need.session) {
            self.closed_sessions.insert(need.session);
            return false;
        }
        entry.stage.send_replace(Stage::Granted);
        self.add(entry);
        true
    }
}

impl Turn {
    /// Ends the turn of a call that has failed. If writes are waiting, it stays reserved until the executor has stored the failure
    /// and leaves. The next one could otherwise repeat an effect that is not guarded yet.
    pub fn end_with_failure(mut self) {
        self.has_failed = true;
    }

    /// Lets other sessions write during a wait, and regains the turn afterwards.
    pub async fn yield_during<F: Future>(&self, wait: F) -> F::Output {
        if !self.is_exclusive {
            return wait.await;
        }
        self.change(Stage::Yielding);
        let output = wait.await;
        let mut stage = self.change(Stage::Resuming);
        let _ = stage.wait_for(|it| *it == Stage::Granted).await;
        output
    }

    fn change(&self, next: Stage) -> watch::Receiver<Stage> {
        let mut state = self.queue.lock();
        let Some(entry) = state.active.iter().find(|it| it.need.key == self.key) else {
            unreachable!("a running call stays active until its turn is dropped");
        };
        entry.stage.send_replace(next);
        let receiver = entry.stage.subscribe();
        self.queue.grant(&mut state);
        receiver
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        let ended = state
            .active
            .extract_if(.., |it| it.need.key == self.key)
            .next();
        if let Some(mut ended) = ended {
            // The sort is stable.
            state.waiting.sort_by_key(|it| {
                it.need.requester == ended.need.requester
                    && it.need.is_exclusive == self.is_exclusive
            });
            let has_successor = state.waiting.iter().any(|it| it.need.is_exclusive);
            if self.has_failed && self.is_exclusive && has_successor {
                ended.expires = Some(Instant::now() + RESERVATION);
                ended.awaits_executor = true;
                self.queue.watch_reservation(&ended);
                state.active.push(ended);
            }
        }
        self.queue.grant(&mut state);
    }
}

pub fn occupied() -> Failure {
    Failure::of(
        StepError::ToolOccupied,
        "the MCP server is still running earlier calls",
    )
}

#[cfg(test)]
mod tests;
