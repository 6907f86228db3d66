//! The outcomes that are due to a publisher.

use contracts::{
    ids::ExecutionId,
    position::{Positions, StreamId},
    time::Timestamp,
};
use journal::outbox::{Mark, Publisher};

use super::{ReadError, Reader, parse_json_string};
use crate::database::write::{digest, signed, unsigned};

/// The event after which an execution had an outcome.
#[derive(Debug, Clone, Copy)]
pub struct DueOutcome {
    pub execution: ExecutionId,
    pub version: u64,
    pub stream: StreamId,
    pub mark: Mark,
}

impl Reader {
    /// Returns up to `max` outcomes of each stream, in the order of that stream.
    pub async fn outcomes(
        &self,
        publisher: &Publisher,
        after: &Positions,
        max: u32,
    ) -> Result<Vec<DueOutcome>, ReadError> {
        let mut due = Vec::new();
        for &stream in self.streams.iter().filter(|it| **it != StreamId::Catalogue) {
            let rows: Vec<(String, i64, i64, Vec<u8>, i64)> = sqlx::query_as(
                "SELECT execution, version, sequence, hash, time FROM outcomes \
                 WHERE workspace = ? AND publisher = ? AND stream = ? AND sequence > ? ORDER BY sequence LIMIT ?",
            )
            .bind(publisher.workspace.as_str())
            .bind(publisher.id.as_str())
            .bind(stream.name())
            .bind(signed(after.get(stream)))
            .bind(max)
            .fetch_all(&self.pool)
            .await?;
            for (execution, version, sequence, hash, time) in rows {
                let hash = digest(hash).ok_or_else(|| ReadError::Missing(stream.name()))?;
                due.push(DueOutcome {
                    execution: parse_json_string(execution)?,
                    version: unsigned(version),
                    stream,
                    mark: Mark {
                        sequence: unsigned(sequence),
                        hash,
                        time: Timestamp::from_millis(time),
                    },
                });
            }
        }
        Ok(due)
    }

    /// Returns a publisher's last outcome in a stream that is older than `time`.
    pub async fn outcome_before(
        &self,
        publisher: &Publisher,
        stream: StreamId,
        time: Timestamp,
    ) -> Result<Option<Mark>, ReadError> {
        let row: Option<(i64, Vec<u8>, i64)> = sqlx::query_as(
            "SELECT sequence, hash, time FROM outcomes \
             WHERE workspace = ? AND publisher = ? AND stream = ? AND time < ? ORDER BY sequence DESC LIMIT 1",
        )
        .bind(publisher.workspace.as_str())
        .bind(publisher.id.as_str())
        .bind(stream.name())
        .bind(time.as_millis())
        .fetch_optional(&self.pool)
        .await?;
        Ok(row.and_then(|(sequence, hash, time)| {
            Some(Mark {
                sequence: unsigned(sequence),
                hash: digest(hash)?,
                time: Timestamp::from_millis(time),
            })
        }))
    }
}
