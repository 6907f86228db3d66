//! Slack incoming webhooks. Mattermost, Rocket.Chat and others accept the same format.

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use serde_json::json;
use slack::text::{escape, neutralize_markup};

use super::{SendError, post};
use crate::{destinations::Endpoint, notice::Notice};

pub async fn send(endpoint: &Endpoint, notice: &Notice) -> Result<(), SendError> {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    // These options stop Slack from linking and previewing URLs, which it does even in code spans.
    let body = json!({
        "text": text(notice), "parse": "none", "unfurl_links": false, "unfurl_media": false,
    });
    post(endpoint, headers, body.to_string()).await
}

fn text(notice: &Notice) -> String {
    let mut lines = vec![format!("*{}*", neutralize_markup(&notice.title))];
    let details = notice.lines().into_iter();
    lines.extend(details.map(|(name, text)| format!("{name}: {}", neutralize_markup(&text))));
    if let Some(url) = &notice.url {
        lines.push(format!("<{}|Open in the console>", escape(url)));
    }
    lines.join("\n")
}
