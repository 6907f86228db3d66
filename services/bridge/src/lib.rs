//! Workers that call tools elsewhere: MCP servers and HTTP APIs. To the executor a bridge is a worker
//! like any other. Credentials and network access stay beside the tool.
//!
//! * [`file`]: the description of what a bridge serves, and how it reaches the tools
//! * [`serving`]: the workers
//! * [`mcp`]: tools of MCP servers; [`http`]: operations of HTTP APIs
//! * [`proposal`]: a manifest and a bridge file for tools that exist, to look through and to sign
//! * [`remote`]: HTTP clients for the servers that a file names
//!
//! Deliberately absent: any decision about a call. Policy judged it before it came here.

pub mod file;
pub mod http;
pub mod mcp;
pub mod proposal;
pub mod remote;
pub mod serving;

use std::time::Duration;

use worker::Failure;

/// The largest output in bytes. A reply has room for a native result of the same size.
pub const OUTPUT_BYTES_MAX: usize = contracts::size::RESULT_BYTES_MAX / 2;

/// The effect may have happened, and another attempt would get the same response.
fn in_doubt_permanently(code: &str, message: impl Into<String>) -> Failure {
    Failure {
        retryable: false,
        ..Failure::in_doubt(code, message)
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
