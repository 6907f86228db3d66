//! The rows about manual changes to the course of an execution, other than votes.

use contracts::{
    event::{Event, EventName},
    record::RecordedEvent,
};
use serde_json::json;

use super::{Cells, RowSource, actor_cells, cell, period::Period};

pub const EVENTS: [EventName; 7] = [
    EventName::StepCorrected,
    EventName::StepResolved,
    EventName::StepReopened,
    EventName::RetryRequested,
    EventName::Paused,
    EventName::Resumed,
    EventName::CancelRequested,
];

pub const COLUMNS: [&str; 9] = [
    "intervention",
    "execution",
    "step",
    "actor",
    "actor_type",
    "actor_via",
    "actor_name_since",
    "resolution",
    "reason",
];

pub struct Interventions;

impl RowSource for Interventions {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events are not interventions"
    )]
    fn apply(&mut self, recorded: &RecordedEvent, _: &Period) -> Vec<Cells> {
        let mut resolution = None;
        let (step, by, reason) = match &recorded.event {
            Event::StepCorrected(it) => (Some(&it.step_id), &it.by, Some(&it.reason)),
            Event::StepResolved(it) => {
                resolution = json!(it.resolution).as_str().map(str::to_owned);
                (Some(&it.step_id), &it.by, Some(&it.reason))
            }
            Event::StepReopened(it) => (Some(&it.step_id), &it.by, None),
            Event::RetryRequested(it) => (it.from.as_ref(), &it.by, it.reason.as_ref()),
            Event::Paused(it) => (None, &it.by, it.reason.as_ref()),
            Event::Resumed(it) => (None, &it.by, None),
            Event::CancelRequested(it) => (None, &it.by, it.reason.as_ref()),
            _ => return Vec::new(),
        };
        let execution = recorded.subject.aggregate.id().to_owned();
        let mut cells = vec![recorded.event.name().to_string(), execution, cell(step)];
        cells.extend(actor_cells(Some(by)));
        let items = if let Event::RetryRequested(it) = &recorded.event {
            it.dropped.as_slice()
        } else {
            &[]
        };
        let reason = reason
            .cloned()
            .into_iter()
            .chain(items.iter().map(|it| format!("dropped `{it}`")))
            .reduce(|all, it| format!("{all}; {it}"));
        cells.extend([cell(resolution), cell(reason)]);
        vec![cells]
    }
}
