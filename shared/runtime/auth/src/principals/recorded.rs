//! This process's copy of the principals that the log records.
//!
//! The copy is confirmed with the broker when a request finds it too old. If that fails, intake rejects the request.
//! The projector uses its last copy, so that operators can still read the status of the services.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::{event::Service, hold::PROPAGATION_DELAY_MAX};
use domain::{catalogue::Catalogue, principal::directory::Directory};
use host::{catalogue::FollowError, process::Host};
use journal::format_error_chain;
use tokio::time::{Instant, timeout};

/// The maximum age of the copy.
pub(super) const AGE_MAX: Duration = PROPAGATION_DELAY_MAX.checked_div(2).expect("2 is not 0");

/// How long a query waits for the broker, and how long the broker is left alone after a failure.
const PATIENCE: Duration = Duration::from_secs(1);

pub(super) struct Recorded {
    host: Arc<Host>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The directory and its catalog sequence. `None` until the log has been read.
    copy: Option<(Arc<Directory>, u64)>,
    /// The catalog sequence of the first copy.
    first_sequence: u64,
    confirmed_at: Option<Instant>,
    failed_at: Option<Instant>,
}

impl Recorded {
    pub fn new(host: Arc<Host>) -> Self {
        Self {
            host,
            state: Mutex::default(),
        }
    }

    /// Returns the directory, confirmed at most `age_max` ago if the broker responds. Returns `None` if there is no
    /// usable copy.
    pub async fn directory(&self, age_max: Duration) -> Option<Arc<Directory>> {
        let now = Instant::now();
        let earliest = now.checked_sub(age_max).unwrap_or(now);
        let is_current = || self.state().confirmed_at.is_some_and(|at| at > earliest);
        let has_just_failed = self
            .state()
            .failed_at
            .is_some_and(|at| at.elapsed() < PATIENCE);
        let may_be_stale = self.may_fall_back() && has_just_failed;
        let is_usable = is_current() || may_be_stale || self.confirm(earliest).await;
        if is_usable || self.may_fall_back() {
            self.cached()
        } else {
            None
        }
    }

    fn may_fall_back(&self) -> bool {
        self.host.service == Service::Projector
    }

    /// Returns the directory without confirming it.
    pub fn cached(&self) -> Option<Arc<Directory>> {
        let state = self.state();
        state.copy.as_ref().map(|(copy, _)| Arc::clone(copy))
    }

    /// Returns the catalog sequence at which this process first read the log.
    pub fn first_sequence(&self) -> u64 {
        self.state().first_sequence
    }

    /// Updates the copy. Returns `false` if the broker did not confirm it.
    async fn confirm(&self, earliest: Instant) -> bool {
        let follower = &self.host.catalogue;
        let confirming = follower.confirm_since(earliest, 0);
        // Without a copy there is nothing to fall back on, and reading a long catalog takes time.
        let outcome = if self.may_fall_back() && self.cached().is_some() {
            timeout(PATIENCE, confirming).await
        } else {
            Ok(confirming.await)
        };
        let reason = match outcome {
            Ok(Ok(confirmed)) => {
                let mut state = self.state();
                state.update(&confirmed.catalogue);
                state.confirmed_at = state.confirmed_at.max(Some(confirmed.started));
                state.failed_at = None;
                return true;
            }
            Ok(Err(error)) => {
                if let FollowError::Newer(_) | FollowError::Unreadable { .. } = error {
                    // No step starts while the catalog is unreadable. Use the part that is readable.
                    let readable = follower.unconfirmed();
                    self.state().update(&readable);
                    return true;
                }
                format_error_chain(&error)
            }
            Err(_) => "the broker did not respond in time".to_owned(),
        };
        if self.state().failed_at.replace(Instant::now()).is_none() {
            tracing::warn!(reason, "cannot check the log for changes to principals");
        }
        false
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A panic cannot leave the state partially updated.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn update(&mut self, catalogue: &Catalogue) {
        let sequence = catalogue.sequence();
        match self.copy {
            Some((_, known)) if known >= sequence => return,
            Some(_) => {}
            None => self.first_sequence = sequence,
        }
        self.copy = Some((Arc::clone(catalogue.principals()), sequence));
    }
}
