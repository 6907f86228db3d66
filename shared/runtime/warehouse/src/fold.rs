//! The folded state of one execution, from which its rows are derived.

use contracts::{plan::Status, record::RecordedEvent, time::Timestamp};
use domain::{
    execution::Execution,
    record::{CORRUPT, progress::Progress, record},
};
use journal::history::check_after;

use crate::{
    approvals::Approvals,
    rows::{ExecutionRow, Rows, StepRow},
};

#[derive(Debug)]
pub struct Fold {
    /// Never `Corrupt`.
    state: Execution,
    progress: Progress,
    approvals: Approvals,
    finished_at: Option<Timestamp>,
    /// The total size of the applied payloads, which approximates the memory that the state uses.
    pub bytes: usize,
}

impl Fold {
    pub fn empty() -> Self {
        Self {
            state: Execution::NeverReceived,
            progress: Progress::default(),
            approvals: Approvals::default(),
            finished_at: None,
            bytes: 0,
        }
    }

    pub fn version(&self) -> u64 {
        self.state.version()
    }

    /// Applies the next event, whose payload has `bytes` bytes. Returns `None` if it makes the history corrupt.
    pub fn apply(mut self, recorded: &RecordedEvent, bytes: usize) -> Option<Self> {
        check_after(self.state.head(), [recorded]).ok()?;
        self.state = self.state.evolve(recorded);
        let state = self.state.valid_state()?;
        self.progress.apply(&recorded.event);
        self.approvals.observe(state, recorded);
        let finished_at = self.finished_at.unwrap_or(recorded.time());
        self.finished_at = state.is_finished().then_some(finished_at);
        self.bytes += bytes;
        Some(self)
    }

    pub fn rows(&self) -> Rows {
        let Some(state) = self.state.valid_state() else {
            return Rows::default();
        };
        // Writing all items of a batch after each event would take quadratic time.
        let complete = state.is_finished().then(|| state.with_all_items());
        let state = complete.as_deref().unwrap_or(state);
        let mut record = record(state);
        self.progress.annotate(&mut record);
        let execution = ExecutionRow::of(state, &record, self.finished_at);
        let steps = record.steps.into_iter().flatten();
        Rows {
            executions: vec![execution],
            steps: steps.map(|step| StepRow::of(state, step)).collect(),
            approvals: self.approvals.requests().cloned().collect(),
            votes: self.approvals.votes().cloned().collect(),
            ..Rows::default()
        }
    }

    /// Returns the final rows of an execution whose next event is invalid.
    pub fn into_corrupt_rows(mut self) -> Rows {
        if let Some(head) = self.state.head() {
            self.approvals.cancel_pending(head.time);
        }
        let mut rows = self.rows();
        for execution in &mut rows.executions {
            execution.status = Status::Corrupt;
            execution.failure_code = Some(CORRUPT.to_owned());
        }
        rows
    }
}
