//! Runs a tool call: submits an intent, waits for its outcome, and records that the caller has received (collected)
//! the result.
//!
//! A client may time out, lose a response or repeat a call. An identical call therefore joins the earlier execution
//! instead of starting a new one. Once the result has been collected, an identical call starts a new execution.

mod activity;
mod feed;
mod follow;

use std::{sync::Arc, time::Duration};

use client::{
    api::Api,
    failure::{ApiRejection, Failure},
    retry::retry_if_rate_limited,
};
use contracts::{
    events::intake::CallerState,
    ids::{ExecutionId, Fingerprint},
    manifest::Effect,
    operations::{
        action::ActionSummary,
        execution::{GetInput, GetOutput, StepStatus},
        explanation::Standing,
        intent::{CALL_STEP, Join, SubmitOutput, call_text},
    },
    plan::Mode,
    position::Positions,
    problem::Code,
    registry::OperationName,
    step_error::StepError,
};
use domain::execution::intake::{SubmissionEndpoint, keyed_id};
use rmcp::{ErrorData, RoleServer, model::ProtocolVersion, service::RequestContext};
use serde_json::{Map, Value, json};
use tokio::{
    sync::SemaphorePermit,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

use self::follow::Follower;
use crate::{
    call_id::{call_key, take_call_id},
    catalogue::protocol_error,
    connection::Connection,
    elicitation::Delivery,
    local::Shared,
    pacing::Allowance,
    requests::{self, Requests, SessionKey},
    result::{self, Replay},
    staleness,
    view::View,
};

/// How long a call waits for an approver, a hold or a worker. Some clients time out after five seconds.
pub const WAIT_S_DEFAULT: u64 = 3;
pub use edge::http::mcp::WAIT_S_MAX;

/// How long a submission waits for its result, before the call follows the execution's feed instead.
const SUBMIT_WAIT_MS: u64 = 200;

/// The same for a call that wants progress or log messages. Only the feed carries them, so the first can be this late.
const REPORTED_SUBMIT_WAIT_MS: u64 = 50;

/// How long a result is delayed while its collection is recorded. If the client timed out meanwhile, its retry would
/// repeat the effect.
const COLLECTION_WAIT: Duration = Duration::from_secs(3);

const ERASED: &str = "has ended, but was erased, so its outcome is no longer available (ERASED). Check the \
                      current state, and do not repeat it unless the user wants it to run again. To do so, pass a new `_callId`.";

/// An MCP request and its caller.
pub struct Request {
    pub api: Api,
    pub view: View,
    pub context: RequestContext<RoleServer>,
    /// `None` if the transport cannot match a cancellation to its request.
    pub session: Option<SessionKey>,
    pub requests: Arc<Requests>,
    /// Set only over stdio.
    pub connection: Option<Arc<Connection>>,
    /// Set only over HTTP. Cancelled when the server shuts down.
    pub server_stop: Option<CancellationToken>,
    pub console_url: String,
    pub received: Instant,
    pub wait: Duration,
    /// `None` if the request cannot carry questions.
    pub questions: Option<Delivery>,
    /// The execution whose questions this request answers. The request then submits nothing.
    pub resumed: Option<ExecutionId>,
}

/// An intent to submit.
pub struct Intent {
    pub text: String,
    pub draft: Value,
    pub mode: Option<Mode>,
    pub deduplication: Deduplication,
    pub wait_policy: WaitPolicy,
}

/// How a repeated, identical request is treated.
pub enum Deduplication {
    /// Every request starts a new execution.
    Disabled,
    Join(Join),
    /// Every request with this idempotency key returns the same execution, even after its result was collected.
    Keyed(String),
}

/// How long a request waits while the execution is running.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WaitPolicy {
    /// Wait for as long as the tool runs, as a direct call to the tool would.
    Tool,
    /// Wait for a little less than most clients do.
    Plan,
    /// Wait only for `Request::wait`, the same time as for an approval.
    Brief,
}

pub enum Outcome {
    /// The control plane rejected the intent for this reason.
    Rejected(String),
    /// The execution, finished or not.
    Execution {
        output: Box<GetOutput>,
        replay: Replay,
    },
}

impl Outcome {
    /// Returns whether the call waits or has failed because of its server's state.
    pub fn is_stopped_by_server(&self) -> bool {
        let Self::Execution { output, .. } = self else {
            return false;
        };
        let mut steps = output.execution.steps.iter().flatten();
        let has_failed = steps.any(|it| {
            let error = it.error_code.as_deref().and_then(StepError::parse);
            it.status != StepStatus::Completed
                && matches!(
                    error,
                    Some(
                        StepError::ToolUnreachable
                            | StepError::ToolBrokeOff
                            | StepError::ToolUnauthorized
                            | StepError::CredentialsUnavailable
                    )
                )
        });
        has_failed || result::reasons(output).any(|it| it.kind == Standing::Worker)
    }

    /// Returns whether the intent was rejected, or failed before it had a plan.
    pub fn has_no_plan(&self) -> bool {
        match self {
            Self::Rejected(_) => true,
            Self::Execution { output, .. } => {
                let record = &output.execution;
                record.status.is_terminal() && record.steps.as_ref().is_none_or(Vec::is_empty)
            }
        }
    }
}

impl Request {
    /// Calls an action. The arguments are always treated as literal data, regardless of their field names.
    pub async fn call_action(
        &self,
        action: &ActionSummary,
        mut arguments: Map<String, Value>,
    ) -> Result<Outcome, ErrorData> {
        let is_own = action.input.pointer("/properties/_callId").is_some();
        let call_id = (!is_own).then(|| take_call_id(&mut arguments)).flatten();
        let mut inputs = Value::Object(arguments);
        if has_plan_syntax(&inputs) {
            inputs = json!({ "$literal": inputs });
        }
        // The draft omits the version, so that a call stays identical across skill upgrades.
        let mut draft =
            json!({ "steps": [{ "id": CALL_STEP, "uses": action.uses, "with": inputs }] });
        let dedup = match call_id {
            _ if action.effect == Effect::Read => Deduplication::Join(Join::IfApprovalRequired),
            Some(id) => {
                if let Some(pinned) = self.pinned_draft(action, &draft, &id).await? {
                    draft = pinned;
                }
                Deduplication::Keyed(call_key(&draft, &id)?)
            }
            None => Deduplication::Join(Join::Always),
        };
        self.submit(Intent {
            text: call_text(&action.uses),
            draft,
            mode: None,
            deduplication: dedup,
            wait_policy: WaitPolicy::Tool,
        })
        .await
    }

    /// Supports idempotency keys stored by earlier releases, which included the skill version in the draft. Returns
    /// that versioned draft if an execution exists for it and `call_id`, so that the repeated call finds the same
    /// execution.
    async fn pinned_draft(
        &self,
        action: &ActionSummary,
        draft: &Value,
        call_id: &Value,
    ) -> Result<Option<Value>, ErrorData> {
        let mut pinned = draft.clone();
        if let Some(uses) = pinned.pointer_mut("/steps/0/uses") {
            *uses = json!(format!(
                "{}@{}/{}",
                action.skill_key, action.version, action.action
            ));
        }
        let api = &self.api;
        let key = call_key(&pinned, call_id)?;
        let input = GetInput {
            execution_id: keyed_id(
                &api.workspace,
                SubmissionEndpoint::Http,
                api.principal.as_str(),
                &key,
            ),
            include_payloads: None,
            reveal_secrets: None,
            include_summaries: None,
            at_least: None,
        };
        let allowance = self.allowance();
        let _permit = allowance.queries.acquire().await;
        match retry_if_rate_limited(|| api.call::<GetOutput>(OperationName::ExecutionGet, &input))
            .await
        {
            Ok(_) => Ok(Some(pinned)),
            Err(Failure::Rejected(rejection)) if rejection.status == 404 => Ok(None),
            Err(failure) => Err(protocol_error(&failure)),
        }
    }

    /// Submits an intent and waits for its outcome.
    pub async fn submit(&self, intent: Intent) -> Result<Outcome, ErrorData> {
        if let Some(id) = self.resumed {
            let output = Box::new(self.wait_for(id, intent.wait_policy, false).await?);
            self.record_collection(&output).await;
            return Ok(Outcome::Execution {
                output,
                replay: Replay::No,
            });
        }
        let (join, key) = match &intent.deduplication {
            Deduplication::Disabled => (None, None),
            Deduplication::Join(join) => (Some(*join), None),
            Deduplication::Keyed(key) => (None, Some(key.as_str())),
        };
        let wait_ms = match (intent.wait_policy, self.wants_reports()) {
            // A plan reports each of its events as progress.
            (WaitPolicy::Brief, _) | (WaitPolicy::Plan, true) => None,
            (WaitPolicy::Tool, true) => Some(REPORTED_SUBMIT_WAIT_MS),
            (WaitPolicy::Tool | WaitPolicy::Plan, false) => Some(SUBMIT_WAIT_MS),
        };
        let (client_key, environment) = self
            .share()
            .await?
            .map(|it| (it.key, it.environment))
            .unzip();
        let mut body = json!({
            "workspaceId": self.api.workspace, "text": intent.text, "channelKey": contracts::operations::intent::MCP_CHANNEL,
            "mode": intent.mode, "join": join, "waitMs": wait_ms,
            "requestId": self.request_id(), "localClientKey": client_key, "localEnvironment": environment,
        });
        if let Value::Object(fields) = &mut body {
            fields.retain(|_, value| !value.is_null());
            fields.insert("draft".to_owned(), intent.draft);
        }
        let allowance = self.allowance();
        let Some(permit) = self.await_submission(&allowance).await? else {
            return Ok(Outcome::Rejected(
                "Nothing was run, because too many of your calls are being submitted. Try again."
                    .to_owned(),
            ));
        };
        if allowance.submissions.available_permits() == 0
            && let Value::Object(fields) = &mut body
        {
            // Other submissions are waiting.
            fields.remove("waitMs");
        }
        let submitted = self
            .api
            .call_with_key(OperationName::IntentSubmit, &body, key)
            .await;
        drop(permit);
        let submitted: SubmitOutput = match submitted {
            Ok(submitted) => submitted,
            Err(Failure::Rejected(rejection)) => {
                return Ok(Outcome::Rejected(describe_rejection(&rejection)));
            }
            Err(failure) => return Err(protocol_error(&failure)),
        };
        drop(body);
        let is_joined = submitted.joined == Some(true);
        let id = submitted.execution_id;
        let output = match submitted.result {
            Some(result) => {
                if self.wants_reports() {
                    Follower::new(self, id, intent.wait_policy, !is_joined)
                        .catch_up()
                        .await;
                }
                result
            }
            None => self.wait_for(id, intent.wait_policy, !is_joined).await?,
        };
        let is_repeated = is_joined || (key.is_some() && output.execution.collected_at.is_some());
        let may_be_stale = is_joined && join == Some(Join::Always);
        let replay = if may_be_stale && staleness::is_stale(&self.api, &output).await {
            Replay::Stale
        } else if is_repeated {
            Replay::Yes
        } else {
            Replay::No
        };
        // Mark the result as collected only if a later request could otherwise join this execution.
        let is_joinable = match intent.deduplication {
            Deduplication::Disabled => false,
            Deduplication::Join(Join::IfApprovalRequired) => {
                output.execution.requires_approval == Some(true)
            }
            Deduplication::Join(Join::Always | Join::IfNotStarted) | Deduplication::Keyed(_) => {
                true
            }
        };
        if is_joinable {
            self.record_collection(&output).await;
        }
        Ok(Outcome::Execution {
            output: Box::new(output),
            replay,
        })
    }

    async fn share(&self) -> Result<Option<Shared>, ErrorData> {
        let Some(connection) = &self.connection else {
            return Ok(None);
        };
        let shared = connection.share(&self.context).await;
        shared.map_err(|it| {
            ErrorData::internal_error(format!("nothing was run: {}", it.chain()), None)
        })
    }

    /// Waits until the caller may submit another intent. Returns `None` if that takes too long.
    async fn await_submission<'a>(
        &self,
        allowance: &'a Allowance,
    ) -> Result<Option<SemaphorePermit<'a>>, ErrorData> {
        let limit = if self.server_stop.is_some() {
            requests::SUBMISSION_DELAY_MAX.saturating_sub(self.received.elapsed())
        } else {
            Duration::MAX
        };
        let acquiring = timeout(limit, allowance.submissions.acquire());
        let acquired = self.context.ct.run_until_cancelled(acquiring).await;
        match acquired {
            Some(acquired) if !self.is_cancelled() => Ok(acquired.ok().and_then(Result::ok)),
            _ => Err(ErrorData::internal_error("the request was cancelled", None)),
        }
    }

    /// Waits until the execution finishes or the wait times out, and returns its latest state. Fails if the caller
    /// cancels or disconnects first.
    pub async fn wait_for(
        &self,
        id: ExecutionId,
        policy: WaitPolicy,
        started_execution: bool,
    ) -> Result<GetOutput, ErrorData> {
        // Over HTTP, the cancellation of this request does not end it, and can reach another replica.
        if !started_execution && self.server_stop.is_some() && self.session.is_some() {
            requests::report(&self.api, id, CallerState::Waiting, self.request_id()).await;
        }
        let followed = async {
            let stop = self.server_stop.clone().unwrap_or_default();
            let wait = Follower::new(self, id, policy, started_execution).run();
            let followed = stop.run_until_cancelled(Box::pin(wait));
            followed.await.unwrap_or_else(|| {
                let message = format!(
                    "the server is shutting down, and execution {id} may still be running. Call \
                     `wait_for_result` with this id later."
                );
                Err(ErrorData::internal_error(message, None))
            })
        };
        let Some(output) = self.context.ct.run_until_cancelled(followed).await else {
            self.abandon(id, started_execution).await;
            return Err(ErrorData::internal_error("the request was cancelled", None));
        };
        let output = output?;
        let record = &output.execution;
        if record.caller_disconnected_at.is_some()
            && self.is_requester(&output)
            && !self.context.ct.is_cancelled()
        {
            requests::report(&self.api, id, CallerState::Waiting, self.request_id()).await;
        }
        Ok(output)
    }

    /// Records that the caller received this result. An unknown outcome is never marked as collected, so that an
    /// identical call cannot accidentally repeat the effect.
    pub async fn record_collection(&self, output: &GetOutput) {
        let record = &output.execution;
        if record.status.is_terminal()
            && record.collected_at.is_none()
            && !result::is_outcome_unknown(output)
            && self.is_requester(output)
            && !self.is_cancelled()
        {
            let api = self.api.clone();
            let id = record.execution_id;
            let request = self.request_id();
            let allowance = self.allowance();
            let report = tokio::spawn(async move {
                let _permit = allowance.reports.acquire().await;
                requests::report(&api, id, CallerState::Collected, request).await
            });
            let _ = timeout(COLLECTION_WAIT, report).await;
        }
    }

    pub async fn get(
        &self,
        execution_id: ExecutionId,
        at_least: Option<Positions>,
    ) -> Result<GetOutput, ErrorData> {
        self.query(execution_id, at_least, true).await
    }

    async fn query(
        &self,
        execution_id: ExecutionId,
        at_least: Option<Positions>,
        with_payloads: bool,
    ) -> Result<GetOutput, ErrorData> {
        let input = GetInput {
            execution_id,
            include_payloads: Some(with_payloads),
            reveal_secrets: None,
            include_summaries: self.can_confirm().then_some(true),
            at_least,
        };
        let allowance = self.allowance();
        let _permit = allowance.queries.acquire().await;
        let output = self
            .api
            .retry_while_busy(OperationName::ExecutionGet, &input)
            .await;
        output.map_err(|failure| match &failure {
            Failure::Rejected(rejection) if matches!(rejection.status, 403 | 404) => {
                ErrorData::invalid_params(failure.to_string(), None)
            }
            Failure::Rejected(rejection) if rejection.status == 410 => {
                ErrorData::invalid_params(format!("execution {execution_id} {ERASED}"), None)
            }
            Failure::Rejected(rejection) if rejection.status == 401 => {
                let message = format!(
                    "the credential was revoked or has expired, so the result of execution {execution_id} is \
                     not available. Do not repeat the call: ask an operator to check the execution."
                );
                ErrorData::internal_error(message, None)
            }
            Failure::Rejected(_)
            | Failure::Unreachable { .. }
            | Failure::Unsuccessful(_)
            | Failure::Usage(_)
            | Failure::Inconclusive(_)
            | Failure::Interrupted
            | Failure::Other(_) => {
                let message = format!(
                    "cannot read execution {execution_id}, which may still be running: {failure}. Call \
                     `wait_for_result` with this id later."
                );
                ErrorData::internal_error(message, None)
            }
        })
    }

    pub fn allowance(&self) -> Arc<Allowance> {
        let caller = (self.api.workspace.clone(), self.api.principal.clone());
        self.requests.pacing.of(caller)
    }

    fn wants_reports(&self) -> bool {
        self.context.meta.get_progress_token().is_some() || self.log_level().is_some()
    }

    pub fn supports_tasks(&self) -> bool {
        let client = self.context.client_capabilities();
        client.is_some_and(|client| client.supports_tasks())
    }

    /// Returns whether this process knows that the client has cancelled the request.
    fn is_cancelled(&self) -> bool {
        let id = self.request_id();
        self.context.ct.is_cancelled() || id.is_some_and(|it| self.requests.is_being_cancelled(&it))
    }

    fn request_id(&self) -> Option<Fingerprint> {
        Some(self.session.as_ref()?.request_id(&self.context.id))
    }

    pub fn is_requester(&self, output: &GetOutput) -> bool {
        let actor = output.execution.actor.as_ref();
        actor.is_some_and(|actor| *actor.acting_principal() == self.api.principal)
    }

    /// Handles a request whose caller cancelled it or disconnected.
    async fn abandon(&self, id: ExecutionId, started_execution: bool) {
        let is_serving = self
            .server_stop
            .as_ref()
            .is_some_and(|it| !it.is_cancelled());
        // From this protocol version on, an HTTP client cancels a request by closing its stream.
        let version = self.context.protocol_version();
        let is_cancel =
            version.is_some_and(|it| it.as_str() >= ProtocolVersion::V_2026_07_28.as_str());
        if is_cancel && started_execution && is_serving {
            let reason = "the MCP client cancelled the call by closing its stream".to_owned();
            requests::log_failure(requests::cancel_persistently(&self.api, id, reason).await);
        } else {
            requests::report(&self.api, id, CallerState::Disconnected, self.request_id()).await;
        }
    }
}

/// Describes the API's error for a submission. An agent has no idempotency key, which the API's own advice assumes.
fn describe_rejection(rejection: &ApiRejection) -> String {
    match rejection.status {
        410 => format!("Nothing was run. An identical earlier call {ERASED}"),
        500.. => {
            let advice = Code::ServiceUnavailable.advice();
            let cause = rejection
                .detail
                .trim_end_matches(advice)
                .trim_end_matches(": ");
            format!(
                "The control plane is unavailable, and may have accepted this call. Repeat it with exactly the same arguments, \
                 which continues an accepted call instead of running it twice. Cause: {cause} ({})",
                rejection.code
            )
        }
        _ if rejection.code == Code::IdempotencyConflict.as_str() => {
            "Nothing was run, because this `_callId` belongs to an earlier call with other arguments, or from a client with \
             other variables. Pass a new one only if the user wants another call."
                .to_owned()
        }
        _ => rejection.describe(),
    }
}

/// Returns true if any field would be interpreted as plan syntax.
fn has_plan_syntax(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_plan_syntax),
        Value::Object(fields) => fields
            .iter()
            .any(|(name, value)| name.starts_with('$') || has_plan_syntax(value)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
