//! Replays histories produced by the real deciders. Untouched histories must pass, and modified ones must fail.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::wildcard_enum_match_arm,
    reason = "a test fails by panicking"
)]

#[path = "replay/attribution.rs"]
mod attribution;
#[path = "replay/authors.rs"]
mod authors;
#[path = "replay/batches.rs"]
mod batches;
#[path = "replay/budgets.rs"]
mod budgets;
#[path = "replay/cases.rs"]
mod cases;
#[path = "replay/chain_only.rs"]
mod chain_only;
#[path = "replay/clocks.rs"]
mod clocks;
#[path = "replay/control_flow.rs"]
mod control_flow;
#[path = "replay/copies.rs"]
mod copies;
#[path = "replay/counts.rs"]
mod counts;
#[path = "replay/deciders.rs"]
mod deciders;
#[path = "replay/documents.rs"]
mod documents;
#[path = "replay/erasures.rs"]
mod erasures;
#[path = "replay/forgery.rs"]
mod forgery;
#[path = "replay/histories.rs"]
mod histories;
#[path = "replay/limits.rs"]
mod limits;
#[path = "replay/plans.rs"]
mod plans;
#[path = "replay/released.rs"]
mod released;
#[path = "replay/rollbacks.rs"]
mod rollbacks;
#[path = "replay/schedules.rs"]
mod schedules;
#[path = "replay/shop.rs"]
mod shop;
#[path = "replay/signed.rs"]
mod signed;
#[path = "replay/sources.rs"]
mod sources;
#[path = "replay/sweep.rs"]
mod sweep;
#[path = "replay/tampering.rs"]
mod tampering;
#[path = "replay/tasks.rs"]
mod tasks;
#[path = "replay/worker.rs"]
mod worker;
