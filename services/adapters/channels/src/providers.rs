//! What differs between providers. Each has one module with a [`Provider`], which does no I/O.

pub mod github;
pub mod slack;
pub mod telegram;
pub mod twilio;
pub mod webhook;
pub mod whatsapp;

use std::time::Duration;

use axum::http::HeaderMap;
use contracts::problem::{Code, Problem};
use reqwest::{Client, RequestBuilder};
use ring::hmac;
use serde_json::Value;
use subtle::ConstantTimeEq as _;
use url::form_urlencoded;

use crate::settings::Settings;

pub struct Provider {
    /// The fields that an entry must set, each with the provider's term for it.
    pub required: &'static [(&'static str, &'static str)],
    pub optional: &'static [&'static str],
    /// Describes the IDs in `users`.
    pub sender: &'static str,
    pub is_sender: fn(&str) -> bool,
    /// Verifies and reads a request.
    pub receive: fn(&Request<'_>) -> Result<Received, Problem>,
    pub api_url: &'static str,
    /// Builds the request that posts a text, without mentions or links.
    pub post: fn(&Post<'_>) -> RequestBuilder,
    /// Builds a request without an effect, which succeeds if the token is valid.
    pub test_token: Option<fn(&Client, &Settings) -> RequestBuilder>,
    /// Returns where only the sender of a thread's message reads a reply, if the provider has such an address.
    pub private_address: for<'a> fn(&'a str, &'a str) -> Option<&'a str>,
    /// Returns the delay that a response requests in another way than with `Retry-After`.
    pub requested_delay: fn(&HeaderMap, &Value) -> Option<Duration>,
}

pub struct Request<'a> {
    pub channel: &'a str,
    pub settings: &'a Settings,
    pub headers: &'a HeaderMap,
    pub query: &'a str,
    pub body: &'a [u8],
}

#[derive(Debug, PartialEq)]
pub enum Received {
    /// Empty if the request has nothing that a person addressed to the channel.
    Messages(Vec<Message>),
    /// The response to a handshake.
    Challenge(String),
    /// The payload of a click on a button in Slack.
    Click(String),
}

#[derive(Debug, Default, PartialEq)]
pub struct Message {
    /// The same in each redelivery. It must be covered by the signature.
    pub id: String,
    pub sender: String,
    /// The sender's own words, or a webhook's type.
    pub text: String,
    /// Where replies go.
    pub thread: String,
    /// Whether `thread` is one conversation, and not a whole chat.
    pub has_thread: bool,
    /// The message with its quotations.
    pub written: String,
    /// What a command may match if the message itself does not.
    pub alternative: Option<String>,
    pub url: Option<String>,
    pub is_public: bool,
    /// The bot that a command in a group is addressed to. The channel must check that it is that bot.
    pub addressee: Option<String>,
    /// Why the message is not used, although it was sent to the channel.
    pub unusable: Option<&'static str>,
    /// When the sender wrote it, in Unix seconds, if the provider keeps redelivering it for days.
    pub sent_at: Option<u64>,
    /// A webhook's body.
    pub payload: Value,
}

pub struct Post<'a> {
    pub client: &'a Client,
    pub settings: &'a Settings,
    pub thread: &'a str,
    pub reply: &'a Reply,
}

pub struct Reply {
    /// The same in each attempt.
    pub id: String,
    pub text: String,
    /// A page of the console. Unlike a link in `text`, it can be opened.
    pub link: Option<String>,
    /// What a system receives besides the text.
    pub data: Value,
}

impl Reply {
    /// Adds the link to a text whose own links are disabled.
    fn with_link(&self, text: String) -> String {
        match &self.link {
            Some(link) => format!("{text}\n{link}"),
            None => text,
        }
    }
}

const FORWARDED: &str = "it is forwarded, so it is not the sender's own";
const NOT_TEXT: &str = "it has no text";

impl From<Option<Message>> for Received {
    fn from(message: Option<Message>) -> Self {
        Self::Messages(message.into_iter().collect())
    }
}

impl Request<'_> {
    fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name).and_then(|it| it.to_str().ok());
        value.unwrap_or_default()
    }

    fn is_form(&self) -> bool {
        !self.body.trim_ascii_start().starts_with(b"{")
    }

    /// Verifies the signature that GitHub and Meta use.
    fn verify_hub_signature(&self) -> Result<(), Problem> {
        const HEADER: &str = "X-Hub-Signature-256";
        let signature = self.header(HEADER).strip_prefix("sha256=");
        let signature = signature
            .and_then(|it| hex::decode(it).ok())
            .unwrap_or_default();
        let is_valid = self.settings.secrets().any(|secret| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
            hmac::verify(&key, self.body, &signature).is_ok()
        });
        require_match(is_valid, HEADER, "`secret`")
    }
}

fn require_match(is_valid: bool, name: &str, setting: &str) -> Result<(), Problem> {
    if is_valid {
        return Ok(());
    }
    let detail = format!("`{name}` is missing, or does not match the channel's {setting}");
    Err(Problem::new(Code::Unauthenticated, detail))
}

fn is_same_secret(expected: &str, received: &str) -> bool {
    !expected.is_empty() && bool::from(expected.as_bytes().ct_eq(received.as_bytes()))
}

fn parse_json(bytes: &[u8]) -> Result<Value, Problem> {
    compiler::input::read(contracts::canonical::parsing::Reader::INPUT, bytes)
}

fn parse_form(bytes: &[u8]) -> Value {
    form_urlencoded::parse(bytes).into_owned().collect()
}

pub fn text_at<'a>(value: &'a Value, pointer: &str) -> Option<&'a str> {
    value.pointer(pointer)?.as_str()
}

fn number_at(value: &Value, pointer: &str) -> Option<i64> {
    value.pointer(pointer)?.as_i64()
}

fn items_at<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    let items = value.pointer(pointer).and_then(Value::as_array);
    items.map(Vec::as_slice).unwrap_or_default()
}

/// Returns whether a field is present, and is neither `null` nor `false`.
fn is_set(value: &Value, pointer: &str) -> bool {
    !matches!(
        value.pointer(pointer),
        None | Some(Value::Null | Value::Bool(false))
    )
}

fn is_numeric(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit())
}

/// Limits a text to a number of UTF-16 code units, in which the providers count.
fn shortened(text: &str, units_max: usize) -> String {
    const MARK: &str = "… (shortened)";
    if text.encode_utf16().count() <= units_max {
        return text.to_owned();
    }
    let mut units = MARK.len();
    let kept = text.chars().take_while(|it| {
        units += it.len_utf16();
        units <= units_max
    });
    kept.chain(MARK.chars()).collect()
}

pub fn unix_seconds() -> u64 {
    use host::clock::{Ambient as _, System};
    System.now().as_millis().unsigned_abs() / 1000
}
