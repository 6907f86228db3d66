//! Output that several commands share.

pub mod approval;
pub mod ballot;
pub mod bundle_findings;
pub mod execution;
pub mod policy_references;
pub mod watch;

pub const REVEAL_HINT: &str =
    "secrets are masked: `--reveal` shows them if you have the `trace.payloads` grant";
