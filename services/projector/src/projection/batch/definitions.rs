//! Writes the rows of skills, schedules and policies. Each edit of a project extends their histories, so only new events
//! are loaded, and only changed rows are written.

use std::collections::{BTreeMap, BTreeSet};

use contracts::subject::{AggregateId, AggregateKind};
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
    let mut written = known.events.len();
    let references = write.events_of(aggregate).await?.into_iter().skip(written);
    let added = messages::load(log, references.collect()).await?;
    let broken;
    (known.events, broken) = history::extend_intact(known.events, &added);
    if broken.is_some() && written > 0 {
        // A version that was written twice may be among the known ones.
        let stored = messages::load(log, write.events_of(aggregate).await?).await?;
        known = Definition {
            events: history::intact_prefix(&stored).0,
            ..Definition::default()
        };
        written = 0;
    }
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
            let stored = SkillRow::all(workspace, &known.skill);
            known.skill = added
                .iter()
                .fold(std::mem::take(&mut known.skill), Skill::evolve);
            let mut rows = SkillRow::all(workspace, &known.skill);
            let stored: BTreeMap<_, _> = stored.iter().map(|it| (&it.skill_version, it)).collect();
            rows.retain(|row| {
                let known = stored.get(&row.skill_version);
                known.is_none_or(|it| {
                    SkillRow {
                        version: it.version,
                        ..row.clone()
                    } != **it
                })
            });
            write.skills(&rows).await?;
            let version = known.skill.head.map_or(0, |it| it.version);
            write.skill_version(aggregate, version).await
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
