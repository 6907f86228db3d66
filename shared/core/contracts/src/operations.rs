//! Inputs and outputs of operations, with one module per aggregate.
//!
//! Fields from the reference contract come first. They keep their names, and required fields remain required.
//! Fields added by this project are optional. Inputs reject unknown fields, so that a misspelled option causes an
//! error instead of silently using the default. The idempotency key is sent as a header.

/// Declares the structs of one operation: the required fields, then the optional ones.
macro_rules! message {
    ($($(#[$meta:meta])* $kind:ident $name:ident
        { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* }
        $(, optional { $($(#[$option_meta:meta])* $option:ident: $option_type:ty,)* })?
    )+) => {$(
        message! { @$kind
            $(#[$meta])*
            pub struct $name {
                $($(#[$field_meta])* pub $field: $type,)*
                $($(
                    $(#[$option_meta])*
                    #[serde(default, skip_serializing_if = "Option::is_none")]
                    pub $option: Option<$option_type>,
                )*)?
            }
        }
    )+};
    (@input $item:item) => {
        #[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        $item
    };
    // Outputs accept unknown fields, because a newer server may add some.
    (@output $item:item) => {
        #[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(rename_all = "camelCase")]
        $item
    };
}

pub mod access;
pub mod action;
pub mod approval;
pub mod backup;
pub mod batch;
pub mod bounds;
pub mod call;
pub mod connection;
pub mod erasure;
pub mod event;
pub mod evidence;
pub mod execution;
pub mod explanation;
pub mod health;
pub mod hold;
pub mod incident;
pub mod intent;
pub mod many;
pub mod notice;
pub mod outcome;
pub mod overview;
pub mod plan;
pub mod policy;
pub mod policy_check;
pub mod policy_prepare;
pub mod principal;
pub mod question;
pub mod retention;
pub mod schedule;
pub mod several;
pub mod similar;
pub mod skill;
pub mod step;
pub mod summary;
pub mod task;
pub mod trace;
pub mod workspace;

/// The header of a successful HTTP response that has a warning for the user.
pub const WARNING_HEADER: &str = "control-plane-warning";
