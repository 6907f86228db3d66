//! An event with its position in the log.

use contracts::{position::Position, record::RecordedEvent};
use journal::stored::Raw;

use crate::report::EventLocation;

pub(super) struct LocatedEvent<'a> {
    pub position: Position,
    pub recorded: &'a RecordedEvent,
    pub raw: &'a Raw,
    /// True if the event has already been reported as modified.
    pub is_reported: bool,
}

impl LocatedEvent<'_> {
    pub fn location(&self) -> EventLocation {
        EventLocation::of(self.position, &self.recorded.subject)
    }
}
