//! The tools, prompts and resources of an MCP server, as actions.
//!
//! * [`link`]: the connection, which is opened again when it is lost
//! * `endpoint`: how a server is started or reached; `http_client`: credentials and lost sessions over HTTP
//! * `outcome`: what a response, or its absence, means for the effect
//! * [`native`]: a result as the server sent it, for agents
//! * [`numbers`]: long numbers in messages
//! * [`import`]: the actions that a server's tools could be

mod endpoint;
mod http_client;
pub mod import;
pub mod link;
pub mod native;
pub mod numbers;
mod outcome;

use std::{collections::BTreeMap, fmt::Display, sync::Arc, time::Duration};

use contracts::{canonical::Digest, ids::ActionName};
use rmcp::model::{MetaObject, RequestMetaObject, Tool};
use serde_json::{Value, json};
use tokio::{
    sync::{Mutex, MutexGuard},
    time::{Instant, sleep, timeout, timeout_at},
};
use worker::{Call, Failure, Progress, Reply, Response, Unavailable};

use self::{
    endpoint::Endpoint,
    link::{Link, OpenError},
};
use crate::{
    file::{McpAction, McpMethod, McpTools, Unusable},
    milliseconds,
};

/// The pause before another attempt to connect. It doubles each time.
const RECONNECT_MIN: Duration = Duration::from_millis(250);
const RECONNECT_MAX: Duration = Duration::from_secs(15);

/// If connecting takes longer, the call is returned to the control plane instead of being sent. Only the control
/// plane knows whether it was cancelled or held in the meantime.
const CALL_AGE_MAX: Duration = Duration::from_secs(1);

/// The longest time that an exclusive call queues in the bridge. It is then returned to the control plane, which
/// sends it again for up to `OCCUPIED_WAIT`.
const QUEUE_MAX: Duration = Duration::from_secs(10);
const OCCUPIED_WAIT: Duration = Duration::from_mins(15);

const OCCUPIED: &str = "TOOL_OCCUPIED";

const UNREACHABLE: &str = "TOOL_UNREACHABLE";

/// The code of a call that is returned for that reason. The next attempt is sent at once.
pub const JUST_READY: &str = "TOOL_JUST_READY";

/// The field of `_meta` with the idempotency key, for tools that recognise a repeated call.
const KEY: &str = "idempotencyKey";

/// An MCP server, and its actions.
pub struct Server {
    endpoint: Arc<Endpoint>,
    actions: BTreeMap<ActionName, McpAction>,
    link: Arc<Mutex<Option<Link>>>,
    /// Held during an exclusive call. Waiting calls receive it in order of arrival.
    exclusive: Arc<Mutex<()>>,
}

impl Server {
    pub fn new(tools: McpTools) -> Result<Self, Unusable> {
        Ok(Self {
            endpoint: Arc::new(Endpoint::new(&tools.server, tools.start_timeout_ms)?),
            actions: tools.actions,
            link: Arc::default(),
            exclusive: Arc::default(),
        })
    }

    /// The same server and connection, with the actions of another version of the skill.
    #[must_use]
    pub fn with_actions(&self, actions: BTreeMap<ActionName, McpAction>) -> Self {
        Self {
            endpoint: Arc::clone(&self.endpoint),
            actions,
            link: Arc::clone(&self.link),
            exclusive: Arc::clone(&self.exclusive),
        }
    }

    /// Waits until the server is reached for the first time, and warns of tools that have changed.
    pub async fn connected(&self) {
        let mut pause = RECONNECT_MIN;
        let link = loop {
            if let Ok(link) = self.link().await {
                break link;
            }
            sleep(pause).await;
            pause = (pause * 2).min(RECONNECT_MAX);
        };
        for (action, known) in self.actions.iter().filter(|(_, it)| it.method.is_tool()) {
            let listed = link.tool(&known.tool).await.ok().flatten();
            if listed.is_none_or(|listed| Some(listed.digest) != known.digest) {
                tracing::warn!(
                    %action,
                    tool = known.tool,
                    "the tool differs from the signed one and will not be called: import it again"
                );
            }
        }
    }

    pub async fn close(&self) {
        if let Some(link) = self.link.lock().await.take() {
            link.close().await;
        }
    }

    /// Sends the request of an action, and reports the outcome within the time given.
    pub async fn call(&self, call: &Call, within: Duration, progress: &Progress) -> Response {
        let Some(known) = self.action(&call.action) else {
            let message = format!("this bridge has no tool for `{}`", call.action);
            return Reply::Error(Failure::permanent("NOT_SERVED", message)).into();
        };
        let until = Instant::now() + within;
        let mut response = match self.turn(known, within).await {
            Ok(_turn) => self.send(known, call, until, progress).await,
            Err(failure) => Reply::Error(failure).into(),
        };
        if let Reply::Error(failure) = &mut response.reply {
            failure.message = self.endpoint.redact(&failure.message);
            let wait = match failure.code.as_str() {
                UNREACHABLE | "CREDENTIALS_UNAVAILABLE" => Some(self.endpoint.start_timeout),
                // The server may have used all of its start timeout.
                JUST_READY => Some(self.endpoint.start_timeout * 3),
                OCCUPIED => Some(OCCUPIED_WAIT),
                _ => None,
            };
            response.unavailable = wait.filter(|_| failure.retryable).map(|wait| Unavailable {
                retry_after_ms: None,
                wait_ms: Some(milliseconds(wait)),
            });
        }
        response
    }

    /// Returns whether the bridge file marks an action as a read.
    pub fn is_read(&self, action: &str) -> bool {
        self.action(action).is_some_and(|it| it.reads_only)
    }

    fn action(&self, name: &str) -> Option<&McpAction> {
        self.actions.get(&name.parse::<ActionName>().ok()?)
    }

    /// Waits for the turn of an exclusive call. At least half of the call's time remains for the tool.
    async fn turn(
        &self,
        known: &McpAction,
        within: Duration,
    ) -> Result<Option<MutexGuard<'_, ()>>, Failure> {
        if !known.exclusive {
            return Ok(None);
        }
        let turn = timeout(QUEUE_MAX.min(within / 2), self.exclusive.lock()).await;
        let message = "the MCP server is still running another write";
        turn.map(Some)
            .map_err(|_| Failure::transient(OCCUPIED, message))
    }

    async fn send(
        &self,
        known: &McpAction,
        call: &Call,
        until: Instant,
        progress: &Progress,
    ) -> Response {
        let mut may_resend = true;
        loop {
            let (link, has_output_schema) = match self.prepare(known, until).await {
                Ok(prepared) => prepared,
                Err(failure) => return Reply::Error(failure).into(),
            };
            let secrets = self.endpoint.secrets();
            let arguments = call.inputs.as_object().cloned().unwrap_or_default();
            let result = if known.method == McpMethod::CallTool {
                let report = |done, total, message: Option<String>| {
                    let message = message.map(|message| secrets.mask(&message));
                    progress.report(call, done, total, message)
                };
                let called = link.call_tool(&known.tool, arguments, meta(call), until, report);
                called.await
            } else {
                link.read(known.method, &known.tool, arguments, until).await
            };
            if may_resend && result.as_ref().is_err_and(http_client::was_not_handled) {
                may_resend = false;
                link.abandon();
                continue;
            }
            return outcome::of(result, known, has_output_schema, secrets);
        }
    }

    /// Connects, and checks that the tool is the signed one. Also returns whether it has an output schema.
    async fn prepare(&self, known: &McpAction, until: Instant) -> Result<(Link, bool), Failure> {
        let unreachable = |cause: &dyn Display| {
            Failure::transient(UNREACHABLE, format!("cannot reach the MCP server: {cause}"))
        };
        let prepared = async {
            let link = self.link().await.map_err(|error| match error {
                OpenError::Credentials(failure) => failure,
                OpenError::Start { .. }
                | OpenError::Handshake(_)
                | OpenError::List(..)
                | OpenError::Timeout(_) => unreachable(&error),
            })?;
            if !known.method.is_tool() {
                return Ok((link, false));
            }
            match link.tool(&known.tool).await {
                Ok(Some(tool)) if Some(tool.digest) == known.digest => {
                    Ok((link, tool.has_output_schema))
                }
                Ok(found) => Err(changed(&known.tool, found.is_some())),
                Err(error) => {
                    link.abandon();
                    Err(unreachable(&format!("it does not list its tools: {error}")))
                }
            }
        };
        let began = Instant::now();
        let until = until.min(began + self.endpoint.start_timeout);
        let prepared = timeout_at(until, prepared).await;
        let prepared = prepared.map_err(|_| unreachable(&"it did not respond in time"))??;
        if began.elapsed() > CALL_AGE_MAX {
            let message = "the MCP server has only just become ready";
            return Err(Failure::transient(JUST_READY, message));
        }
        Ok(prepared)
    }

    /// The connection. It is opened again if it was lost, or if the secrets of a child process have changed.
    async fn link(&self) -> Result<Link, OpenError> {
        let mut current = self.link.lock().await;
        if let Some(link) = current
            .as_ref()
            .filter(|link| link.is_usable(&self.endpoint))
        {
            return Ok(link.clone());
        }
        if let Some(lost) = current.take() {
            lost.close().await;
        }
        let link = Link::open(&self.endpoint).await.inspect_err(|error| {
            tracing::warn!(server = %self.endpoint, %error, "cannot reach the MCP server");
        })?;
        Ok(current.insert(link).clone())
    }
}

fn meta(call: &Call) -> RequestMetaObject {
    let mut meta = MetaObject::new();
    meta.0
        .insert(KEY.to_owned(), Value::from(call.idempotency_key.as_str()));
    if let Some(traceparent) = &call.traceparent {
        meta.set_traceparent(traceparent);
    }
    if let Some(tracestate) = &call.tracestate {
        meta.set_tracestate(tracestate);
    }
    RequestMetaObject(meta)
}

fn changed(tool: &str, is_listed: bool) -> Failure {
    let what = if is_listed {
        "differs from the signed one"
    } else {
        "is no longer on its server"
    };
    let message = format!(
        "the tool `{tool}` {what}: run `controlplane skill import mcp` again, then review and install the \
         new version. If that is done, repeat the call"
    );
    Failure::permanent("TOOL_CHANGED", message)
}

/// The digest of everything that describes what a tool does. `None` if it has a number without an exact
/// form.
pub fn digest(tool: &Tool) -> Option<Digest> {
    Digest::of_json(&json!({
        "name": tool.name,
        "description": tool.description,
        "inputSchema": tool.input_schema,
        "outputSchema": tool.output_schema,
        "annotations": tool.annotations,
    }))
    .ok()
}
