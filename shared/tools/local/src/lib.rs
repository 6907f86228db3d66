//! A complete control plane on one machine.
//!
//! * [`up`]: starts and supervises the broker and the services, behind one gateway
//! * [`listener`]: the address and TLS options of `up` and `mcp`
//! * [`demo`]: runs example intents on such a control plane
//! * [`skill_project`]: the directory and the worker of a skill under development

pub mod demo;
pub mod listener;
pub mod skill_project;
pub mod up;
