//! An approval covers the session in which the call was requested. An MCP server can keep state there, such as a selected
//! database, so the same inputs can mean something else in another one. A call that was only queued in a lost session fails, as
//! it would have if it had waited in the server.

use contracts::{
    events::executor::StepBlocked, ids::Fingerprint, plan::PlanStep, step_error::StepError,
};

use super::permission::{Permission, approval_rule};
use crate::execution::{state::Run, step::Step};

const LOST: &str = "the tool's server has lost the session for which this call was approved, or a later call has selected \
                    something else there: the call may now act on another database or directory";

/// Returns the session of the latest approval request that a step can rely on.
pub(in crate::execution) fn approved_session<'a>(
    run: &'a Run,
    step: &PlanStep,
) -> Option<&'a Fingerprint> {
    run.approval_requests(step).next()?.opened.session.as_ref()
}

/// Returns the session outside which a step must not run.
pub(super) fn required_session<'a>(
    run: &'a Run,
    (step, state): (&PlanStep, &'a Step),
) -> Option<&'a Fingerprint> {
    approved_session(run, step).or(state.queued_session.as_ref())
}

/// Turns a granted permission into a request for approval if the bridge no longer has the approved session.
pub(super) fn bind_session(
    permission: Permission,
    run: &Run,
    (step, state): (&PlanStep, &Step),
) -> Permission {
    let request = run.approval_requests(step).next();
    let is_lost = request.is_some_and(|it| has_lost_session(state, &it.opened));
    if !is_lost || !matches!(permission, Permission::Granted) {
        return permission;
    }
    let Some(verdict) = run.verdict(&step.id) else {
        unreachable!("a permission rests on a verdict");
    };
    Permission::NeedsApproval {
        rule: approval_rule(state, verdict),
        reason: LOST.to_owned(),
    }
}

/// A request that follows the failure can have the same session, if its selection has been made again.
fn has_lost_session(state: &Step, request: &StepBlocked) -> bool {
    let is_lost = state.failure.as_ref().is_some_and(|it| {
        it.attempt == state.attempts
            && it.error_code == StepError::SessionLost.as_str()
            && request.blocked_at < it.failed_at
    });
    is_lost && state.session.is_some() && state.session == request.session
}
