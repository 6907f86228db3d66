//! Runs a complete control plane, or the tools of a project, on this machine.
//!
//! * [`up`]: starts and supervises the broker and the services, behind one gateway
//! * [`listener`]: the address and TLS options of `up` and `mcp`
//! * [`demo`]: runs example intents on such a control plane
//! * [`skill_project`]: the directory and the worker of a skill under development
//! * [`gateway_service`]: the gateway as a process of its own; [`applied_channels`]: runs a project's channels there
//! * [`runner`]: runs the applied tools of a project; [`worker_login`]: how workers reach the broker

pub mod applied_channels;
pub mod demo;
pub mod gateway_service;
pub mod listener;
pub mod runner;
pub mod skill_project;
pub mod up;
pub mod worker_login;
