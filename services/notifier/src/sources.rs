//! The inputs of a notification.

use contracts::{notice::Trigger, record::RecordedEvent, time::Timestamp};
use domain::catalogue::Catalogue;
use masking::Secrets;
use summary::Summaries;

use crate::destinations::ValidatedDestination;

/// What a notification is built from.
pub(crate) struct Sources<'a> {
    pub trigger: Trigger,
    pub event: &'a RecordedEvent,
    /// All events of the aggregate.
    pub history: &'a [RecordedEvent],
    /// The events of the execution's opened task, if it has one.
    pub task: &'a [RecordedEvent],
    pub secrets: &'a Secrets,
    pub catalogue: &'a Catalogue,
    pub destination: &'a ValidatedDestination,
    /// Whether the notification replaces a Slack message.
    pub is_update: bool,
    pub now: Timestamp,
}

impl Sources<'_> {
    /// Returns the summaries of the execution after `events`.
    pub fn summaries(&self, events: &[RecordedEvent]) -> Option<Summaries> {
        Summaries::of_history(events, self.catalogue, self.secrets)
    }
}
