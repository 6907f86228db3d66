//! Determines the call that a server's notification or question belongs to.
//!
//! A message belongs to a call if it arrives on the call's response stream, or has its progress token or task ID. Standard
//! output and HTTP+SSE have one stream for all calls. There, a message belongs to a call only if the session has one
//! requester and no other call can be running. Anything else is rejected rather than guessed.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use contracts::{progress::LogMessage, question::QuestionKind};
use rmcp::{
    RoleClient,
    model::{
        ClientJsonRpcMessage, ClientRequest, GetExtensions as _, GetMeta as _, JsonRpcMessage,
        ProgressNotificationParam, ProgressToken, RequestId, ServerJsonRpcMessage,
        ServerNotification, ServerRequest, ServerResult,
    },
    service::InboundStreamOrigin,
    transport::Transport,
};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};

/// A connection with this many unfinished requests is replaced. Servers need not respond to a cancelled request.
const REQUESTS_MAX: usize = 4096;

/// The `_meta` field that identifies the task of a message.
pub const RELATED_TASK: &str = "io.modelcontextprotocol/related-task";

/// A message from the server to a running call.
pub enum CallMessage {
    Progress(ProgressNotificationParam),
    Log(LogMessage),
    Question {
        kind: QuestionKind,
        request: Value,
        answer: oneshot::Sender<Option<Value>>,
    },
}

/// The receiver of a call's messages. It is attached to each of the call's requests as an extension.
#[derive(Clone)]
pub struct Listener {
    pub messages: mpsc::Sender<CallMessage>,
    /// Whether the session is only ever used by this call's requester.
    pub owns_session: bool,
    /// Set if a question that may have belonged to this call was rejected.
    pub missed_question: Arc<AtomicBool>,
    /// Set once the call is cancelled, after which `rmcp` discards its result.
    pub late_result: Arc<Mutex<Option<oneshot::Sender<ServerResult>>>>,
}

impl Listener {
    /// Returns a receiver for a result that arrives although the call is cancelled.
    pub fn await_late_result(&self) -> oneshot::Receiver<ServerResult> {
        let (sender, receiver) = oneshot::channel();
        *self
            .late_result
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = Some(sender);
        receiver
    }

    fn offer_late_result(&self, result: &ServerResult) {
        let sender = self
            .late_result
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let Some(sender) = sender {
            let _ = sender.send(result.clone());
        }
    }

    /// Delivers a notification, unless the call has ended or is too far behind.
    pub fn notify(&self, message: CallMessage) {
        let _ = self.messages.try_send(message);
    }
}

/// A transport that routes messages in their order of arrival. `rmcp` runs each handler in its own task, so a response could
/// otherwise overtake them.
pub struct Routed<T> {
    transport: T,
    requests: Requests,
    is_lost: Arc<AtomicBool>,
}

#[derive(Clone, Default)]
struct Requests(Arc<Mutex<HashMap<RequestId, SentRequest>>>);

struct SentRequest {
    listener: Listener,
    progress_token: Option<ProgressToken>,
    task_id: Option<Value>,
    has_response: bool,
}

impl Requests {
    fn lock(&self) -> MutexGuard<'_, HashMap<RequestId, SentRequest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn find(&self, matches: impl Fn(&SentRequest) -> bool) -> Option<Listener> {
        self.lock()
            .values()
            .find(|it| matches(it))
            .map(|it| it.listener.clone())
    }

    /// Returns the only call that the server can be working on.
    fn only_call(&self) -> Option<Listener> {
        let requests = self.lock();
        let mut running = requests
            .values()
            .filter(|it| it.may_be_running())
            .map(|it| &it.listener);
        let first = running.next()?;
        let is_alone = running.all(|it| it.messages.same_channel(&first.messages));
        (is_alone && first.owns_session).then(|| first.clone())
    }

    fn finish(&self, id: &RequestId) {
        if let Some(request) = self.lock().get_mut(id) {
            request.has_response = true;
        }
    }
}

impl SentRequest {
    /// A request can start a task that outlives its response.
    fn may_be_running(&self) -> bool {
        !self.has_response || !self.listener.messages.is_closed()
    }

    fn is_abandoned(&self) -> bool {
        !self.has_response && self.listener.messages.is_closed()
    }
}

impl<T> Routed<T> {
    pub fn new(transport: T, is_lost: &Arc<AtomicBool>) -> Self {
        Self {
            transport,
            requests: Requests::default(),
            is_lost: Arc::clone(is_lost),
        }
    }

    /// Records a call's request, and returns its ID.
    fn register(&self, message: &ClientJsonRpcMessage) -> Option<RequestId> {
        let JsonRpcMessage::Request(sent) = message else {
            return None;
        };
        let task_id = if let ClientRequest::CustomRequest(custom) = &sent.request {
            custom.params.as_ref().and_then(|it| it.get("taskId"))
        } else {
            None
        };
        let request = SentRequest {
            listener: sent.request.extensions().get::<Listener>()?.clone(),
            progress_token: sent.request.get_meta().get_progress_token(),
            task_id: task_id.cloned(),
            has_response: false,
        };
        let mut requests = self.requests.lock();
        requests.retain(|_, it| it.may_be_running());
        requests.insert(sent.id.clone(), request);
        if requests.len() > REQUESTS_MAX {
            self.is_lost.store(true, Ordering::Relaxed);
        }
        Some(sent.id.clone())
    }

    fn listener_of(&self, request: &ServerRequest) -> Option<Listener> {
        if let Some(InboundStreamOrigin::OutboundRequest(id)) = request.extensions().get() {
            return self.requests.lock().get(id).map(|it| it.listener.clone());
        }
        if let Some(task) = request.get_meta().get(RELATED_TASK) {
            let id = task.get("taskId")?;
            return self.requests.find(|it| it.task_id.as_ref() == Some(id));
        }
        let listener = self.requests.only_call();
        if listener.is_none() {
            for request in self
                .requests
                .lock()
                .values()
                .filter(|it| it.listener.owns_session)
            {
                request
                    .listener
                    .missed_question
                    .store(true, Ordering::Relaxed);
                if request.is_abandoned() {
                    // A call that timed out would make every later question ambiguous too.
                    self.is_lost.store(true, Ordering::Relaxed);
                }
            }
        }
        listener
    }

    fn route_notification(&self, notification: &ServerNotification) {
        if let ServerNotification::ProgressNotification(progress) = notification {
            let token = Some(&progress.params.progress_token);
            if let Some(listener) = self.requests.find(|it| it.progress_token.as_ref() == token) {
                listener.notify(CallMessage::Progress(progress.params.clone()));
            }
        } else if let Some(log) = log_message(&json!(notification))
            && let Some(listener) = self.requests.only_call()
        {
            listener.notify(CallMessage::Log(log));
        }
    }
}

impl<T: Transport<RoleClient>> Transport<RoleClient> for Routed<T> {
    type Error = T::Error;

    fn send(
        &mut self,
        message: ClientJsonRpcMessage,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send + 'static {
        let id = self.register(&message);
        let requests = self.requests.clone();
        let sending = self.transport.send(message);
        async move {
            let sent = sending.await;
            if let Some(id) = id
                && sent.is_err()
            {
                requests.finish(&id);
            }
            sent
        }
    }

    async fn receive(&mut self) -> Option<ServerJsonRpcMessage> {
        let mut message = self.transport.receive().await?;
        match &mut message {
            JsonRpcMessage::Request(it) => {
                if question_kind(it.request.method()).is_some()
                    && let Some(listener) = self.listener_of(&it.request)
                {
                    it.request.extensions_mut().insert(listener);
                }
            }
            JsonRpcMessage::Notification(it) => self.route_notification(&it.notification),
            JsonRpcMessage::Response(it) => {
                if let Some(request) = self.requests.lock().get(&it.id) {
                    request.listener.offer_late_result(&it.result);
                }
                self.requests.finish(&it.id);
            }
            JsonRpcMessage::Error(it) => {
                if let Some(id) = &it.id {
                    self.requests.finish(id);
                }
            }
        }
        Some(message)
    }

    async fn close(&mut self) -> Result<(), Self::Error> {
        self.transport.close().await
    }
}

pub fn question_kind(method: &str) -> Option<QuestionKind> {
    match method {
        "elicitation/create" => Some(QuestionKind::Elicitation),
        "sampling/createMessage" => Some(QuestionKind::Sampling),
        _ => None,
    }
}

/// Returns the content of a log notification, and `None` for any other message.
pub fn log_message(message: &Value) -> Option<LogMessage> {
    if message.get("method")? != "notifications/message" {
        return None;
    }
    serde_json::from_value(message.get("params")?.clone()).ok()
}
