//! Runs a complete control plane, or the tools of a project, on this machine.
//!
//! * [`up`]: starts and supervises the broker and the services, behind one gateway
//! * [`listener`]: the address and TLS options of `up` and `mcp`
//! * [`demo`]: runs example intents on such a control plane
//! * [`skill_project`]: the directory and the worker of a skill under development
//! * [`gateway_replica`]: the gateway; [`gateway_service`]: its own process; [`applied_channels`]: its channels
//! * [`applied_notifications`]: the notifier with a project's destinations
//! * [`runner`]: runs the applied tools of a project; [`worker_login`]: how workers reach the broker
//! * [`local_clients`]: passes the environment of the owner's MCP clients to the runner
//! * [`follower`]: how runners and gateways learn what is applied

pub mod applied_channels;
pub mod applied_notifications;
pub mod demo;
pub mod follower;
pub mod gateway_replica;
pub mod gateway_service;
pub mod listener;
pub mod local_clients;
pub mod runner;
pub mod skill_project;
pub mod up;
pub mod worker_login;
