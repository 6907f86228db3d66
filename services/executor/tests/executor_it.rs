//! Tests of the planner, verifier and executor as processes on a real broker. They follow executions from intent to
//! completion, and kill the processes at every stage.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::wildcard_enum_match_arm,
    clippy::disallowed_methods,
    reason = "a test fails by panicking, and reads the clock as the processes do"
)]

mod executor_it {
    pub mod api_client;
    pub mod archived;
    pub mod asyncapi_conformance;
    pub mod backpressure;
    pub mod concurrency;
    pub mod control;
    pub mod crashes;
    pub mod histories;
    pub mod holding;
    pub mod hostile;
    pub mod invariants;
    pub mod keys;
    pub mod later;
    pub mod limits;
    pub mod pipeline;
    pub mod policies;
    pub mod races;
    pub mod reconnecting;
    pub mod resolving;
    pub mod schedules;
    pub mod skills;
    pub mod worker;
}
