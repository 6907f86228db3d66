//! The project file, `controlplane.yaml`, which describes a workspace. It compiles to what the API already accepts:
//! signed skills, a policy bundle, principals, notification rules and schedules.
//!
//! * [`file`]: the file's format; [`source`]: its text, and errors with line numbers; `variables`: `${…}`
//! * `spelling`: numbers and empty values in rules; [`examples`]: evaluates a call without running it
//! * [`lock`]: the pinned tools; [`loaded`]: both files together
//! * [`tools`]: from a tool's entry to its manifests and its server
//! * `rules`: the policies of the file, which the crate `rules` compiles; [`people`]: users, agents and teams
//! * [`channels`]: what channels add to a project; [`notifications`]: its destinations
//! * [`workspace`]: the current state of a workspace; [`record`]: what the file manages in it
//! * [`plan`]: the wanted state; [`changes`]: how it differs; [`report`]: what it decides for each tool
//! * [`apply`]: makes the changes; [`suggest`]: proposes rules from past approvals
//! * [`restrictions`]: the part of an edit that cannot wait; [`places`]: where relative paths start
//! * [`clients`]: creates a file from an MCP client's configuration; [`export`]: from a workspace
//! * [`bundle_directory`]: a policy bundle as files

pub mod apply;
pub mod bundle_directory;
pub mod changes;
pub mod channels;
pub mod clients;
pub mod examples;
pub mod export;
pub mod file;
pub mod loaded;
pub mod lock;
pub mod notifications;
pub mod people;
pub mod places;
pub mod plan;
pub mod record;
pub mod restrictions;
mod rules;
pub mod source;
mod spelling;
pub mod suggest;
pub mod tools;
mod variables;
pub mod workspace;

pub use contracts::operations::intent::CONFIRMATION_CHANNEL;

pub use ::rules::{people::LOCAL_APPROVER, report};

pub const FILE_NAME: &str = client::context::PROJECT_FILE;
pub const LOCK_NAME: &str = "controlplane.lock";

/// The agent that makes the calls of schedules that name no other. Nobody receives its token.
pub const SCHEDULER: &str = "project-scheduler";

pub use client::context::PRIVATE_DIRECTORY;
