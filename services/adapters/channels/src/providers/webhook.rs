//! Any sender whose [signature scheme](schemes) is known. With `apiUrl`, it receives the replies as Standard Webhooks with
//! the same secret.

mod schemes;

use axum::http::header::CONTENT_TYPE;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::problem::Problem;
use reqwest::RequestBuilder;
use ring::hmac;
use serde_json::json;

use self::schemes::{KEY_BYTES_MIN, Key, PUBLIC_PREFIX, Scheme};
use super::{Post, Provider, Received, Request, unix_seconds};
use crate::{
    settings::{Invalid, Settings},
    text,
};

pub static PROVIDER: Provider = Provider {
    required: &[("secret", "the signing secret, or the public key, `whpk_…`")],
    optional: &[],
    sender: "no senders",
    is_sender: |_| false,
    receive,
    api_url: "",
    post,
    test_token: None,
    private_address: |thread, _| Some(thread),
    requested_delay: |_, _| None,
};

const REPLY_TYPE: &str = "controlPlane.reply";

pub fn check_secrets(settings: &Settings) -> Result<(), Invalid> {
    let is_valid = |secret: &str| {
        if secret.starts_with(PUBLIC_PREFIX) {
            Key::standard(secret).is_some()
        } else {
            Key::plain(secret).is_some()
        }
    };
    if !settings.secrets().all(is_valid) {
        return Err(Invalid::new(
            "secret",
            format!(
                "`secret` must be the sender's signing secret, or `{PUBLIC_PREFIX}` and its public key in base64, with at least {KEY_BYTES_MIN} bytes"
            ),
        ));
    }
    if !settings.api_url.is_empty() && sign(settings, b"").is_empty() {
        return Err(Invalid::new(
            "apiUrl",
            "`secret` cannot sign replies: add a line with `whsec_` and a key in base64",
        ));
    }
    Ok(())
}

fn receive(request: &Request<'_>) -> Result<Received, Problem> {
    let message = Scheme::of(request).read(request)?;
    Ok(Some(message).filter(|it| it.text != REPLY_TYPE).into())
}

fn sign(settings: &Settings, content: &[u8]) -> String {
    let signatures = settings
        .secrets()
        .filter_map(|secret| match Key::standard(secret)? {
            Key::Shared(key) => Some(format!("v1,{}", STANDARD.encode(hmac::sign(&key, content)))),
            Key::Public(_) => None,
        });
    signatures.collect::<Vec<_>>().join(" ")
}

fn post(post: &Post<'_>) -> RequestBuilder {
    let reply = post.reply;
    let body = text::of_value(
        &json!({ "type": REPLY_TYPE, "inReplyTo": post.thread, "text": reply.text, "data": reply.data }),
    );
    let timestamp = unix_seconds();
    let content = format!("{}.{timestamp}.{body}", reply.id);
    post.client
        .post(&post.settings.api_url)
        .header(CONTENT_TYPE, "application/json")
        .header("webhook-id", &reply.id)
        .header("webhook-timestamp", timestamp)
        .header("webhook-signature", sign(post.settings, content.as_bytes()))
        .body(body)
}
