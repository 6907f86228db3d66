//! Tests for the domain core: the decisions that it must make, and those that it must never make.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::wildcard_enum_match_arm,
    clippy::too_many_lines,
    reason = "tests match only the event that they check, and tables of all events are long"
)]

mod domain {
    mod accounts;
    mod answers;
    mod approvals;
    mod caller_steps;
    mod callers;
    mod catalogue;
    mod clocks;
    mod compensations;
    mod compiling;
    mod concurrency;
    mod conditions;
    mod correcting;
    mod deputies;
    mod ending;
    mod evaluation;
    mod evidence;
    mod explaining;
    mod findings;
    mod holds;
    mod illegal;
    mod incidents;
    mod intake;
    mod invariants;
    mod kit;
    mod lists;
    mod notices;
    mod planning;
    mod playbooks;
    mod principals;
    mod questions;
    mod reports;
    mod resolving;
    mod restores;
    mod retention;
    mod retrying;
    mod revocation;
    mod running;
    mod schedules;
    mod schemas;
    mod second_verdict;
    mod signals;
    mod stopping;
    mod takeover;
    mod task_calls;
    mod task_values;
    mod teams;
    mod threads;
    mod tools;
    mod tracing;
    mod unknown_outcomes;
    mod values;
    mod verification;
    mod waits;
}
