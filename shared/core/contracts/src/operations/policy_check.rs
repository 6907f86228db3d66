//! The `controlPlane.policy.check` operation.

use crate::{bundle::Bundle, canonical::Digest, position::Positions};

message! {
    /// `controlPlane.policy.check`: Validates a bundle and runs test cases against it, without activating it. Not in the
    /// reference contract.
    input CheckInput {
        bundle: Bundle,
    }, optional {
        /// Test cases in YAML or JSON, as for `controlplane policy test`. They run against the installed skills, so
        /// `skills` is ignored, and `draftFile` is rejected. Cases that do not finish within 10 seconds in total fail.
        tests: String,
    }

    output CheckOutput {
        /// The reasons why the bundle would be rejected. If there are any, no tests run.
        findings: Vec<LocatedFinding>,
        /// Probable mistakes that do not prevent activation.
        warnings: Vec<String>,
    }, optional {
        hash: Digest,
        cases: Vec<TestResult>,
        /// The rules that no case exercises.
        untested_rules: Vec<String>,
        position: Positions,
    }

    output LocatedFinding {
        code: String,
        message: String,
        /// A JSON pointer to the location in the bundle.
        path: String,
    }, optional {
        /// The name of the policy file.
        file: String,
        /// The line in `file`, starting at 1.
        line: u32,
        hint: String,
    }

    output TestResult {
        name: String,
        /// Empty if the case passed.
        failures: Vec<String>,
        /// The verdict on each step, with its reasons.
        details: Vec<String>,
    }
}
