//! How a runner learns which tools of a project file are applied, and reports which of them it runs.
//!
//! A runner sends a [`CheckIn`] to all projectors. Each responds with [`Applied`] as soon as the catalog has changed, or
//! after [`CHECK_IN_INTERVAL`]. The response has only names and digests, so it cannot make a runner start anything but
//! what its own copy of the project specifies.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    ids::{SkillKey, SkillVersion},
    operations::health::RunnerStatus,
};

/// The prefix of the subject of check-ins, followed by the workspace.
pub const CHECK_IN_ROOT: &str = "cp.runner";

/// The prefix of their reply subjects, followed by the workspace and a random token. It does not depend on the runner's
/// broker user, so that the projector's permission need not list those users.
pub const APPLIED_ROOT: &str = "_INBOX_applied";

pub const CHECK_IN_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckIn {
    /// Identifies the process.
    pub id: Digest,
    /// Absent if the runner is stopping.
    pub status: Option<RunnerStatus>,
    /// The `sequence` of the last response.
    pub known: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Applied {
    /// The position of the catalog.
    pub sequence: u64,
    /// The tools that need a worker.
    pub tools: BTreeMap<SkillKey, AppliedTool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AppliedTool {
    pub recorded: RecordedTool,
    /// The versions that can be called. While `apply` runs, the recorded one is not among them yet.
    pub installed: BTreeSet<SkillVersion>,
}

/// A tool as the active policy records it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedTool {
    /// The digest of its entry in the file.
    pub entry: Digest,
    pub version: SkillVersion,
    pub skills: BTreeSet<SkillKey>,
}
