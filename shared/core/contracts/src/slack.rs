//! What the notifier, which posts Slack messages, shares with intake, which receives the clicks on their buttons.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    bundle::Bundle,
    canonical::Digest,
    ids::{BlockId, ExecutionId, StepId, WorkspaceId},
    plan::RiskTier,
};

/// The `action_id` of each button.
pub const APPROVE_ACTION: &str = "approve";
pub const REJECT_ACTION: &str = "reject";

/// The `block_id` and the `action_id` of the text field.
pub const NOTE_FIELD: &str = "note";

/// The value of a button: the approval request, the plan and the inputs that its message displays.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VoteTarget {
    pub workspace: WorkspaceId,
    pub execution_id: ExecutionId,
    pub step_id: StepId,
    pub block_id: BlockId,
    pub plan_hash: Digest,
    pub inputs_digest: Digest,
}

/// The highest risk tier that can be approved in Slack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SlackMaxRisk {
    None,
    Low,
    #[default]
    Medium,
    High,
}

impl Bundle {
    pub fn allows_slack_approval(&self, tier: RiskTier) -> bool {
        match self.slack_max_risk.unwrap_or_default() {
            SlackMaxRisk::None => false,
            SlackMaxRisk::Low => tier <= RiskTier::Low,
            SlackMaxRisk::Medium => tier <= RiskTier::Medium,
            SlackMaxRisk::High => tier <= RiskTier::High,
        }
    }
}
