//! Tests of intake on a real TCP port, covering every command and every client error.
//!
//! * `in_process`: intake on an event log, with the deciders of the planner, verifier and executor
//! * `requests`: requests to intake
//! * `gate`: intake as a process, with an identity provider
//! * `cases`: valid intents, drafts, skills and bundles
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod intake_it {
    pub mod bounds;
    pub mod cases;
    pub mod catalogue;
    pub mod changing_keys;
    pub mod credentials;
    pub mod events;
    pub mod executions;
    pub mod failures;
    pub mod gate;
    pub mod hostile;
    pub mod in_process;
    pub mod inbox;
    pub mod intents;
    pub mod issued;
    pub mod many;
    pub mod plans;
    pub mod process;
    pub mod providers;
    pub mod quotas;
    pub mod rejected_tokens;
    pub mod requests;
    pub mod schedules;
    pub mod tls;
    pub mod tokens;
    pub mod transports;
    pub mod unusual_input;
}
