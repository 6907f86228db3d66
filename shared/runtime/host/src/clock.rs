//! The only module that reads the clock and the random source.

use std::time::{SystemTime, UNIX_EPOCH};
#[cfg(feature = "failpoints")]
use std::{ffi::OsString, sync::LazyLock};

use contracts::{
    ids::{ExecutionId, Incarnation},
    time::Timestamp,
};
use uuid::{Builder, Uuid};

/// A process's source of time and randomness, either real or simulated.
pub trait Ambient: Send + Sync {
    fn now(&self) -> Timestamp;

    /// Returns 32 unpredictable bytes.
    fn random_bytes(&self) -> [u8; 32];

    /// Generates an ID for an execution without an idempotency key. These IDs sort by creation time.
    fn execution_id(&self) -> ExecutionId {
        ExecutionId::of(self.ordered_uuid())
    }

    /// Generates an ID for this run of the process.
    fn incarnation(&self) -> Incarnation {
        Incarnation::of(self.ordered_uuid())
    }

    /// Generates a `UUIDv7`.
    fn ordered_uuid(&self) -> Uuid {
        let millis = u64::try_from(self.now().as_millis()).unwrap_or(0);
        let [a, b, c, d, e, f, g, h, i, j, ..] = self.random_bytes();
        Builder::from_unix_timestamp_millis(millis, &[a, b, c, d, e, f, g, h, i, j]).into_uuid()
    }
}

/// The system clock and random source.
pub struct System;

impl Ambient for System {
    #[expect(
        clippy::disallowed_methods,
        reason = "this is where the time passed to deciders is read"
    )]
    fn now(&self) -> Timestamp {
        let since = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        let millis = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        Timestamp::from_millis(millis.saturating_add(clock_offset_ms()))
    }

    #[expect(
        clippy::expect_used,
        reason = "secrets require a random source, so the process cannot continue without one"
    )]
    fn random_bytes(&self) -> [u8; 32] {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).expect("the system random source is available");
        bytes
    }
}

/// Returns the offset in milliseconds that a test has applied to this process's clock. It is read from the file
/// specified by `CONTROL_PLANE_CLOCK_OFFSET_FILE` and may change at any time.
#[cfg(feature = "failpoints")]
#[expect(
    clippy::disallowed_methods,
    reason = "tests adjust the clock externally, in a build that is never released"
)]
fn clock_offset_ms() -> i64 {
    static FILE: LazyLock<Option<OsString>> =
        LazyLock::new(|| std::env::var_os("CONTROL_PLANE_CLOCK_OFFSET_FILE"));
    let Some(path) = &*FILE else {
        return 0;
    };
    let text = std::fs::read_to_string(path).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

#[cfg(not(feature = "failpoints"))]
const fn clock_offset_ms() -> i64 {
    0
}
