//! A control plane with an attached MCP server that records its calls, and an agent at `/mcp`.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU64, Ordering},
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
use tokio::{net::TcpListener, runtime::Builder};

use crate::world::{World, command};

type Calls = Arc<Mutex<Vec<Value>>>;

pub struct Office {
    pub world: World,
    calls: Calls,
    url: String,
    bridge: Process,
}

/// One session of the identity `submitter`.
pub struct Agent {
    http: reqwest::Client,
    url: String,
    token: String,
    session: Option<String>,
    requests: AtomicU64,
}

/// `set` runs without approval, and `send` requires one. The argument `reply` is the result; `"crash"` gives
/// status 500.
async fn serve(State(calls): State<Calls>, Json(request): Json<Value>) -> Response {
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
                { "name": "send", "inputSchema": any },
                { "name": "send_typed", "inputSchema": any, "outputSchema": any },
            ] })
        }
        "tools/call" => {
            let arguments = &request["params"]["arguments"];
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

impl Office {
    pub async fn open() -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let calls = Calls::default();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/mcp", listener.local_addr().unwrap());
        let routes = Router::new().route("/mcp", post(serve));
        let routes = routes.with_state(Arc::clone(&calls));
        // Commands block the test's thread, and some of them call this server.
        std::thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build().unwrap();
            listener.set_nonblocking(true).unwrap();
            runtime.block_on(async { axum::serve(TcpListener::from_std(listener)?, routes).await })
        });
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
        let (context, file) = (
            world.path("context.json"),
            directory.join("office.bridge.json"),
        );
        let (context, file) = (context.to_str().unwrap(), file.to_str().unwrap());
        let bridge = command(&["--context", context, "bridge", "mcp", file]);
        let bridge = Process::spawn("bridge", bridge, &directory.join("bridge.log"));
        Self {
            world,
            calls,
            url,
            bridge,
        }
    }

    /// Installs the tools again as version 2.0.0.
    pub fn upgrade(&self) {
        let out = self.world.directory.path().to_str().unwrap();
        let options = [
            "--private",
            "--install",
            "--skill-version",
            "2.0.0",
            "--out",
            out,
            &self.url,
        ];
        self.world
            .ask(&[&["skill", "import", "mcp"], &options[..]].concat());
    }

    /// Kills every process, and starts the control plane again without the bridge.
    pub async fn crash_and_restart(&mut self) {
        self.bridge.kill9().await;
        self.world.kill9().await;
        self.world.again().await;
    }

    /// The arguments of all calls that reached the server.
    pub fn calls(&self) -> Vec<Value> {
        self.calls.lock().unwrap().clone()
    }

    /// An agent that waits for the end of each call.
    pub async fn patient_agent(&self) -> Agent {
        self.agent(600).await
    }

    pub async fn agent(&self, wait_s: u32) -> Agent {
        let context: Value = serde_json::from_str(&self.world.file("context.json")).unwrap();
        let token = &context["identities"]["submitter"]["token"];
        let mut agent = Agent {
            http: controlplane::api::client().unwrap(),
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

    /// The execution's entry in the list of pending approvals.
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

    pub async fn call(&self, name: &str, arguments: Value) -> Value {
        let id = self.requests.fetch_add(1, Ordering::Relaxed);
        let params = json!({ "name": name, "arguments": arguments });
        let call = json!({ "jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params });
        let response = self.send(Method::POST, &call).await;
        let response: Value = response.json().await.unwrap();
        assert!(response["error"].is_null(), "{response}");
        response["result"].clone()
    }

    pub async fn wait_for(&self, execution: &str) -> Value {
        self.call("wait_for_result", json!({ "executionId": execution }))
            .await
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
