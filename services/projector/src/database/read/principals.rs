//! The work in progress of principals.

use contracts::{facts::Actor, ids::WorkspaceId};

use super::{ReadError, Reader, build_requester};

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
}
