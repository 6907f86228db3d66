//! The size limit of MCP messages, on every transport.

/// The maximum size of a message from a server. A result may include its content twice, as text and as structured
/// content.
pub const MESSAGE_BYTES_MAX: usize = contracts::size::RESULT_BYTES_MAX;
