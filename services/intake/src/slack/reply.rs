//! The replies that only the user who clicked sees.

use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use edge::http::body;
use slack::vote::{Click, private_reply};

use super::settings::Replies;

const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

impl Replies {
    /// Returns whether Slack accepted the reply.
    pub async fn send(&self, click: &Click, summary: &str, detail: &str) -> bool {
        let origin = self.origin.origin();
        let url = click.response_url.clone();
        let Some(url) = url.filter(|it| it.origin() == origin) else {
            tracing::warn!(
                "cannot reply to a click in Slack: its URL does not match `responseOrigin`"
            );
            return false;
        };
        let request = self
            .client
            .post(url)
            .header(CONTENT_TYPE, body::JSON)
            .body(private_reply(summary, detail).to_string());
        let response = request.timeout(REPLY_TIMEOUT).send().await;
        let Err(error) = response.and_then(reqwest::Response::error_for_status) else {
            return true;
        };
        let reason = outbound::cause(&error.without_url());
        tracing::warn!(
            user = click.user,
            summary,
            reason,
            "cannot reply to a click in Slack"
        );
        false
    }
}
