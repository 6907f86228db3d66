//! Resumes the schedules of a restored control plane.
//!
//! Schedule timers are part of the backup, but a timer may be missing if it was being handled when the backup ran.
//! The restore therefore sets an extra timer for each schedule, which makes intake set the schedule's regular timer
//! again.

use std::sync::Arc;

use client::failure::Failure;
use contracts::{
    event::Service, events::intake::ScheduleCreated, position::StreamId, subject::AggregateId,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    schedule::{self, Definition, Schedule},
};
use host::{
    aggregate::load_confirmed,
    catalogue::fold_to,
    clock::{Ambient as _, System},
};
use journal::{Journal, timer::Timer};

use super::append::{restore_actor, store};
use crate::broker::BrokerSettings;

/// How to handle the runs that were due after the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissedRuns {
    /// Start the runs that were due since this time, with their original IDs.
    CatchUp(Timestamp),
    /// Skip the missed runs, because they may already have run after the backup.
    Skip,
}

/// Resumes all enabled schedules.
pub async fn resume(broker: &BrokerSettings, since: MissedRuns) -> Result<(), Failure> {
    let journal = crate::log::connect(&broker.required_options(Service::Intake.as_str())?).await?;
    let done = resume_each(&journal, since).await;
    journal.close().await;
    done
}

async fn resume_each(journal: &Arc<dyn Journal>, since: MissedRuns) -> Result<(), Failure> {
    let end = journal.last_sequence(StreamId::Catalogue).await;
    let end = end.map_err(anyhow::Error::new)?;
    let mut catalogue = Catalogue::empty();
    let read = fold_to(journal.as_ref(), &mut catalogue, end).await;
    read.map_err(anyhow::Error::new)?;
    for (workspace, id) in catalogue.all_schedules() {
        let aggregate = AggregateId::schedule(workspace.clone(), id);
        let schedule = load_confirmed(journal.as_ref(), &aggregate).await;
        let schedule: Schedule = schedule.map_err(anyhow::Error::new)?;
        let Some(active) = schedule.active().cloned() else {
            continue;
        };
        match since {
            MissedRuns::CatchUp(backup_time) => {
                wake(journal, &aggregate, &active, backup_time).await?;
            }
            MissedRuns::Skip => recreate(journal, &aggregate, schedule, &active).await?,
        }
    }
    Ok(())
}

async fn wake(
    journal: &Arc<dyn Journal>,
    aggregate: &AggregateId,
    active: &Definition,
    since: Timestamp,
) -> Result<(), Failure> {
    let timer = Timer {
        service: Service::Intake,
        aggregate: aggregate.clone(),
        key: "restored".to_owned(),
        version: active.version,
        due: since,
        after_ms: 0,
        wake: None,
        keep_existing: false,
    };
    Ok(journal.arm(&timer).await.map_err(anyhow::Error::new)?)
}

/// Disables and recreates a schedule, so that its timers in the backup have no effect.
async fn recreate(
    journal: &Arc<dyn Journal>,
    aggregate: &AggregateId,
    schedule: Schedule,
    active: &Definition,
) -> Result<(), Failure> {
    const REASON: &str = "restored from a backup: runs due after the backup are skipped";
    let by = restore_actor()?;
    let now = System.now();
    let id = &active.created.schedule_id;
    let disabled = schedule::disable(&schedule, id, &by, Some(REASON), now);
    let disabled = disabled.map_err(anyhow::Error::new)?;
    let schedule = store(journal, aggregate, schedule, disabled, now).await?;
    let recreated = ScheduleCreated {
        created_at: now,
        restored: true,
        ..active.created.as_ref().clone()
    };
    let created = schedule::create(&schedule, recreated, false).map_err(anyhow::Error::new)?;
    store(journal, aggregate, schedule, created, now).await?;
    Ok(())
}
