//! Runs a complete control plane, or the tools of a project, on this machine.
//!
//! * [`up`]: starts and supervises the broker and the services, behind one gateway
//! * [`listener`]: the address and TLS options of `up` and `mcp`
//! * [`demo`]: runs example intents on such a control plane
//! * [`skill_project`]: the directory and the worker of a skill under development
//! * [`gateway_service`]: the gateway as a process of its own; [`applied_channels`]: runs a project's channels there
//! * `agent_routes`: the gateway's endpoints for MCP clients
//! * [`applied_notifications`]: the notifier with a project's destinations
//! * [`runner`]: runs the applied tools of a project; [`worker_login`]: how workers reach the broker

mod agent_routes;
pub mod applied_channels;
pub mod applied_notifications;
pub mod demo;
pub mod gateway_service;
pub mod listener;
pub mod runner;
pub mod skill_project;
pub mod up;
pub mod worker_login;
