//! A kit for workers in Rust: it receives the calls of a skill from NATS, runs an async function for each,
//! and answers.
//!
//! A call may be repeated with the same idempotency key. While the first call is in progress, the repeat is
//! answered with `inProgress`. After a success it gets the same answer from memory. After a failure it is
//! acted on again, because nothing was done.
//!
//! Deliberately absent: a memory that outlives the process. A worker whose effects are not idempotent in
//! themselves keeps the key beside its effect, in its own store.
//!
//! * [`wire`]: the format of calls and answers
//! * [`chunks`]: calls and replies that are too large for one message
//! * [`serve`]: the loop
//! * [`progress`]: reports about a call that is in progress
//! * [`link`]: the connection, and how it is closed without loss
//! * [`answers`]: the bounded memory of answers

mod answers;
mod chunks;
mod link;
mod progress;
mod serve;
pub mod wire;

pub use contracts::{canonical::decimal, events::executor::Unavailable};
pub use link::{Tls, Unanswered};
pub use progress::Progress;
pub use serve::{ConnectError, Limits, ServeError, Worker};
pub use wire::{Call, Failure, Reply, Request, Response};
