//! The results of checking the log, each with its location. Every `Walk` collects its own [`Findings`]. They are
//! merged into one report, which does not depend on how the aggregates were divided among threads.

use std::collections::BTreeMap;

use contracts::subject::AggregateId;
use domain::evidence::checkpoint::Verifier;

use crate::{
    budgets::Citations,
    erasures::Erasures,
    report::{
        Change, Difference, DifferenceKind, EventLocation, LISTED_MAX, NotRederived, Report,
        Summary, Unfinished,
    },
    selection::Check,
    tasks::Tasks,
};

#[derive(Default)]
pub struct Findings {
    pub summary: Summary,
    pub citations: Citations,
    pub tasks: Tasks,
    pub erasures: Erasures,
    pub omitted: u64,
    /// The ordinal of the current message, in read order.
    number: u64,
    /// The differences in log order. Differences in the same message are in the order they were found.
    differences: BTreeMap<(u64, u64), Difference>,
    not_rederived: Vec<(u64, NotRederived)>,
    unfinished: Vec<(AggregateId, Unfinished)>,
}

impl Findings {
    /// Sets the message that subsequent findings belong to. `number` is the message's ordinal in read order and
    /// must not decrease.
    pub fn set_current(&mut self, number: u64) {
        self.number = number;
    }

    pub fn number(&self) -> u64 {
        self.number
    }

    pub fn add_difference(
        &mut self,
        location: EventLocation,
        kind: DifferenceKind,
        message: impl Into<String>,
        changes: Vec<Change>,
    ) {
        let difference = Difference {
            place: location,
            what: kind,
            message: message.into(),
            changes,
        };
        self.add_difference_at(self.number, difference);
    }

    /// Adds a difference for the earlier message whose ordinal is `number`.
    pub fn add_difference_at(&mut self, number: u64, difference: Difference) {
        self.summary.differences += 1;
        let key = (number, self.summary.differences);
        self.differences.insert(key, difference);
        if self.differences.len() > LISTED_MAX {
            self.differences.pop_last();
        }
    }

    pub fn add_not_rederived(&mut self, location: EventLocation, reason: impl Into<String>) {
        self.summary.not_rederived += 1;
        if self.not_rederived.len() < LISTED_MAX {
            let reason = reason.into();
            let not_rederived = NotRederived {
                place: location,
                reason,
            };
            self.not_rederived.push((self.number, not_rederived));
        }
    }

    /// Adds an unfinished execution. The caller must add executions in aggregate ID order.
    pub fn add_unfinished(
        &mut self,
        aggregate: &AggregateId,
        version: u64,
        status: String,
        max: usize,
    ) {
        self.summary.unfinished += 1;
        if self.unfinished.len() < max {
            let unfinished = Unfinished {
                workspace: aggregate.workspace().clone(),
                execution: aggregate.id().to_owned(),
                version,
                status,
            };
            self.unfinished.push((aggregate.clone(), unfinished));
        }
    }

    /// Merges the findings of several `Walk`s, each over different aggregates, into one report.
    pub fn report(
        walks: impl IntoIterator<Item = Self>,
        check: Check,
        unfinished_max: usize,
        trusted_keys: &[Verifier],
    ) -> Report {
        let mut all = Self::default();
        let mut differences = Vec::new();
        for walk in walks {
            all.summary += walk.summary;
            all.omitted += walk.omitted;
            let found = walk.differences.into_iter();
            differences.extend(found.map(|((number, _), difference)| (number, difference)));
            all.not_rederived.extend(walk.not_rederived);
            all.unfinished.extend(walk.unfinished);
            all.citations.merge(walk.citations);
            all.tasks.merge(walk.tasks);
            all.erasures.merge(walk.erasures);
        }
        let before = differences.len();
        differences.extend(all.citations.differences());
        let (task_differences, active_tasks) = all.tasks.check();
        differences.extend(task_differences);
        let (erasure_differences, erasures) = all.erasures.check(trusted_keys);
        differences.extend(erasure_differences);
        all.summary.differences += (differences.len() - before) as u64;
        Report {
            summary: all.summary,
            erasures,
            active_tasks,
            matched_checkpoint: None,
            omitted: (all.omitted > 0).then_some(all.omitted),
            decisions_rederived: check == Check::Everything,
            differences: sort_and_truncate(differences, LISTED_MAX),
            not_rederived: sort_and_truncate(all.not_rederived, LISTED_MAX),
            unfinished: sort_and_truncate(all.unfinished, unfinished_max),
        }
    }
}

/// Sorts the merged findings by key and keeps the first `max`. Each `Walk` keeps its earliest findings, so the
/// result contains the earliest overall.
fn sort_and_truncate<K: Ord, T>(mut found: Vec<(K, T)>, max: usize) -> Vec<T> {
    found.sort_by(|(one, _), (other, _)| one.cmp(other));
    found.truncate(max);
    found.into_iter().map(|(_, found)| found).collect()
}
