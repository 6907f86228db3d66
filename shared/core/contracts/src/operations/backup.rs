//! `controlPlane.backup.require`, which decides whether calls wait for the continuous backup.

use crate::{hold::REASON_CHARS_MAX, ids::PrincipalId, position::Positions, time::Timestamp};

/// The longest time for which the risk can be accepted at once: one year.
pub const ACCEPT_RISK_MS_MAX: u64 = 366 * 24 * 60 * 60 * 1000;

message! {
    /// `controlPlane.backup.require`: Makes each call that is unsafe to repeat wait until it is backed up, if the storage is
    /// outside the data directory. Not in the reference contract.
    input RequireInput {
    }, optional {
        /// For this long, such a call waits at most 3 seconds. After a restore, it can then run a second time.
        #[schemars(extend("minimum" = 1, "maximum" = ACCEPT_RISK_MS_MAX))]
        accept_risk_ms: u64,
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }

    output RequireOutput {
        position: Positions,
    }, optional {
        accepted_until: Timestamp,
    }

    /// Calls that are unsafe to repeat are sent without their backup. It has no fields if the installation is older than
    /// the wait, and nobody has required it.
    output BackupRisk {
    }, optional {
        accepted_by: PrincipalId,
        accepted_until: Timestamp,
    }
}
