//! The credential with which the gateway calls the API for a channel. The gateway creates it with the session key, so
//! nobody has to copy a channel's token to its hosts.

use contracts::{
    facts::ActorType,
    ids::{PrincipalId, WorkspaceId},
    principal::CHANNEL_PREFIX,
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{Principal, Principals, Unauthenticated, roster::Roster};
use crate::seal::{Purpose, Seal};

const TOKEN_PREFIX: &str = "cpg_";

/// It is valid only while the channel's principal exists, and has that principal's current grants.
#[derive(Serialize, Deserialize)]
pub struct ChannelPass {
    pub workspace: WorkspaceId,
    pub principal: PrincipalId,
    pub expires_at: Timestamp,
}

impl ChannelPass {
    /// Returns the pass as a bearer token. `random` must never be reused.
    pub fn token(&self, seal: &Seal, random: [u8; 32]) -> Option<String> {
        let sealed = seal.seal(Purpose::ChannelToken, self, random)?;
        Some(format!("{TOKEN_PREFIX}{sealed}"))
    }
}

impl Principals {
    pub(super) fn open_channel_pass(&self, token: &str) -> Option<ChannelPass> {
        let sealed = token.strip_prefix(TOKEN_PREFIX)?;
        self.seal.as_ref()?.open(Purpose::ChannelToken, sealed)
    }

    pub(super) async fn admit_channel(
        &self,
        pass: &ChannelPass,
        now: Timestamp,
    ) -> Result<Principal, Unauthenticated> {
        if now >= pass.expires_at {
            return Err(Unauthenticated::Expired);
        }
        let find = |roster: Roster| roster.principal(&pass.workspace, &pass.principal, now);
        let mut found = find(self.roster().await?);
        if found.is_none() {
            // The channel may have been added since the last check.
            found = find(self.latest_roster().await?);
        }
        let is_channel = |it: &Principal| {
            it.actor.kind != ActorType::User && it.actor.id.as_str().starts_with(CHANNEL_PREFIX)
        };
        found.filter(is_channel).ok_or(Unauthenticated::Unknown)
    }
}
