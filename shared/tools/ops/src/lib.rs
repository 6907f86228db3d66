//! Operations on the broker and on local files. Unlike `client`, this crate bypasses the public API.
//!
//! * [`install`]: creates the JetStream streams
//! * [`broker`], [`users`]: connection settings, and the broker's users and passwords
//! * [`log`]: opens the event log for reading
//! * [`backup`]: backup and restore; [`erasure`]: selects and erases executions and tasks
//! * [`doctor`]: health checks; [`approvers`]: policies that have too few approvers
//! * [`keys`], [`manifest`]: signing keys and skill manifests in files

pub mod approvers;
pub mod backup;
pub mod broker;
pub mod doctor;
pub mod erasure;
pub mod install;
pub mod keys;
pub mod log;
pub mod manifest;
pub mod users;
