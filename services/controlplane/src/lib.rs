//! The `controlplane` CLI: operator commands, and a complete control plane on one machine.
//!
//! Most commands use the HTTP API with the grants of one credential. The exceptions are `install`, `up`, and the
//! commands that read the log directly. By design, the CLI offers no other way to bypass the API and keeps no state
//! besides the context file.
//!
//! * [`command`]: defines the command line and dispatches each command
//! * [`intent`], [`execution`], [`approvals`], [`vote`], [`watch`], [`tail`], [`trace`], [`policy`], [`skill`],
//!   [`notice`], [`hold`], [`schedule`]: the operator commands
//! * [`ask`]: calls any operation with JSON input
//! * [`bridge`]: workers that call external tools; [`mcp`]: exposes installed skills to agents
//! * [`user`]: manages the principals that may use the API
//! * [`inbox`]: lists messages that intake rejected
//! * [`log`], [`replay`], [`show`]: export, replay and display the log
//! * [`tell`], [`account`]: the audit report of one execution
//! * [`recording`]: files that contain part of the log
//! * [`evidence`]: lets third parties verify that the log has not been altered
//! * [`bench`]: benchmarks executions on this machine
//! * [`install`], [`up`], [`demo`]: create the streams, run everything on one machine, run the demo
//! * [`backup`]: backup and restore
//! * [`broker`]: broker connection settings and user passwords
//! * [`doctor`]: diagnoses problems with a control plane
//! * [`service`]: runs the services, which are built into this binary
//! * [`session`], [`context`], [`login`], [`api`], [`feed`]: identities and API access
//! * [`screen`], [`failure`]: text and JSON output

pub mod account;
pub mod api;
pub mod approvals;
pub mod ask;
pub mod backup;
#[cfg(feature = "bench")]
pub mod bench;
#[cfg(not(feature = "bench"))]
#[path = "bench/absent.rs"]
pub mod bench;
pub mod bridge;
pub mod broker;
pub mod command;
pub mod context;
pub mod demo;
pub mod doctor;
pub mod evidence;
pub mod execution;
pub mod failure;
pub mod feed;
pub mod hold;
pub mod inbox;
pub mod incident;
pub mod install;
pub mod intent;
pub mod log;
pub mod login;
pub mod mcp;
pub mod notice;
pub mod policy;
pub mod recording;
pub mod replay;
pub mod schedule;
pub mod screen;
pub mod service;
pub mod session;
pub mod show;
pub mod skill;
pub mod tail;
pub mod tell;
pub mod trace;
pub mod up;
pub mod user;
pub mod vote;
pub mod watch;
