//! Slack's Web API.

use reqwest::{Client, RequestBuilder, header::CONTENT_TYPE};
use serde::Deserialize;
use serde_json::{Value, json};

pub const URL: &str = "https://slack.com/api";

/// The errors after which a message can never be updated.
const UNEDITABLE: [&str; 3] = [
    "message_not_found",
    "cant_update_message",
    "edit_window_closed",
];

/// The errors that the content of a message causes.
const INVALID_CONTENT: [&str; 4] = [
    "invalid_blocks",
    "invalid_blocks_format",
    "msg_blocks_too_long",
    "msg_too_long",
];

/// Builds the requests of one app.
pub struct Api<'a> {
    pub client: &'a Client,
    pub url: &'a str,
    pub token: &'a str,
}

/// The content of a message. Slack adds no links, mentions or previews to it.
pub struct Message {
    /// What a notification shows.
    pub text: String,
    /// Whether `text` has been [neutralized](crate::text::neutralize_markup), and not only escaped.
    pub is_markup: bool,
    pub blocks: Vec<Value>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct PostedMessage {
    pub channel: String,
    /// The message's ID within its channel.
    pub ts: String,
}

/// Slack reports most errors with the status 200.
#[derive(Deserialize)]
pub struct Response {
    pub ok: bool,
    #[serde(default)]
    pub error: String,
    #[serde(flatten)]
    pub message: Option<PostedMessage>,
}

/// Returns the address that receives the replies to clicks, which is a subdomain of the API.
pub fn response_origin(api_url: &str) -> String {
    api_url.replace("https://slack", "https://hooks.slack")
}

impl Api<'_> {
    /// `channel` can also be a member ID, which addresses a direct message.
    pub fn post(&self, channel: &str, thread: Option<&str>, message: &Message) -> RequestBuilder {
        let mut body = json!({
            "channel": channel, "text": message.text, "blocks": message.blocks, "mrkdwn": message.is_markup,
            "parse": "none", "unfurl_links": false, "unfurl_media": false,
        });
        if let Some((fields, thread)) = body.as_object_mut().zip(thread) {
            fields.insert("thread_ts".to_owned(), thread.into());
        }
        self.call("chat.postMessage", &body)
    }

    pub fn update(&self, posted: &PostedMessage, message: &Message) -> RequestBuilder {
        let body = json!({
            "channel": posted.channel, "ts": posted.ts, "text": message.text, "blocks": message.blocks,
            "parse": "none",
        });
        self.call("chat.update", &body)
    }

    /// Succeeds for any valid token.
    pub fn test_token(&self) -> RequestBuilder {
        self.call("auth.test", &json!({}))
    }

    /// Requests the address of a Socket Mode connection. It requires the app-level token.
    pub fn open_socket(&self) -> RequestBuilder {
        self.call("apps.connections.open", &json!({}))
    }

    fn call(&self, method: &str, body: &Value) -> RequestBuilder {
        self.client
            .post(format!("{}/{method}", self.url.trim_end_matches('/')))
            .bearer_auth(self.token.trim())
            .header(CONTENT_TYPE, "application/json; charset=utf-8")
            .body(body.to_string())
    }
}

impl Response {
    pub fn is_uneditable(&self) -> bool {
        UNEDITABLE.contains(&self.error.as_str())
    }

    pub fn has_invalid_content(&self) -> bool {
        INVALID_CONTENT.contains(&self.error.as_str())
    }
}
