//! The external interfaces of a service: HTTP and NATS for callers, and configuration and monitoring for operators.
//!
//! * [`serve`], [`config`]: the service process and its settings
//! * [`probes`]: health and metrics endpoints
//! * [`http`]: the HTTP layer of intake and projector
//! * [`micro`]: the same operations over NATS
//! * [`principals`], [`identity`]: authentication with tokens from a file or from identity providers
//! * [`session`]: browser sessions
//! * [`watched`]: files that are reloaded when they change

pub mod config;
pub mod http;
pub mod micro;
pub mod probes;
pub mod serve;
pub mod session;
