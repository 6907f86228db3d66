//! The broker's clock. Scheduled messages fire according to it, not the local clock.

use std::{
    sync::{Mutex, PoisonError},
    time::SystemTime,
};

use contracts::time::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{Duration, Instant};

use super::{call::CallError, link::Link};
use crate::layout::TIMERS;

/// How long a clock reading is cached. Short enough that the local monotonic clock barely drifts from the broker's,
/// and that a new leader's clock is picked up quickly.
const CACHE_TTL: Duration = Duration::from_mins(1);

/// The maximum divergence between the local monotonic and system clocks. The monotonic clock stops while the
/// machine is suspended, but the system clock does not. If they diverge by more, the broker is queried again.
const DRIFT_MAX: Duration = Duration::from_secs(1);

/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The most recent time reported by the broker.
#[derive(Default)]
pub(super) struct BrokerTime(Mutex<Option<ClockReading>>);

#[derive(Clone, Copy)]
struct ClockReading {
    time: Timestamp,
    /// The time of the request on both local clocks.
    requested_at: (Instant, SystemTime),
}

impl ClockReading {
    /// Extrapolates the current time from this reading. Returns `None` if the reading is no longer reliable.
    fn now(self) -> Option<Timestamp> {
        let (monotonic, clock) = self.requested_at;
        let elapsed = monotonic.elapsed();
        // This fails if the system clock was set back.
        let system_elapsed = clock.elapsed().ok()?;
        let is_reliable = elapsed < CACHE_TTL && system_elapsed.abs_diff(elapsed) < DRIFT_MAX;
        let elapsed = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        is_reliable.then(|| self.time.plus_ms(elapsed))
    }
}

impl BrokerTime {
    /// Returns the current time on the timer stream's leader, accurate to one round trip.
    pub async fn now(&self, link: &Link) -> Result<Timestamp, CallError> {
        #[derive(Deserialize)]
        struct Info {
            ts: Timestamp,
        }
        let cached = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(now) = cached.and_then(ClockReading::now) {
            return Ok(now);
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "used only to detect that the machine was suspended"
        )]
        let asked = (Instant::now(), SystemTime::now());
        let operation = format!("STREAM.INFO.{TIMERS}");
        let Info { ts: time } = link
            .api_with_retries::<Info>(&operation, &Value::Null, REQUEST_TIMEOUT)
            .await?;
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(ClockReading {
            time,
            requested_at: asked,
        });
        Ok(time)
    }
}
