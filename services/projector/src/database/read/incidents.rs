//! Lookups of incidents.

use contracts::{
    ids::{ExecutionId, IncidentId, WorkspaceId},
    operations::incident::{IncidentStatus, IncidentSummary},
    time::Timestamp,
};
use domain::incident::advice;
use sqlx::{QueryBuilder, Row as _, Sqlite, sqlite::SqliteRow};

use super::{Page, ReadError, Reader, parse_optional, push_in};
use crate::database::write::{signed, unsigned};

/// A filter for the incidents of a workspace.
#[derive(Debug)]
pub struct IncidentFilter {
    pub workspace: WorkspaceId,
    pub status: Option<IncidentStatus>,
    pub execution: Option<ExecutionId>,
    /// The codes to match. An empty list matches any code.
    pub codes: Vec<String>,
}

/// An incident's position in the list.
#[derive(Debug)]
pub struct IncidentCursor {
    pub at: Timestamp,
    pub id: IncidentId,
}

impl Reader {
    /// Lists incidents, newest first, and counts the open ones regardless of the status filter.
    pub async fn incidents(
        &self,
        filter: &IncidentFilter,
        after: Option<&IncidentCursor>,
        limit: u32,
    ) -> Result<(Page<IncidentSummary>, u64), ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let mut count = filtered_query(
            "SELECT COUNT(*), COUNT(*) FILTER (WHERE resolved_at IS NULL) FROM incidents",
            filter,
        );
        let (all, open): (i64, i64) = count.build_query_as().fetch_one(&mut *snapshot).await?;
        let total = match filter.status {
            None => all,
            Some(IncidentStatus::Open) => open,
            Some(IncidentStatus::Resolved) => all - open,
        };
        let mut query = filtered_query("SELECT * FROM incidents", filter);
        match filter.status {
            None => {}
            Some(IncidentStatus::Open) => {
                query.push(" AND resolved_at IS NULL");
            }
            Some(IncidentStatus::Resolved) => {
                query.push(" AND resolved_at IS NOT NULL");
            }
        }
        if let Some(IncidentCursor { at, id }) = after {
            query.push(" AND (raised_at, subject, version) < (");
            query.push_bind(at.as_millis()).push(", ");
            query.push_bind(id.subject.clone()).push(", ");
            query.push_bind(signed(id.version)).push(")");
        }
        query.push(" ORDER BY raised_at DESC, subject DESC, version DESC LIMIT ");
        query.push_bind(i64::from(limit) + 1);
        let rows = query.build().fetch_all(&mut *snapshot).await?;
        let items = rows.iter().map(summary).collect::<Result<_, _>>()?;
        Ok((
            Page::truncate_to_limit(items, limit, total, position),
            unsigned(open),
        ))
    }
}

fn filtered_query(select: &str, filter: &IncidentFilter) -> QueryBuilder<Sqlite> {
    let mut query = QueryBuilder::new(select);
    query.push(" WHERE workspace = ");
    query.push_bind(filter.workspace.as_str().to_owned());
    if let Some(execution) = filter.execution {
        query
            .push(" AND subject = ")
            .push_bind(execution.to_string());
    }
    if !filter.codes.is_empty() {
        push_in(&mut query, "code", filter.codes.iter());
    }
    query
}

fn summary(row: &SqliteRow) -> Result<IncidentSummary, ReadError> {
    let subject: String = row.try_get("subject")?;
    let resolved_at: Option<i64> = row.try_get("resolved_at")?;
    let code: String = row.try_get("code")?;
    Ok(IncidentSummary {
        execution_id: subject.parse().ok(),
        incident_id: IncidentId {
            subject,
            version: unsigned(row.try_get("version")?),
        },
        status: match resolved_at {
            None => IncidentStatus::Open,
            Some(_) => IncidentStatus::Resolved,
        },
        advice: advice(&code).to_owned(),
        code,
        cause: row.try_get("cause")?,
        about: row.try_get("about")?,
        service: row.try_get("service")?,
        raised_at: Timestamp::from_millis(row.try_get("raised_at")?),
        event_id: parse_optional(row.try_get("event")?)?,
        resolved_at: resolved_at.map(Timestamp::from_millis),
        resolved_by: parse_optional(row.try_get("resolved_by")?)?,
        reason: row.try_get("reason")?,
    })
}
