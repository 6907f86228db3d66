//! Detects that this process was suspended.
//!
//! While a process is suspended, the broker eventually redelivers its messages to another process. The original
//! deliveries remain in the socket buffer, and the resumed process must not treat them as fresh. A running process
//! continuously receives data from the broker, at least heartbeats, so a long silence means that the process itself
//! was suspended.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::{Duration, Instant};

#[derive(Debug, Clone, Default)]
pub(super) struct SuspendDetector(Arc<Mutex<Activity>>);

#[derive(Debug, Default)]
struct Activity {
    /// When data last arrived. `None` until messages are first requested.
    last: Option<Instant>,
    /// The start and end of the most recent period without data that was long enough to count as a suspension.
    silence: Option<(Instant, Instant)>,
}

impl SuspendDetector {
    /// Starts measuring. Call this when messages are requested, because the broker sends no data before then.
    pub fn start(&self) {
        self.lock().last.get_or_insert_with(Instant::now);
    }

    /// Records that data arrived. If no data arrived for longer than `silent_max` before this, the process is
    /// assumed to have been suspended.
    pub fn record_activity(&self, silent_max: Duration) {
        self.lock().record(silent_max);
    }

    /// Returns the earliest time at which a message that was just read can have arrived. `empty_at` is the last
    /// time at which no message was waiting.
    pub fn earliest_arrival(&self, empty_at: Instant, silent_max: Duration) -> Instant {
        let mut activity = self.lock();
        let now = activity.record(silent_max);
        match activity.silence {
            // The process has just resumed, so the message may have been waiting since the suspension began. Any
            // earlier message was read before the suspension.
            Some((began, ended)) if ended >= empty_at && now - ended <= silent_max => {
                began.max(empty_at)
            }
            Some(_) | None => now,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Activity> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Activity {
    fn record(&mut self, silent_max: Duration) -> Instant {
        let now = Instant::now();
        if let Some(last) = self.last.replace(now)
            && now - last > silent_max
        {
            self.silence = Some((last, now));
        }
        now
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const SILENT_MAX: Duration = Duration::from_secs(5);

    fn begun() -> SuspendDetector {
        let detector = SuspendDetector::default();
        detector.start();
        detector
    }

    #[tokio::test(start_paused = true)]
    async fn who_runs_takes_what_comes_for_new_however_long_it_waited() {
        let detector = begun();
        let empty_at = Instant::now();
        for _ in 0..10 {
            advance(Duration::from_secs(4)).await;
            detector.record_activity(SILENT_MAX);
        }
        assert_eq!(
            detector.earliest_arrival(empty_at, SILENT_MAX),
            Instant::now()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn who_stood_still_takes_it_for_as_old_as_the_pause() {
        let detector = begun();
        let empty_at = Instant::now();
        advance(Duration::from_secs(4)).await;
        detector.record_activity(SILENT_MAX);
        let paused_at = Instant::now();
        advance(Duration::from_secs(6)).await;
        assert_eq!(detector.earliest_arrival(empty_at, SILENT_MAX), paused_at);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_that_another_task_noticed_first_counts_too() {
        let detector = begun();
        let empty_at = Instant::now();
        advance(Duration::from_secs(20)).await;
        detector.record_activity(SILENT_MAX);
        assert_eq!(detector.earliest_arrival(empty_at, SILENT_MAX), empty_at);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_before_it_was_empty_does_not() {
        let detector = begun();
        advance(Duration::from_secs(20)).await;
        detector.record_activity(SILENT_MAX);
        advance(Duration::from_secs(1)).await;
        let empty_at = Instant::now();
        advance(Duration::from_secs(1)).await;
        assert_eq!(
            detector.earliest_arrival(empty_at, SILENT_MAX),
            Instant::now()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn long_after_a_pause_what_comes_is_new_for_who_waited_through_it() {
        let detector = begun();
        let empty_at = Instant::now();
        advance(Duration::from_secs(20)).await;
        detector.record_activity(SILENT_MAX);
        for _ in 0..2 {
            advance(Duration::from_secs(3)).await;
            detector.record_activity(SILENT_MAX);
        }
        assert_eq!(
            detector.earliest_arrival(empty_at, SILENT_MAX),
            Instant::now()
        );
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_heard_before_messages_are_asked_for() {
        let detector = SuspendDetector::default();
        advance(Duration::from_secs(20)).await;
        detector.start();
        let empty_at = Instant::now();
        advance(Duration::from_secs(1)).await;
        assert_eq!(
            detector.earliest_arrival(empty_at, SILENT_MAX),
            Instant::now()
        );
    }
}
