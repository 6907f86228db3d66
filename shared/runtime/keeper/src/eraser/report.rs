//! The result of a run, whose size does not grow with the data.

use std::{io::Write as _, sync::Mutex};

use contracts::{events::workspace::ErasureRecorded, time::Timestamp};
use erasure::outcome::{Item, Outcome, Totals};
use host::mutex::lock;

const LISTED_MAX: usize = 10;

/// Shared by the workspaces of a run.
#[derive(Default)]
pub(super) struct Report(Mutex<Summary>);

#[derive(Default)]
struct Summary {
    erased: Totals,
    delete_by: Option<Timestamp>,
    kept: Sample,
    postponed: Sample,
    failure: Option<String>,
}

#[derive(Default)]
struct Sample {
    totals: Totals,
    first: Vec<Item>,
}

impl Report {
    pub fn add_record(&self, record: &ErasureRecorded) {
        let mut summary = lock(&self.0);
        summary.erased.add_record(record);
        summary.delete_by = summary.delete_by.max(record.delete_by);
    }

    pub fn add_obstacles(&self, outcome: Outcome) {
        let mut summary = lock(&self.0);
        summary.kept.add(outcome.kept);
        summary.postponed.add(outcome.skipped);
    }

    /// Logs every failure, and reports the first.
    pub fn add_failure(&self, reason: String) {
        tracing::warn!(reason, "an erasure failed");
        lock(&self.0).failure.get_or_insert(reason);
    }

    pub fn has_erased(&self) -> bool {
        lock(&self.0).delete_by.is_some()
    }

    pub fn has_kept(&self) -> bool {
        !lock(&self.0).kept.first.is_empty()
    }

    pub fn has_failed(&self) -> bool {
        lock(&self.0).failure.is_some()
    }

    pub fn publish(&self, is_printed: bool) {
        for line in lock(&self.0).lines() {
            tracing::info!("{line}");
            if is_printed {
                // The line is in the log, even if its reader has exited.
                let _ = writeln!(std::io::stdout(), "{line}");
            }
        }
    }
}

impl Summary {
    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for it in &self.kept.first {
            lines.push(format!(
                "kept {} {} in `{}`: {}",
                it.kind, it.id, it.workspace, it.reason
            ));
        }
        if !self.kept.first.is_empty() {
            lines.push(format!("could not erase {}", self.kept.totals));
        }
        if let Some(first) = self.postponed.first.first() {
            lines.push(format!(
                "postponed the expiry of {}; for example, {} {}: {}",
                self.postponed.totals, first.kind, first.id, first.reason
            ));
        }
        let erased = match self.delete_by {
            Some(time) => format!(
                "erased {}; the bytes will be deleted by {time}",
                self.erased
            ),
            None => format!("erased {}", self.erased),
        };
        if let Some(reason) = &self.failure {
            if self.delete_by.is_some() {
                lines.push(erased);
            }
            lines.push(format!(
                "run failed, and the next one will try again: {reason}"
            ));
        } else {
            lines.push(format!("run finished: {erased}"));
        }
        lines
    }
}

impl Sample {
    fn add(&mut self, items: Vec<Item>) {
        self.totals.add_items(&items);
        let room = LISTED_MAX - self.first.len();
        self.first.extend(items.into_iter().take(room));
    }
}
