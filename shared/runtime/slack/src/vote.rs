//! The buttons that the notifier posts, and the clicks on them that intake receives.

use contracts::{
    canonical::Digest,
    ids::{BlockId, ExecutionId, StepId, WorkspaceId},
    problem::{Code, Problem},
    registry::OperationName,
};
use reqwest::Url;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::text;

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
    /// Both digests are omitted if the inputs contain a secret, because a reader could test guesses against them. Such a
    /// request can only be rejected in Slack.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan_hash: Option<Digest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inputs_digest: Option<Digest>,
}

pub struct Click {
    pub operation: OperationName,
    pub target: VoteTarget,
    /// The Slack member ID.
    pub user: String,
    /// The IDs of the Slack workspace and of its Enterprise organization, if the payload has them.
    pub teams: Vec<String>,
    pub note: String,
    pub response_url: Option<Url>,
}

impl Click {
    /// Reads a verified payload. Returns `None` if it is not a vote: Slack also reports clicks on links.
    pub fn parse(payload: &Value) -> Result<Option<Self>, Problem> {
        let field = |pointer: &str| payload.pointer(pointer)?.as_str();
        let text = |pointer: &str| field(pointer).unwrap_or_default();
        let operation = match (text("/type"), text("/actions/0/action_id")) {
            ("block_actions", APPROVE_ACTION) => OperationName::ExecutionApprove,
            ("block_actions", REJECT_ACTION) => OperationName::ExecutionReject,
            _ => return Ok(None),
        };
        let target = serde_json::from_str(text("/actions/0/value")).map_err(|_| {
            Problem::new(
                Code::InvalidInput,
                "the button does not identify an approval request",
            )
        })?;
        // `team` can be null if the app is installed for a whole organization.
        let team = field("/team/id").or_else(|| field("/user/team_id"));
        let organization = field("/enterprise/id").or_else(|| field("/team/enterprise_id"));
        Ok(Some(Self {
            operation,
            target,
            user: user(payload).unwrap_or_default().to_owned(),
            teams: team
                .into_iter()
                .chain(organization)
                .map(str::to_owned)
                .collect(),
            note: text(&format!("/state/values/{NOTE_FIELD}/{NOTE_FIELD}/value"))
                .trim()
                .to_owned(),
            response_url: Url::parse(text("/response_url")).ok(),
        }))
    }
}

/// Returns the member ID of the user who clicked.
pub fn user(payload: &Value) -> Option<&str> {
    payload.pointer("/user/id")?.as_str()
}

/// Returns the body of a reply that only the user who clicked sees.
pub fn private_reply(summary: &str, detail: &str) -> Value {
    let block = text::section(&text::plain(&format!("{summary}: {detail}")));
    json!({ "response_type": "ephemeral", "replace_original": false, "text": summary, "blocks": [block] })
}
