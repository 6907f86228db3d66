//! Lets agents call installed actions over the Model Context Protocol. Every call is an intent with a one-step
//! plan, so policy evaluates it, approvers vote where required, and the log records it.
//!
//! * [`handler`]: handles MCP requests
//! * [`catalogue`]: installed actions and their tool names; [`tools`] and [`schema`]: how actions are listed as
//!   tools
//! * [`call`]: runs a call from intent to outcome; [`result`]: builds the response
//! * [`staleness`]: detects replayed results that later changes have made stale
//! * [`view`]: all skills or one, listed or searched
//! * [`plans`], `declaration`, `search`: the built-in tools; `tasks`: pending calls as MCP tasks
//! * [`elicitation`]: puts questions to the client; `abilities`: which ones it can answer
//! * [`resources`]: resources, prompts and completions of imported MCP servers; `subscriptions`: updates of resources
//! * `notices`: notifications outside a call; `logging`: a tool's log messages; `sessions`: what a client opted into
//! * `trace`: the caller's trace context; [`authorization`]: how clients sign in
//! * [`requests`]: cancelled requests and closed sessions
//! * [`http`]: the HTTP endpoint, where each caller has its own token; [`stdio`]: a single local client;
//!   [`connection`]: finds its control plane; [`local`]: starts it, and shares the client's environment with it
//!
//! Results do not depend on in-memory state, so any replica can serve any request. By design, there is no tool for
//! voting: an agent never approves.

mod abilities;
pub mod authorization;
pub mod call;
mod call_id;
pub mod catalogue;
pub mod connection;
mod declaration;
pub mod elicitation;
pub mod handler;
pub mod http;
mod identities;
pub mod local;
mod logging;
mod notices;
pub mod numbers;
mod pacing;
mod plans;
pub mod requests;
pub mod resources;
pub mod result;
pub mod schema;
mod search;
mod sessions;
pub mod staleness;
pub mod stdio;
mod subscriptions;
mod tasks;
mod tool_cache;
mod tools;
mod trace;
pub mod view;
