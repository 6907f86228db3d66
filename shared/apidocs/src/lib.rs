//! Generates the published API documents from the registry in `contracts`.
//!
//! * [`openapi`]: the HTTP API; [`asyncapi`]: the NATS API
//! * [`capabilities`]: the capabilities, operations and events of this build
//! * [`components`], [`cloud_events`]: schemas that both documents use

pub mod asyncapi;
pub mod capabilities;
pub mod cloud_events;
pub mod components;
pub mod openapi;
