//! The result of a replay, in human-readable and machine-readable form.

use std::{fmt, ops::AddAssign};

use contracts::{
    events::workspace::ErasureRecorded,
    ids::WorkspaceId,
    position::Position,
    subject::Subject,
    time::Timestamp,
    truncate,
    wording::{count, sanitize_text},
};
use serde::Serialize;
use serde_json::Value;

/// The maximum length of each list in a report: differences, decisions that were not re-derived and, by default,
/// unfinished executions. The counts in [`Summary`] also include unlisted items.
pub const LISTED_MAX: usize = 1000;

/// The maximum length of a value in the human-readable report, in characters.
const DISPLAY_CHARS_MAX: usize = 160;

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub summary: Summary,
    /// True if decisions were re-derived. Otherwise incorrect decisions are not detected.
    pub decisions_rederived: bool,
    pub differences: Vec<Difference>,
    pub not_rederived: Vec<NotRederived>,
    /// Executions that were unfinished at the end of the log. They are still in flight and do not count as
    /// differences.
    pub unfinished: Vec<Unfinished>,
    /// The tasks that were open at the end of the log, and the implicit ones that had a standing approval.
    #[serde(skip)]
    pub active_tasks: Vec<contracts::subject::AggregateId>,
    /// The number of events that were not checked, because the source contains only their hashes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted: Option<u64>,
    /// The erasures that cover a replayed history.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub erasures: Vec<Erasure>,
    /// The time of the checkpoint that the log was verified against, if there are no differences.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub matched_checkpoint: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Erasure {
    pub workspace: String,
    /// Whether the signer is one of the trusted keys.
    pub signer_verified: bool,
    #[serde(flatten)]
    pub record: ErasureRecorded,
}

impl fmt::Display for Erasure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let record = &self.record;
        let executions = count(record.executions, "execution");
        let tasks = count(record.tasks, "task");
        let schedules = count(record.schedules.len() as u64, "schedule");
        let erased = if record.schedules.is_empty() {
            format!("{executions} and {tasks}")
        } else {
            format!("{executions}, {tasks} and {schedules}")
        };
        let [by, reason, signer] =
            [&record.erased_by, &record.reason, &record.signer].map(|it| sanitize_text(it));
        write!(
            f,
            "{}: {erased} erased at {} by {by}: {reason}",
            self.workspace, record.erased_at
        )?;
        if !self.signer_verified {
            write!(
                f,
                "\n    signed by {signer}: this key was not verified with `--key`"
            )?;
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    pub executions: u64,
    /// Skills, policies, holds, schedules, budgets and incidents.
    pub other_aggregates: u64,
    pub events: u64,
    /// Decisions of the planner, verifier and executor that match the log, ignoring their wording.
    pub decisions: u64,
    /// The number of external inputs, such as submissions, votes and worker results. Inputs that require
    /// validation are included only if they pass it again during replay.
    pub inputs: u64,
    pub not_rederived: u64,
    pub differences: u64,
    pub unfinished: u64,
    /// The number of events of which only the hashes remain.
    pub erased: u64,
}

impl AddAssign for Summary {
    fn add_assign(&mut self, other: Self) {
        self.executions += other.executions;
        self.other_aggregates += other.other_aggregates;
        self.events += other.events;
        self.decisions += other.decisions;
        self.inputs += other.inputs;
        self.not_rederived += other.not_rederived;
        self.differences += other.differences;
        self.unfinished += other.unfinished;
        self.erased += other.erased;
    }
}

/// A point where the log differs from what this binary's deciders would have written.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    #[serde(flatten)]
    pub place: EventLocation,
    pub what: DifferenceKind,
    pub message: String,
    /// The values that differ, each identified by a JSON pointer into the payload or `/headers`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NotRederived {
    #[serde(flatten)]
    pub place: EventLocation,
    pub reason: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Unfinished {
    pub workspace: WorkspaceId,
    pub execution: String,
    pub version: u64,
    pub status: String,
}

/// The location of an event in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EventLocation {
    pub stream: String,
    pub sequence: u64,
    /// Empty if the subject cannot be parsed.
    pub workspace: String,
    /// The aggregate kind, such as `execution` or `skill`.
    pub aggregate: String,
    /// The aggregate's ID, such as an execution ID, a skill key, or `active` for a workspace's policy.
    pub id: String,
    pub version: u64,
    pub event: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKind {
    /// A message that is not an event.
    Unreadable,
    /// The log does not match the signed checkpoint.
    Checkpoint,
    /// Messages are missing from a stream.
    Missing,
    /// Versions are not consecutive.
    Version,
    /// The event does not match the hash chain of the neighboring events, or the checksum on its line of an export.
    Chain,
    /// `ce-id` does not match the aggregate, version and cause.
    Id,
    /// `ce-time` goes backward or differs from the time of the decision.
    Time,
    /// `ce-source` is not allowed to write this event.
    Writer,
    /// Another header is incorrect.
    Header,
    /// Re-encoding the decoded event does not reproduce the stored bytes.
    Encoding,
    /// The event is not allowed in the aggregate's state.
    Illegal,
    /// The log does not contain the catalog that the decision used, or a different catalog was current at that
    /// time.
    Catalogue,
    /// The deciders reach a different decision.
    Decision,
    /// The total that a verdict used does not match the events of its budget.
    Budget,
    /// What a verdict states about its task does not match the task's events, or one of those events is invalid.
    Task,
    /// The external request would be rejected or recorded differently.
    Request,
    /// Content is missing without a valid tombstone.
    Erasure,
    /// The vote would be rejected.
    Vote,
    /// The result of an attempt would be rejected or recorded differently.
    Outcome,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    pub path: String,
    /// Absent if the path has no value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<Value>,
}

impl Default for Report {
    fn default() -> Self {
        Self {
            summary: Summary::default(),
            decisions_rederived: true,
            differences: Vec::new(),
            not_rederived: Vec::new(),
            unfinished: Vec::new(),
            active_tasks: Vec::new(),
            omitted: None,
            erasures: Vec::new(),
            matched_checkpoint: None,
        }
    }
}

impl Report {
    /// Returns 0 if everything matches the log, 1 if there are differences, and 2 if some decisions were made under
    /// rules that this binary does not support.
    pub fn exit_code(&self) -> u8 {
        if self.summary.differences > 0 {
            1
        } else if self.summary.not_rederived > 0 {
            2
        } else {
            0
        }
    }
}

impl EventLocation {
    pub fn of(position: Position, subject: &Subject) -> Self {
        let aggregate = &subject.aggregate;
        Self {
            stream: position.stream.name(),
            sequence: position.sequence,
            workspace: aggregate.workspace().to_string(),
            aggregate: aggregate.kind().as_str().to_owned(),
            id: aggregate.id().to_owned(),
            version: subject.version,
            event: subject.event.to_string(),
        }
    }

    /// Returns the location of a message that is missing or whose subject is not a valid log subject.
    pub fn without_event(position: Position, subject: &str) -> Self {
        Self {
            stream: position.stream.name(),
            sequence: position.sequence,
            workspace: String::new(),
            aggregate: String::new(),
            id: subject.to_owned(),
            version: 0,
            event: String::new(),
        }
    }
}

impl DifferenceKind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Unreadable => "unreadable",
            Self::Checkpoint => "checkpoint",
            Self::Missing => "missing",
            Self::Version => "version",
            Self::Chain => "chain",
            Self::Id => "id",
            Self::Time => "time",
            Self::Writer => "writer",
            Self::Header => "header",
            Self::Encoding => "encoding",
            Self::Illegal => "illegal",
            Self::Catalogue => "catalogue",
            Self::Decision => "decision",
            Self::Budget => "budget",
            Self::Task => "task",
            Self::Request => "request",
            Self::Vote => "vote",
            Self::Erasure => "erasure",
            Self::Outcome => "outcome",
        }
    }
}

impl fmt::Display for EventLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.version == 0 && self.id.is_empty() {
            return write!(f, "{} at {}", self.stream, self.sequence);
        }
        if self.version == 0 {
            // Sanitize the subject before printing it, because a third party may have written it.
            let id = sanitize_text(&self.id);
            return write!(f, "{} at {}: `{id}`", self.stream, self.sequence);
        }
        let Self {
            workspace,
            aggregate,
            id,
            version,
            event,
            ..
        } = self;
        write!(f, "{workspace}/{aggregate}/{id} version {version}")?;
        if event.is_empty() {
            return Ok(());
        }
        write!(f, " `{event}`")
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            place: location,
            what: kind,
            message,
            changes,
        } = self;
        write!(
            f,
            "{location}: {}: {}",
            kind.as_str(),
            sanitize_text(message)
        )?;
        for change in changes {
            write!(
                f,
                "\n    {}: expected {}, found {}",
                change.path,
                render_value(change.expected.as_ref()),
                render_value(change.found.as_ref())
            )?;
        }
        Ok(())
    }
}

fn render_value(value: Option<&Value>) -> String {
    let Some(value) = value else {
        return "nothing".to_owned();
    };
    truncate::with_ellipsis(&value.to_string(), DISPLAY_CHARS_MAX)
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let summary = &self.summary;
        let skipped_label = if self.decisions_rederived {
            "not re-derived"
        } else {
            "not folded"
        };
        for difference in &self.differences {
            writeln!(f, "{difference}")?;
        }
        if let Some(number) = omitted_count(summary.differences, self.differences.len()) {
            writeln!(f, "… and {}", count(number, "more difference"))?;
        }
        for NotRederived {
            place: location,
            reason,
        } in &self.not_rederived
        {
            writeln!(f, "{location}: {skipped_label}: {reason}")?;
        }
        if let Some(number) = omitted_count(summary.not_rederived, self.not_rederived.len()) {
            writeln!(f, "… and {number} more {skipped_label}")?;
        }
        for execution in &self.unfinished {
            let Unfinished {
                workspace,
                execution,
                version,
                status,
            } = execution;
            writeln!(
                f,
                "{workspace}/execution/{execution} version {version}: unfinished: {status}"
            )?;
        }
        if let Some(number) = omitted_count(summary.unfinished, self.unfinished.len()) {
            writeln!(f, "… and {number} more unfinished")?;
        }
        for erasure in &self.erasures {
            writeln!(f, "{erasure}")?;
        }
        write!(
            f,
            "{} and {}, {}: ",
            count(summary.executions, "execution"),
            count(summary.other_aggregates, "other aggregate"),
            count(summary.events, "event"),
        )?;
        if self.decisions_rederived {
            let decisions = count(summary.decisions, "decision");
            let inputs = count(summary.inputs, "input");
            write!(f, "{decisions} re-derived, {inputs} from outside, ")?;
        } else {
            f.write_str("chain and folds checked, ")?;
        }
        if summary.erased > 0 {
            write!(f, "{} erased, ", summary.erased)?;
        }
        let differences = count(summary.differences, "difference");
        writeln!(
            f,
            "{} {skipped_label}, {differences}, {} unfinished",
            summary.not_rederived, summary.unfinished
        )?;
        if let Some(at) = self.matched_checkpoint {
            writeln!(f, "the log matches the checkpoint of {at}")?;
        }
        if let Some(omitted) = self.omitted {
            writeln!(
                f,
                "not checked: {} omitted as belonging to other workspaces; only a replay of the whole log can \
                 confirm that none belongs to this one",
                count(omitted, "event")
            )?;
        }
        if !self.decisions_rederived {
            writeln!(
                f,
                "decisions were not re-derived, so their correctness was not checked"
            )?;
        }
        Ok(())
    }
}

/// Returns the number of items that were counted but not listed, if any.
fn omitted_count(counted: u64, listed: usize) -> Option<u64> {
    counted
        .checked_sub(listed as u64)
        .filter(|number| *number > 0)
}
