//! The `controlPlane.health.*` operations, which report the status of the services.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ids::{ChannelName, DestinationName, SkillKey},
    position::Positions,
};

message! {
    /// `controlPlane.health.get`: Returns the status and lag of each service. The data comes from the log and the
    /// broker; the services themselves are not queried. Not in the reference contract.
    input GetInput {
    }, optional {
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output GetOutput {
        services: Vec<ServiceHealth>,
    }, optional {
        /// Whether an external planner follows this workspace's requests for drafts. Omitted if that is unknown.
        external_planner_connected: bool,
        /// The runners of this workspace's project that have reported within the last 25 seconds. Omitted if that is
        /// unknown.
        runners: Vec<RunnerStatus>,
        /// The replicas of the gateway, intake, the projector and the notifier that have reported within the last 25 seconds.
        replicas: Vec<ReplicaStatus>,
        /// True if the projector has started too recently to have heard from all runners and replicas.
        is_incomplete: bool,
        position: Positions,
    }

    output ServiceHealth {
        /// The service name, such as `executor`.
        service: String,
        state: ServiceState,
    }, optional {
        /// The number of broker connections from the service's processes. Each process has one or two.
        connections: u64,
        /// The number of messages that no process has received yet.
        waiting: u64,
        /// The number of messages that have been received but not yet fully processed.
        under_way: u64,
        /// The number of events in the log that the service has not read yet.
        behind: u64,
        /// The reasons the service is not ready, by topic, as reported by `/readyz`. Empty if it is ready.
        /// Available only for the process that handles this request.
        reasons: BTreeMap<String, String>,
    }

    /// What a runner reports about itself.
    output RunnerStatus {
        host: String,
        /// The applied tools, by their name in the project file.
        tools: BTreeMap<SkillKey, ToolStatus>,
        /// The absolute paths of the project (`.`), the home directory (`~`) and the credential store on that host.
        places: BTreeMap<String, BTreeSet<String>>,
    }, optional {
        /// A short fingerprint of each credentials key, starting with the one that encrypts. Set only if a tool has
        /// personal accounts, or was connected in the console.
        credential_keys: Vec<String>,
    }

    output ChannelProblem {
        text: String,
        /// Whether the channel receives no messages.
        is_outage: bool,
    }

    /// What one replica of a service reports about itself.
    output ReplicaStatus {
        service: String,
        host: String,
        /// A short fingerprint of each session key, starting with the one that encrypts. The notifier has none.
        session_keys: Vec<String>,
    }, optional {
        /// The applied channels. Set only for a gateway that has a copy of this workspace's project.
        channels: BTreeMap<ChannelName, ToolStatus>,
        /// A fingerprint of the secrets of each running channel. It is keyed with the session key.
        channel_secrets: BTreeMap<ChannelName, String>,
        /// What keeps running channels from receiving messages or replying.
        channel_problems: BTreeMap<ChannelName, Vec<ChannelProblem>>,
        /// The applied destinations that this replica cannot use, with the reasons. Set only for a notifier that has a copy
        /// of this workspace's project.
        missing_destinations: BTreeMap<DestinationName, String>,
        /// A short fingerprint of each credentials key, starting with the one that encrypts. Set only for a gateway of this
        /// workspace, and empty if it was given none.
        credential_keys: Vec<String>,
        /// Set only for a projector.
        backup: BackupReport,
        /// Set only for intake and a projector.
        principals_file: FileVersion,
        /// The configuration files that this replica cannot reload. It uses their previous versions, but would not start again.
        invalid_files: Vec<String>,
        /// A short fingerprint of each setting that all replicas of this service should share, by the name of its variable.
        /// It is empty if the setting is absent.
        settings: BTreeMap<String, String>,
        /// Why a gateway cannot reach the API.
        api_failure: String,
    }

    /// The version of a file that a replica uses.
    output FileVersion {
    }, optional {
        /// Omitted if the replica was given no file.
        path: String,
        /// A short fingerprint of the content. Omitted if the file is missing or blank.
        fingerprint: String,
    }

    /// How a projector's continuous backup is doing.
    output BackupReport {
        state: BackupState,
        /// For how long the current shipment has been trying.
        lag_seconds: u64,
    }, optional {
        /// When a restore replaced this installation. Its backup then no longer protects anything.
        replaced_at: String,
    }

    output ToolStatus {
        state: ToolState,
    }, optional {
        /// Why the tool is not running, or would not start again.
        reason: String,
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ToolState {
    Starting,
    Running,
    /// The MCP server is ready, but another runner has its sessions, and receives its calls.
    Standby,
    /// The runner's copy of the project is not the applied one.
    Differs,
    /// The tool cannot start. The runner keeps trying.
    Failed,
    /// The server's sign-in is missing or has expired.
    NeedsSignIn,
    /// The server is running, but some of its tools differ from the reviewed ones, and are not called.
    Changed,
    /// The tool is disabled, or `apply` has not installed it yet.
    NotInstalled,
}

impl ToolState {
    /// Returns whether calls fail or wait until a person acts.
    pub const fn needs_attention(self) -> bool {
        matches!(
            self,
            Self::Differs | Self::Failed | Self::NeedsSignIn | Self::Changed
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum BackupState {
    /// The log has no storage, or this projector lacks the archiver's password.
    Off,
    /// The first shipment has not finished yet.
    Starting,
    Current,
    /// No shipment has succeeded for 15 seconds.
    Failing,
}

impl BackupReport {
    pub const fn new(state: BackupState) -> Self {
        Self {
            state,
            lag_seconds: 0,
            replaced_at: None,
        }
    }
}

/// The result of testing a channel's token at its provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TokenState {
    Accepted,
    Rejected,
    Unreachable,
    /// The provider has no request for that.
    Untested,
}

impl ReplicaStatus {
    /// Returns whether this replica can decrypt what `other` encrypts.
    pub fn has_key_of(&self, other: &Self) -> bool {
        let key = other.session_keys.first();
        key.is_none_or(|it| self.session_keys.contains(it))
    }
}

impl ToolStatus {
    pub const fn new(state: ToolState) -> Self {
        Self {
            state,
            reason: None,
        }
    }

    pub fn because(state: ToolState, reason: impl Into<String>) -> Self {
        Self {
            state,
            reason: Some(reason.into()),
        }
    }

    /// Returns `None` if there is nothing to explain.
    pub fn describe(&self, name: &impl std::fmt::Display) -> Option<String> {
        let reason = self.reason.as_ref()?;
        Some(match self.state {
            ToolState::Running | ToolState::Standby => format!("`{name}` is running, but {reason}"),
            ToolState::NeedsSignIn => format!("`{name}` needs a sign-in: {reason}"),
            ToolState::Changed => format!("`{name}` has changed: {reason}"),
            ToolState::Starting
            | ToolState::Differs
            | ToolState::Failed
            | ToolState::NotInstalled => {
                format!("`{name}` is not running: {reason}")
            }
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServiceState {
    Running,
    /// None of the service's processes is connected.
    Away,
    /// The broker does not report the service's status.
    Unknown,
}
