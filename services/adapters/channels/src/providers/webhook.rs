//! Any sender of Standard Webhooks. With `apiUrl`, it receives the replies as webhooks with the same secret.

use axum::http::header::CONTENT_TYPE;
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use contracts::problem::{Code, Problem};
use reqwest::RequestBuilder;
use ring::{
    hmac,
    signature::{ED25519, UnparsedPublicKey},
};
use serde_json::json;

use super::{
    Message, Post, Provider, Received, Request, parse_json, require_match, text_at, unix_seconds,
};
use crate::{
    settings::{Invalid, Settings},
    text,
};

pub static PROVIDER: Provider = Provider {
    required: &[(
        "secret",
        "the signing secret, `whsec_…`, or the public key, `whpk_…`",
    )],
    optional: &[],
    sender: "no senders",
    is_sender: |_| false,
    receive,
    api_url: "",
    post,
    requested_delay: |_, _| None,
};

const AGE_SECONDS_MAX: u64 = 5 * 60;
const KEY_BYTES_MIN: usize = 16;
const REPLY_TYPE: &str = "controlPlane.reply";

enum Key {
    Shared(hmac::Key),
    Public(Vec<u8>),
}

impl Key {
    fn parse(secret: &str) -> Option<Self> {
        let (prefix, encoded) = secret.split_once('_').unwrap_or(("whsec", secret));
        let bytes = STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')).ok()?;
        match prefix {
            _ if bytes.len() < KEY_BYTES_MIN => None,
            "whsec" => Some(Self::Shared(hmac::Key::new(hmac::HMAC_SHA256, &bytes))),
            "whpk" => Some(Self::Public(bytes)),
            _ => None,
        }
    }

    fn verifies(&self, content: &[u8], signature: &str) -> bool {
        let (version, encoded) = signature.split_once(',').unwrap_or_default();
        let bytes = STANDARD.decode(encoded).unwrap_or_default();
        match self {
            Self::Shared(key) => version == "v1" && hmac::verify(key, content, &bytes).is_ok(),
            Self::Public(key) => {
                version == "v1a"
                    && UnparsedPublicKey::new(&ED25519, key)
                        .verify(content, &bytes)
                        .is_ok()
            }
        }
    }
}

pub fn check_secrets(settings: &Settings) -> Result<(), Invalid> {
    if settings.secrets().any(|it| Key::parse(it).is_none()) {
        return Err(Invalid::new(
            "secret",
            format!(
                "`secret` must be `whsec_` or `whpk_`, and at least {KEY_BYTES_MIN} bytes in base64"
            ),
        ));
    }
    if !settings.api_url.is_empty() && sign(settings, b"").is_empty() {
        return Err(Invalid::new(
            "apiUrl",
            "a public key cannot sign replies: add a line with `whsec_…` to `secret`",
        ));
    }
    Ok(())
}

fn receive(request: &Request<'_>) -> Result<Received, Problem> {
    /// Each signature costs a pass over the body.
    const SIGNATURES_MAX: usize = 8;
    // Svix sends the same headers under its own name.
    let prefix = if request.headers.contains_key("svix-id") {
        "svix"
    } else {
        "webhook"
    };
    let header = |name| request.header(&format!("{prefix}-{name}"));
    let id = header("id");
    let timestamp = header("timestamp");
    let content = [format!("{id}.{timestamp}.").as_bytes(), request.body].concat();
    let is_valid = request
        .settings
        .secrets()
        .filter_map(Key::parse)
        .any(|key| {
            header("signature")
                .split(' ')
                .take(SIGNATURES_MAX)
                .any(|it| key.verifies(&content, it))
        });
    require_match(is_valid && !id.is_empty(), "webhook-signature", "`secret`")?;
    if !timestamp
        .parse()
        .is_ok_and(|it| unix_seconds().abs_diff(it) <= AGE_SECONDS_MAX)
    {
        let detail =
            "`webhook-timestamp` differs from this server's clock by more than five minutes";
        return Err(Problem::new(Code::Unauthenticated, detail));
    }
    let payload = parse_json(request.body)?;
    let message = Message {
        id: id.to_owned(),
        text: text_at(&payload, "/type").unwrap_or_default().to_owned(),
        thread: id.to_owned(),
        payload,
        ..Message::default()
    };
    Ok(Some(message).filter(|it| it.text != REPLY_TYPE).into())
}

fn sign(settings: &Settings, content: &[u8]) -> String {
    let signatures = settings
        .secrets()
        .filter_map(|secret| match Key::parse(secret)? {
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

#[cfg(test)]
mod tests {
    use ring::signature::{Ed25519KeyPair, KeyPair as _};

    use super::*;

    #[test]
    fn a_public_key_is_not_accepted_as_a_shared_secret() {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        let key = Key::parse(&format!("whpk_{}", STANDARD.encode(pair.public_key()))).unwrap();
        let signature = format!("v1a,{}", STANDARD.encode(pair.sign(b"content")));
        assert!(key.verifies(b"content", &signature));
        assert!(!key.verifies(b"other", &signature));
        let forged = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, pair.public_key().as_ref()),
            b"content",
        );
        assert!(!key.verifies(b"content", &format!("v1,{}", STANDARD.encode(forged))));
    }
}
