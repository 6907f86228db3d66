//! The source of a server whose environment and roots come from the MCP client that calls it.

use contracts::ids::Fingerprint;

use crate::file::McpServer;

/// Each of the owner's local clients gets its own session with such a server. An error explains a missing value.
pub trait LocalClients: Send + Sync {
    /// Returns the server as this client would start it. Callers without a client get it as its entry describes it.
    fn server(&self, client: Option<&Fingerprint>) -> Result<McpServer, String>;

    /// Returns the server with this process's own variables. It only lists its tools, and receives no call.
    fn server_for_listing(&self) -> Result<McpServer, String>;

    fn has_exited(&self, client: &Fingerprint) -> bool;
}
