//! Slack: mentions, direct messages and slash commands.

use contracts::problem::{Code, Problem};
use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};
use slack::{
    api::Api,
    text::{SECTION_CHARS_MAX, already_escaped, escape, section, without_markup},
};

use super::{
    Message, Post, Provider, Received, Request, is_set, parse_form, parse_json, shortened, text_at,
    unix_seconds,
};
use crate::{settings::Settings, text::without_quotations};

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
    is_sender: slack::is_member_id,
    receive,
    api_url: slack::api::URL,
    post,
    test_token: Some(|client, settings| api(client, settings, &settings.token).test_token()),
    private_address,
    requested_delay: |_, _| None,
};

fn receive(request: &Request<'_>) -> Result<Received, Problem> {
    // Slack checks the server's certificate with an unsigned request.
    if request.is_form() && url::form_urlencoded::parse(request.body).any(|it| it.0 == "ssl_check")
    {
        return Ok(None.into());
    }
    slack::signature::verify(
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
    without_quotations(&without_markup(markup, |_, label| label.to_owned()))
}

/// Slack also links an address that was only typed, and labels it with itself.
fn with_targets(markup: &str) -> String {
    without_markup(markup, |target, label| {
        if target.ends_with(label) || !target.starts_with("http") {
            return label.to_owned();
        }
        format!("{label} ({target})")
    })
}

pub const fn api<'a>(client: &'a Client, settings: &'a Settings, token: &'a str) -> Api<'a> {
    Api {
        client,
        url: settings.api_url.as_str(),
        token,
    }
}

fn post(post: &Post<'_>) -> RequestBuilder {
    let text = shortened(&escape(&post.reply.text), SECTION_CHARS_MAX);
    let mut blocks = vec![section(&already_escaped(&text))];
    if let Some(link) = &post.reply.link {
        let link = json!({ "type": "mrkdwn", "text": format!("<{link}>") });
        blocks.push(section(&link));
    }
    let message = slack::api::Message {
        text: post.reply.with_link(text),
        is_markup: false,
        blocks,
    };
    let mut address = post.thread.split('/');
    let channel = address.next().unwrap_or_default();
    api(post.client, post.settings, &post.settings.token).post(channel, address.next(), &message)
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
