//! Serves the tools, prompts and resources of an MCP server as actions.
//!
//! * `sessions`: separates the state of requesters; [`connection`]: a session's connection, reopened when it is lost
//! * `session_state`: what a call can rely on in its session; `selection`: stores what it has selected
//! * `exchange`: the messages of one call; `tasks` and `subscriptions`: work that outlasts a request
//! * [`open_error`]: why a connection failed; `request`: builds requests
//! * `task_marks`: the tools that require a task; `subscribers`: the subscribed resources of a connection
//! * `queue`: which calls run at the same time
//! * `client`: responds to the server's requests; `routing`: finds the call that a message belongs to
//! * `endpoint`: starts or connects to a server; `http_client`: handles credentials and lost sessions over HTTP
//! * [`local_clients`]: a server that inherits from its caller's client; `roots`: the folders that it receives
//! * `health`: whether the server can be reached; `supervision`: checks that, and compares its tools
//! * [`digest`]: detects a tool that has changed
//! * `outcome`: determines the outcome of the effect from the response or its absence
//! * [`native`]: the server's original result, for agents
//! * [`numbers`]: preserves long numbers in messages; `size`: their size limit
//! * [`import`]: imports a server's tools as actions

mod client;
pub mod connection;
pub mod digest;
mod endpoint;
mod exchange;
mod health;
mod http_client;
pub mod import;
pub mod local_clients;
pub mod native;
pub mod numbers;
pub mod open_error;
mod outcome;
mod queue;
mod request;
mod roots;
mod routing;
mod selection;
mod session_state;
mod sessions;
mod size;
mod subscribers;
mod subscriptions;
mod supervision;
mod task_marks;
mod tasks;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use contracts::{
    canonical::Digest,
    ids::{ActionName, Fingerprint},
    requester::SessionRequest,
    selection::is_selecting,
    server_queue::{TurnCommand, TurnRequest, WAIT_MAX},
    step_error::StepError,
};
use tokio::{
    sync::{Mutex, mpsc},
    time::{Instant, timeout},
};
use worker::{Call, Failure, Progress, Reply, Response, Unavailable};

use self::{
    connection::{ListedTool, McpConnection},
    endpoint::Endpoint,
    exchange::Exchange,
    local_clients::LocalClients,
    open_error::OpenError,
    queue::{Need, Queue, Turn},
    routing::Listener,
    selection::Markers,
    session_state::{Use, unselected},
    sessions::{Session, SessionPool},
};
use crate::{
    BUSY_WAIT,
    accounts::Account,
    file::{BridgeFileError, McpAction, McpTools},
    milliseconds,
    store::Store,
};

/// An MCP server and its actions.
pub struct Server {
    pub(crate) sessions: Arc<SessionPool>,
    is_personal: bool,
    actions: BTreeMap<ActionName, McpAction>,
    queue: Arc<Queue>,
    /// The actions that select what later calls act on.
    selecting: BTreeSet<String>,
    store: Store,
    /// The actions whose tools differed from the signed ones when they were last compared.
    changed: Mutex<BTreeSet<ActionName>>,
}

impl Server {
    pub fn new(
        tools: McpTools,
        is_personal: bool,
        clients: Option<Arc<dyn LocalClients>>,
        store: &Store,
    ) -> Result<Self, BridgeFileError> {
        let endpoint = Endpoint::new(&tools.server, tools.start_timeout_ms, tools.client)?;
        Ok(Self {
            sessions: Arc::new(SessionPool::new(endpoint, is_personal, clients)),
            is_personal,
            selecting: selecting(&tools.actions),
            store: store.clone(),
            actions: tools.actions,
            queue: Arc::default(),
            changed: Mutex::default(),
        })
    }

    /// Returns a server that shares these sessions but has the actions of another version of the skill.
    #[must_use]
    pub fn with_actions(&self, actions: BTreeMap<ActionName, McpAction>, store: &Store) -> Self {
        Self {
            sessions: Arc::clone(&self.sessions),
            is_personal: self.is_personal,
            selecting: selecting(&actions),
            store: store.clone(),
            actions,
            queue: Arc::clone(&self.queue),
            changed: Mutex::default(),
        }
    }

    /// Sends an action's request and reports the outcome within the given time.
    pub async fn call(
        &self,
        call: &Call,
        within: Duration,
        account: &Account,
        is_read: bool,
        progress: &Progress,
    ) -> Response {
        let Some(mcp_action) = self.action(&call.action) else {
            let message = format!("this bridge has no tool for `{}`", call.action);
            return Reply::Error(Failure::of(StepError::NotServed, message)).into();
        };
        let deadline = Instant::now() + within;
        let sending = async {
            let requester = worker::requester();
            let need = self.need(
                &call.action,
                &call.idempotency_key,
                requester.as_ref().map(|it| self.sessions.key_of(it)),
            );
            // Leave at least half of the call's time for the tool.
            let until = worker::start_by().min(deadline - within / 2);
            let turn = self.queue.take(need, until).await?;
            let lease = self.sessions.lease(requester.as_ref(), account).await?;
            let mut response = self
                .send(
                    (&lease.session, &turn),
                    mcp_action,
                    call,
                    is_read,
                    deadline,
                    progress,
                )
                .await
                .inspect_err(|failure| {
                    if failure.code == StepError::ToolJustReady.as_str() {
                        lease.expect_resend();
                    }
                })?;
            if let Reply::Error(failure) = &mut response.reply {
                failure.message = lease.session.endpoint.redact(&failure.message);
                turn.end_with_failure();
            }
            Ok(response)
        };
        let mut response = sending.await.unwrap_or_else(|it| Reply::Error(it).into());
        if let Reply::Error(failure) = &response.reply
            && failure.retryable
        {
            let wait = match StepError::parse(&failure.code) {
                Some(StepError::ToolUnreachable | StepError::CredentialsUnavailable) => {
                    self.sessions.endpoint.start_timeout
                }
                Some(error) if error.is_queueing() => BUSY_WAIT,
                Some(_) | None => return response,
            };
            response.unavailable = Some(Unavailable {
                retry_after_ms: None,
                wait_ms: Some(milliseconds(wait)),
            });
        }
        response
    }

    /// Handles a request about a call that has not been sent yet. Returns whether it has its turn.
    pub async fn queue_call(&self, request: &TurnRequest) -> bool {
        let key = &request.idempotency_key;
        let need = self.need(
            request.action.as_str(),
            key,
            Some(self.session_key(request)),
        );
        match request.command {
            TurnCommand::Join => self.queue.reserve(need, Duration::ZERO).await,
            TurnCommand::Wait => self.queue.reserve(need, WAIT_MAX).await,
            TurnCommand::Leave => {
                self.queue.leave(key);
                false
            }
        }
    }

    /// Returns the identity of a requester's session, unless a new one would be the same.
    pub fn session(&self, request: &TurnRequest) -> Option<Fingerprint> {
        self.sessions
            .session_of(self.session_key(request))?
            .state()
            .identity()
    }

    fn session_key(&self, request: &TurnRequest) -> Digest {
        self.sessions
            .key(request.session, request.local_client.as_ref())
    }

    /// Returns what a call that waits outside the queue relies on. A selecting call does not rely on earlier selections.
    pub fn bind(&self, request: &SessionRequest) -> Option<Fingerprint> {
        let session = self
            .sessions
            .session_of(self.sessions.key_of(&request.requester));
        if !request.only_with_selection {
            self.sessions.keep(request);
        } else if !session.as_ref()?.state().has_selection() {
            return None;
        }
        if self.selecting.is_empty() || self.selecting.contains(request.action.as_str()) {
            return session?.state().identity();
        }
        let identity = session.and_then(|it| it.state().identity_with_selections());
        Some(identity.unwrap_or_else(unselected))
    }

    /// Frees the place or turn of a call that will not be sent.
    pub fn leave_queue(&self, key: &str) {
        self.queue.release_unused(key);
    }

    fn need(&self, action: &str, key: &str, requester: Option<Digest>) -> Need {
        let is_exclusive = self.action(action).is_some_and(|it| it.exclusive);
        Need {
            key: key.to_owned(),
            action: action.to_owned(),
            requester,
            session: requester.filter(|_id| self.sessions.is_separate),
            is_exclusive: is_exclusive && !self.sessions.endpoint.client.parallel_writes,
        }
    }

    /// Returns whether the bridge file marks an action as read-only.
    pub fn is_read(&self, action: &str) -> bool {
        self.action(action).is_some_and(|it| it.reads_only)
    }

    fn action(&self, name: &str) -> Option<&McpAction> {
        self.actions.get(&name.parse::<ActionName>().ok()?)
    }

    async fn send(
        &self,
        (session, turn): (&Session, &Turn),
        mcp_action: &McpAction,
        call: &Call,
        is_read: bool,
        deadline: Instant,
        progress: &Progress,
    ) -> Result<Response, Failure> {
        let endpoint = &session.endpoint;
        let usage = if self.selecting.contains(&call.action) {
            Use::Select
        } else if is_read {
            Use::Read
        } else {
            Use::Write
        };
        let mut may_resend = true;
        loop {
            let within = endpoint.start_timeout.min(deadline - Instant::now());
            let prepared = timeout(within, self.prepare(session, mcp_action)).await;
            let message = "cannot reach the MCP server: it did not respond in time";
            let (connection, tool) =
                match prepared.map_err(|_| Failure::of(StepError::ToolUnreachable, message))? {
                    Ok(prepared) => prepared,
                    Err(error) => return Ok(open_error::not_connected(error)),
                };
            if mcp_action.method.is_tool() && !is_signed(tool.as_ref(), mcp_action) {
                return Err(tool_changed_failure(&mcp_action.tool, tool.is_some()));
            }
            let is_stateful = session.has_state(&connection);
            let has_state = self
                .admit(is_stateful.then_some(session), call, usage)
                .await?;
            let (messages, received) = mpsc::channel(exchange::MESSAGES_MAX);
            let exchange = Exchange {
                turn,
                connection: &connection,
                endpoint,
                call,
                progress,
                deadline,
                listener: Listener {
                    messages,
                    owns_session: self.sessions.is_separate,
                    missed_question: Arc::default(),
                    late_result: Arc::default(),
                },
                has_task: AtomicBool::new(false),
                is_read,
            };
            let result = exchange
                .run(
                    mcp_action,
                    tool.as_ref().is_some_and(|it| it.requires_task),
                    received,
                )
                .await;
            let has_task = exchange.has_task.into_inner();
            if may_resend && !has_task && result.as_ref().is_err_and(http_client::was_not_handled) {
                may_resend = false;
                connection.invalidate();
                continue;
            }
            let has_output_schema = tool.is_some_and(|it| it.has_output_schema);
            let mut response =
                outcome::classify_result(result, mcp_action, has_output_schema, endpoint);
            Box::pin(
                session
                    .health
                    .record_call(endpoint, &connection, &response.reply),
            )
            .await;
            if is_stateful && usage == Use::Select {
                session.state().select(call, &response.reply);
            }
            if has_state
                && !is_read
                && let Reply::Error(failure) = &mut response.reply
                && failure.code == StepError::ToolBrokeOff.as_str()
            {
                // In a new session, the same write can mean something else.
                failure.retryable = false;
            }
            let missed_question = exchange.listener.missed_question.load(Ordering::Relaxed);
            if missed_question && !turn.is_alone && matches!(response.reply, Reply::Error(_)) {
                self.queue.run_alone(&call.action);
                if is_read {
                    return Err(queue::occupied());
                }
            }
            return Ok(if has_task {
                outcome::after_task(response)
            } else {
                response
            });
        }
    }

    /// Makes the last checks before a call is sent. Returns whether an earlier call may have changed its session, which is
    /// absent if it keeps no state.
    async fn admit(
        &self,
        session: Option<&Session>,
        call: &Call,
        usage: Use,
    ) -> Result<bool, Failure> {
        let Some(session) = session else {
            return crate::check_start_window().map(|()| false);
        };
        let requester = worker::requester();
        let owner = requester
            .as_ref()
            .filter(|_requester| self.sessions.is_separate);
        let markers = Markers::new(
            &self.store,
            &call.skill,
            owner.map(|it| self.sessions.key_of(it)),
            &self.selecting,
        );
        if !self.selecting.is_empty() {
            Box::pin(session.track_selection(&markers, &call.action)).await?;
        }
        crate::check_start_window()?;
        let admitted = session
            .state()
            .admit(call, requester.as_ref(), usage, &self.selecting);
        if admitted.is_err() {
            Box::pin(session.settle_loss(&markers)).await;
        }
        admitted
    }

    /// Connects, and returns the action's tool as the server currently lists it.
    async fn prepare(
        &self,
        session: &Session,
        mcp_action: &McpAction,
    ) -> Result<(McpConnection, Option<ListedTool>), OpenError> {
        let connection = session.connection().await?;
        if !mcp_action.method.is_tool() {
            return Ok((connection, None));
        }
        let tool = connection.tool(&mcp_action.tool).await.map_err(|error| {
            let error = OpenError::of_list("tools", &error, &session.endpoint);
            if !matches!(error, OpenError::RateLimited(_)) {
                connection.invalidate();
            }
            error
        })?;
        if connection.take_new_list().await
            || !is_signed(tool.as_ref(), mcp_action)
            || !self.changed.lock().await.is_empty()
        {
            self.compare_tools(&connection).await;
        }
        Ok((connection, tool))
    }
}

fn selecting(actions: &BTreeMap<ActionName, McpAction>) -> BTreeSet<String> {
    let selecting = actions
        .iter()
        .filter(|(name, it)| is_selecting(name.as_str(), it.reads_only));
    selecting.map(|it| it.0.to_string()).collect()
}

fn is_signed(tool: Option<&ListedTool>, action: &McpAction) -> bool {
    tool.is_some_and(|it| it.digests.matches(action.digest))
}

fn tool_changed_failure(tool: &str, is_listed: bool) -> Failure {
    let problem = if is_listed {
        "differs from the signed one"
    } else {
        "no longer exists on its server"
    };
    let message = format!(
        "the tool `{tool}` {problem}: review and install the new version with `controlplane check --update` (without a \
         project file, `controlplane skill import mcp`), and then retry the call"
    );
    Failure::of(StepError::ToolChanged, message)
}
