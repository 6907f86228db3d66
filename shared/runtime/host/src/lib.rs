//! The processing loop that all services share: consume, fold, decide, append, acknowledge.
//!
//! Only this crate reads the clock or a random source. Deciders receive these values as arguments.
//!
//! * [`process`]: state shared by the tasks of a running service
//! * [`engine`]: the loop of the planner and verifier
//! * [`tracked`]: caches the state of one aggregate and appends events to it; [`aggregate_cache`]: many of these
//! * [`freshness`]: how old a state may be when events are appended to it
//! * [`aggregate`], [`write`]: folding an aggregate and writing its next events
//! * [`catalogue`]: an in-memory catalog, kept up to date with the stream leader
//! * [`turn`]: asks the process that drives an execution to pause, so that another process can append
//! * [`wake`], [`processing_error`]: messages that trigger processing of an aggregate, and errors in handling them
//! * [`incident`]: failures that need an operator's attention
//! * [`invariant`]: contains a panic within the work on one aggregate; [`mutex`]: locks that survive one
//! * `backup_wait`: delays an unrepeatable call until it is backed up
//! * [`bridges`]: requests about users' credentials
//! * [`access`]: writes the access log; [`observe`]: metrics and spans for the journal
//! * [`clock`], [`health`]: time, randomness and readiness
//! * [`failpoint`]: points at which a test can kill the process or break an invariant

pub mod access;
pub mod aggregate;
pub mod aggregate_cache;
mod backup_wait;
pub mod bridges;
pub mod catalogue;
pub mod clock;
pub mod engine;
pub mod failpoint;
pub mod freshness;
pub mod health;
pub mod incident;
pub mod invariant;
pub mod mutex;
pub mod observe;
pub mod process;
pub mod processing_error;
pub mod tracked;
pub mod turn;
pub mod wake;
pub mod write;

/// Services allocate and free many small objects per event. This allocator reuses the most recently freed memory,
/// which is still in the CPU cache. Compared with allocators that reuse older memory, it saved a measured 20% of
/// the CPU time of every service and of a colocated broker.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
