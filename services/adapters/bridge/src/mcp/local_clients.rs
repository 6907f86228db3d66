//! The source of a server whose environment and roots come from the MCP client that calls it.

use contracts::ids::Fingerprint;

use crate::file::McpServer;

/// Why a client's server cannot be started.
#[derive(Debug)]
pub enum Unstartable {
    /// The client's values are no longer saved.
    ClientExpired,
    /// The text explains which value is missing.
    Incomplete(String),
}

/// Each of the owner's local clients gets its own session with such a server.
pub trait LocalClients: Send + Sync {
    /// Returns the server as this client would start it. Callers without a client get it as its entry describes it.
    fn server(&self, client: Option<&Fingerprint>) -> Result<McpServer, Unstartable>;

    /// Returns the server with this process's own variables. It only lists its tools, and receives no call.
    fn server_for_listing(&self) -> Result<McpServer, String>;

    fn has_exited(&self, client: &Fingerprint) -> bool;
}
