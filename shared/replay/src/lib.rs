//! Replay: decides everything in the log again, and reports what comes out differently.
//!
//! Each event is derived from the fold of those before it, at its own time, on the catalogue that
//! it names. Input from outside (a submit, a vote, a worker's result) is put to the same deciders
//! again. Their results must equal the stored events byte for byte, apart from [`prose`].
//!
//! [`Check::ChainOnly`] makes no decision again. It checks that every event is there, holds the
//! hash of the one before it, and is legal after it.
//!
//! Deliberately absent: side effects, and any way to repair a log.
//!
//! * [`selection`], [`source`], [`export`]: what is replayed, and where it is read from: the log, a
//!   file that `events export` wrote, or proved parts of a log
//! * [`report`], [`findings`]: the results, and the exit code
//! * [`lanes`], [`walk`], [`histories`]: reading every aggregate in order, many of them in parallel
//! * [`integrity`], [`diff`]: the headers and the payload of an event
//! * [`blame`]: finds the changed event if two events do not agree
//! * [`decisions`], [`executor`], [`requests`], [`installations`]: the deciders, by what they decide
//! * [`budgets`]: compares the totals in verdicts with the events of their budgets
//! * [`origin`]: who writes an event, and when it was asked for
//! * [`past`], [`moment`], [`derived`]: the catalogue and the time of a decision, and its result
//! * [`signed`]: compares the log with a signed checkpoint
//! * [`progress`], [`error`]: how far a replay is, and why one is impossible
//!
//! Replay without a checkpoint cannot see that a tail was cut off, or that a history was forged as
//! a whole, so that every event follows from the ones before it. It also cannot see that facts were
//! too old if the clock of the service or of the broker says otherwise: a wrong clock must not
//! raise an alarm. In an export, the chain of hashes does not cover the broker's times.

use std::sync::Arc;

use domain::evidence::checkpoint::Checkpoint;
use policy::verifier::Judge;

mod blame;
mod budgets;
mod decisions;
mod derived;
mod diff;
mod error;
mod executor;
pub mod export;
mod findings;
mod histories;
mod installations;
mod integrity;
mod lanes;
mod moment;
mod origin;
mod past;
mod progress;
mod prose;
pub mod report;
mod requests;
mod selection;
mod signed;
mod source;
mod walk;

use findings::Findings;
use lanes::Whole;
use report::LISTED_MAX;

pub use error::ReplayError;
pub use progress::Progress;
pub use report::Report;
pub use selection::{Check, Selection};
pub use source::{Proofs, Source};

/// Settings of a replay.
#[derive(Clone)]
pub struct Options {
    pub check: Check,
    /// The judge of policies. It may have loaded bundles already.
    pub judge: Arc<Judge>,
    /// The number of threads that share the aggregates. With 0, everything runs on the caller's
    /// thread. A simulation needs that if its time stands still while nothing waits.
    pub threads: usize,
    /// A signed checkpoint that the log must agree with.
    pub checkpoint: Option<Checkpoint>,
    /// The longest list of unfinished executions.
    pub unfinished_max: usize,
}

/// More threads than these would only wait for the broker.
const THREADS_MAX: usize = 16;

impl Default for Options {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            check: Check::default(),
            judge: Arc::default(),
            threads: cores.min(THREADS_MAX),
            checkpoint: None,
            unfinished_max: LISTED_MAX,
        }
    }
}

/// Replays the selected part of the log as it stands now.
pub async fn run(source: Source, selection: &Selection) -> Result<Report, ReplayError> {
    run_as(source, selection, &Options::default(), &mut |_| {}).await
}

/// Like [`run`], on the caller's thread, and with a judge that may have loaded bundles already.
pub async fn run_with(
    source: Source,
    selection: &Selection,
    judge: Arc<Judge>,
) -> Result<Report, ReplayError> {
    let options = Options {
        judge,
        threads: 0,
        ..Options::default()
    };
    run_as(source, selection, &options, &mut |_| {}).await
}

/// Like [`run`], with options, and with reports of the progress.
pub async fn run_as(
    source: Source,
    selection: &Selection,
    options: &Options,
    progress: &mut (dyn FnMut(Progress) + Send),
) -> Result<Report, ReplayError> {
    let whole = match (&source, selection) {
        (Source::Proofs(_), _) => Whole::Nothing,
        (Source::Journal(_), Selection::One { .. }) => Whole::Catalogue,
        (Source::Journal(_), Selection::All) | (Source::File(_), _) => Whole::Everything,
    };
    let threads = match selection {
        Selection::All => options.threads,
        // A single aggregate cannot be divided.
        Selection::One { .. } => 0,
    };
    let judge = Arc::clone(&options.judge);
    let first = walk::Walk::new(selection, options.check, judge, options.unfinished_max);
    let mut lanes = lanes::Lanes::new(first, whole, threads);
    if let Some(checkpoint) = &options.checkpoint {
        lanes.must_hold(checkpoint);
    }
    match source {
        Source::Journal(journal) => {
            source::journal(&journal, selection, &mut lanes, progress).await?;
        }
        Source::File(path) => source::file(&path, &mut lanes, progress).await?,
        Source::Proofs(proofs) => source::proofs(proofs, &mut lanes).await,
    }
    let report = Findings::report(lanes.finish().await, options.check, options.unfinished_max);
    match selection {
        Selection::One {
            workspace,
            execution,
        } if report.summary.executions == 0 => Err(ReplayError::NotFound {
            workspace: workspace.clone(),
            execution: *execution,
        }),
        Selection::One { .. } | Selection::All => Ok(report),
    }
}
