//! The work in progress of principals.

use contracts::{
    facts::Actor,
    ids::WorkspaceId,
    operations::principal::{OpenVote, WORK_ITEMS_MAX},
    time::Timestamp,
};

use super::{ReadError, Reader, build_requester, parse_json_string};
use crate::database::write::unsigned;

impl Reader {
    /// Returns the distinct requesters of a workspace's unfinished executions, without their grants.
    pub async fn active_requesters(
        &self,
        workspace: &WorkspaceId,
    ) -> Result<Vec<Actor>, ReadError> {
        let filter = super::executions::ExecutionFilter::unfinished(workspace.clone());
        let select = "SELECT DISTINCT actor, via, name_since FROM executions";
        let mut query = super::executions::filtered_query(select, &filter);
        let rows: Vec<(Option<String>, Option<String>, Option<i64>)> =
            query.build_query_as().fetch_all(&self.pool).await?;
        let requesters = rows.into_iter();
        requesters
            .filter_map(|(id, via, since)| build_requester(id, via, since).transpose())
            .collect()
    }

    /// Returns the first of a principal's votes on open approval requests, and the number of all such votes.
    pub async fn open_votes(
        &self,
        workspace: &WorkspaceId,
        voter: &Actor,
        now: Timestamp,
    ) -> Result<(Vec<OpenVote>, u64), ReadError> {
        let rows: Vec<(String, String, i64)> = sqlx::query_as(
            "SELECT execution, step, COUNT(*) OVER () FROM approvals WHERE workspace = ? AND expires_at > ? \
             AND EXISTS (SELECT 1 FROM json_each(votes) WHERE json_extract(value, '$.by') = ?) \
             ORDER BY expires_at, execution, step LIMIT ?",
        )
        .bind(workspace.as_str())
        .bind(now.as_millis())
        .bind(voter.id.as_str())
        .bind(i64::from(WORK_ITEMS_MAX))
        .fetch_all(&self.pool)
        .await?;
        let count = rows.first().map_or(0, |(.., count)| unsigned(*count));
        let open = rows.into_iter().map(|(execution, step, _)| {
            Ok(OpenVote {
                execution_id: parse_json_string(execution)?,
                step_id: parse_json_string(step)?,
            })
        });
        Ok((open.collect::<Result<_, ReadError>>()?, count))
    }
}
