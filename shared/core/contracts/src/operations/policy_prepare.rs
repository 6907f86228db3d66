//! The `controlPlane.policy.prepare` operation.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{bundle::Bundle, canonical::Digest, position::Positions, rule::Rule};

/// The maximum number of rules. Each one excludes the earlier ones, so the policy grows with their square.
pub const RULES_MAX: usize = 200;

message! {
    /// `controlPlane.policy.prepare`: Returns the active bundle with other rules, or rolled back to an earlier version.
    /// Nothing is stored: pass the result to `policy.simulate` and `policy.activate`. Not in the reference contract.
    input PrepareInput {
    }, optional {
        /// Replaces the rules that were written in the console. They have the format of a project file's rules, but
        /// paths must be absolute, and variables are not expanded. Specify either this or `restore`.
        #[schemars(length(max = RULES_MAX))]
        rules: Vec<Rule>,
        /// The hash of a bundle to roll back to. The trusted publishers, and what a project file manages, are kept.
        restore: Digest,
    }

    output PrepareOutput {
        /// The hash of the active bundle, for `policy.activate`.
        based_on: Digest,
        /// The reasons why there is no bundle.
        errors: Vec<RuleNote>,
        /// Probable mistakes, such as a rule that has no effect.
        warnings: Vec<RuleNote>,
        /// The tools with calls that would start to run automatically, with an example if only some would.
        newly_automatic: Vec<String>,
        /// The high-risk tools whose risk would be lowered for the first time. Outside development, a second
        /// administrator must activate the same bundle.
        lowered_risks: Vec<String>,
        /// The parts of the active bundle that are kept, although the restored one differs in them.
        kept: Vec<KeptPart>,
    }, optional {
        /// Omitted if there are errors.
        bundle: Bundle,
        position: Positions,
    }

    output RuleNote {
        message: String,
    }, optional {
        /// The index in `rules`, starting at 0.
        rule: u32,
    }
}

/// A part of a bundle that a rollback does not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeptPart {
    /// The trusted publishers and their keys.
    Trust,
    /// What a project file manages.
    Project,
}
