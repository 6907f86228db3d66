//! Counts of waiting executions across all workspaces, by what they are waiting for.

use contracts::operations::execution::WaitingFor;
use sqlx::SqliteConnection;
use telemetry::metrics::read_model::WaitingCounts;

use super::write::wait_bits;

/// The condition matches a partial index that contains only waiting executions. The result has at most one row for
/// each combination of wait reasons.
const COUNT: &str = "SELECT waits, COUNT(*) FROM executions WHERE waits <> 0 GROUP BY waits";

pub async fn count_waiting(
    connection: &mut SqliteConnection,
) -> Result<WaitingCounts, sqlx::Error> {
    let rows: Vec<(i64, i64)> = sqlx::query_as(COUNT).fetch_all(connection).await?;
    Ok(WaitingFor::ALL.map(|kind| {
        let waits = rows
            .iter()
            .filter(|(waits, _)| waits & wait_bits([&kind]) != 0);
        (kind, waits.map(|(_, executions)| executions).sum())
    }))
}
