//! Confirmations: an end user's consent to one call, as reported by the host of the call's task. A confirmation is not a
//! vote, and replaces an approval only where policy allows it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::PrincipalId;

/// The maximum length of [`Confirmation::prefix`].
pub const PREFIX_CHARS_MAX: usize = 1024;

/// A host's statement that it runs a call only with the end user's confirmation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Confirmation {
    pub method: ConfirmationMethod,
    /// With `always`: the start of the commands that the user has allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-pii" = true, "maxLength" = PREFIX_CHARS_MAX))]
    pub prefix: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConfirmationMethod {
    /// The host will prompt the user before it runs the call.
    Prompt,
    /// The user has confirmed this call.
    Command,
    /// The user has allowed all calls with a prefix.
    Always,
}

/// The confirmation that replaces the approval of a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedConfirmation {
    pub method: ConfirmationMethod,
    /// The host. The control plane cannot verify its report.
    pub reported_by: PrincipalId,
    /// Whether the end user confirmed the call. Omitted until the host has reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_confirmed: Option<bool>,
}
