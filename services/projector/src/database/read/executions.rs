//! Lookups of executions by their searchable properties.

use std::collections::BTreeMap;

use contracts::{
    facts::Actor,
    ids::{ExecutionId, Fingerprint, PrincipalId, ScheduleId, SkillKey, TaskId, WorkspaceId},
    operations::execution::{ExecutionRecord, ExecutionSummary, Sort, WaitingFor},
    plan::{Mode, RiskTier, Status, Verdict},
    record::Head,
    subject::AggregateId,
    time::Timestamp,
};
use sqlx::{QueryBuilder, Row as _, Sqlite, SqliteConnection, sqlite::SqliteRow};
use summary::Summaries;

use super::{
    Page, ReadError, Reader, RequesterColumns, build_requester, parse_json_string, parse_optional,
    push_in, push_owner,
    search::{Search, push_search, push_text_match},
};
use crate::database::{
    rows::RecordRow,
    write::{OUTCOME_UNKNOWN_BIT, digest, signed, unsigned, wait_bits},
};
use crate::measures::Measure;

/// With more matches than this, scanning for one page is faster than sorting all of them.
const SORTED_MATCHES_MAX: i64 = 5000;

/// A filter for the executions of a workspace. An empty list of values matches everything.
#[derive(Debug, Clone)]
pub struct ExecutionFilter {
    pub workspace: WorkspaceId,
    pub ids: Vec<ExecutionId>,
    pub statuses: Vec<Status>,
    pub verdicts: Vec<Verdict>,
    pub tiers: Vec<RiskTier>,
    pub waits: Vec<WaitingFor>,
    pub modes: Vec<Mode>,
    pub errors: Vec<String>,
    pub skill: Option<SkillKey>,
    pub actor: Option<PrincipalId>,
    /// Matches the requester, or the principal that acted on its behalf.
    pub actor_or_via: Option<PrincipalId>,
    /// The same, but also matches the end user of the execution's task.
    pub principal: Option<PrincipalId>,
    /// Limits the list to the executions that this principal [owns](Actor::owns), or in whose audience it is.
    pub owner: Option<Actor>,
    /// Matches what revoking this principal holds: the executions that it owns, and the tasks that act for it.
    pub revoked: Option<Actor>,
    pub drafter: Option<PrincipalId>,
    pub channel: Option<String>,
    pub schedule: Option<ScheduleId>,
    pub task: Option<TaskId>,
    /// The start of a request ID.
    pub request: Option<Fingerprint>,
    pub text: Option<String>,
    pub search: Option<Search>,
    pub segment: Option<Measure>,
    pub outcome_unknown: Option<bool>,
    pub created: TimeRange,
    pub updated: TimeRange,
    pub sort: Sort,
}

impl ExecutionFilter {
    /// Returns a filter that matches the unfinished executions of a workspace.
    pub fn unfinished(workspace: WorkspaceId) -> Self {
        Self {
            statuses: Status::UNFINISHED.into(),
            ..Self::all(workspace)
        }
    }

    /// Returns a filter that matches all executions of a workspace.
    pub fn all(workspace: WorkspaceId) -> Self {
        Self {
            workspace,
            ids: Vec::new(),
            statuses: Vec::new(),
            verdicts: Vec::new(),
            tiers: Vec::new(),
            waits: Vec::new(),
            modes: Vec::new(),
            errors: Vec::new(),
            skill: None,
            actor: None,
            actor_or_via: None,
            principal: None,
            owner: None,
            revoked: None,
            drafter: None,
            channel: None,
            schedule: None,
            task: None,
            request: None,
            text: None,
            search: None,
            segment: None,
            outcome_unknown: None,
            created: TimeRange::default(),
            updated: TimeRange::default(),
            sort: Sort::default(),
        }
    }
}

/// A time range that includes `from` and excludes `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TimeRange {
    pub from: Option<Timestamp>,
    pub to: Option<Timestamp>,
}

/// The start of a page.
#[derive(Debug, Clone, Copy)]
pub enum PageStart {
    /// Skips this many executions.
    Offset(u32),
    /// Starts after this position, even if its execution no longer matches the filter.
    After(ExecutionCursor),
}

/// An execution's position in a list, identified by its sort timestamp and ID. Lists are in descending order of
/// timestamp and then ID.
#[derive(Debug, Clone, Copy)]
pub struct ExecutionCursor {
    pub at: Timestamp,
    pub id: ExecutionId,
}

/// The number of executions in each status.
pub type Counts = BTreeMap<Status, u64>;

impl Reader {
    pub async fn executions(
        &self,
        filter: &ExecutionFilter,
        from: PageStart,
        limit: u32,
        with_counts: bool,
    ) -> Result<(Page<ExecutionSummary>, Option<Counts>), ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let (total, counts) = if with_counts {
            let counts = counts(&mut snapshot, filter).await?;
            (sum_counts(&counts, &filter.statuses), Some(counts))
        } else {
            let mut query = filtered_query("SELECT COUNT(*) FROM executions", filter);
            let total = query.build_query_scalar();
            (total.fetch_one(&mut *snapshot).await?, None)
        };
        let mut query = build_query(
            "SELECT * FROM executions",
            filter,
            total <= SORTED_MATCHES_MAX,
        );
        push_order_and_limit(&mut query, filter, from, i64::from(limit) + 1);
        let rows = query.build().fetch_all(&mut *snapshot).await?;
        let items = rows.iter().map(summary).collect::<Result<_, _>>()?;
        Ok((
            Page::truncate_to_limit(items, limit, total, position),
            counts,
        ))
    }
}

/// Counts the executions in each status, ignoring the status filter.
async fn counts(
    snapshot: &mut SqliteConnection,
    filter: &ExecutionFilter,
) -> Result<Counts, ReadError> {
    let filter = ExecutionFilter {
        statuses: Vec::new(),
        ..filter.clone()
    };
    let mut query = filtered_query("SELECT status, COUNT(*) FROM executions", &filter);
    query.push(" GROUP BY status");
    let found: Vec<(String, i64)> = query.build_query_as().fetch_all(snapshot).await?;
    let counts = found.into_iter();
    counts
        .map(|(status, count)| Ok((parse_json_string(status)?, unsigned(count))))
        .collect()
}

/// Returns the number of executions with one of these statuses, or the total if `statuses` is empty.
fn sum_counts(counts: &Counts, statuses: &[Status]) -> i64 {
    let filter = |status: &Status| statuses.is_empty() || statuses.contains(status);
    let counts = counts.iter().filter(|(status, _)| filter(status));
    signed(counts.map(|(_, count)| count).sum())
}

pub(super) fn push_order_and_limit(
    query: &mut QueryBuilder<Sqlite>,
    filter: &ExecutionFilter,
    from: PageStart,
    limit: i64,
) {
    let column = match filter.sort {
        Sort::CreatedAt => "created_at",
        Sort::UpdatedAt => "updated_at",
    };
    if let PageStart::After(ExecutionCursor { at, id }) = from {
        // A row-value comparison lets SQLite seek directly to this position in the index.
        query.push(" AND (").push(column).push(", id) < (");
        query.push_bind(at.as_millis());
        query.push(", ").push_bind(id.to_string()).push(")");
    }
    // The unary plus stops SQLite from scanning all executions in sort order to find the few with the specified
    // IDs.
    let sign = if filter.ids.is_empty() { "" } else { "+" };
    query.push(" ORDER BY ").push(sign).push(column);
    query.push(" DESC, id DESC LIMIT ");
    query.push_bind(limit);
    if let PageStart::Offset(offset) = from {
        query.push(" OFFSET ").push_bind(i64::from(offset));
    }
}

impl Reader {
    /// Returns the requester of an execution, if the read model has it yet.
    pub async fn requester(&self, aggregate: &AggregateId) -> Result<Option<Actor>, ReadError> {
        let found: Option<RequesterColumns> = sqlx::query_as(
            "SELECT actor, via, name_since, task FROM executions WHERE workspace = ? AND id = ?",
        )
        .bind(aggregate.workspace().as_str())
        .bind(aggregate.id())
        .fetch_optional(&self.pool)
        .await?;
        found.map_or(Ok(None), build_requester)
    }

    /// Returns the precomputed record of an execution. Records are stored only for long histories, and may lag
    /// behind the log.
    pub async fn record(&self, aggregate: &AggregateId) -> Result<Option<RecordRow>, ReadError> {
        let found: Option<(i64, i64, Vec<u8>, String)> = sqlx::query_as(
            "SELECT version, sequence, hash, record FROM records \
             WHERE workspace = ? AND execution = ?",
        )
        .bind(aggregate.workspace().as_str())
        .bind(aggregate.id())
        .fetch_optional(&self.pool)
        .await?;
        let Some((version, sequence, hash, record)) = found else {
            return Ok(None);
        };
        let record: ExecutionRecord = serde_json::from_str(&record)?;
        Ok(digest(hash).map(|hash| RecordRow {
            head: Head {
                version: unsigned(version),
                hash,
                time: record.updated_at,
            },
            sequence: unsigned(sequence),
            record,
        }))
    }

    /// Returns the summaries that are stored with [`Self::record`].
    pub async fn summaries(&self, aggregate: &AggregateId) -> Result<Option<Summaries>, ReadError> {
        let found: Option<Option<String>> = sqlx::query_scalar(
            "SELECT summaries FROM records WHERE workspace = ? AND execution = ?",
        )
        .bind(aggregate.workspace().as_str())
        .bind(aggregate.id())
        .fetch_optional(&self.pool)
        .await?;
        Ok(found
            .flatten()
            .as_deref()
            .map(serde_json::from_str)
            .transpose()?)
    }

    /// Returns the status of an execution. The status may lag behind the log.
    pub async fn status(&self, aggregate: &AggregateId) -> Result<Option<Status>, ReadError> {
        let status =
            sqlx::query_scalar("SELECT status FROM executions WHERE workspace = ? AND id = ?")
                .bind(aggregate.workspace().as_str())
                .bind(aggregate.id())
                .fetch_optional(&self.pool)
                .await?;
        parse_optional(status)
    }
}

pub(super) fn filtered_query(select: &str, filter: &ExecutionFilter) -> QueryBuilder<Sqlite> {
    build_query(select, filter, true)
}

/// With `from_matches`, a search looks up each match. Otherwise it scans the workspace in the order of the list.
fn build_query(select: &str, filter: &ExecutionFilter, from_matches: bool) -> QueryBuilder<Sqlite> {
    let mut query = QueryBuilder::new(select);
    // The unary plus keeps SQLite from using the indexes that start with the workspace.
    let sign = if from_matches && filter.search.is_some() {
        "+"
    } else {
        ""
    };
    query
        .push(" WHERE ")
        .push(sign)
        .push("workspace = ")
        .push_bind(filter.workspace.as_str());
    let ids = filter.ids.iter().map(ToString::to_string);
    push_one_of(&mut query, "id", ids);
    let statuses = filter.statuses.iter().map(|it| it.as_str());
    push_one_of(&mut query, "status", statuses);
    let verdicts = filter.verdicts.iter().map(|it| it.as_str());
    push_one_of(&mut query, "verdict", verdicts);
    let tiers = filter.tiers.iter().map(|it| it.as_str());
    push_one_of(&mut query, "risk_tier", tiers);
    let modes = filter.modes.iter().map(|it| it.as_str());
    push_one_of(&mut query, "mode", modes);
    push_one_of(&mut query, "error_code", filter.errors.iter().cloned());
    if !filter.waits.is_empty() {
        // The first condition lets SQLite use the index of waiting executions. The second one tests the bits.
        query.push(" AND waits <> 0 AND (waits & ");
        query.push_bind(wait_bits(&filter.waits)).push(") <> 0");
    }
    if let Some(skill) = &filter.skill {
        query.push(" AND id IN (SELECT execution FROM execution_skills WHERE workspace = ");
        query.push_bind(filter.workspace.as_str());
        query
            .push(" AND skill = ")
            .push_bind(skill.as_str())
            .push(")");
    }
    push_principals(&mut query, filter);
    if let Some(task) = filter.task {
        query.push(" AND task = ").push_bind(task.to_string());
    }
    if let Some(request) = &filter.request {
        query.push(" AND place IN (SELECT place FROM executions INDEXED BY executions_with_requests WHERE workspace = ");
        query.push_bind(filter.workspace.as_str());
        query.push(" AND requests IS NOT NULL AND instr(requests, ");
        query.push_bind(format!(" {request}")).push(") > 0)");
    }
    if let Some(channel) = &filter.channel {
        query.push(" AND channel = ").push_bind(channel);
    }
    if let Some(schedule) = &filter.schedule {
        query.push(" AND schedule = ").push_bind(schedule.as_str());
    }
    if let Some(text) = &filter.text {
        push_text_match(&mut query, text);
    }
    if let Some(search) = &filter.search {
        push_search(&mut query, &filter.workspace, search);
    }
    if let Some(segment) = &filter.segment {
        let key = serde_json::Value::from(segment.to_string());
        query
            .push(" AND instr(measures, ")
            .push_bind(format!("{key}:"))
            .push(") > 0");
    }
    if let Some(is_unknown) = filter.outcome_unknown {
        query
            .push(if is_unknown {
                " AND waits <> 0 AND waits & "
            } else {
                " AND NOT waits & "
            })
            .push(OUTCOME_UNKNOWN_BIT);
    }
    for (column, span) in [
        ("created_at", filter.created),
        ("updated_at", filter.updated),
    ] {
        for (operator, timestamp) in [(" >= ", span.from), (" < ", span.to)] {
            if let Some(timestamp) = timestamp {
                query.push(" AND ").push(column).push(operator);
                query.push_bind(timestamp.as_millis());
            }
        }
    }
    query
}

fn push_one_of<T: Into<String>>(
    query: &mut QueryBuilder<Sqlite>,
    column: &str,
    values: impl ExactSizeIterator<Item = T>,
) {
    if values.len() > 0 {
        push_in(query, column, values);
    }
}

fn summary(row: &SqliteRow) -> Result<ExecutionSummary, ReadError> {
    let waits: i64 = row.try_get("waits")?;
    let waiting_for: Vec<_> = WaitingFor::ALL
        .into_iter()
        .filter(|kind| wait_bits([kind]) & waits != 0)
        .collect();
    Ok(ExecutionSummary {
        execution_id: parse_json_string(row.try_get("id")?)?,
        status: parse_json_string(row.try_get("status")?)?,
        updated_at: Timestamp::from_millis(row.try_get("updated_at")?),
        may_have_been_done: (waits & OUTCOME_UNKNOWN_BIT != 0).then_some(true),
        risk_tier: parse_optional(row.try_get("risk_tier")?)?,
        lane: None,
        created_at: Some(Timestamp::from_millis(row.try_get("created_at")?)),
        text: row.try_get("text")?,
        actor_id: parse_optional(row.try_get("actor")?)?,
        requires_approval: row.try_get("requires_approval")?,
        error_code: row.try_get("error_code")?,
        verdict: parse_optional(row.try_get("verdict")?)?,
        channel_key: row.try_get("channel")?,
        waiting_for: (!waiting_for.is_empty()).then_some(waiting_for),
        mode: parse_optional(row.try_get("mode")?)?,
        schedule_id: parse_optional(row.try_get("schedule")?)?,
        task_id: parse_optional(row.try_get("task")?)?,
        summary: None,
    })
}

fn push_principals(query: &mut QueryBuilder<Sqlite>, filter: &ExecutionFilter) {
    if let Some(actor) = &filter.actor {
        query.push(" AND actor = ").push_bind(actor.as_str());
    }
    if let Some(name) = &filter.actor_or_via {
        query.push(" AND ").push_bind(name.as_str());
        query.push(" IN (actor, via)");
    }
    if let Some(name) = &filter.principal {
        query.push(" AND (").push_bind(name.as_str());
        query.push(" IN (actor, via)");
        push_or_end_user(query, name);
    }
    if let Some(revoked) = &filter.revoked {
        query.push(" AND (TRUE");
        push_owner(query, revoked, "task");
        push_or_end_user(query, &revoked.id);
    }
    if let Some(drafter) = &filter.drafter {
        query.push(" AND drafter = ").push_bind(drafter.as_str());
    }
    if let Some(owner) = &filter.owner {
        super::audiences::push_audience(query, &filter.workspace, owner);
    }
}

/// Closes a parenthesized condition, which then also matches the tasks that act for `name`.
fn push_or_end_user(query: &mut QueryBuilder<Sqlite>, name: &PrincipalId) {
    query.push(" OR EXISTS (SELECT 1 FROM tasks t WHERE t.workspace = executions.workspace");
    query.push(" AND t.id = executions.task AND t.end_user = ");
    query.push_bind(name.as_str()).push("))");
}
