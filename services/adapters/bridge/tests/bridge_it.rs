//! Tests of tools that hang, crash, change, flood their output or request input, and of what their steps report.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::wildcard_enum_match_arm,
    clippy::disallowed_methods,
    reason = "a test fails by panicking, and reads the clock like the executor"
)]

#[path = "bridge_it/accounts.rs"]
mod accounts;
#[path = "bridge_it/api.rs"]
mod api;
#[path = "bridge_it/credentials.rs"]
mod credentials;
#[path = "bridge_it/digests.rs"]
mod digests;
#[path = "bridge_it/exclusive.rs"]
mod exclusive;
#[path = "bridge_it/http.rs"]
mod http;
#[path = "bridge_it/imported.rs"]
mod imported;
#[path = "bridge_it/issuer.rs"]
mod issuer;
#[path = "bridge_it/mcp.rs"]
mod mcp;
#[path = "bridge_it/numbers.rs"]
mod numbers;
#[path = "bridge_it/openapi.rs"]
mod openapi;
#[path = "bridge_it/protocols.rs"]
mod protocols;
#[path = "bridge_it/questions.rs"]
mod questions;
#[path = "bridge_it/remote.rs"]
mod remote;
#[path = "bridge_it/separation.rs"]
mod separation;
#[path = "bridge_it/served.rs"]
mod served;
#[path = "bridge_it/sessions.rs"]
mod sessions;
#[path = "bridge_it/steps.rs"]
mod steps;

use harness::{cli, mock, world};
