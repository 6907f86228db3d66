//! The workers of a bridge: one subscription for each entry point.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use contracts::{
    connection::{self, BridgeCommand, BridgeReply, BridgeRequest},
    ids::{SkillKey, SkillVersion},
    operations::health::{ToolState, ToolStatus},
    requester::{SESSION_TOKEN, SessionReply, SessionRequest},
    server_queue::{self, TurnReply, TurnRequest},
    step_error::StepError,
    subject::changed_tool_token,
};
use futures::future::{join_all, try_join_all};
use paths::folders::Places;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;
use worker::{
    Failure, Markers, Progress, Reply, Request, Response, ServeError, Unavailable, Worker,
};

use crate::{
    accounts::Accounts,
    file::{BridgeFile, BridgeFileError, BridgedSkill, McpServer, McpTools, Tools},
    http,
    mcp::{self, local_clients::LocalClients},
    path_guard,
    placement::{Placement, Term},
    store::Store,
};

/// The time reserved for a reply to reach the executor before it times out.
const REPLY_MARGIN: Duration = Duration::from_millis(300);

/// How long the executor keeps resending a call until it reaches a bridge that serves the call's skill version.
/// During an upgrade, old and new bridges share a subject, and the broker selects one at random. The value equals
/// the wait for a missing worker.
const VERSION_WAIT_MS: u64 = domain::execution::attempt_outcome::WORKER_WAIT_MS;

/// The calls that an entry point of MCP servers accepts at once. Their queues keep the number far below this.
const MCP_CALLS_MAX: usize = 4096;

/// A runner that has not got a server's calls by then reports that it is standing by.
const STANDBY_AFTER: Duration = Duration::from_secs(2);

/// The skills that a bridge serves, with all settings from its files resolved.
pub struct Bridge {
    store: Store,
    skills: BTreeMap<String, ServedSkills>,
}

/// The skills behind one entry point, in the order of their files.
type ServedSkills = Vec<ServedSkill>;

struct ServedSkill {
    key: SkillKey,
    version: SkillVersion,
    tool: Tool,
    accounts: Accounts,
    /// Present if the server runs on this host, and so uses its disk.
    anchors: Option<Places>,
}

impl ServedSkill {
    const fn server(&self) -> Option<&mcp::Server> {
        match &self.tool {
            Tool::Mcp(server) => Some(server),
            Tool::Http(_) => None,
        }
    }
}

enum Tool {
    Mcp(mcp::Server),
    Http(http::Api),
}

/// Counts the entry points that do not receive calls yet.
struct Startup<'a> {
    waiting: AtomicUsize,
    finished: CancellationToken,
    /// Receives the reason why a server cannot be reached.
    report: &'a (dyn Fn(ToolStatus) + Sync),
}

impl Startup<'_> {
    fn finish_one(&self) {
        if self.waiting.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.finished.cancel();
        }
    }
}

impl Bridge {
    pub fn new(files: impl IntoIterator<Item = BridgeFile>) -> Result<Self, BridgeFileError> {
        Self::with_clients(files, None)
    }

    /// With `clients`, the files must have only one tool.
    pub fn with_clients(
        files: impl IntoIterator<Item = BridgeFile>,
        clients: Option<&Arc<dyn LocalClients>>,
    ) -> Result<Self, BridgeFileError> {
        let mut skills: BTreeMap<String, ServedSkills> = BTreeMap::new();
        let mut servers = Vec::new();
        let store = Store::from_environment();
        for skill in files.into_iter().flat_map(|file| file.skills) {
            let BridgedSkill {
                key,
                version,
                entry_point,
                mut tools,
            } = skill;
            tools.remove_shared_credential();
            let accounts = Accounts::new(&key, &tools, &store)?;
            let anchors = match &tools {
                Tools::Mcp(McpTools {
                    server: McpServer::Process(it),
                    ..
                }) => Some(path_guard::anchors(it.project.as_deref())),
                Tools::Mcp(_) | Tools::Http(_) => None,
            };
            let tool = match tools {
                Tools::Mcp(tools) => Tool::Mcp(shared_server(
                    &mut servers,
                    &key,
                    tools,
                    accounts.is_personal(),
                    clients,
                    &store,
                )?),
                Tools::Http(api) => Tool::Http(http::Api::new(api)?),
            };
            let served = skills.entry(entry_point).or_default();
            if served
                .iter()
                .any(|it| it.key == key && it.version == version)
            {
                return Err(BridgeFileError::DuplicateSkill(key, version));
            }
            served.push(ServedSkill {
                key,
                version,
                tool,
                accounts,
                anchors,
            });
        }
        Ok(Self { store, skills })
    }

    /// Returns the skills and their versions, ordered by entry point.
    pub fn served_skills(&self) -> impl Iterator<Item = String> {
        self.skills.values().flat_map(|skills| {
            skills
                .iter()
                .map(|it| format!("{}@{}", it.key, it.version))
                .collect::<BTreeSet<_>>()
        })
    }

    /// Serves calls until `stop` is cancelled, and then finishes the calls already received.
    pub async fn serve(
        self,
        worker: &Worker,
        workspace: &str,
        stop: &CancellationToken,
    ) -> Result<(), ServeError> {
        self.serve_and_report(worker, workspace, None, stop, &drop)
            .await
    }

    /// Like [`Self::serve`], and passes each change of the state to `report`. With a `placement`, the bridge must have
    /// only one tool.
    pub async fn serve_and_report(
        self,
        worker: &Worker,
        workspace: &str,
        placement: Option<&Placement>,
        stop: &CancellationToken,
        report: &(dyn Fn(ToolStatus) + Sync),
    ) -> Result<(), ServeError> {
        self.store.share(worker, workspace);
        let skills = self.skills.into_iter();
        let running = Running {
            worker,
            workspace,
            skills: skills.map(|(name, it)| (name, Arc::new(it))).collect(),
            report,
        };
        let serving = async {
            match placement.zip(running.skills().find(|it| it.server().is_some())) {
                Some((placement, skill)) => {
                    Box::pin(running.serve_alone(placement, skill, stop)).await
                }
                None => running.serve(stop, &[]).await,
            }
        };
        let evicting: Vec<_> = running.servers().map(|it| it.sessions.evict()).collect();
        let has_sessions = !evicting.is_empty();
        let result = tokio::select! {
            result = Box::pin(serving) => result,
            _ = join_all(evicting), if has_sessions => unreachable!("eviction never ends"),
        };
        running.close_sessions().await;
        result
    }
}

struct Running<'a> {
    worker: &'a Worker,
    workspace: &'a str,
    /// By entry point.
    skills: Vec<(String, Arc<ServedSkills>)>,
    report: &'a (dyn Fn(ToolStatus) + Sync),
}

impl Running<'_> {
    fn skills(&self) -> std::vec::IntoIter<&ServedSkill> {
        let all = self.skills.iter().flat_map(|it| it.1.iter());
        all.collect::<Vec<_>>().into_iter()
    }

    fn servers(&self) -> std::vec::IntoIter<&mcp::Server> {
        let all = self.skills().filter_map(ServedSkill::server);
        all.collect::<Vec<_>>().into_iter()
    }

    fn startup(&self) -> Startup<'_> {
        Startup {
            waiting: AtomicUsize::new(self.skills.len()),
            finished: CancellationToken::new(),
            report: self.report,
        }
    }

    async fn serve(
        &self,
        stop: &CancellationToken,
        supervised: &[&mcp::Server],
    ) -> Result<(), ServeError> {
        let startup = self.startup();
        let mut serving = Vec::new();
        for (entry_point, served) in &self.skills {
            serving.push(serve_entry_point(
                self.worker,
                self.workspace,
                entry_point,
                served,
                &startup,
                stop,
            ));
        }
        let supervising = async {
            startup.finished.cancelled().await;
            mcp::Server::supervise(supervised, self.report).await
        };
        tokio::select! {
            served = try_join_all(serving) => served.map(drop),
            never = Box::pin(supervising) => match never {},
        }
    }

    /// Receives calls only while no other runner does. A runner whose server does not start leaves them to the others.
    async fn serve_alone(
        &self,
        placement: &Placement,
        skill: &ServedSkill,
        stop: &CancellationToken,
    ) -> Result<(), ServeError> {
        let mut has_served = false;
        while let Some(term) = stop
            .run_until_cancelled(Box::pin(self.await_term(placement, skill)))
            .await
        {
            if has_served && term.has_moved {
                // Their callers have continued in other sessions.
                self.close_sessions().await;
            }
            has_served = true;
            let end = stop.child_token();
            let holding = async {
                end.run_until_cancelled(term.lost()).await;
                end.cancel();
                if stop.is_cancelled() {
                    Box::pin(placement.resign(&skill.key)).await;
                }
                // Another runner can take over while the running calls finish.
                drop(term);
            };
            let serving = async {
                let _end = end.clone().drop_guard();
                self.serve(&end, self.servers().as_slice()).await
            };
            tokio::join!(serving, holding).0?;
        }
        Ok(())
    }

    async fn await_term(&self, placement: &Placement, skill: &ServedSkill) -> Term {
        for server in self.servers() {
            server.wait_until_connected(self.report).await;
        }
        mcp::Server::try_without_client(self.servers().as_slice()).await;
        let mut acquiring = std::pin::pin!(placement.acquire(&skill.key, &skill.version));
        if let Ok(term) = tokio::time::timeout(STANDBY_AFTER, &mut acquiring).await {
            return term;
        }
        tracing::info!(skill = %skill.key, "standing by while another runner is serving it");
        (self.report)(ToolStatus::new(ToolState::Standby));
        acquiring.await
    }

    async fn close_sessions(&self) {
        let mut closing = Vec::new();
        for server in self.servers() {
            closing.push(server.sessions.close_all());
        }
        join_all(closing).await;
    }
}

async fn serve_entry_point(
    worker: &Worker,
    workspace: &str,
    entry_point: &str,
    served: &Arc<ServedSkills>,
    startup: &Startup<'_>,
    stop: &CancellationToken,
) -> Result<(), ServeError> {
    let respond = |body| async move {
        let reply = handle_account_request(served, Vec::from(body)).await;
        serde_json::json!(reply).to_string().into()
    };
    let requests = worker.serve_requests(
        workspace,
        entry_point,
        connection::SUBJECT_TOKEN,
        respond,
        stop.cancelled(),
    );
    let keep = |body| {
        std::future::ready(
            serde_json::json!(keep_session(served, &Vec::from(body)))
                .to_string()
                .into(),
        )
    };
    let sessions = worker.serve_requests(
        workspace,
        entry_point,
        SESSION_TOKEN,
        keep,
        stop.cancelled(),
    );
    let queue = |body| async move {
        let body = Vec::from(body);
        let reply = stop.run_until_cancelled(queue_call(served, &body)).await;
        serde_json::json!(reply.unwrap_or_default())
            .to_string()
            .into()
    };
    let turns = worker.serve_requests(
        workspace,
        entry_point,
        server_queue::SUBJECT_TOKEN,
        queue,
        stop.cancelled(),
    );
    let calls = serve_calls(
        worker,
        workspace,
        entry_point,
        Arc::clone(served),
        startup,
        stop,
    );
    tokio::try_join!(requests, sessions, turns, calls).map(|_| ())
}

async fn serve_calls(
    worker: &Worker,
    workspace: &str,
    entry_point: &str,
    served: Arc<ServedSkills>,
    startup: &Startup<'_>,
    stop: &CancellationToken,
) -> Result<(), ServeError> {
    // Connect before subscribing. Steps fail if their tool is unreachable, but wait if there is no worker.
    for skill in served.iter() {
        if let Some(server) = skill.server()
            && stop
                .run_until_cancelled(server.wait_until_connected(startup.report))
                .await
                .is_none()
        {
            return Ok(());
        }
    }
    let progress = worker.progress(workspace, entry_point);
    let markers = Arc::new(Mutex::new(worker.markers(workspace, entry_point)));
    report_changed_tools(&served, &markers).await;
    let worker = if served.iter().all(|it| it.server().is_some()) {
        &worker.with_calls_max(MCP_CALLS_MAX)
    } else {
        worker
    };
    let handler = move |request: Request| {
        let key = request.call.idempotency_key.clone();
        let served = Arc::clone(&served);
        let markers = Arc::clone(&markers);
        let call = Box::pin(handle_call(Arc::clone(&served), request, progress.clone()));
        async move {
            let response = call.await;
            for server in served.iter().filter_map(ServedSkill::server) {
                // The call may have failed before it took its turn.
                server.leave_queue(&key);
            }
            report_changed_tools(&served, &markers).await;
            response
        }
    };
    startup.finish_one();
    worker
        .serve_responses(workspace, entry_point, handler, stop.cancelled())
        .await
}

/// A call that no server here would run gets its turn, and learns the reason by being sent.
async fn queue_call(skills: &ServedSkills, body: &[u8]) -> TurnReply {
    let Ok(request) = serde_json::from_slice::<TurnRequest>(body) else {
        return TurnReply::GRANTED;
    };
    let skill = skills
        .iter()
        .find(|it| it.key == request.skill && it.version == request.version);
    match skill.and_then(ServedSkill::server) {
        Some(server) => TurnReply {
            is_granted: server.queue_call(&request).await,
            session: server.session(&request),
        },
        None => TurnReply::GRANTED,
    }
}

fn keep_session(skills: &ServedSkills, body: &[u8]) -> SessionReply {
    let session = serde_json::from_slice(body)
        .ok()
        .and_then(|request: SessionRequest| {
            let skill = skills
                .iter()
                .find(|it| it.key == request.skill && it.version == request.version)?;
            skill.server()?.bind(&request)
        });
    SessionReply { session }
}

async fn handle_account_request(skills: &ServedSkills, body: Vec<u8>) -> BridgeReply {
    // Another bridge of the entry point may be newer. A parse error is not reported, because it can quote a credential.
    let unsupported = |message| BridgeReply::Failed {
        message,
        is_transient: true,
    };
    let Ok(request) = serde_json::from_slice::<BridgeRequest>(&body) else {
        return unsupported("the bridge cannot read the request: upgrade it".to_owned());
    };
    let Some(skill) = skills.iter().find(|it| it.key == request.skill) else {
        return unsupported(format!("this bridge does not serve `{}`", request.skill));
    };
    if let BridgeCommand::Delete { connection_id } = request.command {
        for server in skills.iter().filter_map(ServedSkill::server) {
            // A slow server must not delay the deletion.
            let sessions = Arc::clone(&server.sessions);
            tokio::spawn(async move { sessions.close_account(connection_id).await });
        }
    }
    skill.accounts.answer(request).await
}

/// Returns the server for one version of a skill. Versions with the same server settings share its process and
/// state.
fn shared_server(
    servers: &mut Vec<(SkillKey, McpServer, mcp::Server)>,
    key: &SkillKey,
    tools: McpTools,
    is_personal: bool,
    clients: Option<&Arc<dyn LocalClients>>,
    store: &Store,
) -> Result<mcp::Server, BridgeFileError> {
    let mut known = servers.iter();
    if let Some((.., server)) = known.find(|it| {
        it.0 == *key && it.1 == tools.server && it.2.sessions.endpoint.client == tools.client
    }) {
        return Ok(server.with_actions(tools.actions, store));
    }
    let description = tools.server.clone();
    let server = mcp::Server::new(tools, is_personal, clients.cloned(), store)?;
    servers.push((
        key.clone(),
        description,
        server.with_actions(BTreeMap::new(), store),
    ));
    Ok(server)
}

/// Lets the control plane see which actions cannot be called because their tools have changed.
async fn report_changed_tools(skills: &ServedSkills, markers: &Mutex<Markers>) {
    let mut markers = markers.lock().await;
    let mut tokens = BTreeSet::new();
    for skill in skills {
        let Some(server) = skill.server() else {
            continue;
        };
        for action in server.changed_actions().await {
            let token =
                |action| changed_tool_token(skill.key.as_str(), skill.version.as_str(), action);
            tokens.extend([token(None), token(Some(action.as_str()))]);
        }
    }
    markers.set(tokens).await;
}

async fn handle_call(
    by_version: Arc<ServedSkills>,
    request: Request,
    progress: Progress,
) -> Response {
    let Request { call, reads_only } = request;
    let Some(skill) = by_version
        .iter()
        .find(|it| it.key.as_str() == call.skill && it.version.as_str() == call.version)
    else {
        let message = format!(
            "this bridge does not serve `{}@{}`: restart it with a bridge file that has this version",
            call.skill, call.version
        );
        let wait = Unavailable {
            retry_after_ms: None,
            wait_ms: Some(VERSION_WAIT_MS),
        };
        return Response::unavailable(Failure::of(StepError::NotServed, message), wait);
    };
    let account = match skill.accounts.resolve(worker::requester().as_ref()).await {
        Ok(account) => account,
        Err(failure)
            if failure.retryable && failure.code == StepError::CredentialsUnavailable.as_str() =>
        {
            let wait = Unavailable {
                retry_after_ms: None,
                wait_ms: None,
            };
            return Response::unavailable(failure, wait);
        }
        Err(failure) => return Reply::Error(failure).into(),
    };
    if let Some(anchors) = &skill.anchors
        && let Err(failure) = path_guard::check_call(anchors, call.action.as_str(), &call.inputs)
    {
        return Reply::Error(failure).into();
    }
    let within = call
        .time_left()
        .unwrap_or_default()
        .saturating_sub(REPLY_MARGIN);
    // `reads_only` comes from the reviewed manifest, and overrides the importer's guess.
    let is_read = reads_only.unwrap_or_else(|| match &skill.tool {
        Tool::Mcp(server) => server.is_read(&call.action),
        Tool::Http(api) => api.is_read(&call.action),
    });
    let mut response = match &skill.tool {
        Tool::Mcp(server) => {
            server
                .call(&call, within, &account, is_read, &progress)
                .await
        }
        Tool::Http(api) => api.call(&call, within, &account).await,
    };
    if let Reply::Error(failure) = &mut response.reply {
        // A failed read has no effect, so its outcome is never unknown.
        failure.may_have_been_done &= !is_read;
    }
    response
}
