//! A control plane with an attached MCP server that records its calls, and an agent at `/mcp`.

use std::{
    net::SocketAddr,
    sync::{
        Arc, Barrier, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    response::{IntoResponse as _, Response},
    routing::post,
};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::process::Process;
use tokio::net::TcpSocket;

use crate::{
    cli::{edit_json, read_json},
    mock::{ThreadServer, mcp_fallback, mcp_result},
    people::users::{as_user, token_of},
    world::{Answer, World},
};

type Calls = Arc<Mutex<Vec<Value>>>;

pub struct Office {
    pub world: World,
    /// A call with the argument `slow` waits at this barrier twice: when it arrives, and before it responds.
    pub slow_call: Arc<Barrier>,
    /// The server URL to import tools from.
    pub url: String,
    calls: Calls,
    pub bridge: Process,
    /// Reserves the server's port while the server is down.
    port: TcpSocket,
    server: Option<ThreadServer>,
}

fn socket(address: SocketAddr) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseport(true).unwrap();
    socket.bind(address).unwrap();
    socket
}

fn start_server(port: &TcpSocket, calls: &Calls, slow_call: &Arc<Barrier>) -> ThreadServer {
    let listener = socket(port.local_addr().unwrap()).listen(128).unwrap();
    let routes = Router::new().route("/mcp", post(serve));
    let routes = routes.with_state((Arc::clone(calls), Arc::clone(slow_call)));
    ThreadServer::on(listener.into_std().unwrap(), routes)
}

/// An MCP session authenticated as `submitter`.
pub struct Agent {
    http: reqwest::Client,
    url: String,
    token: String,
    session: Option<String>,
    requests: AtomicU64,
}

/// `get` and `set` run without approval, and `send` requires one. The argument `reply` sets the result; `"crash"`
/// returns status 500. The argument `progress` lists the progress values to report.
async fn serve(
    State((calls, slow_call)): State<(Calls, Arc<Barrier>)>,
    Json(request): Json<Value>,
) -> Response {
    let result = match request["method"].as_str().unwrap() {
        "tools/list" => {
            let any = json!({ "type": "object" });
            let hints = json!({ "destructiveHint": false, "openWorldHint": false });
            json!({ "tools": [
                { "name": "set", "inputSchema": any, "annotations": hints },
                { "name": "get", "inputSchema": any, "annotations": { "readOnlyHint": true } },
                { "name": "send", "inputSchema": { "type": "object", "properties": { "to": {}, "body": {}, "reply": {}, "slow": {}, "dryRun": { "default": false }, "amount": {}, "currency": {} } } },
                { "name": "send_typed", "inputSchema": any, "outputSchema": any },
            ] })
        }
        "tools/call" => {
            let arguments = &request["params"]["arguments"];
            if arguments["slow"] == true {
                slow_call.wait();
                slow_call.wait();
            }
            if let Some(values) = arguments["progress"].as_array() {
                return with_progress(&request, values);
            }
            let mut calls = calls.lock().unwrap();
            calls.push(arguments.clone());
            match &arguments["reply"] {
                Value::Null => json!({ "content": [text(&format!("call {}", calls.len()))] }),
                Value::String(_) => return StatusCode::INTERNAL_SERVER_ERROR.into_response(),
                reply
                @ (Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_)) => {
                    reply.clone()
                }
            }
        }
        _ => return mcp_fallback(&request, "office"),
    };
    mcp_result(&request, &result)
}

fn with_progress(request: &Value, values: &[Value]) -> Response {
    let token = &request["params"]["_meta"]["progressToken"];
    let notifications = values.iter().map(|value| {
        let params = json!({ "progressToken": token, "progress": value });
        json!({ "jsonrpc": "2.0", "method": "notifications/progress", "params": params })
    });
    let result = json!({ "content": [text("done")] });
    let response = json!({ "jsonrpc": "2.0", "id": request["id"], "result": result });
    let messages = notifications.chain([response]);
    let events: Vec<_> = messages.map(|it| format!("data: {it}\n\n")).collect();
    ([("content-type", "text/event-stream")], events.concat()).into_response()
}

pub fn text(text: &str) -> Value {
    json!({ "type": "text", "text": text })
}

fn bridge(world: &World) -> Process {
    let file = world.scratch("office.bridge.json");
    world.spawn("bridge", &["bridge", "mcp", &file])
}

fn import_command<'a>(world: &'a World, options: &[&'a str], url: &'a str) -> Vec<&'a str> {
    let out = world.directory.path().to_str().unwrap();
    let words = ["skill", "import", "mcp", "--private", "--install"];
    [&words[..], options, &["--out", out, url]].concat()
}

impl Office {
    pub async fn open() -> Self {
        Self::open_in(World::up().await)
    }

    pub fn open_in(world: World) -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let calls = Calls::default();
        let port = socket(([127, 0, 0, 1], 0).into());
        let url = format!("http://{}/mcp", port.local_addr().unwrap());
        let slow_call = Arc::new(Barrier::new(2));
        let server = Some(start_server(&port, &calls, &slow_call));
        world.ask(&import_command(&world, &[], &url));
        let bridge = bridge(&world);
        Self {
            world,
            slow_call,
            url,
            calls,
            bridge,
            port,
            server,
        }
    }

    pub fn stop_server(&mut self) {
        self.server.take().unwrap().stop();
    }

    pub fn start_server(&mut self) {
        self.server = Some(start_server(&self.port, &self.calls, &self.slow_call));
    }

    /// Edits an action in the imported manifest. [`Self::upgrade`] installs the edit.
    pub fn edit(&self, action: &str, field: &str, value: impl Into<Value>) {
        edit_json(self.world.scratch("office.skill.json"), |manifest| {
            manifest["metadata"]["actions"][action][field] = value.into();
        });
    }

    pub async fn restart_bridge(&mut self) {
        self.bridge.kill9().await;
        self.bridge = bridge(&self.world);
    }

    /// Restarts the bridge while a call is being retried. A killed bridge could lose an attempt that it has received.
    pub async fn drain_and_restart_bridge(&mut self) {
        self.bridge.term();
        self.bridge.wait(std::time::Duration::from_mins(1)).await;
        self.bridge = bridge(&self.world);
    }

    /// Installs the tools again as version 2.0.0.
    pub fn upgrade(&self) {
        self.import("2.0.0").exits(0);
    }

    /// Installs the edited manifest as version 2.0.0, which works without the server.
    pub fn upgrade_from_file(&self) {
        let mut manifest = read_json(self.world.scratch("office.skill.json"));
        manifest["skill"]["version"] = json!("2.0.0");
        self.world.install_skill(&manifest);
    }

    pub fn import(&self, version: &str) -> Answer {
        let options = ["--skill-version", version];
        let words = import_command(&self.world, &options, &self.url);
        self.world.type_in(&words)
    }

    /// Kills every process, and starts the control plane again without the bridge.
    pub async fn crash_and_restart(&mut self) {
        self.bridge.kill9().await;
        self.world.kill9().await;
        self.world.again().await;
    }

    /// Returns the arguments of all calls that reached the server.
    pub fn calls(&self) -> Vec<Value> {
        self.calls.lock().unwrap().clone()
    }

    /// Returns an agent that waits for each call to finish.
    pub async fn patient_agent(&self) -> Agent {
        self.agent(600).await
    }

    pub async fn agent(&self, wait_s: u32) -> Agent {
        let token = self.world.context_field("/identities/submitter/token");
        self.agent_with(token, wait_s).await
    }

    pub async fn agent_with(&self, token: String, wait_s: u32) -> Agent {
        let url = self.world.context_field("/url");
        Agent::connect(format!("{url}/mcp?wait={wait_s}"), token).await
    }

    pub fn approve(&self, execution: &str) {
        self.world
            .ask(&["execution", "approve", execution, "--yes"]);
    }

    /// Adds an approver, who approves the execution's pending step.
    pub async fn approve_as(&self, name: &str, execution: &str) {
        let token = token_of(&self.world.ask(&["user", "add", name, "--role", "approver"]));
        let words = ["execution", "approve", execution, "--yes"];
        // Each service reloads the principals independently.
        let approve = || as_user(&self.world, name, &token, &words);
        let approved =
            eventually(|| Some(approve()).filter(|it| !it.err.contains("UNAUTHENTICATED")));
        approved.await.exits(0);
    }

    /// Waits until lists reflect the current state of an execution.
    pub fn wait_until_listed(&self, execution: &str) {
        self.approval(execution);
    }

    /// Returns the execution's entry in the list of pending approvals.
    pub fn approval(&self, execution: &str) -> Value {
        let position = self.world.ask(&["execution", "get", execution])["position"].clone();
        let input = json!({ "executionId": execution, "atLeast": position }).to_string();
        let list = ["--as", "approver", "ask", "approval.list", &input];
        self.world.ask(&list)["items"][0].clone()
    }
}

impl Agent {
    pub async fn connect(url: String, token: String) -> Self {
        let mut agent = Self {
            http: client::api::client().unwrap(),
            url,
            token,
            session: None,
            requests: AtomicU64::new(1),
        };
        let params = json!({
            "protocolVersion": "2025-11-25", "capabilities": {},
            "clientInfo": { "name": "test", "version": "1" },
        });
        let hello = json!({ "jsonrpc": "2.0", "id": 0, "method": "initialize", "params": params });
        let response = agent.send(Method::POST, &hello).await;
        let session = response.headers()["mcp-session-id"].to_str().unwrap();
        agent.session = Some(session.to_owned());
        agent
    }

    async fn send(&self, method: Method, message: &Value) -> reqwest::Response {
        self.try_send(method, message)
            .await
            .error_for_status()
            .unwrap()
    }

    pub async fn try_send(&self, method: Method, message: &Value) -> reqwest::Response {
        let mut request = self
            .http
            .request(method, &self.url)
            .bearer_auth(&self.token);
        if let Some(session) = &self.session {
            request = request.header("mcp-session-id", session);
        }
        let request = request.header("accept", "application/json, text/event-stream");
        request.json(message).send().await.unwrap()
    }

    /// Returns the whole JSON-RPC response.
    pub async fn request(&self, method: &str, params: Value) -> Value {
        let id = self.requests.fetch_add(1, Ordering::Relaxed);
        let request = json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params });
        let response = self.send(Method::POST, &request).await;
        response.json().await.unwrap()
    }

    pub async fn call(&self, name: &str, arguments: Value) -> Value {
        let params = json!({ "name": name, "arguments": arguments });
        let response = self.request("tools/call", params).await;
        assert!(response["error"].is_null(), "{response}");
        response["result"].clone()
    }

    /// Calls a tool, and returns the progress values that precede its result.
    pub async fn progress_of(&self, name: &str, arguments: Value) -> Vec<f64> {
        let id = self.requests.fetch_add(1, Ordering::Relaxed);
        let meta = json!({ "progressToken": id });
        let params = json!({ "name": name, "arguments": arguments, "_meta": meta });
        let call = json!({ "jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params });
        let body = self.send(Method::POST, &call).await.text().await.unwrap();
        let data = body.lines().filter_map(|line| line.strip_prefix("data:"));
        data.filter_map(|it| serde_json::from_str::<Value>(it).ok())
            .filter_map(|message| message["params"]["progress"].as_f64())
            .collect()
    }

    pub async fn submit_plan(&self, text: &str, plan: &Value) -> Value {
        let arguments = json!({ "text": text, "plan": plan });
        self.call("submit_plan", arguments).await
    }

    pub async fn cancel_execution(&self, execution: &str) -> Value {
        let arguments = json!({ "executionId": execution });
        self.call("cancel_execution", arguments).await
    }

    pub async fn wait_until_blocked(&self, execution: &str) {
        let reason = "has been waiting for";
        self.wait_until_pending_with(execution, reason).await;
    }

    pub async fn wait_for(&self, execution: &str) -> Value {
        self.call("wait_for_result", json!({ "executionId": execution }))
            .await
    }

    /// Waits until the explanation of a pending call contains `reason`. Each request waits for up to a second.
    pub async fn wait_until_pending_with(&self, execution: &str, reason: &str) {
        for _ in 0..120 {
            let arguments = json!({ "executionId": execution, "waitSeconds": 1 });
            let result = self.call("wait_for_result", arguments).await;
            assert_status(&result, "pending");
            let explanation = result["content"][0]["text"].as_str().unwrap();
            if explanation.contains(reason) {
                return;
            }
        }
        panic!("execution {execution} was never pending with `{reason}`");
    }

    pub async fn cancel(&self, request: u64) {
        let params = json!({ "requestId": request, "reason": "the user pressed stop" });
        let message =
            json!({ "jsonrpc": "2.0", "method": "notifications/cancelled", "params": params });
        self.send(Method::POST, &message).await;
    }

    pub async fn disconnect(self) {
        self.send(Method::DELETE, &Value::Null).await;
    }
}

pub fn execution(result: &Value) -> &Value {
    &result["_meta"]["control-plane/execution"]
}

pub fn id(result: &Value) -> &str {
    execution(result)["id"].as_str().unwrap()
}

#[track_caller]
pub fn assert_status(result: &Value, status: &str) {
    assert_eq!(execution(result)["status"], status, "{result}");
}

/// Asserts that a call is pending and returns its execution ID.
#[track_caller]
pub fn pending(result: &Value) -> String {
    assert_status(result, "pending");
    id(result).to_owned()
}

#[track_caller]
pub fn contains(block: &Value, part: &str) {
    assert!(block["text"].as_str().unwrap().contains(part), "{block}");
}

/// Repeats a query until it returns a result.
pub async fn eventually<T>(query: impl Fn() -> Option<T>) -> T {
    let found = async {
        let mut ticks = tokio::time::interval(std::time::Duration::from_millis(50));
        loop {
            ticks.tick().await;
            if let Some(found) = query() {
                return found;
            }
        }
    };
    let limit = std::time::Duration::from_secs(30);
    tokio::time::timeout(limit, found).await.unwrap()
}
