//! Confirmations: an end user's consent to one call, as reported by the host of the call's task. A confirmation is not a
//! vote, and replaces an approval only where policy allows it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ids::{BlockId, PrincipalId},
    operations::summary::Sentence,
};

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
    /// The call waits until the host sends the user's answer to `task.confirm`. Only `task.open` can select this.
    Host,
    /// The call waits until the MCP client returns the user's answer. Only `task.open` can select this.
    Elicitation,
}

/// Who asks the end user of a task about its waiting calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConfirmationChannel {
    /// Only the host.
    Host,
    /// The MCP client or the host. Anyone with a token of the task can then answer, so keep it away from the model.
    Elicitation,
}

impl ConfirmationMethod {
    /// Returns the channel on which a call waits for its answer, or `None` if the call does not wait.
    pub const fn channel(self) -> Option<ConfirmationChannel> {
        match self {
            Self::Host => Some(ConfirmationChannel::Host),
            Self::Elicitation => Some(ConfirmationChannel::Elicitation),
            Self::Prompt | Self::Command | Self::Always => None,
        }
    }
}

impl From<ConfirmationChannel> for ConfirmationMethod {
    fn from(channel: ConfirmationChannel) -> Self {
        match channel {
            ConfirmationChannel::Host => Self::Host,
            ConfirmationChannel::Elicitation => Self::Elicitation,
        }
    }
}

/// What to ask the end user about a waiting call.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Question {
    /// The ID of the call's approval request, which is valid only for its current inputs.
    pub id: BlockId,
    pub channel: ConfirmationChannel,
    pub level: WarningLevel,
    /// The warning, the call, and the origin of each target that the user did not name. The agent's text is in quotes.
    pub message: Sentence,
}

/// How strongly a call resembles an attack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WarningLevel {
    /// No sign of an attack was found.
    Routine,
    /// Data would leave, or the agent has just read instructions.
    Caution,
    /// A target appeared beside instructions for the agent.
    Danger,
}

/// The confirmation that replaces the approval of a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedConfirmation {
    pub method: ConfirmationMethod,
    /// The host, or the agent whose MCP client asked. The control plane cannot verify its report.
    pub reported_by: PrincipalId,
    /// Whether the end user confirmed the call. Omitted until the host has reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_confirmed: Option<bool>,
}
