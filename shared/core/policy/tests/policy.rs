//! Table-driven tests for bundles, facts and verdicts.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::needless_pass_by_value,
    reason = "inputs and expectations are written inline at the call site"
)]
#![allow(
    clippy::needless_raw_string_hashes,
    clippy::too_many_lines,
    reason = "expectations are written by `UPDATE_EXPECT=1`"
)]

#[path = "policy/amounts.rs"]
mod amounts;
#[path = "policy/approvals.rs"]
mod approvals;
#[path = "policy/bundles.rs"]
mod bundles;
#[path = "policy/caching.rs"]
mod caching;
#[path = "policy/documented.rs"]
mod documented;
#[path = "policy/explanations.rs"]
mod explanations;
#[path = "policy/facts.rs"]
mod facts;
#[path = "policy/labels_and_trust.rs"]
mod labels_and_trust;
#[path = "policy/limits.rs"]
mod limits;
#[path = "policy/measured.rs"]
mod measured;
#[path = "policy/offered.rs"]
mod offered;
#[path = "policy/released.rs"]
mod released;
#[path = "policy/shell.rs"]
mod shell;
#[path = "policy/signals.rs"]
mod signals;
#[path = "policy/sums.rs"]
mod sums;
#[path = "policy/thresholds.rs"]
mod thresholds;
#[path = "policy/unknown_inputs.rs"]
mod unknown_inputs;
#[path = "policy/verdicts.rs"]
mod verdicts;
#[path = "policy/visible.rs"]
mod visible;
// A private module of the library, which `windows` tests.
#[path = "policy/fixtures.rs"]
mod fixtures;
#[allow(dead_code, reason = "the library uses the rest")]
#[path = "../src/limits/window.rs"]
mod window;
#[path = "policy/windows.rs"]
mod windows;
