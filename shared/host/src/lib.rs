//! The processing loop that all services share: consume, fold, decide, append, acknowledge.
//!
//! Only this crate reads the clock or a random source. Deciders receive these values as arguments.
//!
//! * [`process`]: state shared by the tasks of a running service
//! * [`engine`]: the loop of the planner and verifier
//! * [`tracked`]: a process's view of one aggregate, and appends to it
//! * [`freshness`]: how old a state may be when events are appended to it
//! * [`aggregate`], [`write`]: folding an aggregate and writing its next events
//! * [`catalogue`]: the catalog fold, confirmed with its leader
//! * [`turn`]: writing to an execution that another process writes to continuously
//! * [`wake`], [`processing_error`]: messages that trigger an aggregate, and errors in processing them
//! * [`incident`]: failures that need an operator's attention
//! * [`clock`], [`health`]: time, randomness and readiness
//! * [`failpoint`]: points at which a test can kill the process

pub mod aggregate;
pub mod catalogue;
pub mod clock;
pub mod engine;
pub mod failpoint;
pub mod freshness;
pub mod health;
pub mod incident;
pub mod process;
pub mod processing_error;
pub mod tracked;
pub mod turn;
pub mod wake;
pub mod write;

/// Services allocate and free many small objects per event. This allocator reuses the most recently freed memory,
/// which is still in the CPU cache. Compared with allocators that reuse older memory, it saved a measured 20% of
/// the CPU time of every service and of a colocated broker.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
