//! The standing approvals of all tasks, including implicit ones.

use contracts::{
    facts::Actor,
    ids::{BlockId, WorkspaceId},
    operations::task::ListedStandingApproval,
    task::StandingApproval,
    time::Timestamp,
    wording::format_money,
};
use sqlx::{QueryBuilder, Sqlite};

use super::{Page, ReadError, Reader, parse_json_string, parse_optional};

impl Reader {
    /// Lists the usable approvals by earliest expiry. `after` identifies the last one of the previous page.
    /// `audience` limits them to the votes on executions in whose audience that caller is.
    pub async fn standing_approvals(
        &self,
        (workspace, audience): (&WorkspaceId, Option<&Actor>),
        now: Timestamp,
        after: Option<(Timestamp, BlockId)>,
        limit: u32,
    ) -> Result<Page<ListedStandingApproval>, ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let total = usable("SELECT COUNT(*)", workspace, audience, now)
            .build_query_scalar()
            .fetch_one(&mut *snapshot)
            .await?;
        let mut query = usable(
            "SELECT s.task, s.approval, e.actor",
            workspace,
            audience,
            now,
        );
        if let Some((at, id)) = after {
            query
                .push(" AND (s.expires_at, s.id) > (")
                .push_bind(at.as_millis());
            query.push(", ").push_bind(id.to_string()).push(")");
        }
        query
            .push(" ORDER BY s.expires_at, s.id LIMIT ")
            .push_bind(i64::from(limit) + 1);
        let rows = query.build_query_as().fetch_all(&mut *snapshot).await?;
        let items = rows.into_iter().map(parse).collect::<Result<_, _>>()?;
        Ok(Page::truncate_to_limit(items, limit, total, position))
    }
}

fn usable(
    select: &str,
    workspace: &WorkspaceId,
    audience: Option<&Actor>,
    now: Timestamp,
) -> QueryBuilder<Sqlite> {
    let mut query = QueryBuilder::new(select);
    query.push(
        " FROM standing_approvals s LEFT JOIN tasks t ON t.workspace = s.workspace AND t.id = s.task \
         LEFT JOIN executions e ON e.workspace = s.workspace AND e.id = s.approval ->> 'executionId' \
         WHERE t.closed_at IS NULL AND s.workspace = ",
    );
    query.push_bind(workspace.as_str());
    for expiry in [
        " AND s.expires_at > ",
        " AND coalesce(t.expires_at, s.expires_at) > ",
    ] {
        query.push(expiry).push_bind(now.as_millis());
    }
    if let Some(caller) = audience {
        super::audiences::push_audience_of(&mut query, "e.id", workspace, caller);
    }
    query
}

fn parse(
    (task, approval, agent): (String, String, Option<String>),
) -> Result<ListedStandingApproval, ReadError> {
    let approval: StandingApproval = serde_json::from_str(&approval)?;
    Ok(ListedStandingApproval {
        task_id: parse_json_string(task)?,
        agent_id: parse_optional(agent)?,
        amount_max_text: approval.amount_max.as_ref().map(format_money),
        approval,
    })
}
