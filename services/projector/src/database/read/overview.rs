//! The sums and budget totals of the overview.

use std::collections::BTreeMap;

use contracts::{
    ids::{ExecutionId, PrincipalId, WorkspaceId},
    limit::Tally,
    position::Positions,
    time::Timestamp,
};

use super::{
    ReadError, Reader,
    executions::{ExecutionFilter, filtered_query},
    parse_optional,
};
use crate::{database::write::unsigned, measures::Measure};

/// The number of totals that are listed for each budget.
const TOTALS_MAX: i64 = 5;

pub type Sums = BTreeMap<Measure, i64>;

pub struct Statistics {
    pub periods: Vec<Sums>,
    pub unknown_outcomes: u64,
    pub position: Positions,
}

/// A budget's total, and the execution that last changed it, unless that was erased.
pub struct BudgetRow {
    pub total: Tally,
    pub execution: Option<ExecutionId>,
    pub requester: Option<PrincipalId>,
}

impl Reader {
    /// Returns the sums for consecutive periods. The last period has no end.
    pub async fn statistics(
        &self,
        workspace: &WorkspaceId,
        starts: &[Timestamp],
    ) -> Result<Statistics, ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let mut periods = Vec::new();
        let ends = starts
            .iter()
            .skip(1)
            .map(|it| it.as_millis())
            .chain([i64::MAX]);
        for (from, to) in starts.iter().zip(ends) {
            let rows: Vec<(String, i64, i64)> = sqlx::query_as(
                "SELECT measure, sum(high), sum(low) FROM statistics \
                 WHERE workspace = ? AND since >= ? AND since < ? GROUP BY measure",
            )
            .bind(workspace.as_str())
            .bind(from.as_millis())
            .bind(to)
            .fetch_all(&mut *snapshot)
            .await?;
            let sums = rows.into_iter().filter_map(|(name, high, low)| {
                Some((
                    Measure::parse(&name)?,
                    high.saturating_mul(1 << 32).saturating_add(low),
                ))
            });
            periods.push(sums.filter(|it| it.1 > 0).collect());
        }
        let unknown = ExecutionFilter {
            outcome_unknown: Some(true),
            ..ExecutionFilter::all(workspace.clone())
        };
        let count = filtered_query("SELECT COUNT(*) FROM executions", &unknown)
            .build_query_scalar()
            .fetch_one(&mut *snapshot)
            .await?;
        Ok(Statistics {
            periods,
            unknown_outcomes: unsigned(count),
            position,
        })
    }

    /// Returns the largest totals of a budget in one window.
    pub async fn budget_totals(
        &self,
        workspace: &WorkspaceId,
        name: &str,
        window: &str,
    ) -> Result<Vec<BudgetRow>, ReadError> {
        let rows: Vec<(String, Option<String>, Option<String>)> = sqlx::query_as(
            "SELECT b.total, e.id, e.actor FROM (SELECT * FROM budgets \
             WHERE workspace = ? AND name = ? AND period = ? ORDER BY size DESC, id LIMIT ?) b \
             LEFT JOIN executions e ON e.workspace = b.workspace AND e.id = b.execution ORDER BY b.size DESC, b.id",
        ).bind(workspace.as_str()).bind(name).bind(window).bind(TOTALS_MAX).fetch_all(&self.pool).await?;
        let rows = rows.into_iter().map(|(total, execution, requester)| {
            Ok(BudgetRow {
                total: serde_json::from_str(&total)?,
                execution: parse_optional(execution)?,
                requester: parse_optional(requester)?,
            })
        });
        rows.collect()
    }
}
