//! Telegram: private messages, and `/<channel>` in groups.

use std::time::Duration;

use contracts::problem::Problem;
use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};

use super::{
    FORWARDED, Message, NOT_TEXT, Post, Provider, Received, Request, is_numeric, is_same_secret,
    is_set, items_at, number_at, parse_json, require_match, shortened, text_at,
};
use crate::{settings::Settings, text::without_quotations};

pub static PROVIDER: Provider = Provider {
    required: &[
        ("secret", "the `secret_token` of `setWebhook`"),
        ("token", "the bot's token"),
    ],
    optional: &[],
    sender: "the numeric user ID, in quotes",
    is_sender: is_numeric,
    receive,
    api_url: "https://api.telegram.org",
    post,
    test_token: Some(request_own_name),
    // A group's ID is negative, and a private chat has the ID of its user.
    private_address: |thread, sender| {
        Some(if thread.starts_with('-') {
            sender
        } else {
            thread
        })
    },
    requested_delay: |_, body| {
        body.pointer("/parameters/retry_after")?
            .as_u64()
            .map(Duration::from_secs)
    },
};

pub const OWN_NAME: &str = "/result/username";

const TEXT_MAX: usize = 4096;

/// The fields that mark a message as somebody else's.
const FOREIGN: [&str; 4] = [
    "/from/is_bot",
    "/via_bot",
    "/sender_chat",
    "/forward_origin",
];
const QUOTATIONS: [&str; 3] = ["blockquote", "expandable_blockquote", "pre"];

fn receive(request: &Request<'_>) -> Result<Received, Problem> {
    const HEADER: &str = "X-Telegram-Bot-Api-Secret-Token";
    let is_valid = request
        .settings
        .secrets()
        .any(|it| is_same_secret(it, request.header(HEADER)));
    require_match(is_valid, HEADER, "`secret`")?;
    Ok(read(&parse_json(request.body)?, request).into())
}

fn read(update: &Value, request: &Request<'_>) -> Option<Message> {
    let message = update.get("message")?;
    let is_private = text_at(message, "/chat/type")? == "private";
    let chat = number_at(message, "/chat/id")?.to_string();
    let id = number_at(message, "/message_id")?;
    // Another bot numbers the messages of the same private chat from 1 again.
    let sent_at = number_at(message, "/date").unwrap_or_default();
    let identified = Message {
        id: format!("{chat}/{id}/{sent_at}"),
        sender: number_at(message, "/from/id")?.to_string(),
        ..Message::default()
    };
    let is_foreign = FOREIGN.iter().any(|it| is_set(message, it));
    let Some(written) = text_at(message, "/text").filter(|_text| !is_foreign) else {
        return is_private.then_some(Message {
            unusable: Some(if is_foreign { FORWARDED } else { NOT_TEXT }),
            ..identified
        });
    };
    let (text, addressee) = addressed_words(&own_words(message)?, is_private, request)?;
    let written = addressed_words(written, is_private, request);
    Some(Message {
        text,
        addressee,
        written: written.map(|it| it.0).unwrap_or_default(),
        url: chat
            .strip_prefix("-100")
            .map(|it| format!("https://t.me/c/{it}/{id}")),
        thread: match number_at(message, "/message_thread_id") {
            Some(topic) if is_set(message, "/is_topic_message") => format!("{chat}/{topic}"),
            Some(_) | None => chat,
        },
        is_public: !is_private && is_set(message, "/chat/username"),
        ..identified
    })
}

/// Returns the part of a message that is meant for this channel. An empty one requests help. Also returns the bot that it
/// names, if another one in the group may have the same command.
fn addressed_words(
    text: &str,
    is_private: bool,
    request: &Request<'_>,
) -> Option<(String, Option<String>)> {
    let Some(command) = text.strip_prefix('/') else {
        return is_private.then(|| (text.to_owned(), None));
    };
    let (first, rest) =
        command.split_at(command.find(char::is_whitespace).unwrap_or(command.len()));
    let (name, bot) = first.split_once('@').unwrap_or((first, ""));
    // Telegram's commands have no hyphens.
    if name.replace('_', "-").eq_ignore_ascii_case(request.channel) {
        return Some((rest.trim().to_owned(), None));
    }
    let commands = request.settings.commands.iter();
    let mut names = commands.filter_map(|it| it.pattern.split_whitespace().next());
    if !is_private && !names.any(|it| it.eq_ignore_ascii_case(name)) {
        return None;
    }
    if command == "start" {
        return Some((String::new(), None));
    }
    let addressee = (!is_private && !bot.is_empty()).then(|| bot.to_owned());
    Some((format!("{name}{rest}"), addressee))
}

/// Builds the request whose response has the bot's name at [`OWN_NAME`].
pub fn request_own_name(client: &Client, settings: &Settings) -> RequestBuilder {
    client.get(settings.api(&format!("bot{}/getMe", settings.token)))
}

/// The positions of entities are in UTF-16 code units.
fn own_words(message: &Value) -> Option<String> {
    let mut units: Vec<_> = text_at(message, "/text")?.encode_utf16().collect();
    for entity in items_at(message, "/entities") {
        if QUOTATIONS.contains(&text_at(entity, "/type")?) {
            let number = |pointer| usize::try_from(number_at(entity, pointer)?).ok();
            let quoted = units
                .iter_mut()
                .skip(number("/offset")?)
                .take(number("/length")?);
            quoted.for_each(|it| *it = u16::from(b' '));
        }
    }
    Some(without_quotations(&String::from_utf16_lossy(&units)))
}

fn post(post: &Post<'_>) -> RequestBuilder {
    let mut ids = post
        .thread
        .split('/')
        .filter_map(|it| it.parse::<i64>().ok());
    let text = shortened(&post.reply.text, TEXT_MAX);
    let mut body = json!({
        "chat_id": ids.next(),
        "text": post.reply.with_link(text.clone()),
        // Telegram detects no links, mentions or commands in preformatted text.
        "entities": [{ "type": "pre", "offset": 0, "length": text.encode_utf16().count() }],
        "link_preview_options": { "is_disabled": true },
    });
    if let Some((fields, topic)) = body.as_object_mut().zip(ids.next()) {
        fields.insert("message_thread_id".to_owned(), topic.into());
    }
    let method = format!("bot{}/sendMessage", post.settings.token);
    post.client.post(post.settings.api(&method)).json(&body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quotation_after_an_emoji_is_removed() {
        let message = json!({ "text": "😀 own\npay", "entities": [{ "type": "blockquote", "offset": 7, "length": 3 }] });
        assert_eq!(own_words(&message).unwrap(), "😀 own");
    }
}
