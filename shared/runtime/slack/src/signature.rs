//! The signature of Slack's requests.

use reqwest::header::HeaderMap;
use ring::hmac;

const TIMESTAMP: &str = "x-slack-request-timestamp";
const SIGNATURE: &str = "x-slack-signature";

/// The maximum difference between a request's timestamp and the clock, which limits replays.
pub const AGE_SECONDS_MAX: u64 = 5 * 60;

/// `secrets` has one secret per line, so that it can be rotated.
pub fn verify(
    secrets: &str,
    headers: &HeaderMap,
    body: &[u8],
    now_seconds: u64,
) -> Result<(), &'static str> {
    let header = |name| headers.get(name)?.to_str().ok();
    let timestamp = header(TIMESTAMP).ok_or("`X-Slack-Request-Timestamp` is missing")?;
    let signature = header(SIGNATURE).and_then(|it| hex::decode(it.strip_prefix("v0=")?).ok());
    let signature = signature.ok_or("`X-Slack-Signature` is missing or malformed")?;
    let message = signed_content(timestamp, body);
    let mut secrets = secrets.lines().map(str::trim).filter(|it| !it.is_empty());
    if !secrets.any(|it| {
        hmac::verify(
            &hmac::Key::new(hmac::HMAC_SHA256, it.as_bytes()),
            &message,
            &signature,
        )
        .is_ok()
    }) {
        return Err("the Slack signature does not match: check the signing secret");
    }
    let is_recent = timestamp
        .parse()
        .is_ok_and(|it| now_seconds.abs_diff(it) <= AGE_SECONDS_MAX);
    is_recent
        .then_some(())
        .ok_or("the request's timestamp differs from this server's clock by more than five minutes")
}

/// Returns the headers that Slack would send with this body.
pub fn sign(secret: &str, body: &[u8], now_seconds: u64) -> [(&'static str, String); 2] {
    let timestamp = now_seconds.to_string();
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let signature = hex::encode(hmac::sign(&key, &signed_content(&timestamp, body)));
    [
        (TIMESTAMP, timestamp),
        (SIGNATURE, format!("v0={signature}")),
    ]
}

fn signed_content(timestamp: &str, body: &[u8]) -> Vec<u8> {
    [b"v0:", timestamp.as_bytes(), b":", body].concat()
}
