//! Notices: the rules by which a workspace has people told of what happens.
//!
//! A rule names destinations and nothing else about them. Their addresses are settings of the
//! operator, so no caller of the API can make a service connect to an address.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ids::DestinationName, time::Timestamp};

/// The most rules of a workspace, and the most destinations of one rule.
pub const RULES_MAX: usize = 32;
pub const DESTINATIONS_MAX: usize = 16;

/// A happening that people can be told of.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Happening {
    /// A step waits for votes.
    #[serde(rename = "approval.waits")]
    ApprovalWaits,
    /// A step still waits for votes, and soon it is too late.
    #[serde(rename = "approval.expires")]
    ApprovalExpires,
    /// A step has waited so long that policy lets further people vote.
    #[serde(rename = "approval.escalated")]
    ApprovalEscalated,
    /// An execution failed, other than by a cancel.
    #[serde(rename = "execution.failed")]
    ExecutionFailed,
    #[serde(rename = "incident.raised")]
    IncidentRaised,
}

impl Happening {
    pub const ALL: [Self; 5] = [
        Self::ApprovalWaits,
        Self::ApprovalExpires,
        Self::ApprovalEscalated,
        Self::ExecutionFailed,
        Self::IncidentRaised,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ApprovalWaits => "approval.waits",
            Self::ApprovalExpires => "approval.expires",
            Self::ApprovalEscalated => "approval.escalated",
            Self::ExecutionFailed => "execution.failed",
            Self::IncidentRaised => "incident.raised",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.as_str() == text)
    }
}

/// The destinations that are told of some happenings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NoticeRule {
    #[schemars(extend("minItems" = 1, "uniqueItems" = true))]
    pub on: Vec<Happening>,
    /// Names of destinations, as the operator chose them.
    #[schemars(extend("minItems" = 1, "maxItems" = DESTINATIONS_MAX, "uniqueItems" = true))]
    pub to: Vec<DestinationName>,
    /// How long before the expiry `approval.expires` comes, in minutes. An hour where it is absent, and
    /// never earlier than half of the time that there is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("minimum" = 1, "maximum" = 10_080))]
    pub minutes_before: Option<u32>,
}

/// The way in which a destination is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DestinationKind {
    /// A signed request, by the rules of Standard Webhooks.
    Webhook,
    /// An incoming webhook of Slack, or of what understands the same.
    Slack,
    Mail,
}

impl DestinationKind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Webhook => "webhook",
            Self::Slack => "slack",
            Self::Mail => "mail",
        }
    }
}

/// Whether a destination can be told anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DestinationState {
    /// Nothing speaks against it.
    Ready,
    /// The last few messages were not taken. They are kept, and sent again.
    Failing,
    /// The operator has no destination of this name.
    Unknown,
}

impl DestinationState {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Failing => "failing",
            Self::Unknown => "unknown",
        }
    }
}

/// How a destination stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Destination {
    pub name: DestinationName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<DestinationKind>,
    pub state: DestinationState,
    /// Why it takes nothing. No address and no secret stands here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    pub since: Timestamp,
}
