//! The auxiliary tables of an execution: effects, cached records, skills, audience and pending approvals. Each write replaces
//! the previous data.

use std::sync::LazyLock;

use contracts::{
    facts::Eligible, ids::SkillKey, operations::execution::ExecutionRecord,
    operations::execution::Vote, record::Head, subject::AggregateId,
};
use summary::Summaries;

use super::{ChunkedStatement, Write, WriteError, chunks, normalize_for_search, signed};
use crate::{
    audience::AudienceRow,
    database::rows::{ApprovalRow, ExecutionRow},
    effects::{EffectRow, Status},
    search_terms::SearchRow,
};

static INSERT_SKILLS: LazyLock<ChunkedStatement> = LazyLock::new(|| {
    ChunkedStatement::new(
        "INSERT OR FAIL INTO execution_skills (workspace, skill, execution)",
        3,
        "",
    )
});

static UPSERT_EFFECTS: LazyLock<ChunkedStatement> = LazyLock::new(|| {
    ChunkedStatement::new(
        "INSERT OR FAIL INTO effects (workspace, execution, step, same, similar, status, since, is_read, rejection)",
        9,
        "ON CONFLICT (workspace, execution, step) DO UPDATE SET same = excluded.same, similar = excluded.similar, \
         status = excluded.status, since = excluded.since, is_read = excluded.is_read, rejection = excluded.rejection",
    )
});

static REPLACE_AUDIENCES: LazyLock<ChunkedStatement> = LazyLock::new(|| {
    ChunkedStatement::new(
        "REPLACE INTO audiences (workspace, execution, member, is_current, known_at)",
        5,
        "",
    )
});

static REPLACE_SEARCH_TERMS: LazyLock<ChunkedStatement> = LazyLock::new(|| {
    ChunkedStatement::new(
        "WITH new (workspace, id, inputs, amounts) AS (",
        4,
        ") REPLACE INTO search_terms (rowid, inputs, amounts) \
         SELECT place, inputs, amounts FROM new CROSS JOIN executions USING (workspace, id) ORDER BY place",
    )
});

impl Write<'_> {
    /// Indexes executions whose rows are already written.
    pub async fn search_terms(
        &mut self,
        rows: &[(&AggregateId, SearchRow)],
    ) -> Result<(), WriteError> {
        for chunk in chunks(rows) {
            let mut query = sqlx::query(REPLACE_SEARCH_TERMS.for_rows(chunk.len()));
            for (aggregate, row) in chunk {
                query = query
                    .bind(aggregate.workspace().as_str())
                    .bind(aggregate.id())
                    .bind(normalize_for_search(&row.inputs))
                    .bind(&row.amounts);
            }
            query.execute(&mut *self.transaction).await?;
        }
        Ok(())
    }

    /// Writes the effects of steps that are pending, in progress or completed, and rejections.
    pub async fn effects(
        &mut self,
        rows: &[(&AggregateId, String, EffectRow)],
    ) -> Result<(), WriteError> {
        for chunk in chunks(rows) {
            let mut query = sqlx::query(UPSERT_EFFECTS.for_rows(chunk.len()));
            for (aggregate, step, row) in chunk {
                let (status, rejection) = match &row.status {
                    Status::Effect(status) => (status.as_str(), None),
                    Status::Rejected(it) => ("rejected", Some(serde_json::to_string(it.as_ref())?)),
                };
                query = query
                    .bind(aggregate.workspace().as_str())
                    .bind(aggregate.id())
                    .bind(step.as_str())
                    .bind(row.identity.same.bytes().to_vec())
                    .bind(row.identity.similar.bytes().to_vec())
                    .bind(status)
                    .bind(row.since.as_millis())
                    .bind(row.identity.is_read)
                    .bind(rejection);
            }
            query.execute(&mut *self.transaction).await?;
        }
        Ok(())
    }

    pub async fn audiences(
        &mut self,
        rows: &[(&AggregateId, AudienceRow)],
    ) -> Result<(), WriteError> {
        for chunk in chunks(rows) {
            let mut query = sqlx::query(REPLACE_AUDIENCES.for_rows(chunk.len()));
            for (aggregate, row) in chunk {
                query = query
                    .bind(aggregate.workspace().as_str())
                    .bind(aggregate.id())
                    .bind(&row.member)
                    .bind(row.is_current)
                    .bind(row.known_at.map(signed));
            }
            query.execute(&mut *self.transaction).await?;
        }
        Ok(())
    }

    /// Removes a step's effect row, after the step failed without effect or was compensated.
    pub async fn delete_effect(
        &mut self,
        aggregate: &AggregateId,
        step: &str,
    ) -> Result<(), WriteError> {
        sqlx::query("DELETE FROM effects WHERE workspace = ? AND execution = ? AND step = ?")
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.id())
            .bind(step)
            .execute(&mut *self.transaction)
            .await?;
        Ok(())
    }

    /// Writes an execution's record, replacing the previous one.
    pub async fn record(
        &mut self,
        aggregate: &AggregateId,
        head: &Head,
        sequence: u64,
        (record, summaries): (&ExecutionRecord, Option<&Summaries>),
    ) -> Result<(), WriteError> {
        sqlx::query(
            "INSERT INTO records (workspace, execution, version, sequence, hash, record, summaries) \
             VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT (workspace, execution) DO UPDATE SET \
             version = excluded.version, sequence = excluded.sequence, hash = excluded.hash, \
             record = excluded.record, summaries = excluded.summaries",
        )
        .bind(aggregate.workspace().as_str())
        .bind(aggregate.id())
        .bind(signed(head.version))
        .bind(signed(sequence))
        .bind(head.hash.bytes().to_vec())
        .bind(serde_json::to_string(record)?)
        .bind(summaries.map(serde_json::to_string).transpose()?)
        .execute(&mut *self.transaction)
        .await?;
        Ok(())
    }

    /// Removes the record of an execution whose history is corrupt. Queries then report the problem from the log.
    pub async fn delete_record(&mut self, aggregate: &AggregateId) -> Result<(), WriteError> {
        sqlx::query("DELETE FROM records WHERE workspace = ? AND execution = ?")
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.id())
            .execute(&mut *self.transaction)
            .await?;
        Ok(())
    }

    /// Records the skills that each execution's plan uses. The executions must have no skill rows yet.
    pub async fn execution_skills(
        &mut self,
        rows: &[(&AggregateId, SkillKey)],
    ) -> Result<(), WriteError> {
        for chunk in chunks(rows) {
            let mut query = sqlx::query(INSERT_SKILLS.for_rows(chunk.len()));
            for (aggregate, skill) in chunk {
                query = query
                    .bind(aggregate.workspace().as_str())
                    .bind(skill.as_str())
                    .bind(aggregate.id());
            }
            query.execute(&mut *self.transaction).await?;
        }
        Ok(())
    }

    /// Removes the skills of an execution's plan.
    pub async fn delete_execution_skills(
        &mut self,
        aggregate: &AggregateId,
    ) -> Result<(), WriteError> {
        sqlx::query("DELETE FROM execution_skills WHERE workspace = ? AND execution = ?")
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.id())
            .execute(&mut *self.transaction)
            .await?;
        Ok(())
    }

    /// Replaces the pending approvals of an execution.
    pub async fn approvals(&mut self, row: &ExecutionRow) -> Result<(), WriteError> {
        let id = row.record.execution_id.to_string();
        for delete in [
            "DELETE FROM approvals WHERE workspace = ? AND execution = ?",
            "DELETE FROM approval_names WHERE workspace = ? AND execution = ?",
        ] {
            sqlx::query(delete)
                .bind(row.workspace.as_str())
                .bind(&id)
                .execute(&mut *self.transaction)
                .await?;
        }
        for approval in &row.approvals {
            self.approval(row, &id, approval).await?;
            for (kind, name) in eligibility_names(row, approval) {
                sqlx::query(
                    "INSERT INTO approval_names (workspace, execution, step, kind, name) \
                     VALUES (?, ?, ?, ?, ?)",
                )
                .bind(row.workspace.as_str())
                .bind(&id)
                .bind(&approval.step)
                .bind(kind)
                .bind(name)
                .execute(&mut *self.transaction)
                .await?;
            }
        }
        Ok(())
    }

    async fn approval(
        &mut self,
        row: &ExecutionRow,
        id: &str,
        approval: &ApprovalRow,
    ) -> Result<(), WriteError> {
        let open_approval = &approval.open_approval;
        let deputies = open_approval.deputies.as_ref();
        let subject = approval.subject.as_ref();
        sqlx::query(
            "INSERT INTO approvals (workspace, execution, step, block, risk_tier, plan_hash, \
             inputs_digest, plan_hash_required, quorum, votes, eligible, reason, opened_at, \
             expires_at, deputies, asked) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
        )
        .bind(row.workspace.as_str())
        .bind(id)
        .bind(&approval.step)
        .bind(open_approval.block_id.to_string())
        .bind(approval.tier.as_str())
        .bind(open_approval.plan_hash.to_string())
        .bind(open_approval.inputs_digest.to_string())
        .bind(open_approval.plan_hash_required)
        .bind(i64::from(open_approval.quorum))
        .bind(serde_json::to_string(&open_approval.votes)?)
        .bind(serde_json::to_string(&open_approval.eligible)?)
        .bind(&open_approval.reason)
        .bind(approval.opened_at.as_millis())
        .bind(open_approval.expires_at.as_millis())
        .bind(deputies.map(serde_json::to_string).transpose()?)
        .bind(subject.map(serde_json::to_string).transpose()?)
        .execute(&mut *self.transaction)
        .await?;
        Ok(())
    }
}

/// Returns the distinct (kind, name) pairs that determine who may vote: eligible grants and principals, past
/// voters, and the requester.
fn eligibility_names<'a>(
    row: &'a ExecutionRow,
    approval: &'a ApprovalRow,
) -> std::collections::BTreeSet<(&'static str, &'a str)> {
    let eligible = approval
        .open_approval
        .eligible
        .iter()
        .map(|eligible| match eligible {
            Eligible::Grant(grant) => ("grant", grant.as_str()),
            Eligible::Principal(id) => ("principal", id.as_str()),
        });
    let voted = approval.open_approval.votes.iter();
    let voted = voted.flat_map(Vote::names).map(|id| ("voted", id.as_str()));
    let requester = row.record.actor.iter();
    let requester = requester
        .flat_map(|actor| [Some(&actor.id), actor.via.as_ref()])
        .flatten()
        .map(|id| ("requester", id.as_str()));
    eligible.chain(voted).chain(requester).collect()
}
