//! The `controlPlane.hold.*` operations, which place, lift and list holds.

use crate::{
    hold::{Hold, HoldScope, REASON_CHARS_MAX, RESUMES_PER_SECOND_MAX},
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.hold.place`: Places a hold. No new work starts within its scope until it is lifted. If the
    /// hold already exists, it is left unchanged. Not in the reference contract.
    input PlaceInput {
        /// The scope of the hold: `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`.
        scope: HoldScope,
    }, optional {
        /// The reason for the hold, shown to everyone whose executions are held.
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
    }

    output PlaceOutput {
        hold: Hold,
        /// Whether this request placed the hold. False if it already existed.
        placed: bool,
    }, optional {
        position: Positions,
    }

    /// `controlPlane.hold.lift`: Lifts a hold and resumes the executions that it blocked. Not in the reference
    /// contract.
    input LiftInput {
        scope: HoldScope,
    }, optional {
        /// The hold's `revocation`, if it has one. Required to lift the hold on a revoked principal's work.
        #[schemars(extend("minimum" = 1, "maximum" = u32::MAX))]
        revocation: u32,
        #[schemars(extend("maxLength" = REASON_CHARS_MAX))]
        reason: String,
        /// The number of held executions to resume per second. Defaults to 1,000.
        #[schemars(extend("minimum" = 1, "maximum" = RESUMES_PER_SECOND_MAX))]
        per_second: u32,
        /// For the hold of a restore: sends the steps that may have run after the backup, even if they are unsafe to repeat.
        /// By default, those get an unknown outcome.
        go_on: bool,
    }

    output LiftOutput {
        scope: HoldScope,
        lifted_at: Timestamp,
    }, optional {
        revocation: u32,
        position: Positions,
    }

    /// `controlPlane.hold.list`: Lists the active holds. Not in the reference contract.
    input ListInput {
    }

    output ListOutput {
        holds: Vec<Hold>,
    }, optional {
        /// Absent if a failing backup holds the calls that are unsafe to repeat.
        backup_risk: super::backup::BackupRisk,
        position: Positions,
    }
}
