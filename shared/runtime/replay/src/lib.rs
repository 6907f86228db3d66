//! Replays the log and reports decisions that differ.
//!
//! Each event is re-derived from the fold of the preceding events, at its recorded time and against the catalog
//! that it specifies. External inputs, such as a submission, a vote or a worker's result, are passed to the same
//! deciders again. The results must equal the stored events byte for byte, apart from the wording of explanations
//! ([`explanation_text`]).
//!
//! [`Check::ChainOnly`] does not replay decisions. It checks that every event is present, contains the previous
//! event's hash, and is a valid transition.
//!
//! By design, replay has no side effects and cannot repair a log.
//!
//! * [`selection`], [`source`], [`export`], [`remote`]: what to replay and where to read it from: the log, the API, a
//!   file written by `events export`, or parts of a log with inclusion proofs
//! * [`report`], [`findings`]: the results and the exit code
//! * [`lanes`], [`walk`], [`histories`]: read each aggregate in order, many in parallel
//! * [`integrity`], [`diff`]: compare an event's headers and payload
//! * [`blame`]: identifies the modified event when two events are inconsistent
//! * [`decisions`], [`executor`], [`requests`], [`installations`]: call the deciders, grouped by decision type
//! * [`budgets`], [`tasks`]: compare the facts in verdicts with the events of budgets and tasks
//! * [`erasures`]: checks the tombstones of erased histories
//! * [`origin`]: an event's writer and request time
//! * [`catalogue_history`], [`decision_time`], [`derived`]: a decision's catalog, time and result
//! * [`signed_checkpoint`]: compares the log with a signed checkpoint
//! * [`progress`], [`error`]: progress reports, and errors that prevent a replay
//!
//! Without a checkpoint, replay cannot detect a truncated log, or a history that was forged in full so that every
//! event follows from the previous ones. A decision is reported as based on stale facts only if both the service's
//! and the broker's timestamps show that, because a wrong clock must not raise a false alarm. In an export, the
//! hash chain does not cover the broker's timestamps.

mod blame;
mod budgets;
mod catalogue_history;
mod decision_time;
mod decisions;
mod derived;
mod diff;
mod erasures;
mod error;
mod executor;
mod explanation_text;
pub mod export;
mod findings;
mod histories;
mod installations;
mod integrity;
mod lanes;
mod origin;
mod progress;
pub mod remote;
pub mod report;
mod requests;
mod selection;
mod signed_checkpoint;
mod source;
mod tasks;
mod walk;

use std::sync::Arc;

use domain::evidence::checkpoint::{Checkpoint, Verifier};
use policy::verifier::PolicyEvaluator;

pub use crate::{
    error::ReplayError,
    progress::Progress,
    report::Report,
    selection::{Check, Selection},
    source::{Proofs, Source},
};
use crate::{
    export::erasure_watch::ErasureWatch, findings::Findings, lanes::Completeness,
    report::LISTED_MAX,
};

/// Replay options.
#[derive(Clone)]
pub struct Options {
    pub check: Check,
    /// The policy evaluator. It may already have bundles loaded.
    pub evaluator: Arc<PolicyEvaluator>,
    /// The number of threads that the aggregates are divided among. With 0, everything runs on the caller's thread.
    /// Use 0 in a simulation whose clock advances only while all tasks are idle.
    pub threads: usize,
    /// A signed checkpoint that the log must match.
    pub checkpoint: Option<Checkpoint>,
    /// The keys that may sign an erasure. If there are none, the signer is only reported.
    pub trusted_keys: Vec<Verifier>,
    /// The maximum number of unfinished executions to list.
    pub unfinished_max: usize,
}

/// The maximum number of threads. Additional threads would only wait for the broker.
const THREADS_MAX: usize = 16;

impl Default for Options {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            check: Check::default(),
            evaluator: Arc::default(),
            threads: cores.min(THREADS_MAX),
            checkpoint: None,
            trusted_keys: Vec::new(),
            unfinished_max: LISTED_MAX,
        }
    }
}

/// Replays the selected part of the log in its current state.
pub async fn run(source: Source, selection: &Selection) -> Result<Report, ReplayError> {
    run_with_options(source, selection, &Options::default(), &mut |_| {}).await
}

/// Like [`run`], but on the caller's thread and with a policy evaluator that may already have bundles loaded.
pub async fn run_with(
    source: Source,
    selection: &Selection,
    policy_evaluator: Arc<PolicyEvaluator>,
) -> Result<Report, ReplayError> {
    let options = Options {
        evaluator: policy_evaluator,
        threads: 0,
        ..Options::default()
    };
    run_with_options(source, selection, &options, &mut |_| {}).await
}

/// Like [`run`], with options and progress reports. Starts again if an erasure interrupts the read.
pub async fn run_with_options(
    source: Source,
    selection: &Selection,
    options: &Options,
    progress: &mut (dyn FnMut(Progress) + Send),
) -> Result<Report, ReplayError> {
    let completeness = match (&source, selection) {
        (Source::Proofs(_), _) | (Source::Remote(_), Selection::One { .. }) => {
            Completeness::Nothing
        }
        (Source::Journal(_), Selection::One { .. }) => Completeness::Catalogue,
        (Source::Journal(_) | Source::Remote(_), Selection::All) | (Source::File(_), _) => {
            Completeness::Everything
        }
    };
    let threads = match selection {
        Selection::All => options.threads,
        // A single aggregate cannot be replayed in parallel.
        Selection::One { .. } => 0,
    };
    let new_lanes = || {
        let evaluator = Arc::clone(&options.evaluator);
        let primary = walk::Walk::new(selection, options.check, evaluator, options.unfinished_max);
        let mut lanes = lanes::Lanes::new(primary, completeness, threads);
        if let Some(checkpoint) = &options.checkpoint {
            lanes.require_checkpoint(checkpoint);
        }
        lanes
    };
    let mut lanes = new_lanes();
    let mut watch = ErasureWatch::default();
    match source {
        Source::Journal(journal) => {
            while let Err(error) =
                source::read_journal(&journal, selection, &mut lanes, &mut watch, progress).await
            {
                if !watch.restart() {
                    return Err(error);
                }
                lanes = new_lanes();
            }
        }
        Source::Remote(mut log) => {
            while let Err(error) =
                source::read_remote(log.as_mut(), &mut lanes, &mut watch, progress).await
            {
                if !watch.restart() {
                    return Err(error);
                }
                log.reopen().await.map_err(ReplayError::Remote)?;
                lanes = new_lanes();
            }
        }
        Source::File(path) => source::read_file(&path, &mut lanes, progress).await?,
        Source::Proofs(proofs) => source::read_proofs(proofs, &mut lanes).await,
    }
    let mut report = Findings::report(
        lanes.finish().await,
        options.check,
        options.unfinished_max,
        &options.trusted_keys,
    );
    // Matching hashes alone prove too little, because a forged stub can state any hash.
    if report.summary.differences == 0 {
        report.matched_checkpoint = options.checkpoint.as_ref().map(|it| it.at);
    }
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
