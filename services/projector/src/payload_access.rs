//! Access control for payloads. A caller with the payload grants can see all payloads. Other callers can see only
//! those of their own requests. Reads of other principals' payloads are recorded in the access log.

use auth::principals::Principal;
use contracts::{
    facts::Actor,
    ids::{ExecutionId, ScheduleId},
    operations::access::{Access, AccessKind},
    problem::Problem,
    registry::Grant,
};
use domain::trace::Payloads;
use edge::access;

/// What the payloads belong to.
#[derive(Debug, Clone, Copy)]
pub enum Target<'a> {
    Execution(ExecutionId),
    Schedule(&'a ScheduleId),
    /// Any work of the requester. Lists and workspace feeds use this, because one record per execution would use up
    /// the reader's recording limit and hide its other reads.
    Any,
}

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
        self.sees_all || self.is_own(requester)
    }

    /// Returns true if the request is the caller's own. Its secrets are then not masked.
    pub fn is_own(&self, requester: Option<&Actor>) -> bool {
        requester.is_some_and(|it| self.reader.owns(it))
    }

    /// Notes that the response to the current request reveals another principal's secrets.
    pub fn note_reveal(requester: Option<&Actor>, execution: ExecutionId) {
        access::note(Access {
            owner_id: requester.map(|it| it.id.clone()),
            execution_id: Some(execution),
            ..Access::of(AccessKind::SecretRevealed)
        });
    }

    /// Returns the level of payload detail for a caller who did not explicitly request payloads.
    pub fn payloads(&self, requester: Option<&Actor>) -> Payloads {
        if self.allows(requester) {
            Payloads::Full
        } else {
            Payloads::Masked
        }
    }

    /// Returns the access to record when payloads are sent, or `None` if they are hidden or the caller's own.
    pub fn foreign_read(&self, requester: Option<&Actor>, target: Target<'_>) -> Option<Access> {
        if !self.sees_all || self.is_own(requester) {
            return None;
        }
        let mut read = Access::of(AccessKind::PayloadRead);
        read.owner_id = requester.map(|it| it.id.clone());
        match target {
            Target::Execution(id) => read.execution_id = Some(id),
            Target::Schedule(id) => read.schedule_id = Some(id.clone()),
            Target::Any => {}
        }
        Some(read)
    }

    /// Notes that the response to the current request contains payloads.
    pub fn note_read(&self, requester: Option<&Actor>, target: Target<'_>) {
        if let Some(read) = self.foreign_read(requester, target) {
            access::note(read);
        }
    }

    /// Fails if the caller may not see the payloads, and otherwise notes the read.
    pub fn read(&self, requester: Option<&Actor>, target: Target<'_>) -> Result<(), Problem> {
        if self.allows(requester) {
            self.note_read(requester, target);
            Ok(())
        } else {
            Err(Problem::missing_grant(Grant::TracePayloads))
        }
    }
}
