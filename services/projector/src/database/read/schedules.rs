//! Lookups of schedules, each with its last run.

use contracts::{
    events::intake::{ScheduleCreated, ScheduleDisabled},
    facts::Actor,
    ids::{ScheduleId, WorkspaceId},
    operations::schedule::LastRun,
    time::Timestamp,
};
use sqlx::{QueryBuilder, Row as _, Sqlite, sqlite::SqliteRow};

use super::{Page, ReadError, Reader, parse_json_string, parse_optional};
use crate::database::write::OUTCOME_UNKNOWN_BIT;

/// A filter for the schedules of a workspace.
#[derive(Debug)]
pub struct ScheduleFilter {
    /// Limits the list to the schedules of this principal.
    pub owner: Option<Actor>,
    pub workspace: WorkspaceId,
    /// Matches only this schedule, even if it is disabled.
    pub id: Option<ScheduleId>,
    pub with_disabled: bool,
}

/// The latest definition of a schedule.
#[derive(Debug)]
pub struct StoredSchedule {
    pub created: ScheduleCreated,
    pub disabled: Option<ScheduleDisabled>,
    /// The most recent run that was not skipped.
    pub last_run: Option<LastRun>,
}

/// Selects schedules with their last runs. `CROSS JOIN` cannot be used here, because most new schedules have no
/// runs.
const WITH_LAST_RUN: &str = "SELECT created, disabled, run.id AS run, run.scheduled_at, run.status, run.waits \
    FROM schedules LEFT JOIN executions AS run ON run.place = (SELECT place FROM executions \
    INDEXED BY runs_of_schedules WHERE executions.workspace = schedules.workspace \
    AND executions.schedule = schedules.id AND scheduled_at IS NOT NULL ORDER BY scheduled_at DESC LIMIT 1)";

impl Reader {
    /// Lists schedules, ordered by ID.
    pub async fn schedules(
        &self,
        filter: &ScheduleFilter,
        after: Option<&ScheduleId>,
        limit: u32,
    ) -> Result<Page<StoredSchedule>, ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let mut count = filtered_query("SELECT COUNT(*) FROM schedules", filter);
        let total = count.build_query_scalar().fetch_one(&mut *snapshot).await?;
        let mut query = filtered_query(WITH_LAST_RUN, filter);
        if let Some(after) = after {
            query.push(" AND schedules.id > ").push_bind(after.as_str());
        }
        query.push(" ORDER BY schedules.id LIMIT ");
        query.push_bind(i64::from(limit) + 1);
        let rows = query.build().fetch_all(&mut *snapshot).await?;
        let items = rows.iter().map(parse_schedule).collect::<Result<_, _>>()?;
        Ok(Page::truncate_to_limit(items, limit, total, position))
    }
}

fn filtered_query(select: &str, filter: &ScheduleFilter) -> QueryBuilder<Sqlite> {
    let mut query = QueryBuilder::new(select);
    query.push(" WHERE schedules.workspace = ");
    query.push_bind(filter.workspace.as_str().to_owned());
    if let Some(owner) = &filter.owner {
        query.push(" AND json_extract(created, '$.by.id') = ");
        query.push_bind(owner.id.to_string());
        if let Some(since) = owner.name_since {
            query.push(" AND json_extract(created, '$.by.nameSince') >= ");
            query.push_bind(crate::database::write::signed(since));
        }
    }
    if let Some(id) = &filter.id {
        query.push(" AND schedules.id = ").push_bind(id.to_string());
    } else if !filter.with_disabled {
        query.push(" AND disabled IS NULL");
    }
    query
}

fn parse_schedule(row: &SqliteRow) -> Result<StoredSchedule, ReadError> {
    let disabled: Option<&str> = row.try_get("disabled")?;
    let at: Option<i64> = row.try_get("scheduled_at")?;
    let run = parse_optional(row.try_get("run")?)?;
    let last_run = match (run, at) {
        (Some(execution_id), Some(at)) => Some(LastRun {
            execution_id,
            at: Timestamp::from_millis(at),
            status: parse_json_string(row.try_get("status")?)?,
            may_have_been_done: (row.try_get::<i64, _>("waits")? & OUTCOME_UNKNOWN_BIT != 0)
                .then_some(true),
        }),
        (Some(_) | None, _) => None,
    };
    Ok(StoredSchedule {
        created: serde_json::from_str(row.try_get("created")?)?,
        disabled: disabled.map(serde_json::from_str).transpose()?,
        last_run,
    })
}
