//! Metrics, traces and logs of a process.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "telemetry/collector.rs"]
mod collector;
#[path = "telemetry/ending.rs"]
mod ending;
#[path = "telemetry/exporting.rs"]
mod exporting;
#[path = "telemetry/metrics.rs"]
mod metrics;
#[path = "telemetry/settings.rs"]
mod settings;
#[path = "telemetry/spans.rs"]
mod spans;
#[path = "telemetry/strangers.rs"]
mod strangers;
