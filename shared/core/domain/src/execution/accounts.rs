//! For whom a step acts, and with whose account.
//!
//! A host can name any end user, and a planner can draft any plan. Each of them therefore needs the user's permission to
//! use the user's account.

use contracts::{
    canonical::Digest,
    connection::{ConnectionNeed, UsedConnection},
    events::executor::{ConnectionRequested, StepStarted},
    facts::ActorType,
    ids::{PrincipalId, SkillKey, StepId, WorkspaceId},
    plan::PlanStep,
    requester::Requester,
    step_error::StepError,
    task::StandingApproval,
};

use super::{
    state::{ExecutionState, Stage},
    step::Step,
};
use crate::catalogue::Catalogue;

/// The account with which a step would run now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepAccount {
    /// The skill has no personal accounts.
    Shared,
    Connected(UsedConnection),
    Missing(ConnectionNeed),
    /// The step acts for no user.
    NoUser,
    /// The user, or a principal that acts for them, has been revoked since the request.
    Revoked,
}

impl ExecutionState {
    pub fn account(&self, step: &PlanStep, state: &Step, catalogue: &Catalogue) -> StepAccount {
        let workspace = &self.workspace;
        let skill = catalogue.skill(workspace, &step.uses);
        if !self.rules.use_personal_accounts()
            || !skill.is_some_and(|it| it.metadata.personal_accounts)
        {
            return StepAccount::Shared;
        }
        let Some(user) = self.named_user(state) else {
            return StepAccount::NoUser;
        };
        if self.involves_revoked(&user, catalogue) {
            return StepAccount::Revoked;
        }
        let principals = catalogue.principals();
        let connection = principals.connection(workspace, &user, &step.uses.key);
        let is_allowed = |host: &PrincipalId| {
            connection.is_some_and(|it| it.hosts.contains(&principals.host(workspace, host)))
        };
        let hosts: Vec<_> = self
            .hosts(&user)
            .filter(|it| !is_allowed(it))
            .cloned()
            .collect();
        let expired = state.expired_connection().map(|it| it.connection_id);
        match connection.filter(|it| Some(it.id) != expired) {
            Some(connection) if hosts.is_empty() => {
                StepAccount::Connected(connection.used_by(user))
            }
            usable => StepAccount::Missing(ConnectionNeed {
                user,
                skill: step.uses.key.clone(),
                must_connect: usable.is_none(),
                was_rejected: connection.is_some() && usable.is_none(),
                hosts,
            }),
        }
    }

    /// Returns whether a started call uses a connection that it could no longer start with.
    pub fn has_lost_connection(&self, started: &StepStarted, catalogue: &Catalogue) -> bool {
        let Some(used) = &started.connection else {
            return false;
        };
        let step = self.effective(&started.step_id);
        let current = step.and_then(|it| Some(self.account(it.planned, it.state?, catalogue)));
        current != Some(StepAccount::Connected(used.clone()))
    }

    /// Returns what the steps that wait for an account at `skill` still need.
    pub fn connection_need(
        &self,
        skill: &SkillKey,
        catalogue: &Catalogue,
    ) -> Option<ConnectionNeed> {
        let Stage::Running(run) = &self.stage else {
            return None;
        };
        for (step, state) in run.steps_with_state() {
            if step.uses.key == *skill
                && self.may_progress(state)
                && state.awaited_connection().is_some()
                && let StepAccount::Missing(need) = self.account(step, state, catalogue)
            {
                return Some(need);
            }
        }
        None
    }

    /// Returns what the worker of a started call learns about its requester.
    pub fn requester_of(&self, started: &StepStarted) -> Requester {
        Requester {
            approved_session: started.session.clone(),
            ..self.requester_with(&started.step_id, started.connection.as_ref())
        }
    }

    /// Returns the requester of a step that would run with this personal account.
    pub fn requester_with(&self, step: &StepId, connection: Option<&UsedConnection>) -> Requester {
        let actor = self.requester();
        let state = self.step(step);
        let connection_id = connection.map(|it| it.connection_id);
        let user = state.and_then(|it| self.named_user(it));
        let identity = (
            &actor.id,
            &actor.via,
            actor.name_since,
            &actor.client,
            self.end_user_name(state),
            connection_id,
        );
        let Ok(session) = Digest::of_json(&identity) else {
            unreachable!("names and sequences have a canonical form");
        };
        Requester {
            principal: actor.acting_principal().clone(),
            user: user.filter(|it| connection_id.is_some() || self.hosts(it).next().is_none()),
            connection_id,
            session,
            local_client: self.intent.local_client.clone(),
            approved_session: None,
            age_ms: None,
            is_after_restore: false,
            relies_on: None,
        }
    }

    /// Returns the user whose own account a step runs with, if its skill has personal accounts.
    pub fn account_owner(&self, id: &StepId, catalogue: &Catalogue) -> Option<PrincipalId> {
        let step = self.effective(id)?;
        let skill = catalogue.skill(&self.workspace, &step.planned.uses)?;
        self.named_user(
            step.state
                .filter(|_state| skill.metadata.personal_accounts)?,
        )
    }

    /// Returns the user for whom the request claims to act.
    fn named_user(&self, step: &Step) -> Option<PrincipalId> {
        let actor = self.requester();
        if actor.task.is_some() {
            return self.end_user_name(Some(step))?.parse().ok();
        }
        let is_user =
            actor.kind == ActorType::User || actor.client.is_some() || actor.via.is_some();
        is_user.then(|| actor.id.clone())
    }

    /// Returns the other principals that named `user` or drafted the plan.
    fn hosts<'a>(&'a self, user: &PrincipalId) -> impl Iterator<Item = &'a PrincipalId> {
        let drafter = self.separate_drafter().map(|it| &it.id);
        let others = self.requester().via.iter().chain(drafter);
        others.filter(move |it| *it != user)
    }

    fn involves_revoked(&self, user: &PrincipalId, catalogue: &Catalogue) -> bool {
        let principals = catalogue.principals();
        let verified_at = self.evaluated_plan().map(|it| it.verdict.catalogue);
        let is_user_gone = principals
            .get(&self.workspace, user)
            .is_some_and(|it| it.history.revoked.is_some() || it.name_since > verified_at);
        let mut actors = std::iter::once(self.requester()).chain(self.separate_drafter());
        is_user_gone || actors.any(|it| principals.is_revoked(&self.workspace, it))
    }
}

impl Catalogue {
    /// Returns whether the user has connected another account than the one that a standing approval covers.
    pub fn has_replaced_account(
        &self,
        workspace: &WorkspaceId,
        approval: &StandingApproval,
    ) -> bool {
        let Some(approved) = &approval.connection else {
            return false;
        };
        let user = &approved.user;
        self.principals()
            .connection(workspace, user, &approval.uses.key)
            .is_some_and(|it| !approved.is_same_account(&it.used_by(user.clone())))
    }
}

impl Step {
    /// Returns the request for a connection that the step is waiting on.
    pub fn awaited_connection(&self) -> Option<&ConnectionRequested> {
        if !self.is_waiting_to_start() {
            return None;
        }
        self.connection_request.as_deref()
    }

    /// Returns the connection of the last attempt, if the bridge could not use it.
    fn expired_connection(&self) -> Option<&UsedConnection> {
        let failure = self.failure.as_ref()?;
        if failure.attempt != self.attempts
            || failure.error_code != StepError::ConnectionExpired.as_str()
        {
            return None;
        }
        self.connection.as_ref()
    }
}
