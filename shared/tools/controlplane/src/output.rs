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

use contracts::time::Timestamp;
use host::clock::{Ambient as _, System};

pub const REVEAL_HINT: &str =
    "secrets are masked: `--reveal` shows them if you have the `trace.payloads` grant";

/// Describes the deadline for deleting the bytes of erased data.
pub fn describe_deletion(deadline: Timestamp) -> String {
    if deadline < System.now() {
        format!("the deletion of the bytes has been overdue since {deadline}")
    } else {
        format!("the bytes are due for deletion by {deadline}")
    }
}
