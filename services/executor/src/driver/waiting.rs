//! Implements an execution's waits, each as a durable timer or, if it is short, as an in-process sleep.

use std::time::Duration;

use contracts::{event::Service, time::Timestamp};
use domain::execution::waits::{
    self, CONNECTION_CHANGED, HOLD_LIFTED, RemoteAttempt, VOTER_CHANGED, Wait,
};
use host::{catalogue::ConfirmedCatalogue, failpoint, processing_error::ProcessingError};
use journal::timer::Timer;
use tokio::time::Instant;

use super::Driver;

/// The shortest wait that gets a durable timer. For shorter waits, the process sleeps and leaves its deliveries
/// unacknowledged.
const SLEEP_MS_MAX: u64 = 2000;

impl Driver<'_> {
    /// Sets a timer for everything that the execution is waiting for. Returns a `ShortSleep` for short waits instead.
    pub(super) async fn arm(&mut self) -> Result<Option<ShortSleep>, ProcessingError> {
        let ConfirmedCatalogue { catalogue, .. } = self.facts().await?;
        let now = self.decision_timestamp();
        let mut short_sleep: Option<Timestamp> = None;
        for Wait { due, kind } in waits::executor_timers(&self.execution.state, &catalogue) {
            let remaining = due.since_ms(now);
            if remaining < SLEEP_MS_MAX {
                short_sleep = Some(short_sleep.map_or(due, |short_sleep| short_sleep.min(due)));
                continue;
            }
            let timer = self.timer(kind.key(), due, 0);
            self.arm_once(timer.with_delay_since(now)).await?;
        }
        for remote in waits::remote_attempts(&self.execution.state, self.host.incarnation) {
            let key = RemoteAttempt::key(&remote.step, remote.attempt);
            let timer = self.timer(key, remote.due, remote.after_ms);
            self.arm_once(Timer {
                // Other processes may set the same timer again, which must not postpone it.
                keep_existing: true,
                ..timer
            })
            .await?;
        }
        Ok(short_sleep.map(|due| ShortSleep {
            // Sleep for at least a millisecond, so that the driver cannot busy-loop.
            duration: Duration::from_millis(due.since_ms(now).max(1)),
            due,
        }))
    }

    /// Sets the timers that fire when a hold is lifted or a principal is changed, if those changes matter to the
    /// execution. Returns `true` if a timer is new. Because the change may have happened in the meantime, the caller
    /// then decides again, using a catalog confirmed after this call.
    pub(super) async fn await_catalogue_changes(&mut self) -> Result<bool, ProcessingError> {
        let state = &self.execution.state;
        let now = self.decision_timestamp();
        let timers = [
            (HOLD_LIFTED, waits::hold_recheck_at(state, now)),
            (VOTER_CHANGED, waits::vote_recheck_at(state, now)),
            (CONNECTION_CHANGED, waits::connection_recheck_at(state, now)),
        ];
        let mut is_any_new = false;
        for (key, due) in timers {
            let Some(due) = due else { continue };
            let timer = self.timer(key.to_owned(), due, 0);
            if self.arm_once(timer.with_delay_since(now)).await? {
                failpoint::reach("after-held");
                self.awaits_change_since = Some(Instant::now());
                is_any_new = true;
            }
        }
        Ok(is_any_new)
    }

    pub(super) fn timer(&self, key: String, due: Timestamp, after_ms: u64) -> Timer {
        Timer {
            service: Service::Executor,
            aggregate: self.aggregate.clone(),
            key,
            version: self.execution.state.version(),
            due,
            after_ms,
            wake: None,
            keep_existing: false,
        }
    }

    /// Sets a timer. Returns `false` if this driver has already set the same one.
    async fn arm_once(&mut self, timer: Timer) -> Result<bool, ProcessingError> {
        let armed = self.armed.get(&timer.key);
        if armed.is_some_and(|armed| armed.due == timer.due) {
            return Ok(false);
        }
        failpoint::reach("before-timer-armed");
        self.host.journal.arm(&timer).await?;
        failpoint::reach("after-timer-armed");
        let key = timer.key;
        let due = timer.due;
        tracing::debug!(timer = key, %due, "armed");
        let armed = ArmedTimer {
            due,
            keeps_due_time: timer.keep_existing,
        };
        self.armed.insert(key, armed);
        Ok(true)
    }
}

/// A timer that has been set.
#[derive(Debug, Clone, Copy)]
pub(super) struct ArmedTimer {
    pub due: Timestamp,
    /// True if the timer keeps its original due time when it is set again.
    pub keeps_due_time: bool,
}

/// A short in-process sleep that replaces a durable timer.
#[derive(Debug, Clone, Copy)]
pub(super) struct ShortSleep {
    duration: Duration,
    /// The end of the wait. Decisions after the sleep are timestamped no earlier than this, even if the clock has
    /// changed, so that the wait counts as elapsed, as it would after a timer.
    due: Timestamp,
}

/// Sleeps for the given duration and returns its due time. Sleeps forever if the argument is `None`.
pub(super) async fn sleep(short_sleep: Option<ShortSleep>) -> Timestamp {
    match short_sleep {
        Some(short_sleep) => {
            tokio::time::sleep(short_sleep.duration).await;
            short_sleep.due
        }
        None => std::future::pending().await,
    }
}
