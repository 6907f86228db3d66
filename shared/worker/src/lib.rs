//! A kit for writing workers in Rust. It receives a skill's calls from NATS, runs an async function for each, and
//! replies.
//!
//! A call may be repeated with the same idempotency key. While the first call is in progress, the repeated call
//! receives `inProgress`. After a success, it receives the cached reply. After a failure, it runs again, because
//! the first call had no effect.
//!
//! The cache does not outlive the process. A worker whose effects are not naturally idempotent must store the key
//! together with the effect in its own data store.
//!
//! * [`wire`]: the format of calls and replies
//! * [`chunks`]: calls and replies that are too large for one message
//! * [`serve`]: the main loop; [`dispatcher`]: what happens to each call
//! * [`waiting`]: calls that wait for room, and the time within which a call must start
//! * [`cancellations`]: calls that the control plane no longer wants
//! * [`progress`]: progress reports for running calls
//! * [`requester`](mod@requester): who made a call; [`questions`]: requests for their input
//! * [`path_bounds()`]: the folders that rules name for a call
//! * [`requests`]: requests from the control plane that are not calls
//! * [`markers`]: conditions that the control plane can query; `check_in`: the requests of a project's runner
//! * [`shared_entries`]: the values that replicas keep in the broker
//! * [`link`]: the connection and its lossless shutdown
//! * [`answers`]: the bounded reply cache

mod answers;
mod cancellations;
mod check_in;
mod chunks;
mod dispatcher;
mod link;
mod markers;
mod path_bounds;
mod progress;
mod questions;
mod requester;
mod requests;
mod serve;
pub mod shared_entries;
mod waiting;
pub mod wire;

pub use cancellations::cancelled;
pub use check_in::{Access, CheckInError};
pub use contracts::{canonical::decimal, events::executor::Unavailable, step_error::StepError};
pub use link::{Tls, Unanswered};
pub use markers::Markers;
pub use path_bounds::path_bounds;
pub use progress::Progress;
pub use questions::ask;
pub use requester::requester;
pub use serve::{ConnectError, Limits, ServeError, Worker};
pub use waiting::start_by;
pub use wire::{Call, Failure, Reply, Request, Response};
