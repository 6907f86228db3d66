//! Output that several commands share.

pub mod approval;
pub mod execution;
pub mod policy_references;
pub mod watch;
