//! WhatsApp, through Meta's Cloud API.

use std::time::Duration;

use contracts::problem::Problem;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::{
    FORWARDED, Message, NOT_TEXT, Post, Provider, Received, Request, is_numeric, is_same_secret,
    is_set, items_at, number_at, parse_form, parse_json, require_match, shortened, text_at,
};
use crate::{
    settings::Settings,
    text::{without_links, without_quotations},
};

pub static PROVIDER: Provider = Provider {
    required: &[
        ("secret", "the app secret"),
        ("token", "the access token"),
        ("verifyToken", "the webhook's verify token"),
    ],
    optional: &[],
    sender: SENDER,
    is_sender,
    receive,
    api_url: "https://graph.facebook.com/v24.0",
    post,
    test_token: Some(|client, settings| {
        client.get(settings.api("me")).bearer_auth(&settings.token)
    }),
    private_address: |thread, _| Some(thread),
    requested_delay: |_, body| {
        RATE_ERRORS
            .contains(&number_at(body, "/error/code")?)
            .then_some(RATE_DELAY)
    },
};

pub(super) const SENDER: &str = "the phone number in quotes, such as `\"+15555550100\"`, or the user ID, such as `US.1349120865`";

const TEXT_MAX: usize = 4096;

/// Meta reports these limits without a delay. One recipient can get a message every six seconds.
const RATE_ERRORS: [i64; 4] = [4, 80_007, 130_429, 131_056];
const RATE_DELAY: Duration = Duration::from_secs(6);

pub(super) fn is_sender(text: &str) -> bool {
    is_phone_number(text) || is_user_id(text)
}

fn is_phone_number(text: &str) -> bool {
    text.strip_prefix('+').is_some_and(is_numeric)
}

/// Meta's ID for a user of one business starts with a country code.
fn is_user_id(text: &str) -> bool {
    let (country, rest) = text.split_once('.').unwrap_or_default();
    country.len() == 2
        && country.bytes().all(|it| it.is_ascii_uppercase())
        && !rest.is_empty()
        && rest
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'.')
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
        messages.extend(items.filter_map(|it| read(change, it, request.settings)));
    }
    Ok(Received::Messages(messages))
}

fn read(change: &Value, message: &Value, settings: &Settings) -> Option<Message> {
    if is_set(message, "/group_id") {
        return None;
    }
    // Meta omits the number of someone who has a username, but not always.
    let number = text_at(message, "/from").filter(|it| !it.is_empty());
    let number = number.map(|it| format!("+{}", it.trim_start_matches('+')));
    let user_id = text_at(message, "/from_user_id").map(str::to_owned);
    let ids = [number, user_id];
    let mut ids = ids.iter().flatten();
    let linked = ids.clone().find(|it| settings.users.contains_key(*it));
    let sender = linked.or_else(|| ids.next())?;
    let forwarded = ["/context/forwarded", "/context/frequently_forwarded"];
    let written = text_at(message, "/text/body");
    Some(Message {
        id: text_at(message, "/id")?.to_owned(),
        text: without_quotations(written.unwrap_or_default()),
        written: written.unwrap_or_default().to_owned(),
        thread: format!(
            "{}/{sender}",
            text_at(change, "/value/metadata/phone_number_id")?
        ),
        sender: sender.clone(),
        unusable: if forwarded.iter().any(|it| is_set(message, it)) {
            Some(FORWARDED)
        } else {
            written.is_none().then_some(NOT_TEXT)
        },
        sent_at: text_at(message, "/timestamp").and_then(|it| it.parse().ok()),
        ..Message::default()
    })
}

fn post(post: &Post<'_>) -> RequestBuilder {
    let (number, recipient) = post.thread.split_once('/').unwrap_or_default();
    let text = shortened(&without_links(&post.reply.text), TEXT_MAX);
    let field = if is_user_id(recipient) {
        "recipient"
    } else {
        "to"
    };
    let body = json!({
        "messaging_product": "whatsapp",
        field: recipient,
        "type": "text",
        "text": { "body": post.reply.with_link(text), "preview_url": false },
    });
    post.client
        .post(post.settings.api(&format!("{number}/messages")))
        .bearer_auth(&post.settings.token)
        .json(&body)
}
