//! Lookups of the tasks that hosts have opened.

use contracts::{
    facts::Actor,
    ids::{PrincipalId, TaskId, WorkspaceId},
    operations::task::{TaskOverview, TaskStatus},
    time::Timestamp,
};
use sqlx::{QueryBuilder, Row as _, Sqlite, SqliteConnection, sqlite::SqliteRow};

use super::{Page, ReadError, Reader, build_requester, parse_json_string, push_owner};

#[derive(Debug)]
pub struct TaskFilter {
    pub workspace: WorkspaceId,
    pub status: Option<TaskStatus>,
    pub agent: Option<PrincipalId>,
    pub end_user: Option<String>,
    /// Limits the list to the tasks of this host or agent.
    pub owner: Option<Actor>,
    pub now: Timestamp,
}

#[derive(Debug)]
pub struct ListedTask {
    pub overview: TaskOverview,
    /// The requester of the task's executions, without grants.
    pub agent: Option<Actor>,
}

impl Reader {
    /// Lists tasks, newest first. `after` is the opening time and the ID of the previous page's last task.
    pub async fn tasks(
        &self,
        filter: &TaskFilter,
        after: Option<(Timestamp, TaskId)>,
        limit: u32,
    ) -> Result<Page<ListedTask>, ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let mut count = filtered_query("COUNT(*)", filter);
        let total = count.build_query_scalar().fetch_one(&mut *snapshot).await?;
        let mut query = filtered_query("*", filter);
        if let Some((at, id)) = after {
            query
                .push(" AND (opened_at, id) < (")
                .push_bind(at.as_millis());
            query.push(", ").push_bind(id.to_string()).push(")");
        }
        query.push(" ORDER BY opened_at DESC, id DESC LIMIT ");
        query.push_bind(i64::from(limit) + 1);
        let rows = query.build().fetch_all(&mut *snapshot).await?;
        let items = rows.iter().map(listed).collect::<Result<_, _>>()?;
        Ok(Page::truncate_to_limit(items, limit, total, position))
    }
}

pub(super) async fn find(
    snapshot: &mut SqliteConnection,
    workspace: &WorkspaceId,
    id: TaskId,
    now: Timestamp,
) -> Result<Option<ListedTask>, ReadError> {
    let mut query = select("*", workspace, now);
    query.push(" AND id = ").push_bind(id.to_string());
    let row = query.build().fetch_optional(snapshot).await?;
    row.as_ref().map(listed).transpose()
}

/// Selects from the tasks of a workspace, with their `status` at the given time.
fn select(columns: &str, workspace: &WorkspaceId, now: Timestamp) -> QueryBuilder<Sqlite> {
    let mut query = QueryBuilder::new("SELECT ");
    query.push(columns);
    query
        .push(" FROM (SELECT *, CASE WHEN closed_at IS NOT NULL THEN 'closed' WHEN expires_at <= ");
    query.push_bind(now.as_millis());
    query.push(" THEN 'expired' ELSE 'open' END AS status FROM tasks) WHERE workspace = ");
    query.push_bind(workspace.as_str());
    query
}

fn filtered_query(columns: &str, filter: &TaskFilter) -> QueryBuilder<Sqlite> {
    let mut query = select(columns, &filter.workspace, filter.now);
    for (condition, value) in [
        (" AND status = ", filter.status.map(TaskStatus::as_str)),
        (
            " AND actor = ",
            filter.agent.as_ref().map(PrincipalId::as_str),
        ),
        (" AND end_user = ", filter.end_user.as_deref()),
    ] {
        if let Some(value) = value {
            query.push(condition).push_bind(value);
        }
    }
    if let Some(owner) = &filter.owner {
        push_owner(&mut query, owner, "id");
    }
    query
}

fn listed(row: &SqliteRow) -> Result<ListedTask, ReadError> {
    Ok(ListedTask {
        overview: TaskOverview {
            task_id: parse_json_string(row.try_get("id")?)?,
            status: parse_json_string(row.try_get("status")?)?,
            host_id: parse_json_string(row.try_get("via")?)?,
            agent_id: parse_json_string(row.try_get("actor")?)?,
            opened_at: Timestamp::from_millis(row.try_get("opened_at")?),
            request: row.try_get("request")?,
            latest_request: row.try_get("latest_request")?,
            end_user: row.try_get("end_user")?,
        },
        agent: build_requester((
            row.try_get("actor")?,
            row.try_get("via")?,
            row.try_get("name_since")?,
            row.try_get("id")?,
        ))?,
    })
}
