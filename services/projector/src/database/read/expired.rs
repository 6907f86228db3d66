//! The keeper's lookups: expired data, the histories of a target, and changes that can end an obstacle.

use async_trait::async_trait;
use contracts::{
    erasure::Target,
    ids::WorkspaceId,
    position::StreamId,
    problem::{Code, Problem},
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use erasure::planner::Member;
use keeper::index::{ExpiredCursor, LookupError, Lookups};

use super::{ReadError, Reader, parse_json_string};
use crate::database::write::signed;

/// The third column is false for an execution that can only be erased with its task. Omitting those rows would make
/// the cost of a page unbounded.
const OLD_EXECUTIONS: &str = "SELECT updated_at, id, \
    NOT EXISTS (SELECT 1 FROM tasks t WHERE t.workspace = e.workspace AND t.id = e.task) \
    FROM executions e INDEXED BY executions_by_change \
    WHERE workspace = ? AND (updated_at, id) < (?, ?) ORDER BY updated_at DESC, id DESC LIMIT 512";

const OLD_TASKS: &str = "SELECT opened_at, id, TRUE FROM tasks INDEXED BY tasks_by_age \
    WHERE workspace = ? AND (opened_at, id) < (?, ?) ORDER BY opened_at DESC, id DESC LIMIT 512";

#[async_trait]
impl Lookups for Reader {
    async fn expired(
        &self,
        workspace: &WorkspaceId,
        cursor: &mut ExpiredCursor,
    ) -> Result<Option<Vec<Target>>, LookupError> {
        let sql = if cursor.is_at_tasks {
            OLD_TASKS
        } else {
            OLD_EXECUTIONS
        };
        let (time, id) = cursor
            .last
            .clone()
            .unwrap_or((cursor.cutoff.as_millis(), String::new()));
        let query = sqlx::query_as(sql)
            .bind(workspace.as_str())
            .bind(time)
            .bind(id);
        let rows: Vec<(i64, String, bool)> = query.fetch_all(&self.pool).await.map_err(failed)?;
        if rows.is_empty() {
            if cursor.is_at_tasks {
                return Ok(None);
            }
            cursor.is_at_tasks = true;
            cursor.last = None;
        }
        let mut targets = Vec::new();
        for (time, id, is_target) in rows {
            if cursor.is_at_tasks {
                targets.extend(id.parse().map(Target::Task));
            } else if is_target {
                targets.extend(id.parse().map(Target::Execution));
            }
            cursor.last = Some((time, id));
        }
        Ok(Some(targets))
    }

    async fn members(
        &self,
        workspace: &WorkspaceId,
        target: Target,
    ) -> Result<Vec<Member<'static>>, LookupError> {
        let mut histories = Vec::from_iter(target.history(workspace));
        if let Target::Task(task) = target {
            for id in self
                .executions_of_task(workspace, task)
                .await
                .map_err(failed)?
            {
                histories.push(AggregateId::execution(workspace.clone(), id));
            }
        }
        let mut members = Vec::new();
        for history in histories {
            let incidents = (history.kind() == AggregateKind::Execution)
                .then(|| AggregateId::incident(workspace.clone(), history.id()));
            let query = sqlx::query_as(
                "SELECT kind, MAX(time) FROM events INDEXED BY events_of_aggregate \
                 WHERE workspace = ? AND aggregate = ? GROUP BY kind",
            );
            let query = query.bind(workspace.as_str()).bind(history.id());
            let rows: Vec<(String, Option<i64>)> =
                query.fetch_all(&self.pool).await.map_err(failed)?;
            for history in [history].into_iter().chain(incidents) {
                let Some((_, time)) = rows.iter().find(|it| it.0 == history.kind().as_str()) else {
                    break;
                };
                members.push(Member {
                    history,
                    updated_at: time.map(Timestamp::from_millis),
                    found: None,
                });
            }
        }
        Ok(members)
    }

    async fn erasing_workspaces(&self, after: u64) -> Result<Vec<WorkspaceId>, LookupError> {
        let erasures = AggregateId::erasures(WorkspaceId::global());
        let names: Vec<String> = sqlx::query_scalar(
            "SELECT DISTINCT +workspace FROM events \
             WHERE stream = ? AND sequence > ? AND +kind = ? AND +aggregate = ?",
        )
        .bind(StreamId::Catalogue.name())
        .bind(signed(after))
        .bind(erasures.kind().as_str())
        .bind(erasures.id())
        .fetch_all(&self.pool)
        .await
        .map_err(failed)?;
        let names = names.into_iter().map(parse_json_string);
        names.collect::<Result<_, _>>().map_err(failed)
    }

    async fn last_change(&self, workspace: &WorkspaceId) -> Result<i64, LookupError> {
        let query = sqlx::query_scalar("SELECT MAX(ordinal) FROM events WHERE workspace = ?");
        let last: Option<i64> = query
            .bind(workspace.as_str())
            .fetch_one(&self.pool)
            .await
            .map_err(failed)?;
        Ok(last.unwrap_or_default())
    }

    async fn has_changed(
        &self,
        workspace: &WorkspaceId,
        id: &str,
        after: i64,
    ) -> Result<bool, LookupError> {
        let query = sqlx::query_scalar(
            "SELECT EXISTS (SELECT 1 FROM events INDEXED BY events_of_aggregate \
             WHERE workspace = ? AND aggregate = ? AND ordinal > ?)",
        );
        let query = query.bind(workspace.as_str()).bind(id).bind(after);
        query.fetch_one(&self.pool).await.map_err(failed)
    }

    async fn next_expiry(
        &self,
        workspace: &WorkspaceId,
        task: &str,
        now: Timestamp,
    ) -> Result<Option<Timestamp>, LookupError> {
        let query = sqlx::query_scalar(
            "SELECT MIN(expires_at) FROM (SELECT expires_at FROM tasks WHERE workspace = ?1 AND id = ?2 \
             UNION ALL SELECT expires_at FROM standing_approvals WHERE workspace = ?1 AND task = ?2) \
             WHERE expires_at >= ?3",
        );
        let query = query
            .bind(workspace.as_str())
            .bind(task)
            .bind(now.as_millis());
        let time: Option<i64> = query.fetch_one(&self.pool).await.map_err(failed)?;
        Ok(time.map(Timestamp::from_millis))
    }
}

fn failed(error: impl Into<ReadError>) -> LookupError {
    LookupError(Box::new(error.into()))
}

/// Converts the error of a lookup that a query has made.
pub fn lookup_problem(error: LookupError) -> Problem {
    let error = error.0.downcast::<ReadError>();
    error.map_or_else(|_| Problem::of(Code::Internal), |it| (*it).into())
}
