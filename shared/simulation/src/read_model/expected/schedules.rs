//! The expected rows for schedules, from their latest definitions.

use contracts::{event::Event, record::Recorded, subject::AggregateId};
use serde_json::json;

use super::Cell;
use crate::read_model::rows::{Expected, Rows, integer, text};

pub fn schedule(id: &AggregateId, events: &[&Recorded], schedules: &mut Rows) {
    let mut row = None;
    for recorded in events {
        if let Event::ScheduleCreated(created) = &recorded.event {
            row = Some([Expected::Says(json!(created)), Cell::Null.into()]);
        } else if let Event::ScheduleDisabled(disabled) = &recorded.event
            && let Some([_, end]) = &mut row
        {
            *end = Expected::Says(json!(disabled));
        }
    }
    let version = Expected::from(integer(events.len()));
    let row = row.into_iter().flatten();
    let row = [version].into_iter().chain(row).collect();
    schedules.insert([text(id.workspace()), text(id.id())], row);
}
