//! Verifies that Slack sent a request, directly or through a channel.

use axum::http::HeaderMap;
use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
};
use ring::hmac;
use serde::{Deserialize, Serialize};

use crate::seal::{Purpose, Seal};

/// Where intake receives clicks on buttons.
pub const INTERACTIONS_PATH: &str = "/v1/slack/interactions";

/// Contains a sealed [`RelayedClick`].
pub const RELAYED: &str = "x-control-plane-relayed-click";

const TIMESTAMP: &str = "x-slack-request-timestamp";
const SIGNATURE: &str = "x-slack-signature";

/// The maximum difference between a request's timestamp and the clock, which limits replays.
const AGE_SECONDS_MAX: u64 = 5 * 60;

/// A channel's statement that it has verified a click. It takes the session key, so a channel's token cannot vote.
#[derive(Serialize, Deserialize)]
pub struct RelayedClick {
    pub workspace: WorkspaceId,
    /// The user to whom the project links the sender.
    pub voter: Option<PrincipalId>,
    /// The only server that receives replies.
    pub response_origin: String,
}

/// Binds the statement to one request.
#[derive(Serialize, Deserialize)]
struct Sealed<T> {
    click: T,
    body: Digest,
    sent_at_seconds: u64,
}

impl RelayedClick {
    /// Returns the value of [`RELAYED`]. `random` must never be reused.
    pub fn seal(
        &self,
        seal: &Seal,
        body: &[u8],
        now_seconds: u64,
        random: [u8; 32],
    ) -> Option<String> {
        let sealed = Sealed {
            click: self,
            body: Digest::of(body),
            sent_at_seconds: now_seconds,
        };
        seal.seal(Purpose::RelayedClick, &sealed, random)
    }

    pub fn open(seal: &Seal, headers: &HeaderMap, body: &[u8], now_seconds: u64) -> Option<Self> {
        let header = headers.get(RELAYED)?.to_str().ok()?;
        let sealed: Sealed<Self> = seal.open(Purpose::RelayedClick, header)?;
        let is_recent = now_seconds.abs_diff(sealed.sent_at_seconds) <= AGE_SECONDS_MAX;
        (is_recent && sealed.body == Digest::of(body)).then_some(sealed.click)
    }
}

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

pub fn is_member_id(id: &str) -> bool {
    id.starts_with(['U', 'W'])
        && id
            .chars()
            .all(|it| it.is_ascii_uppercase() || it.is_ascii_digit())
}

fn signed_content(timestamp: &str, body: &[u8]) -> Vec<u8> {
    [b"v0:", timestamp.as_bytes(), b":", body].concat()
}
