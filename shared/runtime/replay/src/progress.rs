//! Progress reporting for a replay, which can take minutes.

use std::time::Duration;

use contracts::wording::count;

/// The progress of a replay, in events. When replaying a single execution, its events are not counted, because
/// their number is not known in advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    pub done: u64,
    pub total: u64,
}

impl Progress {
    /// Formats the progress, with the rate and the estimated time remaining computed from `elapsed`.
    pub fn render(self, elapsed: Duration) -> String {
        let Self { done, total: of } = self;
        let events = count(of, "event");
        let ms = elapsed.as_millis().max(1);
        let rate = u128::from(done) * 1000 / ms;
        if rate == 0 {
            return format!("{done} of {events}");
        }
        let seconds = u128::from(of.saturating_sub(done)).div_ceil(rate);
        let remaining = match (seconds / 60, seconds % 60) {
            (0, seconds) => format!("{seconds} s"),
            (minutes, seconds) => format!("{minutes} min {seconds} s"),
        };
        format!("{done} of {events}, {rate}/s, {remaining} left")
    }
}
