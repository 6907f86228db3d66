//! Access control for payloads. A caller with the payload grants can see all payloads. Other callers can see only
//! those of their own requests.

use auth::principals::Principal;
use contracts::{facts::Actor, problem::Problem, registry::Grant};
use domain::trace::Payloads;

#[derive(Debug, Clone)]
pub struct PayloadAccess {
    reader: Actor,
    sees_all: bool,
}

impl PayloadAccess {
    pub fn of(principal: &Principal) -> Self {
        let grants = [Grant::TraceRead, Grant::TracePayloads];
        Self {
            sees_all: grants
                .iter()
                .all(|grant| grant.is_held_by(&principal.actor)),
            reader: principal.actor.clone(),
        }
    }

    /// Returns true if the caller may see the payloads of a request by `requester`. If one principal acted on
    /// behalf of another, both count as requesters, as they do when requesters are excluded from voting.
    pub fn allows(&self, requester: Option<&Actor>) -> bool {
        self.sees_all || requester.is_some_and(|requester| self.reader.owns(requester))
    }

    /// Returns the level of payload detail for a caller who did not explicitly request payloads.
    pub fn payloads(&self, requester: Option<&Actor>) -> Payloads {
        if self.allows(requester) {
            Payloads::Full
        } else {
            Payloads::Masked
        }
    }

    /// Fails if the caller may not see the payloads.
    pub fn require(&self, requester: Option<&Actor>) -> Result<(), Problem> {
        if self.allows(requester) {
            Ok(())
        } else {
            Err(Problem::missing_grant(Grant::TracePayloads))
        }
    }
}
