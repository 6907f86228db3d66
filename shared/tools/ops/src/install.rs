//! Creates the JetStream streams. Nothing else creates them.

mod storage;

use client::failure::Failure;
use journal::{
    broker::Durability,
    jetstream::{self, ConnectOptions, InstallOptions, InstallReport},
    layout::StreamCount,
};

pub use self::storage::{Attachment, attach_storage, is_in_use};
use crate::log::connection_error;

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Switch {
    On,
    Off,
}

impl Switch {
    pub fn is_on(self) -> bool {
        self == Self::On
    }
}

/// The kind of failure that an acknowledged event survives.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum DurabilityLevel {
    /// Events survive kill -9 of any process
    Process,
    /// Events survive a power failure because each is fsynced before it is acknowledged; requires nats-server 2.15
    /// or newer
    Disk,
}

impl DurabilityLevel {
    pub fn durability(self) -> Durability {
        match self {
            Self::Process => Durability::Process,
            Self::Disk => Durability::Disk,
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Process => "process",
            Self::Disk => "disk",
        }
    }
}

/// Creates missing streams, and enables or disables republishing.
pub async fn install(
    options: &ConnectOptions,
    install_options: InstallOptions,
) -> Result<InstallReport, Failure> {
    jetstream::install(options, install_options)
        .await
        .map_err(connection_error)
}

/// Describes the changes that were made.
pub fn describe_changes(installed: &InstallReport) -> String {
    let InstallReport {
        created: made,
        changed,
        removed,
        replicas: _,
    } = installed;
    let parts = [
        ("created", made),
        ("changed", changed),
        ("removed", removed),
    ];
    let parts: Vec<String> = parts
        .into_iter()
        .filter(|(_, names)| !names.is_empty())
        .map(|(verb, names)| format!("{verb} {}", names.join(", ")))
        .collect();
    if parts.is_empty() {
        "all streams are up to date".to_owned()
    } else {
        parts.join("; ")
    }
}

pub fn parse_stream_count(text: &str) -> Result<StreamCount, String> {
    let count: u8 = text
        .parse()
        .map_err(|_| "use 1, 2, 4, 8, 16, 32 or 64".to_owned())?;
    StreamCount::try_new(count).map_err(|error| error.to_string())
}
