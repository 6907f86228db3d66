//! The clock, and waiting with a timeout.

use std::time::{Duration, UNIX_EPOCH};

use contracts::time::Timestamp;

use crate::process::WAIT_TIMEOUT;

/// Reads the real clock.
pub fn now() -> Timestamp {
    let since = UNIX_EPOCH.elapsed().unwrap();
    Timestamp::from_millis(i64::try_from(since.as_millis()).unwrap())
}

/// Returns the processor time that the calling thread has used. Unlike elapsed time, it does not grow while other
/// processes occupy the cores.
#[expect(unsafe_code, reason = "the standard library has no processor clock")]
pub fn thread_cpu_time() -> Duration {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: `time` is a plain out-parameter of the type that clock_gettime expects.
    let result = unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    assert_eq!(result, 0, "cannot read the processor clock");
    let seconds = time.tv_sec.try_into().unwrap();
    Duration::new(seconds, time.tv_nsec.try_into().unwrap())
}

/// Stops Tokio's clock during `work`, however slow the machine is. No timer expires meanwhile.
pub async fn frozen<T>(work: impl Future<Output = T>) -> T {
    // A paused clock jumps to the next timer whenever the runtime waits for I/O, unless a blocking task is running.
    let (_running, finished) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || finished.recv_timeout(WAIT_TIMEOUT));
    tokio::time::pause();
    let output = work.await;
    tokio::time::resume();
    output
}

/// Waits for something that must happen, and fails after a minute. This is long enough for a split leader election
/// (18 s) on a busy machine.
pub fn soon<T>(waiting: impl Future<Output = T>) -> impl Future<Output = T> {
    within(WAIT_TIMEOUT.as_secs(), "a result", Box::pin(waiting))
}

/// Waits for `what`, and fails after `seconds`.
pub async fn within<T>(seconds: u64, what: &str, waiting: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(Duration::from_secs(seconds), waiting).await;
    result.unwrap_or_else(|_| panic!("timed out after {seconds} s waiting for {what}"))
}

/// Checks a condition every 50 ms until it holds, and fails after 30 s.
pub async fn poll(what: &str, condition: impl AsyncFn() -> bool) {
    poll_within(30, what, condition).await;
}

/// Like [`poll`], for a condition that waits for one of the product's own timers.
pub async fn poll_within(seconds: u64, what: &str, condition: impl AsyncFn() -> bool) {
    let polling = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    within(seconds, what, polling).await;
}
