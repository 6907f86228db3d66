//! Lookups of schedules, each with its last run.

use contracts::{
    events::intake::{ScheduleCreated, ScheduleDisabled},
    ids::{ScheduleId, WorkspaceId},
    operations::schedule::LastRun,
    time::Timestamp,
};
use sqlx::{QueryBuilder, Row as _, Sqlite, sqlite::SqliteRow};

use super::{Page, ReadError, Reader, optional, word};

/// A filter for the schedules of a workspace.
#[derive(Debug)]
pub struct Wanted {
    pub workspace: WorkspaceId,
    /// Matches only this schedule, even if it is disabled.
    pub id: Option<ScheduleId>,
    pub with_disabled: bool,
}

/// The latest definition of a schedule.
#[derive(Debug)]
pub struct Found {
    pub created: ScheduleCreated,
    pub disabled: Option<ScheduleDisabled>,
    /// The most recent run that was not skipped.
    pub last_run: Option<LastRun>,
}

/// Selects schedules with their last runs. `CROSS JOIN` cannot be used here, because most new schedules have no
/// runs.
const WITH_LAST_RUN: &str = "SELECT created, disabled, run.id AS run, run.scheduled_at, run.status \
    FROM schedules LEFT JOIN executions AS run ON run.place = (SELECT place FROM executions \
    INDEXED BY runs_of_schedules WHERE executions.workspace = schedules.workspace \
    AND executions.schedule = schedules.id AND scheduled_at IS NOT NULL ORDER BY scheduled_at DESC LIMIT 1)";

impl Reader {
    /// Lists schedules, ordered by ID.
    pub async fn schedules(
        &self,
        wanted: &Wanted,
        after: Option<&ScheduleId>,
        limit: u32,
    ) -> Result<Page<Found>, ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let mut count = filtered("SELECT COUNT(*) FROM schedules", wanted);
        let total = count.build_query_scalar().fetch_one(&mut *snapshot).await?;
        let mut query = filtered(WITH_LAST_RUN, wanted);
        if let Some(after) = after {
            query.push(" AND schedules.id > ").push_bind(after.as_str());
        }
        query.push(" ORDER BY schedules.id LIMIT ");
        query.push_bind(i64::from(limit) + 1);
        let rows = query.build().fetch_all(&mut *snapshot).await?;
        let items = rows.iter().map(found).collect::<Result<_, _>>()?;
        Ok(Page::cut(items, limit, total, position))
    }
}

fn filtered(select: &str, wanted: &Wanted) -> QueryBuilder<Sqlite> {
    let mut query = QueryBuilder::new(select);
    query.push(" WHERE schedules.workspace = ");
    query.push_bind(wanted.workspace.as_str().to_owned());
    if let Some(id) = &wanted.id {
        query.push(" AND schedules.id = ").push_bind(id.to_string());
    } else if !wanted.with_disabled {
        query.push(" AND disabled IS NULL");
    }
    query
}

fn found(row: &SqliteRow) -> Result<Found, ReadError> {
    let disabled: Option<&str> = row.try_get("disabled")?;
    let at: Option<i64> = row.try_get("scheduled_at")?;
    let run = optional(row.try_get("run")?)?;
    let last_run = match (run, at) {
        (Some(execution_id), Some(at)) => Some(LastRun {
            execution_id,
            at: Timestamp::from_millis(at),
            status: word(row.try_get("status")?)?,
        }),
        (Some(_) | None, _) => None,
    };
    Ok(Found {
        created: serde_json::from_str(row.try_get("created")?)?,
        disabled: disabled.map(serde_json::from_str).transpose()?,
        last_run,
    })
}
