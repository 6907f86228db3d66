//! WhatsApp, through Twilio. SMS is ignored, because its sender can be forged.

use std::collections::BTreeSet;

use axum::http::header::CONTENT_TYPE;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{canonical::Digest, problem::Problem};
use reqwest::RequestBuilder;
use ring::hmac;
use serde_json::Value;
use url::{Position, Url, form_urlencoded};

use super::{
    FORWARDED, Message, Post, Provider, Received, Request, parse_form, require_match, shortened,
    text_at, whatsapp,
};
use crate::text::{without_links, without_quotations};

pub static PROVIDER: Provider = Provider {
    required: &[
        ("token", "the account's auth token"),
        (
            "url",
            "the webhook's public address at Twilio, such as `https://HOST/channels/NAME`",
        ),
    ],
    optional: &[],
    sender: whatsapp::SENDER,
    is_sender: whatsapp::is_sender,
    receive,
    api_url: "https://api.twilio.com",
    post,
    test_token: None,
    private_address: |thread, _| Some(thread),
    requested_delay: |_, _| None,
};

const TEXT_MAX: usize = 1600;

fn receive(request: &Request<'_>) -> Result<Received, Problem> {
    const HEADER: &str = "X-Twilio-Signature";
    let signature = STANDARD.decode(request.header(HEADER)).unwrap_or_default();
    let sorted: BTreeSet<_> = form_urlencoded::parse(request.body).collect();
    let fields: String = sorted
        .into_iter()
        .flat_map(|(name, value)| [name, value])
        .collect();
    let key = hmac::Key::new(
        hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        request.settings.token.as_bytes(),
    );
    let is_valid = signed_urls(&request.settings.url)
        .into_iter()
        .flatten()
        .any(|url| hmac::verify(&key, (url + &fields).as_bytes(), &signature).is_ok());
    require_match(is_valid, HEADER, "`token` and `url`")?;
    Ok(read(
        &parse_form(request.body),
        &Digest::of(fields.as_bytes()).to_string(),
    )
    .into())
}

/// Twilio signs the address either with or without its port.
fn signed_urls(configured: &str) -> Option<[String; 2]> {
    let url = Url::parse(configured).ok()?;
    let origin = format!("{}://{}", url.scheme(), url.host_str()?);
    let rest = &url[Position::BeforePath..Position::AfterQuery];
    Some([
        format!("{origin}{rest}"),
        format!("{origin}:{}{rest}", url.port_or_known_default()?),
    ])
}

/// `id` covers all signed fields. The signature does not separate them, so a replay could change `MessageSid`.
fn read(form: &Value, id: &str) -> Option<Message> {
    let field = |pointer| text_at(form, pointer);
    let is_forwarded = [field("/Forwarded"), field("/FrequentlyForwarded")].contains(&Some("true"));
    let from = field("/From")?;
    let sender = from.strip_prefix("whatsapp:");
    Some(Message {
        id: id.to_owned(),
        sender: sender.unwrap_or(from).to_owned(),
        unusable: if sender.is_none() {
            Some("it is an SMS, whose sender can be forged")
        } else {
            is_forwarded.then_some(FORWARDED)
        },
        text: without_quotations(field("/Body")?),
        written: field("/Body")?.to_owned(),
        thread: format!("{}/{}/{from}", field("/AccountSid")?, field("/To")?),
        ..Message::default()
    })
}

fn post(post: &Post<'_>) -> RequestBuilder {
    let mut parts = post.thread.split('/');
    let account = parts.next().unwrap_or_default();
    let text = shortened(&without_links(&post.reply.text), TEXT_MAX);
    let body = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(["From", "To"].into_iter().zip(parts))
        .append_pair("Body", &post.reply.with_link(text))
        .finish();
    post.client
        .post(
            post.settings
                .api(&format!("2010-04-01/Accounts/{account}/Messages.json")),
        )
        .basic_auth(account, Some(&post.settings.token))
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(body)
}
