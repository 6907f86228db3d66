//! The registry of everything that the control plane offers: operations, events, capabilities, and the grant that
//! each operation requires. Services use it to route and authorize requests and to describe themselves. The schemas
//! under `schemas/` are generated from it.

mod capabilities;
pub mod cloud_events;
pub mod deployment;
pub mod examples;
mod feeds;
pub(crate) mod grant;
mod operations;
mod resources;
mod role;
pub mod routing;
mod schema;
mod section;

pub use self::{
    capabilities::{CAPABILITIES, Capability, ProvidedItem, Requirement, Surface},
    feeds::{FEED_ERRORS, Feed, FeedName, Parameter, ParameterLocation},
    grant::{Grant, UnknownGrant},
    operations::{
        COMMON_ERRORS, GrantVariation, InputVisitor, Kind, Operation, OperationName, UNIMPLEMENTED,
        UnimplementedOperation,
    },
    resources::{RESOURCES, Resource},
    role::{Role, UnknownRole},
    schema::{event_key, event_schema, event_schema_id},
    section::{Section, VERSION},
};
