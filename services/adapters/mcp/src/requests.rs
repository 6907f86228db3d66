//! Tracks the unfinished calls of each session, so that their executions can be cancelled or marked as disconnected
//! when a request is cancelled or the session closes.
//!
//! If this state is lost, or another replica receives the cancellation, the
//! execution continues as if the caller had disconnected.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use client::{api::Api, failure::Failure};
use contracts::{
    canonical::Digest,
    events::intake::CallerState,
    ids::ExecutionId,
    operations::execution::{CallerReportInput, CallerReportOutput, CancelInput, CancelOutput},
    registry::OperationName,
    truncate,
};
use futures::future::join_all;
use rmcp::model::{CancelledNotificationParam, RequestId};

use crate::{
    elicitation::{Asked, tool::RejectedAnswers},
    sessions::Sessions,
};

/// The maximum number of tracked calls. The oldest is evicted first.
const ENTRIES_MAX: usize = 4096;

/// The maximum length of a recorded cancellation reason.
const REASON_CHARS_MAX: usize = 200;

/// The key of one principal's session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionKey(Digest);

impl SessionKey {
    /// Returns the key of a stdio server's only session.
    pub fn stdio() -> Self {
        Self(Digest::of(b"stdio"))
    }

    pub fn new(api: &Api, session_id: &str) -> Self {
        let parts = [api.workspace.as_str(), api.principal.as_str(), session_id];
        Self(Digest::of_parts(parts.map(str::as_bytes)))
    }
}

#[derive(Default)]
pub struct Requests {
    entries: Mutex<VecDeque<Entry>>,
    pub asked: Asked,
    pub(crate) rejected_answers: RejectedAnswers,
    pub(crate) sessions: Sessions,
}

struct Entry {
    session: SessionKey,
    /// A digest of the request ID, because the client controls the ID and its length.
    request: Digest,
    state: State,
}

enum State {
    /// The request started this execution, so cancelling the request cancels the execution.
    Started(ExecutionId),
    /// The request only waits for an execution that another request started.
    Joined(ExecutionId),
    /// The client cancelled the request for this reason.
    Cancelled(String),
}

impl Requests {
    /// Tracks a request's execution. Cancels the execution if the request has already been cancelled.
    pub async fn add(
        &self,
        api: &Api,
        (session, request): (&SessionKey, &RequestId),
        execution: ExecutionId,
        started_execution: bool,
    ) {
        let state = if started_execution {
            State::Started(execution)
        } else {
            State::Joined(execution)
        };
        if let Some(State::Cancelled(reason)) = self.replace(session, request, state) {
            self.replace(session, request, State::Cancelled(reason.clone()));
            if started_execution {
                log_failure(cancel(api, execution, reason).await);
            }
        }
    }

    /// Returns true if the client has cancelled the request and will therefore ignore its response.
    pub fn is_cancelled(&self, session: &SessionKey, request: &RequestId) -> bool {
        let request = digest(request);
        let is_same = |entry: &&Entry| entry.session == *session && entry.request == request;
        let entries = self.entries();
        entries
            .iter()
            .rfind(is_same)
            .is_some_and(|entry| entry.execution().is_none())
    }

    /// Stops tracking an execution whose result was returned.
    pub fn finish(&self, execution: ExecutionId) {
        self.entries()
            .retain(|it| it.execution() != Some(execution));
    }

    /// Handles `notifications/cancelled`. This also works after the call has returned a pending response.
    pub async fn cancel(
        &self,
        api: &Api,
        session: SessionKey,
        notification: CancelledNotificationParam,
    ) {
        let Some(request) = notification.request_id else {
            return;
        };
        let reason = notification.reason.as_deref().unwrap_or("no reason given");
        let reason = truncate::chars(reason, REASON_CHARS_MAX);
        let reason = format!("the MCP client cancelled the call: {reason}");
        match self.replace(&session, &request, State::Cancelled(reason.clone())) {
            Some(State::Started(execution)) => log_failure(cancel(api, execution, reason).await),
            Some(State::Joined(execution)) => {
                report(api, execution, CallerState::Disconnected).await;
            }
            Some(State::Cancelled(_)) | None => {}
        }
    }

    /// Reports the caller as disconnected for each unfinished execution of a session.
    pub async fn close(&self, api: &Api, session: &SessionKey) {
        self.sessions.close(session);
        let mut executions = Vec::new();
        self.entries().retain(|entry| {
            if entry.session == *session {
                executions.extend(entry.execution());
            }
            entry.session != *session
        });
        executions.sort_unstable();
        executions.dedup();
        let reports = executions.into_iter();
        join_all(reports.map(|execution| report(api, execution, CallerState::Disconnected))).await;
    }

    fn replace(&self, session: &SessionKey, request: &RequestId, state: State) -> Option<State> {
        let request = digest(request);
        let mut entries = self.entries();
        let is_same = |entry: &Entry| entry.session == *session && entry.request == request;
        let earlier = entries.iter().rposition(is_same);
        let earlier = earlier.and_then(|index| entries.remove(index));
        if entries.len() >= ENTRIES_MAX {
            entries.pop_front();
        }
        entries.push_back(Entry {
            session: session.clone(),
            request,
            state,
        });
        earlier.map(|entry| entry.state)
    }

    fn entries(&self) -> MutexGuard<'_, VecDeque<Entry>> {
        // A panic cannot leave an entry half-written.
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn digest(request: &RequestId) -> Digest {
    Digest::of(format!("{request:?}").as_bytes())
}

impl Entry {
    const fn execution(&self) -> Option<ExecutionId> {
        match self.state {
            State::Started(execution) | State::Joined(execution) => Some(execution),
            State::Cancelled(_) => None,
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
pub async fn report(api: &Api, execution_id: ExecutionId, state: CallerState) {
    let input = CallerReportInput {
        execution_id,
        state,
    };
    let reported =
        api.retry_while_busy::<CallerReportOutput>(OperationName::ExecutionCallerReport, &input);
    log_failure(reported.await.map(drop));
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
