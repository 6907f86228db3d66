//! Checks that the SQL rows equal the fold of the log. The real projection writes the log of a finished simulation
//! into a real SQLite database, crashing and restarting along the way. Every row is then compared with the log.
//!
//! The expected verdict, its tier and the approval requirement come from the same function that the projection
//! uses. For these, the check covers only how they are written to SQL.
//!
//! * `batching`: delivers the log to the projection in random, interleaved batches
//! * `projector_run`: one run of the projector process, and how it ends
//! * `database_dir`: the database directory, and the files that a killed process leaves
//! * `expected`: the expected rows, derived from the events alone
//! * `rows`: the actual rows, and the first difference
//! * `summaries`: how executions are described

mod batching;
mod database_dir;
mod difference;
mod expected;
mod projector_run;
mod rows;
mod summaries;

use std::path::Path;

use contracts::position::{Positions, StreamId};
use journal::{Streams as _, memory::MemoryJournal, stored::Entry, tail::Scope};
use projector::database::write;
use sqlx::{ConnectOptions as _, Connection as _, sqlite::SqliteConnectOptions};

use self::{
    database_dir::DatabaseDir,
    difference::Difference,
    projector_run::{CrashPoint, ProjectorRun, RunEnd, end_positions},
};
use crate::rng::{SeededRng, hash_label};

/// The maximum number of projector crashes per history.
const CRASHES_MAX: u64 = 4;

/// The total number of rows compared, and the number of projector restarts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CheckTotals {
    pub rows: u64,
    pub restarts: u64,
}

/// Calls [`check`] from outside a runtime, with a clock that is not paused.
pub fn check_blocking(journal: &MemoryJournal, seed: u64) -> Result<CheckTotals, Difference> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(check(journal, seed))
}

/// Projects the whole log. The projector crashes at points determined by `seed`, and the rows are compared after
/// each crash and at the end. Requires a single-threaded runtime whose clock is not paused.
pub async fn check(journal: &MemoryJournal, seed: u64) -> Result<CheckTotals, Difference> {
    let mut rng = SeededRng::at(seed, [hash_label("read model")]);
    let crashes = rng.between(1, CRASHES_MAX);
    let mut entries = entries(journal).await?;
    summaries::check(&entries)?;
    let before = entries.len();
    let (mut files, mut reported_positions) = (DatabaseDir::new()?, Positions::start());
    let mut checked = CheckTotals::default();
    for number in 0..=crashes {
        let crash = if number < crashes {
            CrashPoint::random(&mut rng, entries.len() as u64)
        } else {
            CrashPoint::Never
        };
        let projector_run = ProjectorRun {
            journal,
            entries: &entries,
            crash_point: crash,
            rng: SeededRng::new(rng.next_u64()),
        };
        let run_end = projector_run
            .run(&mut files, &mut reported_positions)
            .await?;
        let end = end_positions(journal).await?;
        if !ends_with(&entries, &end) {
            entries = self::entries(journal).await?;
        }
        let stored = ExpectedState {
            entries: &entries,
            end: &end,
            reported: &reported_positions,
            is_caught_up: run_end == RunEnd::CaughtUp,
        };
        checked.rows += stored
            .compare(&files.database(), &journal.streams())
            .await?;
        match run_end {
            RunEnd::Died => checked.restarts += 1,
            RunEnd::CaughtUp => break,
        }
    }
    let raised = (entries.len() - before) as u64;
    if raised > 0 && expected::is_incident_free(&entries) {
        return Err(Difference::Raised { incidents: raised });
    }
    Ok(checked)
}

fn ends_with(entries: &[Entry], end: &Positions) -> bool {
    let mut known = Positions::start();
    for entry in entries {
        known.advance(entry.position);
    }
    known == *end
}

/// The state that the read model must have after a run of the projector.
struct ExpectedState<'a> {
    entries: &'a [Entry],
    end: &'a Positions,
    reported: &'a Positions,
    /// True if the projector has read the whole log.
    is_caught_up: bool,
}

impl ExpectedState<'_> {
    /// Compares every row with the log, and returns the number of rows.
    async fn compare(&self, database: &Path, streams: &[StreamId]) -> Result<u64, Difference> {
        let options = SqliteConnectOptions::new().filename(database);
        let mut connection = options.connect().await?;
        let found = write::positions(&mut connection, streams).await?;
        if !found.covers(self.reported) {
            let reported = self.reported.clone();
            return Err(Difference::Lost { reported, found });
        }
        let reached = if self.is_caught_up { self.end } else { &found };
        let entries = self.entries.iter();
        let read: Vec<&Entry> = entries
            .filter(|entry| entry.position.sequence <= reached.get(entry.position.stream))
            .collect();
        let started = self.is_caught_up || rows::has_builtins(&mut connection).await?;
        let expected = expected::expected_rows(&read, started)?;
        let rows = rows::compare(&mut connection, &expected).await?;
        connection.close().await?;
        Ok(rows)
    }
}

/// Returns every stored entry, decoded once.
async fn entries(journal: &MemoryJournal) -> Result<Vec<Entry>, Difference> {
    let end = end_positions(journal).await?;
    let total = end.iter().map(|position| position.sequence).sum::<u64>();
    let total = usize::try_from(total).unwrap_or(usize::MAX);
    let beginning = Positions::start();
    let mut tail = journal.tail(&beginning, Scope::Everything).await?;
    let mut entries = Vec::with_capacity(total);
    while entries.len() < total {
        entries.extend(tail.next_batch(total - entries.len()).await);
    }
    Ok(entries)
}
