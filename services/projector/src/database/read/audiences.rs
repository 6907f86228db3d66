//! The executions in whose [audience](crate::audience) a caller is.

use contracts::{event::EventName, facts::Actor, ids::WorkspaceId, subject::AggregateId};
use rules::people::is_from_provider;
use sqlx::{QueryBuilder, Sqlite};

use super::{ReadError, Reader, push_in, push_owner};
use crate::{
    audience::{END_USER_PREFIX, members_of},
    database::write::signed,
};

/// How a caller belongs to an audience. A later variant includes the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Membership {
    /// The caller could vote earlier, and no longer belongs to it.
    Former,
    Decider,
    EndUser,
}

impl Reader {
    pub async fn membership(
        &self,
        execution: &AggregateId,
        caller: &Actor,
    ) -> Result<Option<Membership>, ReadError> {
        let mut query = QueryBuilder::new("SELECT member, is_current");
        push_rows_of(&mut query, execution.workspace(), caller);
        query.push(" AND execution = ").push_bind(execution.id());
        let rows: Vec<(String, bool)> = query.build_query_as().fetch_all(&self.pool).await?;
        let memberships = rows.iter().map(|(member, is_current)| {
            if !is_current {
                Membership::Former
            } else if member.starts_with(END_USER_PREFIX) {
                Membership::EndUser
            } else {
                Membership::Decider
            }
        });
        Ok(memberships.max())
    }
}

/// Restricts a query on `executions` to those that `caller` has requested, or in whose audience it is.
pub(super) fn push_audience(
    query: &mut QueryBuilder<Sqlite>,
    workspace: &WorkspaceId,
    caller: &Actor,
) {
    if members_of(caller).is_empty() {
        return push_owner(query, caller, "task");
    }
    query.push(" AND (TRUE");
    push_owner(query, caller, "task");
    query.push(" OR id IN (SELECT execution");
    push_rows_of(query, workspace, caller);
    query.push(" AND is_current))");
}

/// Like [`push_audience`], for another table. `execution` is the expression for its execution's ID.
pub(super) fn push_audience_of(
    query: &mut QueryBuilder<Sqlite>,
    execution: &str,
    workspace: &WorkspaceId,
    caller: &Actor,
) {
    query.push(" AND EXISTS (SELECT 1 FROM executions WHERE workspace = ");
    query.push_bind(workspace.as_str());
    query.push(" AND id = ").push(execution);
    push_audience(query, workspace, caller);
    query.push(")");
}

fn push_rows_of(query: &mut QueryBuilder<Sqlite>, workspace: &WorkspaceId, caller: &Actor) {
    query.push(" FROM audiences WHERE workspace = ");
    query.push_bind(workspace.as_str());
    push_in(query, "member", members_of(caller).into_iter());
    // A host can name an end user who is no user, such as a customer. A later user with that name is someone else, and
    // so is one whose addition is not recorded yet. The users of an identity provider are never added.
    let if_unrecorded = if is_from_provider(&caller.id) {
        0
    } else {
        i64::MAX
    };
    query.push(" AND (member <> ");
    query.push_bind(format!("{END_USER_PREFIX}{}", caller.id));
    query.push(
        " OR known_at >= COALESCE((SELECT MIN(sequence) FROM events INDEXED BY events_of_aggregate WHERE workspace = ",
    );
    query.push_bind(workspace.as_str());
    query
        .push(" AND aggregate = ")
        .push_bind(caller.id.as_str());
    query.push(" AND event = ");
    query.push_bind(EventName::PrincipalAdded.as_str());
    query.push("), ").push_bind(if_unrecorded).push("))");
    if let Some(since) = caller.name_since {
        query.push(" AND (known_at IS NULL OR known_at >= ");
        query.push_bind(signed(since)).push(")");
    }
}
