//! How the executor finds out that a worker is still running a call.

/// The last token of the subject of a probe, whose body is the call's idempotency key. Every worker of the entry point
/// receives it, and only the one with the call replies.
pub const SUBJECT_TOKEN: &str = "running";
