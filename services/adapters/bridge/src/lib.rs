//! Workers that call external tools: MCP servers and HTTP APIs. The executor treats a bridge like any other worker.
//! Credentials and network access stay with the bridge, close to the tool.
//!
//! * [`file`]: the bridge file, which defines the served skills and how to connect to their tools
//! * [`serving`]: the workers; [`path_guard`]: checks that the paths in a call are what policy took them for
//! * [`placement`]: which runner receives the calls of an MCP server
//! * [`mcp`]: tools of MCP servers; [`http`]: operations of HTTP APIs
//! * [`proposal`]: generates a manifest and a bridge file from existing tools, for review and signing
//! * [`remote`]: connections to the HTTP servers in a bridge file; `server`: their addresses and clients
//! * [`connected`]: the remote tools that an administrator has connected in the console
//! * [`credentials_error`]: why a credential is unavailable
//! * [`accounts`]: each user's own account; [`sign_in`]: OAuth with a browser; [`store`]: the encrypted credentials
//!
//! By design, the bridge makes no decisions about a call. Policy has already evaluated it.

pub mod accounts;
pub mod connected;
pub mod credentials_error;
pub mod file;
pub mod http;
pub mod mcp;
pub mod path_guard;
pub mod placement;
pub mod proposal;
pub mod remote;
mod server;
pub mod serving;
pub mod sign_in;
pub mod store;

use std::time::Duration;

use contracts::step_error::StepError;
use tokio::time::Instant;
use worker::Failure;

/// The maximum output size in bytes. It leaves room in the reply for the tool's original result, which may be
/// equally large.
pub const OUTPUT_BYTES_MAX: usize = contracts::size::RESULT_BYTES_MAX / 2;

/// How long the control plane resends a call that the bridge was too busy to start. The wait includes the time for which
/// the call was already returned for other reasons.
const BUSY_WAIT: Duration = Duration::from_mins(15);

/// Fails if the current call has waited for so long that the control plane must check it again before it is sent.
fn check_start_window() -> Result<(), Failure> {
    if Instant::now() <= worker::start_by() {
        return Ok(());
    }
    let message = "the call was not sent because the tool has only just become ready";
    Err(Failure::of(StepError::ToolJustReady, message))
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
