//! Event payloads, with one module for each service that writes events.
//!
//! Fields from the reference contract (the specification that this project implements) come first and keep their
//! names. Fields added by this project are optional for readers of the reference contract, so minor versions are
//! purely additive. `rules` is the version of the decider that wrote the event.

/// The version of the deciders in this build. It is incremented whenever the same state and input produce a
/// different decision. Services use this version. Replay evaluates each event under the version recorded in it, so
/// the deciders must support all earlier versions permanently.
pub const RULES_VERSION: u32 = 5;

/// Declares payload structs with their derives, camel-case field names and the `rules` field.
macro_rules! payload {
    ($($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty,)+ })+) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(rename_all = "camelCase")]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $type,)+
            /// The version of the decider that wrote the event.
            pub rules: u32,
        }
    )+};
}

pub mod executor;
pub mod host;
pub mod intake;
pub mod notifier;
pub mod planner;
pub mod principal;
pub mod projector;
pub mod task;
pub mod verifier;
pub mod workspace;
