//! Slack: mentions, direct messages and slash commands.

use contracts::problem::{Code, Problem};
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::{
    Message, Post, Provider, Received, Request, is_set, parse_form, parse_json, shortened, text_at,
    unix_seconds,
};
use crate::text::without_quotations;

pub static PROVIDER: Provider = Provider {
    required: &[
        (
            "secret",
            "the app's signing secret, or `appToken` for Socket Mode",
        ),
        ("token", "the bot token"),
    ],
    optional: &["appToken"],
    sender: "the member ID, such as `U012AB3CD`",
    is_sender: auth::slack::is_member_id,
    receive,
    api_url: "https://slack.com/api",
    post,
    private_address,
    requested_delay: |_, _| None,
};

/// The limit of a section block.
const TEXT_MAX: usize = 3000;

fn receive(request: &Request<'_>) -> Result<Received, Problem> {
    // Slack checks the server's certificate with an unsigned request.
    if request.is_form() && url::form_urlencoded::parse(request.body).any(|it| it.0 == "ssl_check")
    {
        return Ok(None.into());
    }
    auth::slack::verify(
        &request.settings.secret,
        request.headers,
        request.body,
        unix_seconds(),
    )
    .map_err(|reason| Problem::new(Code::Unauthenticated, reason))?;
    let payload = if request.is_form() {
        parse_form(request.body)
    } else {
        parse_json(request.body)?
    };
    Ok(read(&payload))
}

/// Reads a genuine payload, from HTTP or from Socket Mode.
pub fn read(payload: &Value) -> Received {
    if let Some(click) = text_at(payload, "/payload") {
        return Received::Click(click.to_owned());
    }
    match text_at(payload, "/type") {
        Some("url_verification") => Received::Challenge(
            text_at(payload, "/challenge")
                .unwrap_or_default()
                .to_owned(),
        ),
        Some("block_actions") => Received::Click(payload.to_string()),
        Some("event_callback") => read_event(payload).into(),
        Some(_) | None => read_command(payload).into(),
    }
}

fn read_event(payload: &Value) -> Option<Message> {
    let event = payload.get("event")?;
    let field = |pointer| text_at(event, pointer);
    let is_direct = field("/type")? == "message" && field("/channel_type") == Some("im");
    let is_ordinary = matches!(
        field("/subtype"),
        None | Some("file_share" | "thread_broadcast")
    );
    let is_addressed = is_direct || field("/type")? == "app_mention";
    if !is_addressed || !is_ordinary || is_set(event, "/bot_id") || is_set(event, "/edited") {
        return None;
    }
    let markup = field("/text")?.trim_start();
    let text = match markup.strip_prefix("<@").and_then(|it| it.split_once('>')) {
        Some((_, rest)) => rest.trim_start_matches([':', ',']),
        None => markup,
    };
    let channel = field("/channel")?;
    let ts = field("/ts")?;
    Some(Message {
        id: format!("{channel}/{ts}"),
        sender: field("/user")?.to_owned(),
        text: own_words(text),
        written: with_targets(text),
        has_thread: true,
        thread: format!("{channel}/{}", field("/thread_ts").unwrap_or(ts)),
        url: Some(format!(
            "https://slack.com/archives/{channel}/p{}",
            ts.replace('.', "")
        )),
        is_public: is_set(payload, "/is_ext_shared_channel"),
        ..Message::default()
    })
}

/// Nobody else sees a slash command, so its replies are direct messages.
fn read_command(payload: &Value) -> Option<Message> {
    let command = text_at(payload, "/command")?.trim_start_matches('/');
    let text = text_at(payload, "/text").unwrap_or_default();
    let written = with_targets(text);
    let user = text_at(payload, "/user_id")?;
    Some(Message {
        id: text_at(payload, "/trigger_id")?.to_owned(),
        sender: user.to_owned(),
        text: own_words(text),
        alternative: Some(format!("{command} {written}")),
        written,
        thread: user.to_owned(),
        ..Message::default()
    })
}

/// The ID of a direct conversation starts with `D`, and a member ID addresses one.
#[expect(clippy::unnecessary_wraps, reason = "it is a field of `Provider`")]
fn private_address<'a>(thread: &'a str, sender: &'a str) -> Option<&'a str> {
    let is_direct = thread.starts_with('D');
    Some(if is_direct { thread } else { sender })
}

/// Of a link, only the label counts, because the sender may not have seen its target.
fn own_words(markup: &str) -> String {
    without_quotations(&plain_text(markup, |_, label| label.to_owned()))
}

/// Slack also links an address that was only typed, and labels it with itself.
fn with_targets(markup: &str) -> String {
    plain_text(markup, |target, label| {
        if target.ends_with(label) || !target.starts_with("http") {
            return label.to_owned();
        }
        format!("{label} ({target})")
    })
}

fn plain_text(markup: &str, format_link: fn(&str, &str) -> String) -> String {
    let mut text = String::new();
    let mut rest = markup;
    while let Some((before, after)) = rest.split_once('<')
        && let Some((link, after)) = after.split_once('>')
    {
        text += before;
        let (target, label) = link.split_once('|').unwrap_or((link, link));
        text += &format_link(target, label);
        rest = after;
    }
    text += rest;
    text.replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&amp;", "&")
}

fn post(post: &Post<'_>) -> RequestBuilder {
    let mut parts = post.thread.split('/');
    let escaped = post
        .reply
        .text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;");
    let text = shortened(&escaped, TEXT_MAX);
    let mut blocks = vec![
        json!({ "type": "section", "text": { "type": "plain_text", "text": text, "emoji": false } }),
    ];
    blocks.extend(post.reply.link.iter().map(
        |link| json!({ "type": "section", "text": { "type": "mrkdwn", "text": format!("<{link}>") } }),
    ));
    let mut body = json!({
        "channel": parts.next(),
        "text": post.reply.with_link(text),
        "blocks": blocks,
        "mrkdwn": false,
        "parse": "none",
        "unfurl_links": false,
        "unfurl_media": false,
    });
    if let Some((fields, ts)) = body.as_object_mut().zip(parts.next()) {
        fields.insert("thread_ts".to_owned(), ts.into());
    }
    post.client
        .post(post.settings.api("chat.postMessage"))
        .bearer_auth(&post.settings.token)
        .json(&body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_targets_and_quotations_are_not_the_senders_words() {
        let markup = "mail <mailto:a@example.com|a@example.com> <https://b.example|this> &amp;lt;\n&gt; c@example.com";
        assert!(with_targets(markup).starts_with("mail a@example.com this (https://b.example) "));
        assert_eq!(own_words(markup), "mail a@example.com this &lt;");
    }
}
