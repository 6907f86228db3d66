//! Cancels the executions of MCP requests, and reports what their callers have received.
//!
//! The log records the ID of each request, so any replica can handle a cancellation or the end of a session.

use std::{
    collections::BTreeSet,
    sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use client::{api::Api, failure::Failure, retry::RetryLimits, secrets::random_secret};
use contracts::{
    canonical::Digest,
    events::intake::CallerState,
    ids::{ExecutionId, Fingerprint, PrincipalId, WorkspaceId},
    operations::{
        bounds::LIMIT_MAX,
        execution::{CallerReportInput, CallerReportOutput, CancelInput, CancelOutput, ListOutput},
    },
    registry::OperationName,
    truncate,
};
use futures::future::join_all;
use rmcp::model::{CancelledNotificationParam, RequestId};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, timeout},
};

use crate::{
    elicitation::{Asked, tool::RejectedAnswers},
    pacing::Pacing,
    sessions::Sessions,
};

/// The maximum length of a recorded cancellation reason.
const REASON_CHARS_MAX: usize = 200;

/// The first and the longest pause between the searches for a cancelled request. A cancellation can overtake the submission
/// of its call.
const SEARCH_PAUSE_MIN: Duration = Duration::from_millis(50);
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long the searches last. No submission is delayed for that long.
const SEARCH_DURATION: Duration = SUBMISSION_DELAY_MAX.saturating_add(Duration::from_secs(5));

/// How long an exit waits for cancellations. Most clients kill their server sooner.
const EXIT_DELAY_MAX: Duration = Duration::from_secs(10);

/// How long a submission over HTTP may be delayed. Most clients time out after a minute.
pub const SUBMISSION_DELAY_MAX: Duration = Duration::from_secs(45);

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
    pub(crate) pacing: Pacing<(WorkspaceId, PrincipalId)>,
    /// The requests whose cancellation is searching the log. One that is still waiting here is then not submitted.
    searched: Arc<Mutex<BTreeSet<Fingerprint>>>,
    /// Each cancellation in progress holds a receiver.
    is_exiting: watch::Sender<bool>,
}

impl Requests {
    /// Reports the caller as disconnected for each unfinished execution of a session.
    pub async fn close(&self, api: &Api, session: &SessionKey) {
        self.sessions.close(session);
        let found = api
            .retry_while_busy(
                OperationName::ExecutionList,
                &search(api, &session.prefix()),
            )
            .await;
        let found: Option<ListOutput> = found.map_err(|it| log_failure(Err(it))).ok();
        let executions = found.iter().flat_map(|it| &it.items);
        join_all(
            executions.map(|it| report(api, it.execution_id, CallerState::Disconnected, None)),
        )
        .await;
    }

    /// Handles `notifications/cancelled`, also after the call has returned a pending response. It continues in the background
    /// if the request is not recorded yet, or if this future is dropped.
    pub async fn cancel(
        &self,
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
        let searched = Arc::clone(&self.searched);
        lock(&searched).insert(request.clone());
        let (has_tried, first_attempt) = oneshot::channel::<()>();
        let mut is_exiting = self.is_exiting.subscribe();
        tokio::spawn(async move {
            let attempt = async || {
                cancel_request(&api, &request, &reason)
                    .await
                    .map_err(|it| log_failure(Err(it)))
            };
            let mut result = attempt().await;
            drop(has_tried);
            let started = Instant::now();
            let mut pause = SEARCH_PAUSE_MIN;
            let mut is_last = false;
            while result == Ok(false) && !is_last && started.elapsed() < SEARCH_DURATION {
                is_last = timeout(pause, is_exiting.wait_for(|it| *it)).await.is_ok();
                pause = (pause * 2).min(SEARCH_PAUSE_MAX);
                result = attempt().await;
            }
            lock(&searched).remove(&request);
        });
        let _ = first_attempt.await;
    }

    pub fn is_being_cancelled(&self, request: &Fingerprint) -> bool {
        lock(&self.searched).contains(request)
    }

    /// Lets the cancellations in progress finish before the process exits.
    pub async fn finish_cancellations(&self) {
        self.is_exiting.send_replace(true);
        let _ = timeout(EXIT_DELAY_MAX, self.is_exiting.closed()).await;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Cancels the execution that a request has started. One that it has only joined continues. Returns whether there was one.
///
/// The client does not repeat its cancellation, so each request outlasts a restart of the control plane.
async fn cancel_request(api: &Api, request: &Fingerprint, reason: &str) -> Result<bool, Failure> {
    let found: ListOutput =
        persist(api, OperationName::ExecutionList, &search(api, request)).await?;
    let Some(execution_id) = found.items.first().map(|it| it.execution_id) else {
        return Ok(false);
    };
    let input = CallerReportInput {
        execution_id,
        state: CallerState::Disconnected,
        request_id: Some(request.clone()),
    };
    let reported: CallerReportOutput =
        persist(api, OperationName::ExecutionCallerReport, &input).await?;
    if reported.is_first_request == Some(true) {
        cancel_persistently(api, execution_id, reason.to_owned()).await?;
    }
    Ok(true)
}

/// Like [`cancel`], for a caller that is no longer there to learn of a failure.
pub async fn cancel_persistently(
    api: &Api,
    execution_id: ExecutionId,
    reason: String,
) -> Result<(), Failure> {
    let input = CancelInput {
        execution_id,
        cancelled_by: api.principal.clone(),
        reason: Some(reason),
    };
    persist::<CancelOutput>(api, OperationName::ExecutionCancel, &input)
        .await
        .map(drop)
}

async fn persist<O: DeserializeOwned>(
    api: &Api,
    operation: OperationName,
    input: &impl Serialize,
) -> Result<O, Failure> {
    api.query_with_retries(operation, input, RetryLimits::IN_PROGRESS, |_, _| {})
        .await
}

/// Selects the caller's unfinished executions with a request ID that starts with `prefix`, newest first.
fn search(api: &Api, prefix: &Fingerprint) -> Value {
    json!({ "requestId": prefix, "ownerId": api.principal, "limit": LIMIT_MAX })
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
