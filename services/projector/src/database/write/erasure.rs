//! Replaces the rows of an erased history with those that its stubs would have produced.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use journal::{
    erased::PendingErasure,
    stored::{Entry, Raw},
};
use sqlx::{FromRow as _, Row as _};

use super::{Write, WriteError};
use crate::database::{
    messages::{self, MessageRef},
    rows::EventRow,
    search_filters,
};

impl Write<'_> {
    /// Notes that the read model accounts for an erasure record. Returns false if it already did.
    pub async fn add_erasure(&mut self, record: Digest) -> Result<bool, WriteError> {
        let added = sqlx::query("INSERT INTO erasures VALUES (?) ON CONFLICT DO NOTHING")
            .bind(record.bytes().as_slice())
            .execute(&mut *self.transaction)
            .await?;
        Ok(added.rows_affected() > 0)
    }

    pub async fn has_erasure(&mut self, record: Digest) -> Result<bool, WriteError> {
        let query = sqlx::query_scalar("SELECT EXISTS (SELECT 1 FROM erasures WHERE record = ?)")
            .bind(record.bytes().as_slice());
        Ok(query.fetch_one(&mut *self.transaction).await?)
    }

    pub async fn has_any_erasure(&mut self) -> Result<bool, WriteError> {
        let query = sqlx::query_scalar("SELECT EXISTS (SELECT 1 FROM erasures)");
        Ok(query.fetch_one(&mut *self.transaction).await?)
    }

    pub async fn queue_erasure(&mut self, erasure: &PendingErasure) -> Result<(), WriteError> {
        for (prefix, tombstone) in &erasure.tombstones {
            sqlx::query("REPLACE INTO erasure_queue VALUES (?, ?)")
                .bind(prefix)
                .bind(tombstone.as_ref())
                .execute(&mut *self.transaction)
                .await?;
        }
        Ok(())
    }

    /// Returns whether the aggregate's first event is stored and readable, and not queued for erasure.
    pub async fn has_content(&mut self, aggregate: &AggregateId) -> Result<bool, WriteError> {
        let query = sqlx::query_scalar(
            "SELECT fault IS NULL AND NOT EXISTS (SELECT 1 FROM erasure_queue WHERE prefix = ?) \
             FROM events INDEXED BY events_of_aggregate \
             WHERE workspace = ? AND kind = ? AND aggregate = ? ORDER BY ordinal LIMIT 1",
        )
        .bind(aggregate.prefix())
        .bind(aggregate.workspace().as_str())
        .bind(aggregate.kind().as_str())
        .bind(aggregate.id());
        Ok(query
            .fetch_optional(&mut *self.transaction)
            .await?
            .unwrap_or(false))
    }

    /// Erases the next history in the queue, and returns it.
    pub async fn erase_next(&mut self) -> Result<Option<AggregateId>, WriteError> {
        let next: Option<(String, Vec<u8>)> = sqlx::query_as(
            "DELETE FROM erasure_queue WHERE rowid = (SELECT min(rowid) FROM erasure_queue) RETURNING prefix, tombstone",
        )
        .fetch_optional(&mut *self.transaction)
        .await?;
        let Some((prefix, tombstone)) = next else {
            return Ok(None);
        };
        let history =
            AggregateId::from_prefix(&prefix).map_err(|it| sqlx::Error::Decode(it.into()))?;
        for &statement in deletions(history.kind()) {
            sqlx::query(statement)
                .bind(history.workspace().as_str())
                .bind(history.id())
                .execute(&mut *self.transaction)
                .await?;
        }
        self.replace_with_stubs(&history, tombstone).await?;
        Ok(Some(history))
    }

    async fn replace_with_stubs(
        &mut self,
        history: &AggregateId,
        tombstone: Vec<u8>,
    ) -> Result<(), WriteError> {
        let deleted = sqlx::query(concat!(
            "DELETE FROM events INDEXED BY events_of_aggregate WHERE workspace = ? AND kind = ? AND aggregate = ? \
             RETURNING ordinal, version, event, stored_at, ",
            messages::columns!()
        ))
        .bind(history.workspace().as_str())
        .bind(history.kind().as_str())
        .bind(history.id())
        .fetch_all(&mut *self.transaction)
        .await?;
        let tombstone = tombstone.into();
        let mut stubs = Vec::new();
        let mut blocks = BTreeSet::new();
        for row in deleted {
            let MessageRef { position, hash, .. } = MessageRef::from_row(&row)?;
            let version: i64 = row.try_get("version")?;
            let event: &str = row.try_get("event")?;
            let stored_at: Option<i64> = row.try_get("stored_at")?;
            let subject = format!("{}.{version}.{event}", history.prefix());
            let stub = Entry::new(position, Raw::new_stub(subject, hash, &tombstone))
                .stored_at(stored_at.map(Timestamp::from_millis));
            stubs.push((stub, row.try_get::<i64, _>("ordinal")?));
            blocks.insert((
                position.stream,
                search_filters::block_end(position.sequence),
            ));
        }
        for (stream, end) in blocks {
            search_filters::delete_block(&mut self.transaction, history.workspace(), stream, end)
                .await?;
        }
        let rows: Vec<_> = stubs
            .iter()
            .map(|(stub, ordinal)| EventRow::of_stub(stub, *ordinal))
            .collect();
        self.events(&rows).await
    }
}

/// Returns the statements that delete what is derived from a history, given its workspace and ID.
const fn deletions(kind: AggregateKind) -> &'static [&'static str] {
    match kind {
        AggregateKind::Execution => &[
            // A trigger updates the statistics and the full-text indexes.
            "DELETE FROM executions WHERE workspace = ? AND id = ?",
            "DELETE FROM execution_skills INDEXED BY execution_skills_by_execution WHERE workspace = ? AND execution = ?",
            "DELETE FROM records WHERE workspace = ? AND execution = ?",
            "DELETE FROM outcomes INDEXED BY outcomes_by_execution WHERE workspace = ? AND execution = ?",
            "DELETE FROM effects WHERE workspace = ? AND execution = ?",
            "DELETE FROM approvals WHERE workspace = ? AND execution = ?",
            "DELETE FROM approval_names WHERE workspace = ? AND execution = ?",
            "DELETE FROM audiences WHERE workspace = ? AND execution = ?",
        ],
        AggregateKind::Task => &[
            "DELETE FROM tasks WHERE workspace = ? AND id = ?",
            "DELETE FROM standing_approvals WHERE workspace = ? AND task = ?",
        ],
        AggregateKind::Incident => &["DELETE FROM incidents WHERE workspace = ? AND subject = ?"],
        AggregateKind::Schedule => &["DELETE FROM schedules WHERE workspace = ? AND id = ?"],
        AggregateKind::Budget
        | AggregateKind::Skill
        | AggregateKind::Policy
        | AggregateKind::Hold
        | AggregateKind::Principal => &[],
    }
}
