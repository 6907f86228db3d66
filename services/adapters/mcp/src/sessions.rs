//! The log level and the subscriptions of clients before protocol version 2026-07-28. Later clients state both in the request
//! that they apply to. Only notifications depend on this state.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{logging::Level, requests::SessionKey, subscriptions::Leases};

/// The number of sessions that a server remembers. The oldest one that is not in use is evicted first.
const SESSIONS_MAX: usize = 4096;

#[derive(Default)]
pub struct Sessions(Mutex<VecDeque<(SessionKey, Arc<Session>)>>);

#[derive(Default)]
pub struct Session {
    pub subscriptions: watch::Sender<Leases>,
    log_level: Mutex<Option<Level>>,
    /// Ends the session's notification stream.
    stream: Mutex<CancellationToken>,
}

impl Sessions {
    pub fn find(&self, key: &SessionKey) -> Option<Arc<Session>> {
        lock(&self.0)
            .iter()
            .rfind(|it| it.0 == *key)
            .map(|it| Arc::clone(&it.1))
    }

    pub fn find_or_add(&self, key: &SessionKey) -> Arc<Session> {
        let mut sessions = lock(&self.0);
        if let Some((_, session)) = sessions.iter().rfind(|it| it.0 == *key) {
            return Arc::clone(session);
        }
        if sessions.len() >= SESSIONS_MAX {
            let unused = sessions.iter().position(|it| Arc::strong_count(&it.1) == 1);
            sessions.remove(unused.unwrap_or_default());
        }
        let session = Arc::default();
        sessions.push_back((key.clone(), Arc::clone(&session)));
        session
    }

    pub fn close(&self, key: &SessionKey) {
        if let Some(session) = self.find(key) {
            lock(&session.stream).cancel();
        }
        lock(&self.0).retain(|it| it.0 != *key);
    }
}

impl Session {
    pub fn log_level(&self) -> Option<Level> {
        *lock(&self.log_level)
    }

    pub fn set_log_level(&self, level: Option<Level>) {
        *lock(&self.log_level) = level;
    }

    /// Ends the previous stream, because each notification must be sent on only one.
    pub fn replace_stream(&self, end: CancellationToken) {
        std::mem::replace(&mut *lock(&self.stream), end).cancel();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A panic cannot leave a value half-written.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
