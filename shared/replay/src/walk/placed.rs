//! An event with its position in the log.

use contracts::{position::Position, record::Recorded};
use journal::stored::Raw;

use crate::report::Place;

pub(super) struct Placed<'a> {
    pub position: Position,
    pub recorded: &'a Recorded,
    pub raw: &'a Raw,
    /// True if the event has already been reported as modified.
    pub is_named: bool,
}

impl Placed<'_> {
    pub fn place(&self) -> Place {
        Place::of(self.position, &self.recorded.subject)
    }
}
