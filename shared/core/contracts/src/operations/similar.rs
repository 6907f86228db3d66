//! The other requests that an approver is warned about, and their wording.

use std::fmt::Write as _;

use super::approval::{AlikeStatus, AlikeStep, ApprovalSummary, SimilarRejection};
use crate::{ids::StepId, time::Timestamp, wording::count};

/// How long a step is reported as a possible duplicate. Someone waiting for a payment may request it again after a
/// few days, whereas a monthly payment is not a duplicate.
pub const ALIKE_DAYS: i64 = 7;

/// How long a rejection is reported. It concerns the request itself, so it stays relevant for longer.
pub const REJECTION_DAYS: i64 = 30;

/// The number of matches that are described for one step, and the number of items that a text describes.
pub const LISTED_MAX: usize = 10;

/// How long a Slack message waits for its comparison with other requests, in milliseconds.
pub const COMPARISON_WAIT_MS: u64 = 5000;

/// Summarizes the possible duplicates. `subject` is their number, such as `2 similar requests`.
pub fn duplicate_headline(subject: &str) -> String {
    format!("{subject} in the last {ALIKE_DAYS} days")
}

/// Like [`duplicate_headline`], for earlier rejections.
pub fn rejection_headline(subject: &str) -> String {
    format!("{subject} rejected in the last {REJECTION_DAYS} days")
}

/// The fields of an [`ApprovalSummary`] that describe other requests.
#[derive(Debug, Clone, Default)]
pub struct SimilarRequests {
    pub alike: Vec<AlikeStep>,
    pub alike_count: u64,
    pub rejections: Vec<SimilarRejection>,
    pub rejection_count: u64,
}

/// A summary, and a line for each match.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    pub headline: String,
    pub lines: Vec<String>,
}

impl SimilarRequests {
    pub fn of(summary: &ApprovalSummary) -> Self {
        let alike = summary.alike.clone().unwrap_or_default();
        Self {
            // Older servers send no count.
            alike_count: summary.alike_count.unwrap_or(alike.len() as u64),
            alike,
            rejections: summary.rejections.clone().unwrap_or_default(),
            rejection_count: summary.rejection_count.unwrap_or(0),
        }
    }

    pub fn add_to(self, summary: &mut ApprovalSummary) {
        if self.alike_count > 0 {
            summary.alike = Some(self.alike);
            summary.alike_count = Some(self.alike_count);
        }
        if self.rejection_count > 0 {
            summary.rejections = Some(self.rejections);
            summary.rejection_count = Some(self.rejection_count);
        }
    }

    /// Describes the possible duplicates. `when` formats a time, such as `3 min ago`.
    pub fn duplicate_warning(&self, when: impl Fn(Timestamp) -> String) -> Option<Warning> {
        let headline = if self.alike.first()?.item.is_some() {
            format!("{} with a similar request", count(self.alike_count, "item"))
        } else {
            count(self.alike_count, "similar request")
        };
        let lines = self.alike.iter().map(|it| {
            let status = match it.status {
                AlikeStatus::Waiting => "requested",
                AlikeStatus::Started => "started",
                AlikeStatus::Completed => "completed",
                AlikeStatus::MayHaveBeenDone => "ended with an unknown outcome",
            };
            let mut line = format!(
                "{} {}: {status} {}",
                it.execution_id,
                it.step_id,
                when(it.since)
            );
            if it.is_same == Some(true) {
                line.push_str(", with the same inputs");
            }
            (it.item.as_ref(), line)
        });
        Some(Warning::new(duplicate_headline(&headline), lines))
    }

    /// Describes the earlier rejections. `when` formats a time.
    pub fn rejection_warning(&self, when: impl Fn(Timestamp) -> String) -> Option<Warning> {
        let headline = if self.rejections.first()?.item.is_some() {
            format!(
                "{} with a similar request",
                count(self.rejection_count, "item")
            )
        } else {
            count(self.rejection_count, "similar request")
        };
        let lines = self.rejections.iter().map(|it| {
            let mut line = format!("{} {}: rejected", it.execution_id, it.step_id);
            if it.with_others == Some(true) {
                line.push_str(" with its batch or plan");
            }
            let _ = write!(line, " by `{}` {}: {}", it.by, when(it.at), it.reason);
            (it.item.as_ref(), line)
        });
        Some(Warning::new(rejection_headline(&headline), lines))
    }
}

impl Warning {
    /// Describes the first matches, and only names the further items of a batch.
    fn new<'a>(
        headline: String,
        mut matches: impl Iterator<Item = (Option<&'a StepId>, String)>,
    ) -> Self {
        let mut lines: Vec<_> = matches
            .by_ref()
            .take(LISTED_MAX)
            .map(|(item, line)| match item {
                Some(item) => format!("{item} matches {line}"),
                None => line,
            })
            .collect();
        let further: Vec<_> = matches.filter_map(|it| it.0.map(StepId::as_str)).collect();
        if !further.is_empty() {
            lines.push(format!("also {}", further.join(", ")));
        }
        Self { headline, lines }
    }
}
