//! Differences between the read model and the log.

use projector::{
    database::{OpenError, write::WriteError},
    projection::StartError,
};
use std::io;

use contracts::{position::Positions, subject::AggregateId};
use journal::tail::TailError;

/// A difference between the read model and the log, or an error that prevents the comparison.
#[derive(Debug, thiserror::Error)]
pub enum Difference {
    #[error("`{table}` {key} has {found} in `{column}`, expected {expected}")]
    Column {
        table: &'static str,
        key: String,
        column: &'static str,
        expected: String,
        found: String,
    },
    #[error("`{table}` is missing {key}")]
    Missing { table: &'static str, key: String },
    #[error("`{table}` has the unexpected row {key}")]
    Unexpected { table: &'static str, key: String },
    #[error("the projector reported `{reported}` as stored, but only `{found}` survived its crash")]
    Lost {
        reported: Positions,
        found: Positions,
    },
    #[error("the history of `{0}` is corrupt")]
    Corrupt(AggregateId),
    #[error("the summary of `{execution}` at version {version} {problem}")]
    Summary {
        execution: AggregateId,
        version: usize,
        problem: String,
    },
    #[error("the projector raised {incidents} incidents for a valid log")]
    Raised { incidents: u64 },
    #[error("the projector stalled before `{end}`")]
    Stalled { end: Positions },
    #[error("the projector exited unexpectedly: {0}")]
    Ended(String),
    #[error("cannot start the projector")]
    Start(#[from] StartError),
    #[error("cannot open the database")]
    Open(#[from] OpenError),
    #[error("cannot query the read model")]
    Sql(#[from] sqlx::Error),
    #[error(transparent)]
    Positions(#[from] WriteError),
    #[error("cannot create the database files")]
    Files(#[from] io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Log(#[from] TailError),
}
