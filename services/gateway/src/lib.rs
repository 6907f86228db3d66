//! The single address of a control plane. It holds no state of the log, and reaches the services only through their API.
//!
//! * [`proxy`]: forwards commands and queries; [`upstreams`]: the services behind it
//! * [`session_key`]: protects the tokens of MCP clients and the shared state
//! * [`oauth`]: the authorization server for MCP clients; [`sign_in_links`]: one-time links to the console
//! * [`connections`]: the endpoints with which the console connects tools
//! * [`channel_route`]: the endpoint of chats and webhooks

pub mod channel_route;
pub mod connections;
pub mod oauth;
pub mod proxy;
pub mod session_key;
pub mod sign_in_links;
pub mod upstreams;
