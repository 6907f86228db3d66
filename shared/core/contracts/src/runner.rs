//! How runners and gateways learn which version of a project is applied, and report what they run.
//!
//! Each sends a [`CheckIn`] to all projectors. They respond with [`Applied`] as soon as the catalog has changed, or after
//! [`CHECK_IN_INTERVAL`]. The response has only names and digests, so it cannot make a host start anything but what its
//! own copy of the project specifies.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    ids::{ChannelName, SkillKey, SkillVersion, WorkspaceId},
};

/// The prefix of the subject of runners' check-ins, followed by the workspace.
pub const CHECK_IN_ROOT: &str = "cp.runner";

/// The prefix of the subject of services' check-ins, followed by the service and the workspace.
pub const REPLICA_ROOT: &str = "cp.replica";

/// The only service that waits for a response to its check-ins.
pub const GATEWAY: &str = "gateway";

/// The prefix of their reply subjects, followed by the workspace and a random token. It does not depend on the runner's
/// broker user, so that the projector's permission need not list those users.
pub const APPLIED_ROOT: &str = "_INBOX_applied";

pub const CHECK_IN_INTERVAL: Duration = Duration::from_secs(10);

pub fn runner_subject(workspace: &WorkspaceId) -> String {
    format!("{CHECK_IN_ROOT}.{workspace}")
}

pub fn replica_subject(service: &str, workspace: &WorkspaceId) -> String {
    format!("{REPLICA_ROOT}.{service}.{workspace}")
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckIn<Status> {
    /// Identifies the process.
    pub id: Digest,
    /// Absent if the process is stopping, or has nothing to report.
    pub status: Option<Status>,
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
    pub channels: BTreeMap<ChannelName, AppliedChannel>,
    /// Whether the projector cannot decrypt what this gateway encrypts with its session key.
    pub lacks_session_key: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AppliedChannel {
    /// The digest of its entry in the file.
    pub entry: Digest,
    /// `apply` adds a channel's principal after it has recorded the channel.
    pub has_principal: bool,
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
