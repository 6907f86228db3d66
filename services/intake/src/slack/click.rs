//! A click on a vote button, and the replies that only its user sees.

use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use contracts::{
    problem::{Code, Problem},
    registry::OperationName,
    slack::{APPROVE_ACTION, NOTE_FIELD, REJECT_ACTION, VoteTarget},
};
use edge::http::body;
use reqwest::Url;
use serde_json::{Value, json};

use super::settings::Replies;

const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Click {
    pub operation: OperationName,
    pub target: VoteTarget,
    /// The Slack member ID.
    pub user: String,
    /// The IDs of the Slack workspace and of its Enterprise organization, if the payload has them.
    pub teams: Vec<String>,
    pub note: String,
    response_url: Option<Url>,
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
            user: text("/user/id").to_owned(),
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

    /// Shows a message to the user who clicked, and returns whether Slack accepted it.
    pub async fn reply(&self, replies: &Replies, summary: &str, detail: &str) -> bool {
        let origin = replies.origin.origin();
        let Some(url) = self.response_url.clone().filter(|it| it.origin() == origin) else {
            tracing::warn!(
                "cannot reply to a click in Slack: its URL does not match `responseOrigin`"
            );
            return false;
        };
        let text =
            json!({ "type": "plain_text", "text": format!("{summary}: {detail}"), "emoji": false });
        let message = json!({ "response_type": "ephemeral", "replace_original": false, "text": summary, "blocks": [{ "type": "section", "text": text }] });
        let request = replies
            .client
            .post(url)
            .header(CONTENT_TYPE, body::JSON)
            .body(message.to_string());
        let response = request.timeout(REPLY_TIMEOUT).send().await;
        let Err(error) = response.and_then(reqwest::Response::error_for_status) else {
            return true;
        };
        let reason = outbound::cause(&error.without_url());
        tracing::warn!(
            user = self.user,
            summary,
            reason,
            "cannot reply to a click in Slack"
        );
        false
    }
}
