//! Output that several commands share.

pub mod approval;
pub mod approvers;
pub mod ballot;
pub mod bundle_findings;
pub mod call;
pub mod execution;
pub mod execution_list;
pub mod policy_references;
pub mod protection;
pub mod rules;
pub mod simulation;
pub mod watch;

pub const REVEAL_HINT: &str =
    "secrets are masked: `--reveal` shows them if you have the `trace.payloads` grant";

/// When data that is due will be erased.
pub const NEXT_RUN: &str = "in the next erasure run: see `up --erase-at` and `erase --due`";
