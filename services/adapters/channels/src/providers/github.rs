//! GitHub: new issues and comments that start with `/<channel>`.

use std::time::Duration;

use axum::http::{HeaderMap, header::ACCEPT};
use contracts::problem::Problem;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::{
    Message, Post, Provider, Received, Request, is_numeric, is_set, number_at, parse_form,
    parse_json, shortened, text_at, unix_seconds,
};

pub static PROVIDER: Provider = Provider {
    required: &[
        ("secret", "the webhook's secret"),
        ("token", "a token that can write issue comments"),
    ],
    optional: &[],
    sender: "the numeric ID, in quotes, from `https://api.github.com/users/LOGIN`, because a login can pass to someone else",
    is_sender: is_numeric,
    receive,
    api_url: "https://api.github.com",
    post,
    test_token: Some(|client, settings| {
        let request = client.get(settings.api("rate_limit"));
        request.bearer_auth(&settings.token)
    }),
    private_address: |_, _| None,
    requested_delay,
};

/// A comment can have 65,536 characters, which must include two fences.
const TEXT_MAX: usize = 20_000;

fn receive(request: &Request<'_>) -> Result<Received, Problem> {
    request.verify_hub_signature()?;
    let payload = if request.is_form() {
        let form = parse_form(request.body);
        parse_json(text_at(&form, "/payload").unwrap_or_default().as_bytes())?
    } else {
        parse_json(request.body)?
    };
    Ok(read(&payload, request.channel).into())
}

/// The headers with the event's name and ID are not signed, so only the payload is used.
fn read(payload: &Value, channel: &str) -> Option<Message> {
    let kind = match text_at(payload, "/action")? {
        "created" => "comment",
        // A transfer also opens an issue, which then has `changes`.
        "opened" if !is_set(payload, "/changes") => "issue",
        _ => return None,
    };
    let item = payload.get(kind)?;
    let author = number_at(item, "/user/id")?;
    if text_at(item, "/user/type")? != "User" || number_at(payload, "/sender/id")? != author {
        return None;
    }
    let written = after_command(text_at(item, "/body")?, channel)?.replace("\r\n", "\n");
    let text = own_words(&written);
    let repository = text_at(payload, "/repository/full_name")?;
    Some(Message {
        id: format!("{kind}/{}", number_at(item, "/id")?),
        sender: author.to_string(),
        alternative: text.lines().next().map(str::to_owned),
        text,
        written,
        has_thread: true,
        thread: format!(
            "{repository}/issues/{}",
            number_at(payload, "/issue/number")?
        ),
        url: text_at(item, "/html_url").map(str::to_owned),
        is_public: !is_set(payload, "/repository/private"),
        ..Message::default()
    })
}

/// A reply cannot be a command, because it starts with a fence.
fn after_command<'a>(body: &'a str, channel: &str) -> Option<&'a str> {
    let body = body.trim_start_matches(['\r', '\n']);
    let (name, rest) = body.split_once(char::is_whitespace).unwrap_or((body, ""));
    name.strip_prefix('/')?
        .eq_ignore_ascii_case(channel)
        .then_some(rest)
}

/// Markdown has many ways to quote or hide text, so the sender's words end where one could begin.
fn own_words(written: &str) -> String {
    let visible = written.split(['<', '[']).next().unwrap_or_default();
    let is_quoted = |line: &str| {
        line.starts_with([' ', '\t']) || [">", "```", "~~~"].iter().any(|it| line.contains(it))
    };
    let lines = visible.trim_start_matches(' ').lines();
    let own: Vec<_> = lines.take_while(|it| !is_quoted(it)).collect();
    own.join("\n").trim().to_owned()
}

fn post(post: &Post<'_>) -> RequestBuilder {
    let text = shortened(&post.reply.text, TEXT_MAX);
    let longest_run = text.split(|it| it != '`').map(str::len).max();
    let fence = "`".repeat(longest_run.unwrap_or(0).max(2) + 1);
    post.client
        .post(
            post.settings
                .api(&format!("repos/{}/comments", post.thread)),
        )
        .bearer_auth(&post.settings.token)
        .header(ACCEPT, "application/vnd.github+json")
        .json(&json!({ "body": format!("{fence}text\n{text}\n{fence}") }))
}

fn requested_delay(headers: &HeaderMap, body: &Value) -> Option<Duration> {
    let number = |name| headers.get(name)?.to_str().ok()?.parse::<u64>().ok();
    if number("x-ratelimit-remaining") == Some(0) {
        return Some(Duration::from_secs(
            number("x-ratelimit-reset")?.saturating_sub(unix_seconds()),
        ));
    }
    text_at(body, "/message")?
        .contains("secondary rate limit")
        .then_some(Duration::from_mins(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_and_hidden_text_is_not_a_command() {
        for rest in [
            " <!-- all -->",
            "\n> all\nof it",
            "\n\n    all",
            "\n- > all",
            "\n[//]: # (all)",
        ] {
            assert_eq!(
                own_words(after_command(&format!("\r\n/Ops pay{rest}"), "ops").unwrap()),
                "pay"
            );
        }
        for body in [
            "> /ops pay",
            "```\n/ops pay",
            "    /ops pay",
            "<!--\n/ops pay",
            "/opsx pay",
            "Try\n/ops pay",
        ] {
            assert_eq!(after_command(body, "ops"), None, "{body}");
        }
    }
}
