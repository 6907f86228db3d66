//! Calls that wait for room. A call that cannot start within [`START_WINDOW`] is returned to the control plane, which
//! sends it again unless it has been held or cancelled.

use std::{collections::VecDeque, time::Duration};

use async_nats::{Message, Subject};
use contracts::{
    cancellation::SENT_AT_HEADER, events::executor::Unavailable, hold::START_WINDOW,
    step_error::StepError,
};
use time::OffsetDateTime;
use tokio::time::{Instant, sleep_until};

use crate::wire::{Failure, IDEMPOTENCY_KEY, Response, header};

/// How long the control plane keeps sending a call to a busy worker. This is the longest wait that it allows.
const BUSY_WAIT_MS: u64 = 15 * 60 * 1000;

tokio::task_local! {
    static START_BY: Instant;
}

/// Returns the time by which the current handler must start its effect. A handler that first waits for something, such
/// as a lock or a connection, responds with [`Response::unavailable`] after this time.
pub fn start_by() -> Instant {
    START_BY
        .try_with(|it| *it)
        .unwrap_or_else(|_| Instant::now() + START_WINDOW)
}

/// Runs a handler, for which [`start_by`] returns `time`.
pub(crate) fn with_start_by<F: Future>(
    time: Instant,
    handler: F,
) -> impl Future<Output = F::Output> {
    START_BY.scope(time, handler)
}

/// Returns the response to a call that is past its `start_by`.
pub(crate) fn not_started(was_late: bool) -> Response {
    let wait = Unavailable {
        retry_after_ms: None,
        wait_ms: Some(BUSY_WAIT_MS),
    };
    let failure = if was_late {
        Failure::of(
            StepError::CallLate,
            "the call reached the worker too late to start",
        )
    } else {
        Failure::of(StepError::WorkerBusy, "the worker is busy with other calls")
    };
    Response::unavailable(failure, wait)
}

/// Returns how long ago a call was sent, if this machine's clock is correct.
#[expect(
    clippy::disallowed_methods,
    reason = "workers make no decisions that are replayed"
)]
fn age(message: &Message) -> Option<Duration> {
    let sent_at = Duration::from_millis(header(message, SENT_AT_HEADER)?.parse().ok()?);
    let now = Duration::try_from(OffsetDateTime::now_utc() - OffsetDateTime::UNIX_EPOCH).ok()?;
    now.checked_sub(sent_at)
}

/// A call that has arrived completely.
pub(crate) struct Arrival {
    pub message: Message,
    pub reply_to: Subject,
    pub start_by: Instant,
    /// Whether it had used too much of its time on the way.
    pub was_late: bool,
}

/// The calls that wait for room, oldest first. It holds at most the calls of one [`START_WINDOW`].
#[derive(Default)]
pub(crate) struct Waiting {
    calls: VecDeque<Arrival>,
    /// The keys of the calls that were late within the last [`START_WINDOW`], each with the end of that window.
    late: VecDeque<(String, Instant)>,
}

impl Waiting {
    /// Adds a call that came in one message. Its window began when it was sent.
    pub fn add(&mut self, message: Message, reply_to: Subject) {
        let now = Instant::now();
        let key = header(&message, IDEMPOTENCY_KEY).unwrap_or_default();
        self.late.retain(|it| now < it.1);
        let left = START_WINDOW.saturating_sub(age(&message).unwrap_or_default());
        let start_by = if left >= START_WINDOW / 2 {
            Some(now + left)
        } else {
            // A call that follows this worker's own reply was sent after it, whatever the clocks say.
            self.late.iter().find(|it| it.0 == key).map(|it| it.1)
        };
        if start_by.is_none() {
            self.late.push_back((key.to_owned(), now + START_WINDOW));
        }
        self.insert(Arrival {
            message,
            reply_to,
            start_by: start_by.unwrap_or(now),
            was_late: start_by.is_none(),
        });
    }

    /// Adds a call that came in chunks. The executor has just sent the last one in response to this worker.
    pub fn add_uploaded(&mut self, message: Message, reply_to: Subject) {
        self.insert(Arrival {
            message,
            reply_to,
            start_by: Instant::now() + START_WINDOW,
            was_late: false,
        });
    }

    fn insert(&mut self, arrival: Arrival) {
        let index = self
            .calls
            .partition_point(|it| it.start_by <= arrival.start_by);
        self.calls.insert(index, arrival);
    }

    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Returns the oldest call: at once if there is room for it, and otherwise when its time is up. Cancel-safe.
    pub async fn next(&mut self, has_room: bool) -> Option<Arrival> {
        let start_by = self.calls.front()?.start_by;
        if !has_room {
            sleep_until(start_by).await;
        }
        self.calls.pop_front()
    }
}
