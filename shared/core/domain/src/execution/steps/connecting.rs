//! Steps that run with their user's own account. Such a step waits for the account before approvers are asked, so that
//! their votes cover it.

use contracts::{
    connection::UsedConnection,
    events::{
        RULES_VERSION,
        executor::{ConnectionRequested, FailureCode, ProposalReason},
    },
    plan::PlanStep,
};

use super::{
    Transition,
    permission::{Permission, approval_rule},
};
use crate::execution::{
    accounts::StepAccount,
    context::{CatalogueReadSet, Context, StopReason},
    state::{ExecutionState, Run},
    step::Step,
};

/// How long a step waits for its user.
const WAIT_MS: u64 = 24 * 60 * 60 * 1000;

/// Returns the transition of a step that lacks its account. The user is asked only for a step that policy may allow.
pub(super) fn wait_for_account(
    (known, run): (&ExecutionState, &Run),
    (step, state): (&PlanStep, &Step),
    permission: &Permission,
    read: &CatalogueReadSet,
    context: &Context<'_>,
) -> Option<Transition> {
    let is_allowed = matches!(
        permission,
        Permission::Granted | Permission::NeedsApproval { .. }
    );
    if !is_allowed && state.connection_request.is_none() {
        return None;
    }
    let fail = |code, message| {
        Transition::Stop(StopReason {
            read: Some(read.clone()),
            ..StopReason::of_step(code, &step.id, message)
        })
    };
    let skill = &step.uses.key;
    let need = match known.account(step, state, context.catalogue) {
        StepAccount::Shared | StepAccount::Connected(_) => return None,
        StepAccount::Missing(need) => need,
        StepAccount::NoUser => {
            let message = format!(
                "`{skill}` runs with each user's own account, but `{}` acts for no user: connect the MCP client by URL \
                 and sign in, or open a task with a user's ID as its end user",
                known.requester().id
            );
            return Some(fail(FailureCode::PolicyBlocked, message));
        }
        StepAccount::Revoked => {
            let message = format!(
                "`{skill}` runs with each user's own account, but the user or their agent was revoked"
            );
            return Some(fail(FailureCode::PolicyBlocked, message));
        }
    };
    Some(match &state.connection_request {
        Some(request) if context.now < request.expires_at => Transition::Idle,
        Some(_) => {
            let message = format!(
                "the call waited a day for `{}` to {}",
                need.user,
                need.describe()
            );
            fail(FailureCode::DeadlineExceeded, message)
        }
        None => {
            let request = ConnectionRequested {
                execution_id: known.id,
                run_id: run.id(known.id),
                step_id: step.id.clone(),
                need,
                requested_at: context.now,
                expires_at: context.now.plus_ms(WAIT_MS),
                catalogue: context.catalogue.sequence(),
                rules: RULES_VERSION,
            };
            Transition::Advance(request.into())
        }
    })
}

/// Returns the personal account of a step that [`wait_for_account`] has let through.
pub(super) fn connection(
    known: &ExecutionState,
    step: &PlanStep,
    state: &Step,
    context: &Context<'_>,
) -> Option<UsedConnection> {
    match known.account(step, state, context.catalogue) {
        StepAccount::Shared => None,
        StepAccount::Connected(connection) => Some(connection),
        StepAccount::Missing(_) | StepAccount::NoUser | StepAccount::Revoked => {
            unreachable!("a step that needs a personal account never continues without one")
        }
    }
}

/// Turns a granted permission into a request for approval if the step is bound to another account than the current one.
pub(super) fn bind_account(
    permission: Permission,
    (known, run): (&ExecutionState, &Run),
    (step, state): (&PlanStep, &Step),
    context: &Context<'_>,
) -> Permission {
    if !matches!(permission, Permission::Granted) {
        return permission;
    }
    // A verdict that relies on a standing approval names no approvers, so policy must be asked first.
    if let Some(evaluation) = &state.evaluation
        && let Some(task) = &evaluation.event.facts.task
        && let Some(approval) = &task.standing
        && context
            .catalogue
            .has_replaced_account(&known.workspace, approval)
    {
        return Permission::NeedsVerdict(ProposalReason::AboutToStart);
    }
    if let Some(current) = connection(known, step, state, context)
        && let Some((bound, since)) = bound_account(run, step, state)
        && !bound.is_same_account(&current)
    {
        let Some(verdict) = run.verdict(&step.id) else {
            unreachable!("a permission rests on a verdict");
        };
        return Permission::NeedsApproval {
            rule: approval_rule(state, verdict),
            reason: format!(
                "`{}` has connected what may be a different account since {since}",
                current.user
            ),
        };
    }
    permission
}

/// Returns the account that a step must keep, and what has bound it.
fn bound_account<'a>(
    run: &'a Run,
    step: &PlanStep,
    state: &'a Step,
) -> Option<(&'a UsedConnection, &'static str)> {
    if let Some(approved) = run.approval_requests(step).next() {
        return Some((approved.opened.connection.as_ref()?, "the earlier request"));
    }
    // Another account would not recognize the idempotency key.
    if !state.unknown_outcomes.is_empty() {
        return Some((state.connection.as_ref()?, "the earlier attempt"));
    }
    let undone = run.evaluated.compiled.plan.step(step.undoes.as_ref()?)?;
    if undone.uses.key != step.uses.key {
        return None;
    }
    let used = run.steps.get(&undone.id)?.connection.as_ref()?;
    Some((used, "the call that this one undoes"))
}
