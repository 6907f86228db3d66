//! Notification rules, which define the events that a workspace sends to each destination.
//!
//! A rule refers to destinations only by name. The operator configures their addresses, so an API caller cannot
//! make a service connect to an arbitrary address.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ids::DestinationName, time::Timestamp};

/// The maximum number of rules per workspace, and of destinations per rule.
pub const RULES_MAX: usize = 32;
pub const DESTINATIONS_MAX: usize = 16;

/// An event that can trigger a notification.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "Happening")]
pub enum Trigger {
    /// A step is waiting for approval.
    #[serde(rename = "approval.waits")]
    ApprovalWaits,
    /// A pending approval is about to expire.
    #[serde(rename = "approval.expires")]
    ApprovalExpires,
    /// A pending approval was escalated, so policy allows additional approvers to vote.
    #[serde(rename = "approval.escalated")]
    ApprovalEscalated,
    /// An execution failed for a reason other than cancellation.
    #[serde(rename = "execution.failed")]
    ExecutionFailed,
    #[serde(rename = "incident.raised")]
    IncidentRaised,
}

impl Trigger {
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

/// A notification rule: a set of triggers and the destinations to notify.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NoticeRule {
    #[schemars(extend("minItems" = 1, "uniqueItems" = true))]
    pub on: Vec<Trigger>,
    /// The destinations to notify, by the names that the operator configured.
    #[schemars(extend("minItems" = 1, "maxItems" = DESTINATIONS_MAX, "uniqueItems" = true))]
    pub to: Vec<DestinationName>,
    /// How many minutes before expiry to send `approval.expires`. Defaults to 60. It is never sent before half of
    /// the approval window has elapsed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("minimum" = 1, "maximum" = 10_080))]
    pub minutes_before: Option<u32>,
}

/// The delivery method of a destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DestinationKind {
    /// An HTTP request signed according to the Standard Webhooks specification.
    Webhook,
    /// A Slack or Slack-compatible incoming webhook.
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

/// Whether a destination can receive notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DestinationState {
    /// The destination has no known problems.
    Ready,
    /// Recent deliveries failed. The messages are kept and retried.
    Failing,
    /// The operator has not configured a destination with this name.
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

/// The status of a destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Destination {
    pub name: DestinationName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<DestinationKind>,
    pub state: DestinationState,
    /// The reason deliveries fail. It never contains an address or a secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    pub since: Timestamp,
}
