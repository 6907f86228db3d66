//! Operations on the broker and on local files. Unlike `client`, this crate bypasses the public API.
//!
//! * [`install`]: creates the JetStream streams; [`storage`]: the options of the archive and the continuous backup
//! * [`broker`], [`users`]: connection settings, and the broker's users and passwords
//! * [`included`]: the files that an existing broker includes in its configuration
//! * [`principals_file`]: edits the principals file; [`schedules`]: disables one while the services are stopped
//! * [`cluster`]: sets up production hosts
//! * [`log`]: opens the event log for reading
//! * [`backup`]: backup and restore; [`erasure`]: selects and erases executions and tasks
//! * [`doctor`]: health checks; [`approvers`]: policies that have too few approvers
//! * [`keys`], [`manifest`]: signing keys and skill manifests in files

pub mod approvers;
pub mod backup;
pub mod broker;
pub mod cluster;
pub mod doctor;
pub mod erasure;
pub mod included;
pub mod install;
pub mod keys;
pub mod log;
pub mod manifest;
pub mod principals_file;
pub mod schedules;
pub mod storage;
pub mod users;
