//! Metrics, traces and logs of a process.
//!
//! * [`metrics`]: counters and timings
//! * [`trace`]: the trace of an execution and the export of its spans
//! * [`logging`]: log lines tagged with their execution and trace

pub mod logging;
pub mod metrics;
pub mod trace;
