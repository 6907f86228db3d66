//! Hides an execution from a caller that is not in its audience, and whose grant covers only its own work.

use auth::principals::Principal;
use contracts::{
    facts::Actor,
    ids::ExecutionId,
    operations::access::Access,
    problem::{Code, Problem},
    registry::{Grant, OperationName},
    subject::AggregateId,
};
use edge::access;

use crate::{audience, database::read::audiences::Membership, log, query_context::Api};

/// Returns the caller if `operation` shows it only its own work.
pub fn limit(principal: &Principal, operation: OperationName) -> Option<&Actor> {
    operation.entry().owner_limit(&principal.actor)
}

/// Checks the grant of a feed. Returns the caller if it holds only the variant for its own work.
pub fn authorize_feed(principal: &Principal, grant: Grant) -> Result<Option<&Actor>, Problem> {
    let has_own = grant
        .own()
        .is_some_and(|own| own.is_held_by(&principal.actor));
    match principal.require(grant) {
        Ok(()) => Ok(None),
        Err(_) if has_own => Ok(Some(&principal.actor)),
        Err(problem) => Err(problem),
    }
}

/// Reports an execution as not found unless `owner` is in its audience. Without an owner, every execution passes.
pub async fn require(
    api: &Api,
    principal: &Principal,
    owner: Option<&Actor>,
    id: ExecutionId,
) -> Result<(), Problem> {
    let Some(owner) = owner else {
        return Ok(());
    };
    let aggregate = AggregateId::execution(principal.workspace.clone(), id);
    let requester = if let Some(requester) = api.reader.requester(&aggregate).await? {
        Some(requester)
    } else {
        // The read model does not have the execution yet.
        let history = log::execution(api, principal, id, None).await?;
        crate::history::requester(&history.events).cloned()
    };
    if requester.as_ref().is_some_and(|it| owner.owns(it)) {
        return Ok(());
    }
    if !audience::members_of(owner).is_empty() {
        // A notification can arrive before the read model has its request.
        api.read_position.refresh().await;
        if api.reader.membership(&aggregate, owner).await? > Some(Membership::Former) {
            return Ok(());
        }
    }
    access::note(Access {
        execution_id: Some(id),
        ..access::hidden_work(requester.as_ref())
    });
    Err(Problem::of(Code::ExecutionNotFound))
}
