//! The request context of a command.

use std::sync::Arc;

use auth::principals::{Principal, Unauthenticated};
use axum::http::HeaderMap;
use contracts::{
    facts::Actor,
    ids::{ExecutionId, PrincipalId},
    operations::access::Access,
    problem::{Code, Problem},
    registry::OperationName,
    subject::AggregateId,
};
use domain::{catalogue::Catalogue, execution::Execution};
use edge::{access, http::admission::Caller};
use host::{
    incident::{self, Incident},
    invariant,
};
use tokio::time::Instant;

use crate::{
    error_response::{catalogue_error, violation_error},
    quota::NewExecution,
    state::Intake,
};

/// The caller of a command and the request metadata that accompanies its input.
pub(crate) struct Call<'a> {
    pub intake: &'a Intake,
    pub operation: OperationName,
    pub principal: &'a Principal,
    pub headers: &'a HeaderMap,
    /// The parent span, in the caller's trace, of all resulting work.
    pub traceparent: Option<String>,
    pub tracestate: Option<String>,
    /// Whether the request has its own span. If the request starts a new trace, that span is the root.
    pub has_own_span: bool,
    pub received: Instant,
}

impl<'a> Call<'a> {
    /// Describes a request that something other than a token has authenticated. It starts a new trace.
    pub fn preauthenticated(
        intake: &'a Intake,
        operation: OperationName,
        caller: &'a Caller,
        principal: &'a Principal,
    ) -> Self {
        Self {
            intake,
            operation,
            principal,
            headers: &caller.headers,
            traceparent: None,
            tracestate: None,
            has_own_span: true,
            received: Instant::now(),
        }
    }
}

impl Call<'_> {
    /// Runs the command. A panic raises an incident, about `execution` if the request specifies one, and fails only
    /// this request.
    pub fn contain<T>(
        &self,
        execution: Option<ExecutionId>,
        command: impl Future<Output = Result<T, Problem>>,
    ) -> impl Future<Output = Result<T, Problem>> {
        let command = invariant::contain_async(command);
        async move {
            let violation = match command.await {
                Ok(result) => return result,
                Err(violation) => violation,
            };
            let workspace = &self.principal.workspace;
            let operation = self.operation.entry().key;
            let incident =
                Incident::of_violation_in_request(workspace, operation, execution, &violation);
            incident::raise_or_log(&self.intake.host, &incident).await;
            Err(violation_error())
        }
    }

    /// Returns the actor of a command. The input may specify another principal if the caller is allowed to act for
    /// others.
    pub fn resolve_actor(&self, named: Option<&PrincipalId>) -> Result<Actor, Problem> {
        let actor = self
            .intake
            .authenticator
            .resolve_actor(self.principal, named)?;
        self.require_linked(actor.id.as_str())?;
        Ok(actor)
    }

    /// Fails if the caller is a channel, and `name` is neither that channel nor one of its people.
    pub fn require_linked(&self, name: &str) -> Result<(), Problem> {
        let caller = self.actor().id.as_str();
        if name == caller || self.is_linked(name) != Some(false) {
            return Ok(());
        }
        let detail = format!("`{caller}` can act only for its `users` and its `guest`");
        Err(Problem::new(Code::ActorMismatch, detail))
    }

    /// Returns whether `name` is one of the caller's people, or `None` if the caller is not a channel.
    pub fn is_linked(&self, name: &str) -> Option<bool> {
        let catalogue = self.intake.host.catalogue.unconfirmed();
        let policy = catalogue.active_policy(&self.principal.workspace)?;
        let mut linked = policy.bundle.linked_to(self.actor().id.as_str())?;
        Some(linked.any(|it| it == name))
    }

    /// Returns the catalog, confirmed no earlier than the arrival of the request.
    pub async fn catalogue(&self) -> Result<Arc<Catalogue>, Problem> {
        let confirmed = self.intake.host.catalogue.catalogue_since(self.received);
        confirmed.await.map_err(|error| catalogue_error(&error))
    }

    /// Returns whether the request's credential is still valid, with the same grants. Call this after a wait.
    pub async fn is_still_authenticated(&self) -> bool {
        let authenticator = &self.intake.authenticator;
        let own = self.principal;
        let current = match authenticator.authenticate(self.headers).await {
            // The broker authenticated the request.
            Err(Unauthenticated::Missing) => authenticator
                .authenticate_broker_user(&own.workspace, &own.actor.id)
                .await
                .ok(),
            authenticated => authenticated.ok(),
        };
        current.as_ref() == Some(own)
    }

    /// Applies the caller's quotas to an execution that does not exist yet.
    pub async fn admit_execution(&self, execution: NewExecution<'_>) -> Result<(), Problem> {
        let Intake { quotas, host, .. } = self.intake;
        quotas
            .admit_execution(host, self.principal, execution)
            .await
    }

    /// Applies the caller's quotas to another run of an execution.
    pub async fn admit_retry(&self) -> Result<(), Problem> {
        let Intake { quotas, host, .. } = self.intake;
        quotas.admit_retry(host, self.principal).await
    }

    /// Returns the aggregate of an execution in the caller's workspace.
    pub fn execution(&self, id: ExecutionId) -> AggregateId {
        AggregateId::execution(self.principal.workspace.clone(), id)
    }

    /// Returns whether the operation's grant extends to work that `requester` requested.
    pub fn reaches(&self, requester: &Actor) -> bool {
        let limit = self.operation.entry().owner_limit(self.actor());
        limit.is_none_or(|caller| caller.owns(requester))
    }

    /// Returns the execution as the caller may see it: one that is out of its reach does not exist.
    pub fn visible<'e>(&self, execution: &'e Execution) -> &'e Execution {
        match execution.valid_state() {
            Some(state) if !self.reaches(state.requester()) => {
                access::note(Access {
                    execution_id: Some(state.id),
                    ..access::hidden_work(Some(state.requester()))
                });
                &Execution::NeverReceived
            }
            Some(_) | None => execution,
        }
    }

    pub fn actor(&self) -> &Actor {
        &self.principal.actor
    }

    pub fn traceparent(&self) -> Option<&str> {
        self.traceparent.as_deref()
    }
}

impl Intake {
    /// Returns the catalog, including everything that this process has appended so far.
    pub(crate) async fn latest_catalogue(&self) -> Result<Arc<Catalogue>, Problem> {
        let confirmed = self.host.catalogue.catalogue_since(Instant::now());
        confirmed.await.map_err(|error| catalogue_error(&error))
    }
}
