//! Time limits, so that a storage that hangs causes an error.

use std::{io, time::Duration};

const SILENCE_SECONDS_MAX: u64 = 10;

/// The slowest rate that is allowed for a transfer whose progress cannot be observed.
const BYTES_PER_SECOND_MIN: u64 = 128 * 1024;

/// Limits the duration of an operation that transfers `bytes`. A write that times out may still take effect.
pub(crate) async fn limit<T>(bytes: u64, operation: impl Future<Output = T>) -> io::Result<T> {
    let seconds = SILENCE_SECONDS_MAX + bytes / BYTES_PER_SECOND_MIN;
    let result = tokio::time::timeout(Duration::from_secs(seconds), operation).await;
    result.map_err(|_| {
        io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no response within {seconds} s"),
        )
    })
}
