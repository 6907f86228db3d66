//! Reads part of an execution's history without loading the rest.

use contracts::{
    ids::{ExecutionId, StepId, TaskId, WorkspaceId},
    plan::Status,
    record::RecordedEvent,
    subject::AggregateId,
    time::Timestamp,
};
use futures::TryStreamExt as _;
use sqlx::{FromRow as _, QueryBuilder, Row as _, Sqlite};

use super::{ReadError, Reader, parse_json_string};
use crate::database::{
    messages::{self, MessageRef},
    write::signed,
};

/// The payload size at which a page ends. The last event may exceed it, so that a page always contains at least one
/// event.
const PAGE_BYTES: usize = 4 * 1024 * 1024;

/// A filter for the events of an execution.
#[derive(Debug, Clone, Copy)]
pub struct TraceFilter<'a> {
    pub aggregate: &'a AggregateId,
    pub step: Option<&'a StepId>,
    /// The version after which the page starts.
    pub after: u64,
    /// The maximum number of events on the page. `None` returns all of them.
    pub limit: Option<u32>,
}

/// A page of events, each with the execution's status after it, and whether more events follow.
#[derive(Debug, Default)]
pub struct TracePage {
    pub events: Vec<(RecordedEvent, Status)>,
    pub more: bool,
}

impl Reader {
    pub async fn trace(&self, filter: TraceFilter<'_>) -> Result<TracePage, ReadError> {
        let mut query =
            QueryBuilder::<Sqlite>::new(concat!("SELECT status, ", messages::columns!()));
        push_after_version(&mut query, filter.aggregate, filter.after);
        if let Some(step) = filter.step {
            query.push(" AND step = ").push_bind(step.as_str());
        }
        let row_limit = filter.limit.map_or(-1, |limit| i64::from(limit) + 1);
        query.push(" ORDER BY ordinal LIMIT ").push_bind(row_limit);
        let mut rows = query.build().fetch(&self.pool);
        let mut page = TracePage::default();
        let mut found = Vec::new();
        let mut bytes = 0;
        while let Some(row) = rows.try_next().await? {
            let is_full = filter.limit.is_some_and(|limit| {
                found.len() >= usize::try_from(limit).unwrap_or(usize::MAX) || bytes >= PAGE_BYTES
            });
            if is_full {
                page.more = true;
                break;
            }
            let message = MessageRef::from_row(&row)?;
            bytes += message.bytes;
            found.push((message, row.try_get::<Option<String>, _>("status")?));
        }
        drop(rows);
        for (raw, status) in self.with_messages(found).await? {
            // An undecodable event means that the history is corrupt, so end the page here.
            if let Ok(recorded) = raw.decode()
                && let Some(status) = status
            {
                page.events.push((recorded, parse_json_string(status)?));
            } else {
                page.more = false;
                break;
            }
        }
        Ok(page)
    }

    /// Returns whether an erased execution that may be of this requester had an event at or after `from`.
    pub async fn has_erased(
        &self,
        workspace: &WorkspaceId,
        requester: &str,
        from: Option<Timestamp>,
    ) -> Result<bool, ReadError> {
        let query = sqlx::query_scalar(
            "SELECT EXISTS (SELECT 1 FROM events INDEXED BY erased_by_requester \
             WHERE fault IS NOT NULL AND requester IS NOT NULL AND workspace = ? AND requester IN (?, ?) AND time >= ?)",
        )
        .bind(workspace.as_str())
        .bind(requester)
        .bind(contracts::ids::PrincipalId::OMITTED)
        .bind(from.map_or(0, Timestamp::as_millis));
        Ok(query.fetch_one(&self.pool).await?)
    }

    /// Returns whether a history is erased, or queued for erasure.
    pub async fn is_erased(&self, history: &AggregateId) -> Result<bool, ReadError> {
        let first = sqlx::query(concat!(
            "SELECT EXISTS (SELECT 1 FROM erasure_queue WHERE prefix = ?) AS is_queued, ",
            messages::columns!(),
            " FROM events INDEXED BY events_of_aggregate \
             WHERE workspace = ? AND kind = ? AND aggregate = ? ORDER BY ordinal LIMIT 1"
        ))
        .bind(history.prefix())
        .bind(history.workspace().as_str())
        .bind(history.kind().as_str())
        .bind(history.id());
        let Some(first) = first.fetch_optional(&self.pool).await? else {
            return Ok(false);
        };
        Ok(first.try_get("is_queued")? || MessageRef::from_row(&first)?.is_stub())
    }

    pub async fn executions_of_task(
        &self,
        workspace: &WorkspaceId,
        task: TaskId,
    ) -> Result<Vec<ExecutionId>, ReadError> {
        let query =
            sqlx::query_scalar("SELECT id FROM executions WHERE workspace = ? AND task = ?")
                .bind(workspace.as_str())
                .bind(task.to_string());
        let ids: Vec<String> = query.fetch_all(&self.pool).await?;
        Ok(ids.iter().filter_map(|it| it.parse().ok()).collect())
    }

    /// Lists the newest executions of a task that have secrets.
    pub async fn executions_with_secrets(
        &self,
        workspace: &WorkspaceId,
        task: TaskId,
        limit: u32,
    ) -> Result<Vec<ExecutionId>, ReadError> {
        let query = sqlx::query_scalar(
            "SELECT id FROM executions INDEXED BY executions_with_secrets \
             WHERE has_secrets = 1 AND workspace = ? AND task = ? ORDER BY created_at DESC LIMIT ?",
        );
        let query = query
            .bind(workspace.as_str())
            .bind(task.to_string())
            .bind(limit);
        query
            .fetch_all(&self.pool)
            .await?
            .into_iter()
            .map(parse_json_string)
            .collect()
    }

    /// Lists the events after a version that add to the secrets of an execution.
    pub async fn secret_sources(
        &self,
        aggregate: &AggregateId,
        after: u64,
    ) -> Result<Vec<MessageRef>, ReadError> {
        let query = sqlx::query_as(concat!(
            "SELECT ",
            messages::columns!(),
            " FROM events INDEXED BY events_with_secrets \
             WHERE adds_secrets = 1 AND workspace = ? AND aggregate = ? AND version > ? ORDER BY version"
        ));
        let query = query
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.id())
            .bind(signed(after));
        Ok(query.fetch_all(&self.pool).await?)
    }

    /// Returns the execution's status after each of the `count` events that follow version `after`.
    pub async fn statuses(
        &self,
        aggregate: &AggregateId,
        after: u64,
        count: usize,
    ) -> Result<Vec<Status>, ReadError> {
        let mut query = QueryBuilder::<Sqlite>::new("SELECT status");
        push_after_version(&mut query, aggregate, after);
        query.push(" AND status IS NOT NULL ORDER BY ordinal LIMIT ");
        query.push_bind(i64::try_from(count).unwrap_or(i64::MAX));
        let found: Vec<String> = query.build_query_scalar().fetch_all(&self.pool).await?;
        found.into_iter().map(parse_json_string).collect()
    }
}

/// Adds the condition that selects the events after a version. It skips `after` rows, because in an intact history
/// the nth event has version n.
fn push_after_version(query: &mut QueryBuilder<Sqlite>, aggregate: &AggregateId, after: u64) {
    const OF_AGGREGATE: &str = " FROM events INDEXED BY events_of_aggregate WHERE workspace = ";
    let push_aggregate = |query: &mut QueryBuilder<Sqlite>| {
        query.push(OF_AGGREGATE);
        query.push_bind(aggregate.workspace().as_str().to_owned());
        query.push(" AND aggregate = ");
        query.push_bind(aggregate.id().to_owned());
    };
    push_aggregate(query);
    if let Some(skipped) = after.checked_sub(1) {
        query.push(" AND ordinal > (SELECT ordinal");
        push_aggregate(query);
        query.push(" ORDER BY ordinal LIMIT 1 OFFSET ");
        query.push_bind(signed(skipped)).push(")");
    }
}
