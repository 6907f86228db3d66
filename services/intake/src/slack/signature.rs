//! Verifies that Slack sent a request.

use axum::http::HeaderMap;
use ring::hmac;

/// The maximum difference between a request's timestamp and the clock, which limits replays.
const AGE_SECONDS_MAX: u64 = 5 * 60;

/// `secrets` has one secret per line, so that it can be rotated.
pub fn verify(
    secrets: &str,
    headers: &HeaderMap,
    body: &[u8],
    now_seconds: u64,
) -> Result<(), &'static str> {
    let header = |name| headers.get(name)?.to_str().ok();
    let timestamp =
        header("x-slack-request-timestamp").ok_or("`X-Slack-Request-Timestamp` is missing")?;
    let signature =
        header("x-slack-signature").and_then(|it| hex::decode(it.strip_prefix("v0=")?).ok());
    let signature = signature.ok_or("`X-Slack-Signature` is missing or malformed")?;
    let message = [b"v0:", timestamp.as_bytes(), b":", body].concat();
    let mut secrets = secrets.lines().map(str::trim).filter(|it| !it.is_empty());
    if !secrets.any(|it| {
        hmac::verify(
            &hmac::Key::new(hmac::HMAC_SHA256, it.as_bytes()),
            &message,
            &signature,
        )
        .is_ok()
    }) {
        return Err("the Slack signature does not match: check `signingSecretFile`");
    }
    let is_recent = timestamp
        .parse()
        .is_ok_and(|it| now_seconds.abs_diff(it) <= AGE_SECONDS_MAX);
    is_recent
        .then_some(())
        .ok_or("the request's timestamp differs from this server's clock by more than five minutes")
}
