//! Which destinations take messages, as this process sees it.
//!
//! A destination that fails rests, longer each time, and so do all messages for it. So thousands of them
//! cost little while it is away, and a destination that hangs occupies few places.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::ids::DestinationName;
use tokio::time::Instant;

/// The number of messages that are sent to one destination at once.
const AT_ONCE_MAX: u32 = 4;

/// The time until a message is tried again that found no place.
const NO_PLACE: Duration = Duration::from_secs(1);

const REST_MIN: Duration = Duration::from_secs(1);
const REST_MAX: Duration = Duration::from_mins(15);

/// The failures in a row after which a destination is said to fail.
const FAILURES: u32 = 3;

#[derive(Default)]
pub struct Health(Mutex<HashMap<DestinationName, State>>);

#[derive(Default)]
struct State {
    sending: u32,
    failures: u32,
    rests_until: Option<Instant>,
    /// The end of the delay that the destination requested. A concurrent success does not shorten it.
    paused_until: Option<Instant>,
}

/// A place for one message, until it is dropped.
pub struct Place<'a> {
    health: &'a Health,
    name: DestinationName,
}

impl Health {
    /// Takes a place, or returns the time to wait for one.
    pub fn enter(&self, name: &DestinationName) -> Result<Place<'_>, Duration> {
        let mut states = self.states();
        let state = states.entry(name.clone()).or_default();
        let rest = state
            .rests_until
            .max(state.paused_until)
            .map(|until| until.duration_since(Instant::now()));
        if let Some(rest) = rest.filter(|rest| !rest.is_zero()) {
            return Err(rest);
        }
        if state.sending >= AT_ONCE_MAX {
            return Err(NO_PLACE);
        }
        state.sending += 1;
        Ok(Place {
            health: self,
            name: name.clone(),
        })
    }

    fn states(&self) -> MutexGuard<'_, HashMap<DestinationName, State>> {
        // A panic cannot leave this state half-changed, so a poisoned lock is safe to use.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place<'_> {
    /// Notes that the destination took a message.
    pub fn took(&self) {
        self.change(|state| {
            state.failures = 0;
            state.rests_until = None;
        });
    }

    /// Notes that it took none. Returns true if it has failed several times in a row. Messages that were
    /// sent at the same time fail together, and count once.
    pub fn failed(&self) -> bool {
        self.change(|state| {
            let now = Instant::now();
            if state.rests_until.is_none_or(|until| until <= now) {
                state.failures += 1;
                state.rests_until = Some(now + rest(state.failures));
            }
            state.failures >= FAILURES
        })
    }

    /// Postpones all messages for the destination.
    pub fn pause(&self, delay: Duration) {
        let until = Some(Instant::now() + delay);
        self.change(|state| state.paused_until = state.paused_until.max(until));
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut states = self.health.states();
        change(states.entry(self.name.clone()).or_default())
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.change(|state| state.sending = state.sending.saturating_sub(1));
    }
}

/// The time between two tries, after so many failures.
pub fn rest(failures: u32) -> Duration {
    let doubled = 1_u32 << failures.saturating_sub(1).min(16);
    REST_MIN.saturating_mul(doubled).min(REST_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_requested_pause_outlasts_a_concurrent_success() {
        let (health, name) = (Health::default(), "chat".parse().unwrap());
        let (limited, accepted) = (health.enter(&name).unwrap(), health.enter(&name).unwrap());
        limited.pause(Duration::from_hours(1));
        accepted.took();
        assert!(health.enter(&name).is_err_and(|wait| wait > REST_MAX));
        assert!(health.enter(&"other".parse().unwrap()).is_ok());
    }
}
