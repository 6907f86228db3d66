//! Lets a channel pass a click in Slack to intake.

use axum::http::HeaderMap;
use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
};
use serde::{Deserialize, Serialize};
use slack::signature::AGE_SECONDS_MAX;

use crate::seal::{Purpose, Seal};

/// Where intake receives clicks on buttons.
pub const INTERACTIONS_PATH: &str = "/v1/slack/interactions";

/// Contains a sealed [`RelayedClick`].
pub const RELAYED: &str = "x-control-plane-relayed-click";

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
