//! The benchmark. It compares the cost of an execution with a baseline (the floor): the same broker messages
//! without any service logic. Every figure can therefore be read as a ratio.
//!
//! The CLI can be built without this crate.
//!
//! * [`harness`]: `controlplane bench`, which starts the processes under test and submits the load
//! * [`traffic`]: the baseline traffic, modeled on one execution ([`pattern`])
//! * [`process`]: the baseline processes, and the commands that the load generator accepts
//! * [`plan`], [`worker`]: the steps of the measured executions, and the optional worker that runs them
//! * [`timings`], [`usage`]: the measurements of time, CPU and memory
//! * [`report`]: the figures; [`table`]: text output; [`compare`]: compares two reports

pub mod compare;
pub mod harness;
pub mod pattern;
pub mod plan;
pub mod process;
pub mod report;
mod table;
pub mod timings;
mod traffic;
pub mod usage;
pub mod worker;
