//! Tests of origins, principals and sessions, and of the metrics, traces and logs of a process.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod collector;
mod ending;
mod exporting;
mod metrics;
mod origins;
mod principals;
mod sessions;
mod settings;
mod spans;
mod strangers;

// A private module is included here, because the library has no test binary of its own.
#[path = "../../src/probes/cache.rs"]
mod probe_cache;
