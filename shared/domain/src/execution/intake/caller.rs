//! Deduplication of identical requests, based on the requester's reports.
//!
//! A client that repeats a request may have lost the response, or may want the effect again. The difference is
//! whether it has received the result. The client reports when it has, and until then an identical request joins
//! the earlier execution.

use contracts::{
    canonical::Digest,
    events::{
        RULES_VERSION,
        executor::FailureCode,
        intake::{CallerReported, CallerState},
    },
    facts::Actor,
    ids::{ExecutionId, PrincipalId, WorkspaceId},
    operations::intent::Join,
    time::Timestamp,
};
use uuid::Uuid;

use super::{
    rejection::{Decision, Rejection, check_open},
    submission::derive_uuid,
};
use crate::{
    execution::state::{Caller, ExecutionState},
    record,
};

/// How long a finished, uncollected execution can be joined. One day covers an overnight approval.
pub const JOIN_WINDOW_MS: u64 = 24 * 60 * 60 * 1000;

/// Some clients open a new session for each poll. Their disconnects must not fill the history, which would
/// stop the execution.
const DISCONNECTS_UNTIL_VERSION: u64 = 1000;

/// Derives the execution ID for the given occurrence of a sender's identical requests. Numbers start at 1 and have
/// no gaps, so concurrent requests compete for the same ID and the append to the log picks the winner.
pub fn repetition_id(
    workspace: &WorkspaceId,
    sender: &PrincipalId,
    request: &Digest,
    number: u64,
) -> ExecutionId {
    /// A project-specific namespace, generated randomly once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x6c41_e9b3_2f7d_4a58_b0c6_91d4_7e35_a8f2);
    let (request, number) = (request.to_string(), number.to_string());
    let parts = [workspace.as_str(), sender.as_str(), &request, &number];
    ExecutionId::of(derive_uuid(&NAMESPACE, parts))
}

/// Returns whether an identical request joins this execution instead of starting a new one.
pub fn is_joinable(known: &ExecutionState, join: Join, now: Timestamp) -> bool {
    if join == Join::IfApprovalRequired && record::record(known).requires_approval != Some(true) {
        return false;
    }
    if is_cancelled_without_effect(known) {
        return false;
    }
    !known.is_finished()
        || (known.collected_at().is_none() && now.since_ms(known.updated_at()) < JOIN_WINDOW_MS)
}

/// Returns whether the execution was cancelled before any step could take effect. It then has no result to collect.
fn is_cancelled_without_effect(known: &ExecutionState) -> bool {
    let is_cancelled = known.stop_with_code(FailureCode::Cancelled).is_some();
    let mut steps = known.steps().into_iter().flatten();
    is_cancelled
        && steps.all(|(_, step)| {
            !step.in_flight()
                && step.output().is_none()
                && step.describe_unknown_attempts().is_none()
        })
}

/// Records the requester's state. Appends nothing if the state is unchanged or does not apply, because a report can
/// always lose a race with the end of the execution or with a retry.
pub fn report_caller(
    known: &ExecutionState,
    state: CallerState,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    let requester = known.requester();
    if by.acting_principal() != requester.acting_principal() {
        return Err(Rejection::NotRequester(
            requester.acting_principal().clone(),
        ));
    }
    let is_news = match state {
        CallerState::Disconnected => {
            let has_room = known.head.version < DISCONNECTS_UNTIL_VERSION;
            has_room && check_open(known).is_ok() && known.caller == Caller::Waiting
        }
        CallerState::Waiting => check_open(known).is_ok() && known.caller != Caller::Waiting,
        CallerState::Collected => known.is_finished() && known.collected_at().is_none(),
    };
    let event = CallerReported {
        execution_id: known.id,
        state,
        by: by.clone(),
        reported_at: now,
        rules: RULES_VERSION,
    };
    Ok(is_news.then(|| event.into()).into_iter().collect())
}
