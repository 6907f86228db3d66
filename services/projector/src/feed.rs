//! Live feeds, which send stored events first and then new events as the projection reads them.
//!
//! Each process follows the log once on behalf of all its clients. A slow client is disconnected and resumes from
//! the last event ID it received. A client whose credential has changed must reconnect with the new one.
//!
//! * [`execution`]: the events of one execution, until it finishes
//! * [`workspace`]: the events of a workspace, or those that change a caller's pending approvals
//! * [`watch`]: the queues that deliver newly stored events to clients
//! * [`parameters`]: a feed's parameters and resume position
//! * [`credential`]: revalidation of a client's credential
//! * [`slots`]: limits on concurrent feeds, and on feeds that are reading stored events
//! * [`progress`]: progress reports from workers, which are not events
//! * [`page`]: a page of stored events that is being sent to a client

mod credential;
pub mod execution;
pub mod page;
pub mod parameters;
pub mod progress;
mod recent_secrets;
pub mod slots;
pub mod watch;
pub mod workspace;

use std::{sync::Arc, time::Duration};

use axum::response::sse::Event;
use contracts::{
    canonical::decimal,
    plan::Status,
    position::{Position, Positions},
    record::RecordedEvent,
    registry::Feed,
};
use domain::trace::{Payloads, cloud_event_json};
use journal::{erased::Hidden, format_error_chain, stored::Entry};

use self::{
    slots::FeedSlots,
    watch::{NewEvent, Watches},
};
use crate::database::rows::StateAfterEvent;

/// The heartbeat interval, which is shorter than the idle timeout of most proxies.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// The final SSE comment sent to a client that is disconnected for falling behind.
const TOO_SLOW: &str = "too slow: reconnect with `Last-Event-ID` (a feed queues at most 1024 events or 8 MiB, and a \
                        page must be read within 30 s)";

/// The final SSE comment sent if stored events cannot be read.
const UNREADABLE: &str = "events are temporarily unavailable: reconnect with `Last-Event-ID`";

/// The final SSE comment sent to a client that is reading stored events when the service stops.
const STOPPING: &str = "stopping";

/// The maximum number of bytes and events to enqueue before yielding, so that clients can drain their queues. A
/// batch can be many times larger than one client's queue.
const YIELD_AFTER_BYTES: usize = 1024 * 1024;
const YIELD_AFTER_EVENTS: usize = 512;

/// The live feeds of this process.
#[derive(Default)]
pub struct Feeds {
    pub watches: Watches,
    pub progress: progress::ProgressReports,
    slots: Arc<FeedSlots>,
}

impl Feeds {
    /// Drops the erased events and reports that clients have yet to receive.
    pub fn forget(&self, hidden: &Hidden) {
        self.watches.forget(hidden);
        self.progress.forget(hidden);
    }

    /// Delivers newly stored events to the subscribed clients.
    pub async fn publish(
        &self,
        entries: Vec<Entry>,
        states: Vec<Option<StateAfterEvent>>,
        before: Positions,
    ) {
        if self.watches.is_idle() {
            return;
        }
        let before = Arc::new(before);
        let mut sent_bytes = 0;
        let mut count = 0;
        for (entry, state) in entries.into_iter().zip(states) {
            let bytes = entry.raw.bytes();
            let Ok(recorded) = entry.recorded else {
                continue;
            };
            // Yield before sending, so that clients can drain their queues before a large event arrives.
            let should_yield =
                sent_bytes + bytes > YIELD_AFTER_BYTES || count >= YIELD_AFTER_EVENTS;
            if sent_bytes > 0 && should_yield {
                sent_bytes = 0;
                count = 0;
                tokio::task::yield_now().await;
            }
            sent_bytes += bytes;
            count += 1;
            self.watches.send(&Arc::new(NewEvent {
                position: entry.position,
                recorded,
                standing: state,
                before: Arc::clone(&before),
                reservation: self.watches.reserve(bytes),
            }));
        }
    }
}

/// Formats an event as an SSE message whose ID is `reached`, the position that the client resumes from. `status` is
/// the execution's status after the event.
fn message(
    reached: &Positions,
    position: Position,
    recorded: &RecordedEvent,
    payloads: Payloads,
    secrets: Option<&masking::Secrets>,
    status: Option<Status>,
) -> Event {
    let message = Event::default().id(reached.to_string());
    match cloud_event_json(position, recorded, payloads) {
        Ok(mut event) => {
            if let Some(secrets) = secrets
                && let Some(serde_json::Value::Object(data)) = event.get_mut("data")
            {
                secrets.mask_fields(data);
            }
            if let Some(fields) = event.as_object_mut()
                && let Some(status) = status
            {
                fields.insert(Feed::STATUS.to_owned(), status.as_str().into());
            }
            message.data(decimal::untag(&event.to_string()))
        }
        Err(error) => {
            let id = recorded.id();
            let reason = format_error_chain(&error);
            tracing::error!(reason, %id, "failed to encode an event as a CloudEvent");
            message.comment(format!(
                "failed to encode event {id}: see the projector's logs"
            ))
        }
    }
}
