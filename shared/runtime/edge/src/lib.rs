//! The external interfaces of a service: HTTP and NATS for callers, and configuration and monitoring for operators.
//!
//! * [`serve`], [`config`]: the service process and its settings
//! * [`probes`]: health and metrics endpoints; [`replica`]: what a replica reports to the projectors
//! * [`http`]: the HTTP layer of intake and projector
//! * [`micro`]: the same operations over NATS
//! * [`session`]: browser sessions
//! * [`access`]: which requests enter the access log

pub mod access;
pub mod config;
pub mod http;
pub mod micro;
pub mod probes;
pub mod replica;
pub mod serve;
pub mod session;
