//! Checks that a request comes from the requester of its execution.

use contracts::facts::Actor;

use super::rejection::Rejection;
use crate::execution::state::ExecutionState;

/// Rejects anyone but the principal and the task that requested the execution.
pub fn check_requester(known: &ExecutionState, by: &Actor) -> Result<(), Rejection> {
    let requester = known.requester();
    let task_id = |actor: &Actor| actor.task.map(|it| it.id);
    if by.acting_principal() != requester.acting_principal()
        || by.name_since > requester.name_since
        || task_id(by) != task_id(requester)
    {
        return Err(Rejection::NotRequester(
            requester.acting_principal().clone(),
        ));
    }
    Ok(())
}
