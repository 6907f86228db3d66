//! A credential that a person exchanges for a token, once.
//!
//! It refers to a token that was issued but never disclosed. The exchange replaces that token, so the invitation needs no
//! record of its own, and ends with whatever would end the token.

use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
    principal::INVITATION_PREFIX,
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::Principals;
use crate::seal::Purpose;

#[derive(Serialize, Deserialize)]
pub struct Invitation {
    pub workspace: WorkspaceId,
    pub principal: PrincipalId,
    /// The hash of the undisclosed token.
    pub replaces: Digest,
    pub expires_at: Timestamp,
}

impl Principals {
    /// Returns `None` without a session key. `random` must never be reused.
    pub fn seal_invitation(&self, invitation: &Invitation, random: [u8; 32]) -> Option<String> {
        let sealed = self
            .seal
            .as_ref()?
            .seal(Purpose::Invitation, invitation, random)?;
        Some(format!("{INVITATION_PREFIX}{sealed}"))
    }

    /// Does not check whether the invitation is still valid.
    pub fn open_invitation(&self, text: &str) -> Option<Invitation> {
        let sealed = text.strip_prefix(INVITATION_PREFIX)?;
        self.seal.as_ref()?.open(Purpose::Invitation, sealed)
    }
}
