//! The payload of each event, one module per writer.
//!
//! The fields of the reference contract come first and keep their names. Fields that this project
//! adds are optional for readers of the reference contract, so minor versions only add. `rules` is
//! the version of the decider that wrote the event.

/// The version of the deciders in this build. It is raised when a decision on the same state and
/// input comes out differently. Services decide by this version. Replay decides each event by the
/// version that the event names, so the deciders keep the differences between versions for ever.
pub const RULES: u32 = 3;

/// Declares payload structs, with their derives, camel-case names and the field `rules`.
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
pub mod verifier;
