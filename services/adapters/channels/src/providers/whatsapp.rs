//! WhatsApp, through Meta's Cloud API.

use std::time::Duration;

use contracts::problem::Problem;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::{
    Message, Post, Provider, Received, Request, is_numeric, is_same_secret, is_set, items_at,
    number_at, parse_form, parse_json, require_match, shortened, text_at,
};
use crate::text::{without_links, without_quotations};

pub static PROVIDER: Provider = Provider {
    required: &[
        ("secret", "the app secret"),
        ("token", "the access token"),
        ("verifyToken", "the webhook's verify token"),
    ],
    optional: &[],
    sender: PHONE_NUMBER,
    is_sender: is_phone_number,
    receive,
    api_url: "https://graph.facebook.com/v24.0",
    post,
    requested_delay: |_, body| {
        RATE_ERRORS
            .contains(&number_at(body, "/error/code")?)
            .then_some(RATE_DELAY)
    },
};

pub(super) const PHONE_NUMBER: &str = "the phone number in quotes, such as `\"+15555550100\"`";

const TEXT_MAX: usize = 4096;

/// Meta reports these limits without a delay. One recipient can get a message every six seconds.
const RATE_ERRORS: [i64; 4] = [4, 80_007, 130_429, 131_056];
const RATE_DELAY: Duration = Duration::from_secs(6);

pub(super) fn is_phone_number(text: &str) -> bool {
    text.strip_prefix('+').is_some_and(is_numeric)
}

fn receive(request: &Request<'_>) -> Result<Received, Problem> {
    let query = parse_form(request.query.as_bytes());
    let parameter = |pointer| text_at(&query, pointer).unwrap_or_default();
    if parameter("/hub.mode") == "subscribe" {
        let is_valid = is_same_secret(
            &request.settings.verify_token,
            parameter("/hub.verify_token"),
        );
        require_match(is_valid, "hub.verify_token", "`verifyToken`")?;
        return Ok(Received::Challenge(parameter("/hub.challenge").to_owned()));
    }
    request.verify_hub_signature()?;
    let payload = parse_json(request.body)?;
    let mut messages = Vec::new();
    for change in items_at(&payload, "/entry")
        .iter()
        .flat_map(|it| items_at(it, "/changes"))
    {
        let items = items_at(change, "/value/messages").iter();
        messages.extend(items.filter_map(|it| read(change, it)));
    }
    Ok(Received::Messages(messages))
}

fn read(change: &Value, message: &Value) -> Option<Message> {
    let ignored = [
        "/context/forwarded",
        "/context/frequently_forwarded",
        "/group_id",
    ];
    if ignored.iter().any(|it| is_set(message, it)) {
        return None;
    }
    let sender = format!("+{}", text_at(message, "/from")?.trim_start_matches('+'));
    Some(Message {
        id: text_at(message, "/id")?.to_owned(),
        text: without_quotations(text_at(message, "/text/body")?),
        written: text_at(message, "/text/body")?.to_owned(),
        thread: format!(
            "{}/{sender}",
            text_at(change, "/value/metadata/phone_number_id")?
        ),
        sender,
        ..Message::default()
    })
}

fn post(post: &Post<'_>) -> RequestBuilder {
    let (number, recipient) = post.thread.split_once('/').unwrap_or_default();
    let text = shortened(&without_links(&post.reply.text), TEXT_MAX);
    let body = json!({
        "messaging_product": "whatsapp",
        "to": recipient,
        "type": "text",
        "text": { "body": text, "preview_url": false },
    });
    post.client
        .post(post.settings.api(&format!("{number}/messages")))
        .bearer_auth(&post.settings.token)
        .json(&body)
}
