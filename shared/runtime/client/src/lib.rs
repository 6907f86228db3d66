//! A client of the control plane's public API, as used by the CLI, the MCP server and the benchmark.
//!
//! * [`api`]: operations over HTTP or NATS; [`calls`]: typed shortcuts for common ones
//! * [`caller`]: the connection of one principal to the broker
//! * [`retry`]: repeats a query after transient errors
//! * [`feed`]: live event feeds
//! * [`votes`]: finds the step that awaits approval, and votes on it
//! * [`context`]: the address of a control plane and the credentials for it
//! * [`input`]: JSON and YAML from files, arguments or standard input
//! * [`secrets`]: random secrets and files that only their owner can read
//! * [`failure`]: errors and their exit codes

pub mod api;
pub mod caller;
pub mod calls;
pub mod context;
pub mod failure;
pub mod feed;
pub mod input;
pub mod retry;
pub mod secrets;
pub mod votes;
