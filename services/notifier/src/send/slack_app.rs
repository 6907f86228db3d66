//! Posts and updates messages through Slack's Web API.

use reqwest::{Response, header::CONTENT_TYPE};
use serde::Deserialize;
use serde_json::json;

use super::{SendError, request, slack::neutralize_markup, slack_blocks};
use crate::{destinations::slack_app::SlackApp, notice::Notice};

/// A response repeats the message.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// The errors after which a message can never be updated.
const UNEDITABLE: [&str; 3] = [
    "message_not_found",
    "cant_update_message",
    "edit_window_closed",
];

/// The errors that the content of a new message causes.
const INVALID_CONTENT: [&str; 4] = [
    "invalid_blocks",
    "invalid_blocks_format",
    "msg_blocks_too_long",
    "msg_too_long",
];

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct PostedMessage {
    pub channel: String,
    /// The message's ID within its channel.
    pub ts: String,
}

#[derive(Deserialize)]
struct Reply {
    ok: bool,
    #[serde(default)]
    error: String,
    #[serde(flatten)]
    message: Option<PostedMessage>,
}

/// Posts a message, or replaces `posted`. Returns the message if it can be updated.
pub async fn send(
    app: &SlackApp,
    notice: &Notice,
    posted: Option<&PostedMessage>,
) -> Result<Option<PostedMessage>, SendError> {
    let token = app
        .token
        .read_value()
        .map_err(|error| SendError::Settings(error.into()))?;
    let text = neutralize_markup(&notice.title);
    let blocks = slack_blocks::of(notice);
    let (method, body) = match posted {
        Some(PostedMessage { channel, ts }) => (
            "chat.update",
            json!({ "channel": channel, "ts": ts, "text": text, "blocks": blocks, "parse": "none" }),
        ),
        None => (
            "chat.postMessage",
            json!({
                "channel": app.channel, "text": text, "blocks": blocks,
                "parse": "none", "unfurl_links": false, "unfurl_media": false,
            }),
        ),
    };
    let (url, client) = &*app.api.current();
    let call = client
        .post(format!("{url}{method}"))
        .bearer_auth(token.trim())
        .header(CONTENT_TYPE, "application/json; charset=utf-8");
    // Slack reports most errors with the status 200.
    match read_reply(request(call.body(body.to_string())).await?).await? {
        Reply {
            ok: true, message, ..
        } => Ok(posted.cloned().or(message)),
        Reply { error, .. } if posted.is_some() && UNEDITABLE.contains(&error.as_str()) => {
            tracing::warn!(error, id = %notice.id, "a Slack message can no longer be updated");
            Ok(None)
        }
        // An earlier message can be in another channel. An archived channel can be restored, so the update is retried.
        Reply { error, .. } if posted.is_some() || INVALID_CONTENT.contains(&error.as_str()) => {
            Err(SendError::SlackMessage(crate::text::truncate(&error)))
        }
        Reply { error, .. } => Err(SendError::Slack(crate::text::truncate(&error))),
    }
}

async fn read_reply(mut response: Response) -> Result<Reply, SendError> {
    let mut body = Vec::new();
    while body.len() < RESPONSE_BYTES_MAX
        && let Some(chunk) = response.chunk().await.map_err(SendError::unreachable)?
    {
        body.extend_from_slice(&chunk);
    }
    serde_json::from_slice(&body)
        .map_err(|_| SendError::Settings("`apiUrl` did not return a Slack API response".into()))
}
