//! Generates the published API documents from the registry in `contracts`.
//!
//! * [`openapi`]: the HTTP API; [`asyncapi`]: the NATS API
//! * [`capabilities`]: the capabilities, operations and events of this build; [`build`]: its version and commit
//! * [`components`], [`cloud_events`]: schemas that both documents use

pub mod asyncapi;
pub mod build;
pub mod capabilities;
pub mod cloud_events;
pub mod components;
pub mod openapi;
