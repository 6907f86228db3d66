//! Writes the rows of skills, schedules and policies. Each edit of a project extends their histories, so only new events
//! are loaded, and only changed rows are written.

use std::collections::BTreeSet;

use contracts::{
    event::Event,
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
};
use domain::{schedule::Schedule, skill::Skill};
use journal::Journal;

use crate::{
    database::{
        messages,
        rows::{PolicyRow, ScheduleRow, SkillRow},
        write::{Write, WriteError},
    },
    folds::{Definition, Folds},
    history,
};

pub(super) async fn definition_rows(
    write: &mut Write<'_>,
    log: &dyn Journal,
    folds: &mut Folds,
    aggregate: &AggregateId,
) -> Result<(), WriteError> {
    let mut known = folds.take_definition(aggregate);
    let written = known.events.len();
    let added = messages::load(log, write.events_after(aggregate, written as u64).await?).await?;
    let broken;
    (known.events, broken) = history::extend_intact(known.events, &added);
    write_changes(write, aggregate, &mut known, written).await?;
    if broken.is_none() {
        folds.keep_definition(aggregate.clone(), known);
    }
    Ok(())
}

/// `written` is the number of events whose rows are already stored.
async fn write_changes(
    write: &mut Write<'_>,
    aggregate: &AggregateId,
    known: &mut Definition,
    written: usize,
) -> Result<(), WriteError> {
    let workspace = aggregate.workspace();
    let events = known.events.as_slice();
    let (earlier, added) = events.split_at(written);
    match aggregate.kind() {
        AggregateKind::Skill => {
            known.skill = added
                .iter()
                .fold(std::mem::take(&mut known.skill), Skill::evolve);
            let changed: Option<BTreeSet<_>> = added.iter().map(affected_version).collect();
            let rows = SkillRow::of_versions(workspace, &known.skill, changed.as_ref());
            write.skills(&rows).await
        }
        AggregateKind::Policy => {
            let [stored, mut rows] = [earlier, events].map(|it| PolicyRow::all(workspace, it));
            let state = |it: &PolicyRow| {
                (
                    it.version,
                    it.status.as_str(),
                    it.decided_at,
                    it.replaced_at,
                )
            };
            let stored: BTreeSet<_> = stored.iter().map(state).collect();
            rows.retain(|it| !stored.contains(&state(it)));
            write.policies(&rows).await
        }
        AggregateKind::Schedule => match ScheduleRow::of(workspace, &Schedule::fold(events)) {
            Some(row) => write.schedule(&row).await,
            None => Ok(()),
        },
        AggregateKind::Execution
        | AggregateKind::Incident
        | AggregateKind::Budget
        | AggregateKind::Task
        | AggregateKind::Hold
        | AggregateKind::Principal => Ok(()),
    }
}

/// Returns `None` if the event may affect any version of its skill.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other events rewrite every row"
)]
fn affected_version(recorded: &RecordedEvent) -> Option<&str> {
    let version = match &recorded.event {
        Event::SkillInstallRequested(it) => &it.version,
        Event::SkillInstalled(it) => &it.version,
        Event::SkillRejected(it) => it.version.as_ref()?,
        Event::SkillDisabled(it) => it.version.as_ref()?,
        _ => return None,
    };
    Some(version.as_str())
}
