//! MCP clients that a user has signed in to. A client is an agent with the user's ID, so the user's revocation, holds
//! and separation of duties cover it. It never has the user's rights to vote or to administer.

use contracts::{
    canonical::Digest,
    facts::{Actor, ActorType},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{Principal, Principals, Unauthenticated, principal::confined_grants};
use crate::seal::{Purpose, Seal};

const TOKEN_PREFIX: &str = "cpd_";

/// A client chooses its own name, which is stored in each of its events.
const NAME_CHARS_MAX: usize = 64;

/// The credential with which the gateway calls the API for a local user's client. The client never receives it.
#[derive(Serialize, Deserialize)]
pub struct Delegation {
    /// The hash of the user's token. The delegation is valid only while that token is.
    pub credential: Digest,
    pub client: String,
    pub expires_at: Timestamp,
}

impl Delegation {
    /// Returns the delegation as a bearer token. `random` must never be reused.
    pub fn token(&self, seal: &Seal, random: [u8; 32]) -> Option<String> {
        let sealed = seal.seal(Purpose::Delegation, self, random)?;
        Some(format!("{TOKEN_PREFIX}{sealed}"))
    }
}

/// Returns a client's name without the characters that could disguise it or format the text around it.
pub fn display_name(declared: &str) -> String {
    let is_plain = |c: &char| c.is_alphanumeric() || " .-_:/()".contains(*c);
    let name: String = declared
        .chars()
        .filter(is_plain)
        .take(NAME_CHARS_MAX)
        .collect();
    match name.trim() {
        "" => "MCP client".to_owned(),
        name => name.to_owned(),
    }
}

impl Principal {
    /// Returns the principal of this user's client. Services and agents act for nobody, and are returned unchanged.
    pub(crate) fn through_client(self, name: Option<&str>) -> Self {
        if name.is_none() || self.actor.kind != ActorType::User {
            return self;
        }
        Self {
            actor: Actor {
                kind: ActorType::Agent,
                grants: confined_grants(&self.actor),
                client: name.map(display_name),
                ..self.actor
            },
            workspace: self.workspace,
        }
    }
}

impl Principals {
    pub(super) fn open_delegation(&self, token: &str) -> Option<Delegation> {
        let sealed = token.strip_prefix(TOKEN_PREFIX)?;
        self.seal.as_ref()?.open(Purpose::Delegation, sealed)
    }

    pub(super) async fn admit_client(
        &self,
        delegation: &Delegation,
        now: Timestamp,
    ) -> Result<Principal, Unauthenticated> {
        if now >= delegation.expires_at {
            return Err(Unauthenticated::Expired);
        }
        let mut roster = self.roster().await?;
        if roster.by_token(&delegation.credential).is_err() {
            // The token may have been issued since the last check.
            roster = self.latest_roster().await?;
        }
        let user = roster.by_token(&delegation.credential).ok();
        let user = user.filter(|it| it.kind == ActorType::User && it.is_valid_at(now));
        let user = user.ok_or(Unauthenticated::SignInEnded)?;
        let principal = roster.admit(user.principal(user.grants.clone()))?;
        Ok(principal.through_client(Some(&delegation.client)))
    }
}
