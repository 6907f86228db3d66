//! The edge of a service: its callers over HTTP and NATS, and the operators who start and watch it.
//!
//! * [`serve`], [`config`]: a service as a process, and its settings
//! * [`probes`]: health and metrics endpoints
//! * [`http`]: the HTTP side of intake and projector
//! * [`micro`]: the same operations over NATS
//! * [`principals`], [`identity`]: authentication of callers, by tokens from a file or from
//!   identity providers
//! * [`session`]: sessions of browsers
//! * [`watched`]: files that are read again after a change

pub mod config;
pub mod http;
pub mod identity;
pub mod micro;
pub mod principals;
pub mod probes;
pub mod serve;
pub mod session;
pub mod watched;
