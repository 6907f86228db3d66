//! The work in progress of principals.

use contracts::{
    event::EventName,
    facts::Actor,
    ids::{ExecutionId, PrincipalId, WorkspaceId},
};

use super::{ReadError, Reader, RequesterColumns, build_requester};

impl Reader {
    /// Returns the distinct requesters of a workspace's unfinished executions, without their grants.
    pub async fn active_requesters(
        &self,
        workspace: &WorkspaceId,
    ) -> Result<Vec<Actor>, ReadError> {
        let filter = super::executions::ExecutionFilter::unfinished(workspace.clone());
        let select = "SELECT DISTINCT actor, via, name_since, NULL FROM executions";
        let mut query = super::executions::filtered_query(select, &filter);
        let rows: Vec<RequesterColumns> = query.build_query_as().fetch_all(&self.pool).await?;
        let requesters = rows.into_iter();
        requesters
            .filter_map(|columns| build_requester(columns).transpose())
            .collect()
    }

    /// Returns the end users of the tasks that have unfinished executions, as far as they can be principals.
    pub async fn active_end_users(
        &self,
        workspace: &WorkspaceId,
    ) -> Result<Vec<PrincipalId>, ReadError> {
        let filter = super::executions::ExecutionFilter::unfinished(workspace.clone());
        let select = "SELECT DISTINCT (SELECT end_user FROM tasks t WHERE t.workspace = executions.workspace \
                      AND t.id = executions.task) FROM executions";
        let mut query = super::executions::filtered_query(select, &filter);
        let names: Vec<Option<String>> = query.build_query_scalar().fetch_all(&self.pool).await?;
        Ok(names
            .iter()
            .flatten()
            .filter_map(|it| it.trim().parse().ok())
            .collect())
    }

    /// Returns the unfinished executions that may have an approval by `voter`, oldest first.
    pub async fn approved_by(
        &self,
        workspace: &WorkspaceId,
        voter: &PrincipalId,
    ) -> Result<Vec<ExecutionId>, ReadError> {
        let filter = super::executions::ExecutionFilter::unfinished(workspace.clone());
        let mut query = super::executions::filtered_query("SELECT id FROM executions", &filter);
        query
            .push(
                " AND EXISTS (SELECT 1 FROM events v WHERE v.workspace = executions.workspace \
                 AND v.aggregate = executions.id AND v.event = ",
            )
            .push_bind(EventName::ExecutionApproved.as_str())
            .push(" AND instr(v.approver, ")
            .push_bind(voter.as_str())
            .push(")) ORDER BY created_at, id");
        let ids: Vec<String> = query.build_query_scalar().fetch_all(&self.pool).await?;
        ids.into_iter().map(super::parse_json_string).collect()
    }
}
