//! Lets agents call installed actions over the Model Context Protocol. Every call is an intent with a one-step
//! plan, so policy evaluates it, approvers vote where required, and the log records it.
//!
//! * [`handler`]: handles MCP requests
//! * [`catalogue`]: installed actions and their tool names; [`tools`] and [`schema`]: how actions are listed as
//!   tools
//! * [`call`]: runs a call from intent to outcome; [`result`]: builds the response
//! * [`staleness`]: detects replayed results that later changes have made stale
//! * [`plans`], `declaration`: the built-in tools
//! * [`elicitation`]: asks the end user to confirm a waiting call
//! * [`resources`]: resources and prompts of imported MCP servers
//! * [`requests`]: cancelled requests and closed sessions
//! * [`http`]: the HTTP endpoint, where each caller has its own token; [`stdio`]: a single local client;
//!   [`connection`]: finds its control plane
//!
//! Results do not depend on in-memory state, so any replica can serve any request. By design, there is no tool for
//! voting: an agent never approves.

pub mod call;
mod call_id;
pub mod catalogue;
pub mod connection;
mod declaration;
pub mod elicitation;
pub mod handler;
pub mod http;
mod identities;
pub mod numbers;
mod plans;
pub mod requests;
pub mod resources;
pub mod result;
pub mod schema;
pub mod staleness;
pub mod stdio;
mod tool_cache;
mod tools;
