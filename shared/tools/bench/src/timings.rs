//! The timings of a batch of executions, and the size of the log.

use std::time::Duration;

/// The timings of a batch of executions.
#[derive(Debug, Clone, Default)]
pub struct Timings {
    pub elapsed: Duration,
    /// Times from submission to completion.
    pub completion_times: Vec<Duration>,
    /// Times from submission to the response, at which point the first event is stored.
    pub response_times: Vec<Duration>,
    /// Rate-limited submissions, counted only in fixed-rate runs. Nothing is stored for them.
    pub rate_limited: u64,
    /// Submissions that timed out. They may still have started an execution.
    pub timed_out: u64,
}

impl Timings {
    pub fn add(&mut self, response_time: Duration, completion_time: Duration) {
        self.response_times.push(response_time);
        self.completion_times.push(completion_time);
    }

    /// Adds the measurements of another batch.
    pub fn extend(&mut self, other: Self) {
        self.elapsed += other.elapsed;
        self.completion_times.extend(other.completion_times);
        self.response_times.extend(other.response_times);
        self.rate_limited += other.rate_limited;
        self.timed_out += other.timed_out;
    }
}

/// The size of the log.
#[derive(Debug, Clone, Copy, Default)]
pub struct LogSize {
    /// The number of events, including archived ones.
    pub events: u64,
    /// The number of events that are still in the streams (not archived). `live_bytes` is their total size.
    pub live: u64,
    pub live_bytes: u64,
}

impl LogSize {
    #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
    pub fn bytes_per_event(&self) -> f64 {
        let bytes = self.live_bytes as f64;
        let events = self.live.max(1) as f64;
        bytes / events
    }
}
