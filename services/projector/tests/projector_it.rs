//! Tests of the projector on a real TCP port, with an in-memory log and with a real broker.
//!
//! * [`story`]: histories as the deciders write them
//! * [`queries`]: common set-up and queries
//! * [`in_process`]: an in-process projector and its callers
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod projector_it {
    mod archiving;
    mod bounds;
    mod broker;
    mod console;
    mod costs;
    mod crowd;
    mod delayed_writes;
    mod duplicates;
    mod engines;
    mod erasing;
    mod evidence;
    mod explanations;
    mod faults;
    mod feeds;
    mod filters;
    mod holds;
    mod in_process;
    mod incidents;
    mod isolation;
    mod lagging_secrets;
    mod lists;
    mod live;
    mod offered;
    mod own;
    mod pages;
    mod progress;
    mod queries;
    mod rebuilding;
    mod sessions;
    mod sign_in_flow;
    mod simulating;
    mod skills;
    mod story;
    mod tags;
    mod ties;
    mod traces;
    mod voters;
}
