//! Pending approvals and voter eligibility.

use contracts::{
    facts::{Actor, StepFacts},
    ids::{ExecutionId, StepId, WorkspaceId},
    operations::{approval::ApprovalSummary, execution::OpenApproval, similar::SimilarRequests},
    time::Timestamp,
};
use futures::TryStreamExt as _;
use sqlx::{QueryBuilder, Row as _, Sqlite, sqlite::SqliteRow};

use super::{
    Page, ReadError, Reader, build_requester, parse_json_string, parse_optional,
    similar::Search,
    tasks::{self, ListedTask},
};
use crate::database::{rows::VoteSubject, write::unsigned};

/// A filter for the pending approvals of a workspace.
#[derive(Debug, Clone)]
pub struct ApprovalFilter {
    pub workspace: WorkspaceId,
    pub execution: Option<ExecutionId>,
    /// The prospective voter, or `None` if the caller may not vote at all.
    pub voter: Option<Actor>,
    /// Whether to include approvals that `voter` may not vote on.
    pub all: bool,
    /// Limits those to the executions in whose audience this caller is.
    pub audience: Option<Actor>,
    /// The current time. Expired approvals are omitted, because they can no longer be voted on.
    pub now: Timestamp,
}

/// The approval after which a page starts.
#[derive(Debug, Clone)]
pub struct ApprovalCursor {
    pub expires: Timestamp,
    pub execution: ExecutionId,
    pub step: StepId,
}

/// A pending approval, including details that not every caller may see.
#[derive(Debug)]
pub struct PendingApproval {
    pub summary: ApprovalSummary,
    /// The requester, without grants.
    pub requester: Option<Actor>,
    pub task: Option<ListedTask>,
    pub budget_facts: Option<StepFacts>,
}

impl Reader {
    /// Lists pending approvals, ordered by earliest expiry.
    pub async fn approvals(
        &self,
        criteria: &ApprovalFilter,
        after: Option<&ApprovalCursor>,
        limit: u32,
    ) -> Result<Page<PendingApproval>, ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let mut count = QueryBuilder::new("SELECT COUNT(*) FROM approvals a");
        filter(&mut count, criteria);
        let total: i64 = count.build_query_scalar().fetch_one(&mut *snapshot).await?;
        let mut query =
            QueryBuilder::new("SELECT a.*, e.actor, e.via, e.name_since, e.task, e.text, (");
        push_eligibility(&mut query, criteria);
        query.push(
            ") AS may_vote FROM approvals a \
             LEFT JOIN executions e ON e.workspace = a.workspace AND e.id = a.execution",
        );
        filter(&mut query, criteria);
        if let Some(after) = after {
            let expires = after.expires.as_millis();
            let execution = after.execution.to_string();
            query.push(" AND (a.expires_at > ").push_bind(expires);
            query.push(" OR (a.expires_at = ").push_bind(expires);
            query
                .push(" AND (a.execution > ")
                .push_bind(execution.clone());
            query.push(" OR (a.execution = ").push_bind(execution);
            query.push(" AND a.step > ").push_bind(after.step.as_str());
            query.push("))))");
        }
        query
            .push(" ORDER BY a.expires_at, a.execution, a.step LIMIT ")
            .push_bind(i64::from(limit) + 1);
        let rows = query.build().fetch_all(&mut *snapshot).await?;
        let items = rows
            .iter()
            .map(parse_pending_approval)
            .collect::<Result<_, _>>()?;
        let mut page = Page::truncate_to_limit(items, limit, total, position);
        let mut search = Search::new(&criteria.workspace, criteria.now);
        for item in &mut page.items {
            // Excluded principals cannot approve, so clear `may_vote`. The step stays in their list, because they can
            // still reject or correct it.
            let mut excluded = item.summary.approval.excluded.iter().flatten();
            let is_voter = |id: &contracts::ids::PrincipalId| {
                criteria.voter.as_ref().is_some_and(|it| it.is_named(id))
            };
            item.summary.may_vote &= !excluded.any(is_voter);
            let summary = &mut item.summary;
            let similar = search.find(&mut snapshot, summary.execution_id, &summary.step_id);
            similar.await?.add_to(summary);
            if let Some(id) = item.summary.task_id {
                item.task =
                    tasks::find(&mut snapshot, &criteria.workspace, id, criteria.now).await?;
            }
        }
        Ok(page)
    }

    /// Returns the requests that resemble a pending one.
    pub async fn similar_requests(
        &self,
        workspace: &WorkspaceId,
        (execution, step): (ExecutionId, &StepId),
        now: Timestamp,
    ) -> Result<SimilarRequests, ReadError> {
        let (mut snapshot, _) = self.snapshot().await?;
        let mut search = Search::new(workspace, now);
        search.find(&mut snapshot, execution, step).await
    }

    /// Passes every pending approval of a workspace to `visit`, ordered by earliest expiry.
    pub async fn visit_approvals(
        &self,
        workspace: &WorkspaceId,
        now: Timestamp,
        mut visit: impl FnMut(PendingApproval),
    ) -> Result<(), ReadError> {
        let mut rows = sqlx::query(
            "SELECT a.*, e.actor, e.via, e.name_since, e.task, e.text, FALSE AS may_vote FROM approvals a \
             LEFT JOIN executions e ON e.workspace = a.workspace AND e.id = a.execution \
             WHERE a.workspace = ? AND a.expires_at > ? ORDER BY a.expires_at, a.execution, a.step",
        )
        .bind(workspace.as_str())
        .bind(now.as_millis())
        .fetch(&self.pool);
        while let Some(row) = rows.try_next().await? {
            visit(parse_pending_approval(&row)?);
        }
        Ok(())
    }
}

fn filter(query: &mut QueryBuilder<Sqlite>, criteria: &ApprovalFilter) {
    query.push(" WHERE a.workspace = ");
    query.push_bind(criteria.workspace.as_str());
    query.push(" AND a.expires_at > ");
    query.push_bind(criteria.now.as_millis());
    if let Some(execution) = criteria.execution {
        query.push(" AND a.execution = ");
        query.push_bind(execution.to_string());
    }
    if !criteria.all {
        query.push(" AND ");
        push_eligibility(query, criteria);
    } else if let Some(caller) = &criteria.audience {
        super::audiences::push_audience_of(query, "a.execution", &criteria.workspace, caller);
    }
}

/// Adds the SQL equivalent of `ApprovalRule::admits`, and excludes principals that have already voted.
fn push_eligibility(query: &mut QueryBuilder<Sqlite>, criteria: &ApprovalFilter) {
    const NAMED: &str = "EXISTS (SELECT 1 FROM approval_names n WHERE n.workspace = a.workspace \
                         AND n.execution = a.execution AND n.step = a.step AND (";
    let Some(voter) = &criteria.voter else {
        query.push("1 = 0");
        return;
    };
    query.push("(").push(NAMED);
    push_voter_match(
        query,
        voter,
        "n.kind = 'principal' AND n.name",
        "n.kind = 'grant' AND n.name",
    );
    // Timestamps have a fixed width, so they can be compared as strings.
    let now = criteria.now.to_string();
    query.push(")) OR EXISTS (SELECT 1 FROM json_each(a.deputies) d WHERE d.value ->> 'from' <= ");
    query.push_bind(&now).push(" AND d.value ->> 'until' > ");
    query.push_bind(&now).push(" AND (");
    push_voter_match(
        query,
        voter,
        "d.value ->> '$.who.principal'",
        "d.value ->> '$.who.grant'",
    );
    query.push("))) AND NOT ").push(NAMED);
    query.push("n.kind IN ('requester', 'voted') AND n.name IN (");
    let mut names = query.separated(", ");
    for name in [Some(&voter.id), voter.via.as_ref()].into_iter().flatten() {
        names.push_bind(name.as_str());
    }
    query.push(")))");
}

/// Adds the condition that `principal` is the voter's ID or `grant` is one of the voter's grants.
fn push_voter_match(query: &mut QueryBuilder<Sqlite>, voter: &Actor, principal: &str, grant: &str) {
    query
        .push(principal)
        .push(" = ")
        .push_bind(voter.id.as_str());
    query.push(" OR ").push(grant).push(" IN (");
    let mut grants = query.separated(", ");
    for grant in &voter.grants {
        grants.push_bind(grant);
    }
    query.push(")");
}

fn parse_pending_approval(row: &SqliteRow) -> Result<PendingApproval, ReadError> {
    let subject: Option<String> = row.try_get("asked")?;
    let parsed: Option<VoteSubject> = subject.as_deref().map(serde_json::from_str).transpose()?;
    Ok(PendingApproval {
        budget_facts: parsed.as_ref().and_then(|it| it.budget_facts.clone()),
        summary: summary(row, parsed)?,
        task: None,
        requester: build_requester((
            row.try_get("actor")?,
            row.try_get("via")?,
            row.try_get("name_since")?,
            row.try_get("task")?,
        ))?,
    })
}

fn summary(row: &SqliteRow, parsed: Option<VoteSubject>) -> Result<ApprovalSummary, ReadError> {
    let subject = parsed.as_ref();
    let votes: String = row.try_get("votes")?;
    let eligible: String = row.try_get("eligible")?;
    let deputies: Option<&str> = row.try_get("deputies")?;
    let quorum = unsigned(row.try_get("quorum")?);
    Ok(ApprovalSummary {
        summary: subject.and_then(|it| it.summary.clone()),
        execution_id: parse_json_string(row.try_get("execution")?)?,
        step_id: parse_json_string(row.try_get("step")?)?,
        risk_tier: parse_json_string(row.try_get("risk_tier")?)?,
        opened_at: Timestamp::from_millis(row.try_get("opened_at")?),
        approval: OpenApproval {
            block_id: parse_json_string(row.try_get("block")?)?,
            plan_hash: parse_json_string(row.try_get("plan_hash")?)?,
            inputs_digest: parse_json_string(row.try_get("inputs_digest")?)?,
            quorum: u32::try_from(quorum).unwrap_or(u32::MAX),
            eligible: serde_json::from_str(&eligible)?,
            deputies: deputies.map(serde_json::from_str).transpose()?,
            batch: subject.and_then(|it| it.batch.clone()),
            excluded: subject.and_then(|it| it.excluded.clone()),
            plan_hash_required: row.try_get("plan_hash_required")?,
            votes: serde_json::from_str(&votes)?,
            expires_at: Timestamp::from_millis(row.try_get("expires_at")?),
            reason: row.try_get("reason")?,
        },
        may_vote: row.try_get("may_vote")?,
        actor_id: parse_optional(row.try_get("actor")?)?,
        actor_via: parse_optional(row.try_get("via")?)?,
        actor_client: subject.and_then(|it| it.client.clone()),
        text: row.try_get("text")?,
        uses: subject.map(|subject| subject.uses.clone()),
        action: subject.map(|subject| subject.action.clone()),
        amount: subject.and_then(|subject| subject.amount.clone()),
        amount_text: subject.and_then(|it| it.amount_text.clone()),
        changes: subject.and_then(|it| unless_empty(&it.changes)),
        earlier_effects: subject.and_then(|it| unless_empty(&it.earlier_effects)),
        comments: subject.and_then(|it| unless_empty(&it.comments)),
        comment_count: subject.map(|it| it.comment_count).filter(|it| *it > 0),
        inputs_are_cut: subject.filter(|subject| subject.is_cut).map(|_| true),
        caller_disconnected_at: subject.and_then(|it| it.caller_disconnected_at),
        task_id: parse_optional(row.try_get("task")?)?,
        inputs_are_masked: subject.filter(|it| it.is_masked).map(|_| true),
        task: None,
        runs_in_caller: subject.filter(|it| it.runs_in_caller).map(|_| true),
        standing: subject.and_then(|it| it.standing.clone()),
        impact: subject.map(|it| it.impact.clone()),
        definition: None,
        inputs: parsed.and_then(|subject| subject.inputs),
        alike: None,
        alike_count: None,
        rejections: None,
        rejection_count: None,
        requester_revoked: None,
        held: None,
        quorum_unreachable: None,
    })
}

fn unless_empty<T: Clone>(items: &[T]) -> Option<Vec<T>> {
    (!items.is_empty()).then(|| items.to_vec())
}
