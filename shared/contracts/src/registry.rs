//! The registry of everything that the control plane offers: operations, events, capabilities, and the grant that
//! each operation requires. Services use it to route and authorize requests and to describe themselves. The schemas
//! under `schemas/` are generated from it.

pub mod asyncapi;
mod capabilities;
pub mod catalogue;
pub mod cloud_events;
mod components;
pub mod examples;
mod feeds;
pub(crate) mod grant;
pub mod openapi;
mod operations;
mod resources;
mod role;
pub mod routing;
mod schema;
mod section;

pub use capabilities::{CAPABILITIES, Capability, Provided, Requirement, Surface};
pub use feeds::{FEED_ERRORS, Feed, FeedName, Parameter, Place};
pub use grant::{Grant, UnknownGrant};
pub use operations::{
    COMMON_ERRORS, Kind, NOT_SERVED, NotServed, Operation, OperationName, Variation,
};
pub use resources::{RESOURCES, Resource};
pub use role::{Role, UnknownRole};
pub use schema::{event_key, event_schema, event_schema_id};
pub use section::{Section, VERSION};
