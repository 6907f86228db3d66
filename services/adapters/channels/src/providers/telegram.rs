//! Telegram: private messages, and `/<channel>` in groups.

use std::time::Duration;

use contracts::problem::Problem;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::{
    Message, Post, Provider, Received, Request, is_numeric, is_same_secret, is_set, items_at,
    number_at, parse_json, require_match, shortened, text_at,
};
use crate::text::without_quotations;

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
    requested_delay: |_, body| {
        body.pointer("/parameters/retry_after")?
            .as_u64()
            .map(Duration::from_secs)
    },
};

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
    if FOREIGN.iter().any(|it| is_set(message, it)) {
        return None;
    }
    let is_private = text_at(message, "/chat/type")? == "private";
    let addressed = |words: &str| addressed_words(words, is_private, request);
    let chat = number_at(message, "/chat/id")?.to_string();
    let id = number_at(message, "/message_id")?;
    // Another bot numbers the messages of the same private chat from 1 again.
    let sent_at = number_at(message, "/date").unwrap_or_default();
    Some(Message {
        id: format!("{chat}/{id}/{sent_at}"),
        sender: number_at(message, "/from/id")?.to_string(),
        text: addressed(&own_words(message)?)?,
        written: addressed(text_at(message, "/text")?).unwrap_or_default(),
        url: chat
            .strip_prefix("-100")
            .map(|it| format!("https://t.me/c/{it}/{id}")),
        thread: match number_at(message, "/message_thread_id") {
            Some(topic) if is_set(message, "/is_topic_message") => format!("{chat}/{topic}"),
            Some(_) | None => chat,
        },
        is_public: !is_private && is_set(message, "/chat/username"),
        ..Message::default()
    })
}

/// Returns the part of a message that is meant for this channel. An empty one requests help.
fn addressed_words(text: &str, is_private: bool, request: &Request<'_>) -> Option<String> {
    let Some(command) = text.strip_prefix('/') else {
        return is_private.then(|| text.to_owned());
    };
    let (first, rest) =
        command.split_at(command.find(char::is_whitespace).unwrap_or(command.len()));
    let (name, bot) = first.split_once('@').unwrap_or((first, ""));
    // Telegram's commands have no hyphens.
    if name.replace('_', "-").eq_ignore_ascii_case(request.channel) {
        return Some(rest.trim().to_owned());
    }
    let commands = request.settings.commands.iter();
    let mut names = commands.filter_map(|it| it.pattern.split_whitespace().next());
    if !is_private && !names.any(|it| it.eq_ignore_ascii_case(name)) {
        return None;
    }
    // The bot's own name is unknown, and another one in the group may have the same command.
    let is_ambiguous = !is_private && !bot.is_empty();
    if is_ambiguous || command == "start" {
        return Some(String::new());
    }
    Some(format!("{name}{rest}"))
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
        "text": text,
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
