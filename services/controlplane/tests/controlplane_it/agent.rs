//! A control plane with an attached MCP server that records its calls, and an agent at `/mcp`.

use std::{
    fs,
    net::SocketAddr,
    sync::{
        Arc, Barrier, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread::JoinHandle,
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
use tokio::{
    net::{TcpListener, TcpSocket},
    runtime::Builder,
    sync::oneshot,
};

use crate::{
    users::{as_user, token_of},
    world::{Answer, World, command},
};

type Calls = Arc<Mutex<Vec<Value>>>;

pub struct Office {
    pub world: World,
    /// A call with the argument `slow` waits at this barrier twice: when it arrives, and before it responds.
    pub slow_call: Arc<Barrier>,
    /// The server URL to import tools from.
    pub url: String,
    calls: Calls,
    bridge: Process,
    /// Reserves the server's port while the server is down.
    port: TcpSocket,
    server: Option<Server>,
}

struct Server {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

fn socket(address: SocketAddr) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseport(true).unwrap();
    socket.bind(address).unwrap();
    socket
}

impl Server {
    fn start(port: &TcpSocket, calls: &Calls, slow_call: &Arc<Barrier>) -> Self {
        let listener = socket(port.local_addr().unwrap()).listen(128).unwrap();
        let listener = listener.into_std().unwrap();
        let routes = Router::new().route("/mcp", post(serve));
        let routes = routes.with_state((Arc::clone(calls), Arc::clone(slow_call)));
        let (stop, stopped) = oneshot::channel();
        // Commands block the test's thread, and some of them call this server.
        let thread = std::thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                tokio::select! {
                    _ = axum::serve(TcpListener::from_std(listener).unwrap(), routes) => {}
                    _ = stopped => {}
                }
            });
        });
        Self { stop, thread }
    }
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
/// returns status 500.
async fn serve(
    State((calls, slow_call)): State<(Calls, Arc<Barrier>)>,
    Json(request): Json<Value>,
) -> Response {
    let result = match request["method"].as_str().unwrap() {
        "initialize" => json!({
            "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
            "serverInfo": { "name": "office", "version": "1.0.0" },
        }),
        "tools/list" => {
            let (any, hints) = (
                json!({ "type": "object" }),
                json!({ "destructiveHint": false, "openWorldHint": false }),
            );
            json!({ "tools": [
                { "name": "set", "inputSchema": any, "annotations": hints },
                { "name": "get", "inputSchema": any, "annotations": { "readOnlyHint": true } },
                { "name": "send", "inputSchema": { "type": "object", "properties": { "dryRun": {}, "amount": {}, "currency": {} } } },
                { "name": "send_typed", "inputSchema": any, "outputSchema": any },
            ] })
        }
        "tools/call" => {
            let arguments = &request["params"]["arguments"];
            if arguments["slow"] == true {
                slow_call.wait();
                slow_call.wait();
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
        _ if request["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
        _ => {
            let error = json!({ "code": -32601, "message": "unknown method" });
            let response = json!({ "jsonrpc": "2.0", "id": request["id"], "error": error });
            return Json(response).into_response();
        }
    };
    Json(json!({ "jsonrpc": "2.0", "id": request["id"], "result": result })).into_response()
}

pub fn text(text: &str) -> Value {
    json!({ "type": "text", "text": text })
}

fn bridge(world: &World) -> Process {
    let directory = world.directory.path();
    let (context, file) = (
        world.path("context.json"),
        directory.join("office.bridge.json"),
    );
    let (context, file) = (context.to_str().unwrap(), file.to_str().unwrap());
    let bridge = command(&["--context", context, "bridge", "mcp", file]);
    Process::spawn("bridge", bridge, &directory.join("bridge.log"))
}

impl Office {
    pub async fn open() -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let calls = Calls::default();
        let port = socket(([127, 0, 0, 1], 0).into());
        let url = format!("http://{}/mcp", port.local_addr().unwrap());
        let slow_call = Arc::new(Barrier::new(2));
        let server = Some(Server::start(&port, &calls, &slow_call));
        let world = World::up().await;
        let directory = world.directory.path();
        let out = directory.to_str().unwrap();
        world.ask(&[
            "skill",
            "import",
            "mcp",
            "--private",
            "--install",
            "--out",
            out,
            &url,
        ]);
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
        let Server { stop, thread } = self.server.take().unwrap();
        drop(stop);
        thread.join().unwrap();
    }

    pub fn start_server(&mut self) {
        self.server = Some(Server::start(&self.port, &self.calls, &self.slow_call));
    }

    /// Edits an action in the imported manifest. [`Self::upgrade`] installs the edit.
    pub fn edit(&self, action: &str, field: &str, value: impl Into<Value>) {
        let file = self.world.directory.path().join("office.skill.json");
        let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        manifest["metadata"]["actions"][action][field] = value.into();
        fs::write(file, manifest.to_string()).unwrap();
    }

    pub async fn restart_bridge(&mut self) {
        self.bridge.kill9().await;
        self.bridge = bridge(&self.world);
    }

    /// Installs the tools again as version 2.0.0.
    pub fn upgrade(&self) {
        let imported = self.import("2.0.0");
        assert_eq!(imported.code, 0, "{}", imported.err);
    }

    /// Installs the edited manifest as version 2.0.0, which works without the server.
    pub fn upgrade_from_file(&self) {
        let [file, signed] =
            ["office.skill.json", "signed.json"].map(|it| self.world.directory.path().join(it));
        let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        manifest["skill"]["version"] = json!("2.0.0");
        fs::write(&file, manifest.to_string()).unwrap();
        let [file, signed] = [&file, &signed].map(|it| it.to_str().unwrap());
        self.world.ask(&["skill", "sign", file, "--out", signed]);
        self.world.ask(&["skill", "install", signed]);
    }

    pub fn import(&self, version: &str) -> Answer {
        let out = self.world.directory.path().to_str().unwrap();
        let options = [
            "--private",
            "--install",
            "--skill-version",
            version,
            "--out",
            out,
            &self.url,
        ];
        self.world
            .type_in(&[&["skill", "import", "mcp"], &options[..]].concat())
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
        let context: Value = serde_json::from_str(&self.world.file("context.json")).unwrap();
        let token = &context["identities"]["submitter"]["token"];
        let mut agent = Agent {
            http: client::api::client().unwrap(),
            url: format!("{}/mcp?wait={wait_s}", context["url"].as_str().unwrap()),
            token: token.as_str().unwrap().to_owned(),
            session: None,
            requests: AtomicU64::new(1),
        };
        let params = json!({
            "protocolVersion": "2025-11-25", "capabilities": {},
            "clientInfo": { "name": "test", "version": "1" },
        });
        let hello = json!({ "jsonrpc": "2.0", "id": 0, "method": "initialize", "params": params });
        let response = agent.send(Method::POST, &hello).await;
        agent.session = Some(
            response.headers()["mcp-session-id"]
                .to_str()
                .unwrap()
                .to_owned(),
        );
        agent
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
        let approved = eventually(|| {
            Some(as_user(&self.world, name, &token, &words))
                .filter(|it| !it.err.contains("UNAUTHENTICATED"))
        })
        .await;
        assert_eq!(approved.code, 0, "{}", approved.err);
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

    #[track_caller]
    pub fn replays_without_differences(&self) {
        let replay = self.world.type_in(&["replay", "--all"]);
        assert_eq!(replay.code, 0, "{}{}", replay.out, replay.err);
    }
}

impl Agent {
    async fn send(&self, method: Method, message: &Value) -> reqwest::Response {
        let mut request = self
            .http
            .request(method, &self.url)
            .bearer_auth(&self.token);
        if let Some(session) = &self.session {
            request = request.header("mcp-session-id", session);
        }
        let request = request.header("accept", "application/json, text/event-stream");
        let response = request.json(message).send().await.unwrap();
        response.error_for_status().unwrap()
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

    pub async fn wait_for(&self, execution: &str) -> Value {
        self.call("wait_for_result", json!({ "executionId": execution }))
            .await
    }

    /// Waits until the explanation of a pending call contains `reason`. Each request waits for up to a second.
    pub async fn wait_until_pending_with(&self, execution: &str, reason: &str) {
        for _ in 0..120 {
            let arguments = json!({ "executionId": execution, "waitSeconds": 1 });
            let result = self.call("wait_for_result", arguments).await;
            assert_eq!(
                result["_meta"]["control-plane/execution"]["status"], "pending",
                "{result}"
            );
            if result["content"][0]["text"]
                .as_str()
                .unwrap()
                .contains(reason)
            {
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

/// Asserts that a call is pending and returns its execution ID.
#[track_caller]
pub fn pending(result: &Value) -> String {
    assert_eq!(execution(result)["status"], "pending", "{result}");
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
