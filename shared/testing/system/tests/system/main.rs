//! Tests of the whole system through the `controlplane` binary, with real processes and a real broker.
//!
//! Each module except `support` is an area. `shared/testing/ci/areas.py` lists the changes that select it.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod agents;
mod api;
mod audit;
mod benchmark;
mod caller_steps;
mod commands;
mod deployment;
mod drafts;
mod gateway;
mod hook;
mod people;
mod policies;
mod projects;
mod released;
mod storage;
mod support;
mod tasks;

use harness::{cli, conformance, mock, provider, world};
