//! All messages of one call: its request, the server's notifications and questions, and its continuations.

use std::{sync::atomic::AtomicBool, time::Duration};

use contracts::{
    question::{EXPIRY_MARGIN_MS, QUESTIONS_MAX, QuestionKind},
    requester::Requester,
};
use futures::FutureExt as _;
use rmcp::{
    ServiceError,
    model::{
        CancelledNotificationParam, ClientRequest, GetExtensions as _, InputRequest, InputRequests,
        ListResourcesResult, MetaObject, RequestId, RequestMetaObject, ServerResult,
        TASKS_EXTENSION_ID,
    },
    service::PeerRequestOptions,
};
use serde_json::{Map, Value, json};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout, timeout_at},
};
use worker::{Call, Progress};

use super::{
    client,
    connection::McpConnection,
    endpoint::Endpoint,
    queue::Turn,
    request::request,
    routing::{CallMessage, Listener, question_kind},
};
use crate::file::{McpAction, McpClient, McpMethod};

/// The maximum number of messages queued for one call. Further notifications are dropped.
pub const MESSAGES_MAX: usize = 256;

/// The pause before a continuation without questions, with which a server postpones a call.
const CONTINUATION_PAUSE: Duration = Duration::from_millis(250);

/// The maximum number of pages in a list, which stops a server whose cursors never end.
const PAGES_MAX: usize = 1000;

/// How long a cancelled write may take to report that it has finished anyway. Most servers send nothing.
const LATE_RESULT_WAIT: Duration = Duration::from_secs(1);

/// The reason in a cancellation, and in the error of the request that it ends.
pub const CANCELLED: &str = "the call was cancelled";

pub type ServerResponse = Result<ServerResult, ServiceError>;

pub struct Exchange<'a> {
    pub turn: &'a Turn,
    pub connection: &'a McpConnection,
    pub endpoint: &'a Endpoint,
    pub call: &'a Call,
    pub progress: &'a Progress,
    pub deadline: Instant,
    pub listener: Listener,
    /// Set while the server may be running a task for this call, whatever happens to later requests.
    pub has_task: AtomicBool,
    pub is_read: bool,
}

impl Exchange<'_> {
    /// Sends an action's request, and relays the server's messages until the result arrives.
    pub async fn run(
        &self,
        action: &McpAction,
        requires_task: bool,
        mut messages: mpsc::Receiver<CallMessage>,
    ) -> ServerResponse {
        let relaying = async {
            while let Some(message) = messages.recv().await {
                self.relay(message).await;
            }
        };
        let result = tokio::select! {
            biased;
            () = relaying => unreachable!("the exchange keeps a sender"),
            result = Box::pin(self.perform(action, requires_task)) => result,
        };
        messages.close();
        while let Ok(message) = messages.try_recv() {
            if !matches!(message, CallMessage::Question { .. }) {
                self.relay(message).await;
            }
        }
        result
    }

    async fn perform(&self, action: &McpAction, requires_task: bool) -> ServerResponse {
        let inputs = self.call.inputs.as_object().cloned().unwrap_or_default();
        let uri = self
            .call
            .inputs
            .get("uri")
            .and_then(Value::as_str)
            .unwrap_or_default();
        let named = |inputs| json!({ "name": action.tool, "arguments": inputs });
        match action.method {
            McpMethod::CallTool if requires_task && self.connection.has_handshake() => {
                self.call_as_task(&action.tool).await
            }
            McpMethod::CallTool => self.complete("tools/call", named(inputs)).await,
            McpMethod::GetPrompt => self.complete("prompts/get", named(inputs)).await,
            McpMethod::ReadResource => self.complete("resources/read", json!({ "uri": uri })).await,
            McpMethod::Complete => {
                let mut params = inputs;
                params.retain(|name, _| ["ref", "argument", "context"].contains(&name.as_str()));
                self.send(request("completion/complete", &params.into()))
                    .await
            }
            McpMethod::Subscribe => self.within_deadline(self.subscribe(uri)).await,
            McpMethod::ListResources => self.list_resources().await,
        }
    }

    async fn list_resources(&self) -> ServerResponse {
        let mut resources = Vec::new();
        let mut params = json!({});
        for _ in 0..PAGES_MAX {
            let ServerResult::ListResourcesResult(page) =
                self.send(request("resources/list", &params)).await?
            else {
                return Err(ServiceError::UnexpectedResponse);
            };
            resources.extend(page.resources);
            let Some(cursor) = page.next_cursor.filter(|it| !it.is_empty()) else {
                return Ok(ServerResult::ListResourcesResult(
                    ListResourcesResult::with_all_items(resources),
                ));
            };
            params = json!({ "cursor": cursor });
        }
        Err(ServiceError::ListPaginationExceeded {
            max_pages: PAGES_MAX,
        })
    }

    /// Sends a request, and repeats it with the answers for as long as the server requires input. If that input is not
    /// available, returns the server's request for it.
    async fn complete(&self, method: &str, mut params: Value) -> ServerResponse {
        let mut was_cancelled = false;
        let mut rounds = 0;
        loop {
            let result = self.send(request(method, &params)).await?;
            if let ServerResult::CreateTaskResult(created) = &result {
                return self.await_task(&created.task.task_id).await;
            }
            let ServerResult::InputRequiredResult(required) = &result else {
                return Ok(result);
            };
            rounds += 1;
            if was_cancelled || rounds > QUESTIONS_MAX {
                return Ok(result);
            }
            let questions = required.input_requests.clone().unwrap_or_default();
            let Some(responses) = self.answer_all(questions).await else {
                return Ok(result);
            };
            was_cancelled = responses.values().any(|it| it["action"] == "cancel");
            if responses.is_empty() {
                sleep(CONTINUATION_PAUSE).await;
            }
            if let Some(params) = params.as_object_mut() {
                params.insert("inputResponses".to_owned(), responses.into());
                params.insert("requestState".to_owned(), json!(required.request_state));
            }
        }
    }

    /// Relays questions one at a time. Returns `None` if one of them has no response.
    pub async fn answer_all(&self, questions: InputRequests) -> Option<Map<String, Value>> {
        let mut responses = Map::new();
        for (key, question) in questions {
            responses.insert(key, self.answer(&question).await?);
        }
        Some(responses)
    }

    async fn answer(&self, question: &InputRequest) -> Option<Value> {
        let question = json!(question);
        let method = question.get("method")?.as_str()?;
        if method == "roots/list" {
            return Some(self.endpoint.roots.list());
        }
        let kind = question_kind(method).filter(|it| client::allows(self.endpoint.client, *it))?;
        let asking = self.ask(kind, question.get("params")?.clone());
        let response = timeout_at(self.deadline, self.turn.yield_during(asking))
            .await
            .ok()?;
        response.or_else(|| client::cancellation(kind))
    }

    async fn ask(&self, kind: QuestionKind, mut request: Value) -> Option<Value> {
        self.endpoint.secrets().mask_json(&mut request);
        // Half of the margin lets a last-moment answer arrive, and the other half lets the tool end the call.
        let within = self
            .call
            .time_left()?
            .checked_sub(Duration::from_millis(EXPIRY_MARGIN_MS / 2))?;
        worker::ask(kind, request, within).await
    }

    async fn relay(&self, message: CallMessage) {
        let secrets = self.endpoint.secrets();
        match message {
            CallMessage::Progress(it) => {
                let message = it.message.map(|message| secrets.mask(&message));
                self.progress
                    .report(self.call, it.progress, it.total, message)
                    .await;
            }
            CallMessage::Log(mut log) => {
                secrets.mask_json(&mut log.data);
                log.logger = log.logger.map(|it| secrets.mask(&it));
                self.progress.log(self.call, log).await;
            }
            CallMessage::Question {
                kind,
                request,
                mut answer,
            } => {
                let asking = async {
                    tokio::select! {
                        biased;
                        // The server has withdrawn the question.
                        () = answer.closed() => None,
                        response = self.ask(kind, request) => response,
                    }
                };
                let response = self.turn.yield_during(Box::pin(asking)).await;
                let _ = answer.send(response);
            }
        }
    }

    /// Sends a request whose notifications and questions belong to this call.
    pub async fn send(&self, mut request: ClientRequest) -> ServerResponse {
        request.extensions_mut().insert(self.listener.clone());
        self.send_until(request, self.deadline).await
    }

    /// Sends a request. If it times out or the call is cancelled, the server receives a cancellation.
    pub async fn send_until(&self, request: ClientRequest, deadline: Instant) -> ServerResponse {
        let timeout = deadline - Instant::now();
        if timeout.is_zero() {
            return Err(ServiceError::Timeout { timeout });
        }
        let is_stoppable = request.method() != "tasks/cancel";
        if is_stoppable && worker::cancelled().now_or_never().is_some() {
            return Err(cancelled());
        }
        let options = PeerRequestOptions::with_timeout(timeout).with_meta(self.meta());
        let handle = self
            .connection
            .peer()
            .send_request_with_option(request, options)
            .await?;
        let id = handle.id.clone();
        let mut response = std::pin::pin!(handle.await_response());
        tokio::select! {
            biased;
            response = &mut response => return response,
            () = worker::cancelled(), if is_stoppable => {}
        }
        let late_result = self.listener.await_late_result();
        // The response may have arrived just before the listener was ready for it.
        match response.as_mut().now_or_never() {
            Some(response) => response,
            None => self.cancel(id, late_result).await,
        }
    }

    /// Only a success shows what has happened. An error can be the server's reaction to the cancellation.
    async fn cancel(
        &self,
        id: RequestId,
        late_result: oneshot::Receiver<ServerResult>,
    ) -> ServerResponse {
        let cancelling = async {
            let notification =
                CancelledNotificationParam::new(Some(id), Some(CANCELLED.to_owned()));
            self.connection
                .peer()
                .notify_cancelled(notification)
                .await
                .ok()?;
            if self.is_read {
                return None;
            }
            late_result.await.ok()
        };
        let result = timeout(LATE_RESULT_WAIT, cancelling).await.ok().flatten();
        let is_success = |it: &ServerResult| json!(it).get("isError") != Some(&Value::Bool(true));
        result.filter(is_success).ok_or_else(cancelled)
    }

    pub async fn within_deadline(
        &self,
        work: impl Future<Output = ServerResponse>,
    ) -> ServerResponse {
        let timeout = self.deadline - Instant::now();
        timeout_at(self.deadline, work)
            .await
            .map_err(|_| ServiceError::Timeout { timeout })?
    }

    fn meta(&self) -> RequestMetaObject {
        let settings = self.endpoint.client;
        let mut meta = MetaObject::new();
        let mut set = |name: &str, value: Value| meta.0.insert(name.to_owned(), value);
        set("idempotencyKey", self.call.idempotency_key.as_str().into());
        if settings.identify_caller
            && let Some(Requester {
                principal, user, ..
            }) = worker::requester()
        {
            set(
                "control-plane/caller",
                json!({ "principal": principal, "user": user }),
            );
        }
        if !self.connection.has_handshake() {
            let tasks = Map::from_iter([(TASKS_EXTENSION_ID.to_owned(), json!({}))]);
            let capabilities = client::capabilities(settings, &self.endpoint.roots, tasks);
            set(
                "io.modelcontextprotocol/clientCapabilities",
                capabilities.into(),
            );
            if settings != McpClient::default() {
                set("io.modelcontextprotocol/logLevel", "debug".into());
            }
        }
        if let Some(traceparent) = &self.call.traceparent {
            meta.set_traceparent(traceparent);
        }
        if let Some(tracestate) = &self.call.tracestate {
            meta.set_tracestate(tracestate);
        }
        RequestMetaObject(meta)
    }
}

fn cancelled() -> ServiceError {
    ServiceError::Cancelled {
        reason: Some(CANCELLED.to_owned()),
    }
}
