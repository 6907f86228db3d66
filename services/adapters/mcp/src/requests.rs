//! Cancels the executions of MCP requests, and reports what their callers have received.
//!
//! The log records the ID of each request, so any replica can handle a cancellation or the end of a session.

use std::{sync::LazyLock, time::Duration};

use client::{api::Api, failure::Failure, secrets::random_secret};
use contracts::{
    canonical::Digest,
    events::intake::CallerState,
    ids::{ExecutionId, Fingerprint},
    operations::{
        bounds::LIMIT_MAX,
        execution::{CallerReportInput, CallerReportOutput, CancelInput, CancelOutput, ListOutput},
    },
    registry::OperationName,
    truncate,
};
use futures::future::join_all;
use rmcp::model::{CancelledNotificationParam, RequestId};
use serde_json::json;

use crate::{
    elicitation::{Asked, tool::RejectedAnswers},
    pacing::Pacing,
    sessions::Sessions,
};

/// The maximum length of a recorded cancellation reason.
const REASON_CHARS_MAX: usize = 200;

/// The pauses between the searches for a cancelled request. A cancellation can overtake the submission of its call.
const SEARCH_PAUSES_MS: [u64; 7] = [50, 100, 200, 400, 1000, 2000, 6000];

/// How long a submission may be delayed, if its cancellation can reach another replica. The searches last longer.
pub const SUBMISSION_DELAY_MAX: Duration = Duration::from_secs(8);

/// The key of one principal's session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionKey(Digest);

impl SessionKey {
    /// Returns the key of a stdio server's only session.
    pub fn stdio() -> Self {
        static KEY: LazyLock<Digest> = LazyLock::new(|| Digest::of(random_secret().as_bytes()));
        Self(*KEY)
    }

    pub fn new(api: &Api, session_id: &str) -> Self {
        let parts = [api.workspace.as_str(), api.principal.as_str(), session_id];
        Self(Digest::of_parts(parts.map(str::as_bytes)))
    }

    /// Returns the ID under which the log records a request. It starts with [`Self::prefix`].
    pub fn request_id(&self, request: &RequestId) -> Fingerprint {
        let own = Fingerprint::short(Digest::of(format!("{request:?}").as_bytes()));
        let Ok(id) = format!("{}{own}", self.prefix()).parse() else {
            unreachable!("two short fingerprints make one");
        };
        id
    }

    fn prefix(&self) -> Fingerprint {
        Fingerprint::short(self.0)
    }
}

/// The state of this process's open requests and streams.
#[derive(Default)]
pub struct Requests {
    pub asked: Asked,
    pub(crate) rejected_answers: RejectedAnswers,
    pub(crate) sessions: Sessions,
    pub(crate) pacing: Pacing,
}

impl Requests {
    /// Reports the caller as disconnected for each unfinished execution of a session.
    pub async fn close(&self, api: &Api, session: &SessionKey) {
        self.sessions.close(session);
        let executions = find(api, &session.prefix()).await.into_iter();
        join_all(executions.map(|id| report(api, id, CallerState::Disconnected, None))).await;
    }
}

/// Handles `notifications/cancelled`, also after the call has returned a pending response. It continues in the background if
/// the request is not recorded yet.
pub async fn handle_cancellation(
    api: Api,
    session: &SessionKey,
    notification: CancelledNotificationParam,
) {
    let Some(request) = notification.request_id.map(|it| session.request_id(&it)) else {
        return;
    };
    let reason = notification.reason.as_deref().unwrap_or("no reason given");
    let reason = format!(
        "the MCP client cancelled the call: {}",
        truncate::chars(reason, REASON_CHARS_MAX)
    );
    if cancel_request(&api, &request, &reason).await {
        return;
    }
    tokio::spawn(async move {
        for pause in SEARCH_PAUSES_MS {
            tokio::time::sleep(Duration::from_millis(pause)).await;
            if cancel_request(&api, &request, &reason).await {
                break;
            }
        }
    });
}

/// Cancels the execution that a request has started. One that it has only joined continues. Returns whether there was one.
async fn cancel_request(api: &Api, request: &Fingerprint, reason: &str) -> bool {
    let Some(id) = find(api, request).await.into_iter().next() else {
        return false;
    };
    let reported = report(api, id, CallerState::Disconnected, Some(request.clone())).await;
    if reported.is_some_and(|it| it.is_first_request == Some(true)) {
        log_failure(cancel(api, id, reason.to_owned()).await);
    }
    true
}

/// Returns the caller's unfinished executions with a request ID that starts with `prefix`, newest first.
async fn find(api: &Api, prefix: &Fingerprint) -> Vec<ExecutionId> {
    let input = json!({ "requestId": prefix, "ownerId": api.principal, "limit": LIMIT_MAX });
    match api
        .retry_while_busy::<ListOutput>(OperationName::ExecutionList, &input)
        .await
    {
        Ok(found) => found.items.iter().map(|it| it.execution_id).collect(),
        Err(failure) => {
            log_failure(Err(failure));
            Vec::new()
        }
    }
}

pub async fn cancel(api: &Api, execution_id: ExecutionId, reason: String) -> Result<(), Failure> {
    let input = CancelInput {
        execution_id,
        cancelled_by: api.principal.clone(),
        reason: Some(reason),
    };
    let _: CancelOutput = api
        .retry_while_busy(OperationName::ExecutionCancel, &input)
        .await?;
    Ok(())
}

/// Records on the execution whether the caller is waiting, has disconnected or has collected the result. A failure
/// is only logged: at worst, an identical call returns the same result again, marked as replayed.
pub async fn report(
    api: &Api,
    execution_id: ExecutionId,
    state: CallerState,
    request_id: Option<Fingerprint>,
) -> Option<CallerReportOutput> {
    let input = CallerReportInput {
        execution_id,
        state,
        request_id,
    };
    let reported = api.retry_while_busy(OperationName::ExecutionCallerReport, &input);
    reported.await.map_err(|it| log_failure(Err(it))).ok()
}

/// Returns true if a cancellation failed because the execution had already finished.
pub fn is_already_finished(failure: &Failure) -> bool {
    matches!(failure, Failure::Rejected(rejection) if rejection.code == "EXECUTION_ENDED")
}

/// Logs a failure that cannot be returned in a response.
pub fn log_failure(result: Result<(), Failure>) {
    match result {
        Ok(()) => {}
        Err(failure) if is_already_finished(&failure) => {}
        Err(failure) => eprintln!("cannot record the state of an MCP call: {failure}"),
    }
}
