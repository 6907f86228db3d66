//! The one way to obtain a payload. A [`Viewer`] is a caller, and gets a [`PayloadReader`] for each piece of work. That
//! reader decides whether the caller sees the payloads, masks them, and notes the read for the access log.

use std::borrow::Cow;

use auth::principals::Principal;
use contracts::{
    facts::Actor,
    ids::{ExecutionId, PrincipalId, ScheduleId, WorkspaceId},
    operations::{
        access::{Access, AccessKind},
        execution::GetOutput,
    },
    position::Positions,
    problem::Problem,
    record::RecordedEvent,
    registry::Grant,
    subject::AggregateId,
};
use domain::{execution::ExecutionState, record, trace::Payloads};
use edge::access;
use masking::Secrets;
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    database::read::{Reader, audiences::Membership},
    query_context::Api,
    secrets,
};

/// What the access log names as the source of the payloads.
#[derive(Debug, Clone)]
pub enum Target {
    Execution(ExecutionId),
    Schedule(ScheduleId),
    /// Any work of the requester. Lists and workspace feeds use this, because one record per execution would use up
    /// the reader's recording limit and hide its other reads.
    Any,
}

/// How a caller relates to a piece of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Relation {
    /// If one principal acted on behalf of another, both are requesters.
    Requester,
    /// It holds the grants for everyone's payloads.
    Inspector,
    Member(Membership),
    Outsider,
}

#[derive(Clone)]
pub struct Viewer {
    actor: Actor,
    workspace: WorkspaceId,
    database: Reader,
    wants_payloads: bool,
}

impl Viewer {
    pub fn of(api: &Api, principal: &Principal) -> Self {
        Self {
            actor: principal.actor.clone(),
            workspace: principal.workspace.clone(),
            database: api.reader.clone(),
            wants_payloads: true,
        }
    }

    /// Returns a viewer that has declined all payloads, and so causes no record in the access log.
    #[must_use]
    pub fn without_payloads(self) -> Self {
        Self {
            wants_payloads: false,
            ..self
        }
    }

    pub const fn workspace(&self) -> &WorkspaceId {
        &self.workspace
    }

    /// Returns the reader for work whose only audience is its requester, such as a schedule or a task. Without a
    /// requester, it is the reader for everyone's work.
    pub fn of_request(&self, requester: Option<&Actor>, target: Target) -> PayloadReader {
        let grants = [Grant::TraceRead, Grant::TracePayloads];
        let relation = if !self.wants_payloads {
            Relation::Outsider
        } else if requester.is_some_and(|it| self.actor.owns(it)) {
            Relation::Requester
        } else if grants.iter().all(|it| it.is_held_by(&self.actor)) {
            Relation::Inspector
        } else {
            Relation::Outsider
        };
        PayloadReader {
            relation,
            owner: requester.map(|it| it.id.clone()),
            target,
        }
    }

    pub async fn of_execution(
        &self,
        id: ExecutionId,
        requester: Option<&Actor>,
    ) -> Result<PayloadReader, Problem> {
        self.of_listed(id, requester, Target::Execution(id)).await
    }

    /// Like [`Self::of_execution`], for a view that the access log records as `target`.
    pub async fn of_listed(
        &self,
        id: ExecutionId,
        requester: Option<&Actor>,
        target: Target,
    ) -> Result<PayloadReader, Problem> {
        let mut reader = self.of_request(requester, target);
        let may_be_end_user =
            self.actor.is_user_in_person() && secrets::task_of(requester).is_some();
        if reader.relation == Relation::Outsider
            && self.wants_payloads
            && (may_be_end_user || Grant::ExecutionApprove.is_held_by(&self.actor))
        {
            let execution = AggregateId::execution(self.workspace.clone(), id);
            let membership = self.database.membership(&execution, &self.actor).await?;
            reader.relation = membership.map_or(Relation::Outsider, Relation::Member);
        }
        Ok(reader)
    }
}

/// One caller's access to the payloads of one piece of work.
#[derive(Debug, Clone)]
pub struct PayloadReader {
    relation: Relation,
    owner: Option<PrincipalId>,
    target: Target,
}

impl PayloadReader {
    pub fn is_requester(&self) -> bool {
        self.relation == Relation::Requester
    }

    /// Returns whether any personal account that the work uses is the caller's.
    pub fn is_account_owner(&self) -> bool {
        self.is_requester() || self.relation == Relation::Member(Membership::EndUser)
    }

    /// Returns whether the caller is the requester, the person that the work acts for, or someone who decides it.
    pub const fn is_in_audience(&self) -> bool {
        matches!(
            self.relation,
            Relation::Requester | Relation::Member(Membership::Decider | Membership::EndUser)
        )
    }

    /// Returns whether the caller could vote on the execution, and no longer belongs to its audience.
    pub fn is_former_decider(&self) -> bool {
        self.relation == Relation::Member(Membership::Former)
    }

    /// Returns whether the caller may see the payloads. This notes no read.
    pub fn may_read(&self) -> bool {
        self.is_in_audience() || self.relation == Relation::Inspector
    }

    /// Returns the level of detail for a view that includes the payloads if it may, and notes the read.
    pub fn payloads(&self) -> Payloads {
        self.payloads_recorded_by(access::note)
    }

    /// Like [`Self::payloads`], for a feed, which sends them after its request has ended.
    pub fn payloads_recorded_by(&self, record: impl FnOnce(Access)) -> Payloads {
        if !self.may_read() {
            return Payloads::Masked;
        }
        if !self.is_requester() {
            record(self.access(AccessKind::PayloadRead));
        }
        Payloads::Full
    }

    /// Like [`Self::payloads`], for a caller that has requested them.
    pub fn require(&self) -> Result<Payloads, Problem> {
        match self.payloads() {
            Payloads::Full => Ok(Payloads::Full),
            Payloads::Masked => Err(Problem::missing_grant(Grant::TracePayloads)),
        }
    }

    /// Returns an execution with the inputs and outputs of its steps.
    pub fn values(
        &self,
        known: &ExecutionState,
        events: &[RecordedEvent],
        position: Positions,
    ) -> Result<GetOutput, Problem> {
        self.require()?;
        Ok(record::with_payloads(known, events, position))
    }

    /// Returns what a masked view hides from the caller. A personal account's results are not hidden from its owner.
    pub fn hidden<'a>(&self, secrets: &'a Secrets) -> Cow<'a, Secrets> {
        if self.is_account_owner() {
            secrets.for_account_owner()
        } else {
            Cow::Borrowed(secrets)
        }
    }

    /// Masks a view, and returns whether it contained a secret.
    pub fn mask<T: Serialize + DeserializeOwned>(
        &self,
        secrets: &Secrets,
        view: &mut T,
    ) -> Result<bool, Problem> {
        secrets::mask(&self.hidden(secrets), view)
    }

    /// Notes if a view that is not masked shows another principal's secrets.
    pub fn reveal<T: Serialize + DeserializeOwned + Clone>(
        &self,
        secrets: &Secrets,
        view: &T,
    ) -> Result<(), Problem> {
        if !self.is_requester() && self.mask(secrets, &mut view.clone())? {
            access::note(self.access(AccessKind::SecretRevealed));
        }
        Ok(())
    }

    fn access(&self, kind: AccessKind) -> Access {
        let mut access = Access {
            owner_id: self.owner.clone(),
            ..Access::of(kind)
        };
        match &self.target {
            Target::Execution(id) => access.execution_id = Some(*id),
            Target::Schedule(id) => access.schedule_id = Some(id.clone()),
            Target::Any => {}
        }
        access
    }
}
