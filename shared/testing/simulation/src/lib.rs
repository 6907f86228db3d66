//! A deterministic, seeded simulation. The real services, with two processes each, run on an in-memory log, in one
//! thread and in virtual time. Simulated users send requests, workers fail, and faults of every kind are injected.
//! One such simulation is called a world.
//!
//! The rules are checked after every event. At the end, every execution must have finished, replay must reproduce
//! every decision, and the read model must match the log.
//!
//! The services are deliberately not modeled. The production code runs here, with a different clock, source of
//! randomness and implementation of `Journal`.
//!
//! * [`script`], [`generate`], [`rng`]: the actions to run, generated from a seed or read from a file
//! * [`world`], [`processes`], [`users`], [`workers`], [`shop`]: the participants
//! * [`connection`], [`network`], [`backup`]: the simulated network, process faults, time and storage
//! * [`audit`], [`read_model`], [`observer`]: the invariants, and the observations that they are checked against
//! * [`oracle`]: the guarantees for effects; [`features`]: the features that each execution combined
//! * [`run`], [`shrink`], [`coverage`], [`transcript`]: running many simulations and reporting the results

pub mod audit;
pub mod backup;
pub mod connection;
pub mod coverage;
pub mod features;
pub mod generate;
pub mod network;
pub mod observer;
pub mod oracle;
#[cfg(feature = "failpoints")]
#[cfg(feature = "planted")]
pub mod planted;
pub mod processes;
pub mod read_model;
pub mod rng;
pub mod run;
pub mod script;
pub mod shop;
pub mod shrink;
pub mod transcript;
pub mod users;
pub mod workers;
pub mod world;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex, even if it is poisoned.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
