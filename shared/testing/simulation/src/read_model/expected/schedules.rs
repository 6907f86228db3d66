//! The expected rows for schedules, from their latest definitions.

use contracts::{event::Event, record::RecordedEvent, subject::AggregateId};
use serde_json::json;

use super::Cell;
use crate::read_model::rows::{ExpectedCell, Rows, integer, text};

pub fn add_schedule_row(id: &AggregateId, events: &[&RecordedEvent], schedules: &mut Rows) {
    let mut row = None;
    for recorded in events {
        if let Event::ScheduleCreated(created) = &recorded.event {
            row = Some([ExpectedCell::Json(json!(created)), Cell::Null.into()]);
        } else if let Event::ScheduleDisabled(disabled) = &recorded.event
            && let Some([_, end]) = &mut row
        {
            *end = ExpectedCell::Json(json!(disabled));
        }
    }
    let version = ExpectedCell::from(integer(events.len()));
    let row = row.into_iter().flatten();
    let row = [version].into_iter().chain(row);
    schedules.insert([text(id.workspace()), text(id.id())], row);
}
