//! Live feeds: first the stored events, then new ones as the projection reads them.
//!
//! A process follows the log once for all its readers. A reader that is too slow is disconnected, and resumes
//! with the last event id it received. A reader whose credential has changed has to connect again with the
//! new one.
//!
//! * [`execution`]: the events of one execution, until it ends
//! * [`workspace`]: the events of a workspace, or those that change what a caller may vote on
//! * [`watch`]: the queues that bring newly stored events to readers
//! * [`parameters`]: the parameters of a feed, and the position where a reader resumes
//! * [`credential`]: the check that a reader may read on
//! * [`places`]: the limits on feeds at once, and on feeds that read stored events
//! * [`progress`]: progress reports of workers, which are not events
//! * [`page`]: a page of stored events while it is sent to its reader

use std::{sync::Arc, time::Duration};

use axum::response::sse::Event;
use contracts::{
    canonical::decimal,
    plan::Status,
    position::{Position, Positions},
    record::Recorded,
    registry::Feed,
};
use domain::trace::{Payloads, cloud_event_json};
use journal::chain;
use journal::stored::Entry;

use self::{
    places::Places,
    watch::{NewEvent, Watches},
};
use crate::database::rows::Standing;

pub mod execution;
pub mod page;
pub mod parameters;
pub mod places;
pub mod progress;
pub mod watch;
pub mod workspace;

mod credential;

/// The time between heartbeats. Most proxies wait longer before they close a silent connection.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// The last comment to a reader that is disconnected because it has fallen behind.
const TOO_SLOW: &str = "too slow: go on with `Last-Event-ID`";

/// The last comment to a reader if stored events cannot be read.
const UNREADABLE: &str = "cannot be read now: go on with `Last-Event-ID`";

/// The last comment to a reader of stored events when the service stops.
const STOPPING: &str = "stopping";

/// The maximum number of bytes and events handed on before readers get a chance to take some. A batch can be
/// many times larger than the queue of one reader.
const HANDED_ON_BYTES: usize = 1024 * 1024;
const HANDED_ON_EVENTS: usize = 512;

/// The live feeds of this process.
#[derive(Default)]
pub struct Feeds {
    pub watches: Watches,
    pub progress: progress::ProgressReports,
    places: Arc<Places>,
}

impl Feeds {
    /// Hands newly stored events to the readers that watch them.
    pub async fn publish(
        &self,
        entries: Vec<Entry>,
        standings: Vec<Option<Standing>>,
        before: Positions,
    ) {
        if self.watches.is_idle() {
            return;
        }
        let before = Arc::new(before);
        let (mut handed_on, mut count) = (0, 0);
        for (entry, standing) in entries.into_iter().zip(standings) {
            let bytes = entry.raw.bytes();
            let Ok(recorded) = entry.recorded else {
                continue;
            };
            // The task yields before it sends, so that readers can empty their queues before a large event
            // comes.
            let is_much = handed_on + bytes > HANDED_ON_BYTES || count >= HANDED_ON_EVENTS;
            if handed_on > 0 && is_much {
                (handed_on, count) = (0, 0);
                tokio::task::yield_now().await;
            }
            handed_on += bytes;
            count += 1;
            self.watches.send(&Arc::new(NewEvent {
                position: entry.position,
                recorded,
                standing,
                before: Arc::clone(&before),
                weight: self.watches.weight(bytes),
            }));
        }
    }
}

/// Formats an event as a message. The id of the message is the position its reader has then reached. `status`
/// is that of the event's execution after it.
fn message(
    reached: &Positions,
    position: Position,
    recorded: &Recorded,
    payloads: Payloads,
    status: Option<Status>,
) -> Event {
    let message = Event::default().id(reached.to_string());
    match cloud_event_json(position, recorded, payloads) {
        Ok(mut event) => {
            if let (Some(members), Some(status)) = (event.as_object_mut(), status) {
                members.insert(Feed::STATUS.to_owned(), status.as_str().into());
            }
            message.data(decimal::untag(&event.to_string()))
        }
        Err(error) => {
            let (id, reason) = (recorded.id(), chain(&error));
            tracing::error!(reason, %id, "an event cannot be told as a CloudEvent");
            message.comment(format!(
                "the event {id} cannot be told: see the log of the projector"
            ))
        }
    }
}
