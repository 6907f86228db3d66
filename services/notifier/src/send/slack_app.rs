//! Posts and updates messages through Slack's Web API.

use slack::{
    api::{Api, Message, PostedMessage, Response},
    text::neutralize_markup,
};

use super::{SendError, request, slack_blocks};
use crate::{destinations::slack_app::SlackApp, notice::Notice, text::truncate};

/// A response repeats the message.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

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
    let message = Message {
        text: neutralize_markup(&notice.title),
        is_markup: true,
        blocks: slack_blocks::of(notice),
    };
    let (url, client) = &*app.api.current();
    let api = Api {
        client,
        url: url.as_str(),
        token: &token,
    };
    let call = match (posted, app.channel_for(notice)) {
        (Some(posted), _) => api.update(posted, &message),
        (None, Some(channel)) => api.post(channel, None, &message),
        (None, None) => unreachable!("a notification without a channel is not sent"),
    };
    let response = read_response(request(call).await?).await?;
    if response.ok {
        return Ok(posted.cloned().or(response.message));
    }
    let error = truncate(&response.error);
    if posted.is_some() && response.is_uneditable() {
        tracing::warn!(error, id = %notice.id, "a Slack message can no longer be updated");
        return Ok(None);
    }
    // An earlier message can be in another channel. An archived channel can be restored, so the update is retried.
    if posted.is_some() || response.has_invalid_content() {
        return Err(SendError::SlackMessage(error));
    }
    Err(SendError::Slack(error))
}

async fn read_response(mut response: reqwest::Response) -> Result<Response, SendError> {
    let mut body = Vec::new();
    while body.len() < RESPONSE_BYTES_MAX
        && let Some(chunk) = response.chunk().await.map_err(SendError::unreachable)?
    {
        body.extend_from_slice(&chunk);
    }
    serde_json::from_slice(&body)
        .map_err(|_| SendError::Settings("`apiUrl` did not return a Slack API response".into()))
}
