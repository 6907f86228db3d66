//! A bridge connected to a broker, called the way the executor calls it.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bridge::{
    file::{BridgeFile, Tools},
    mcp::import,
    serving::Bridge,
};
use contracts::{canonical::Digest, time::Timestamp};
use serde_json::{Value, json};
use testkit::{
    nats::{NatsServer, ServerOptions},
    user_client::{ReceivedMessage, UserClient},
};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use worker::{Call, Failure, Limits, Reply, ServeError, StepError, Worker};

const WORKSPACE: &str = "demo";
const ENTRY_POINT: &str = "faulty";

/// The timeout for a call that is expected to finish. It is generous because tests share the CPU cores.
const PATIENCE: Duration = Duration::from_mins(1);

pub struct Served {
    caller: UserClient,
    calls: AtomicU32,
    stop: CancellationToken,
    serving: JoinHandle<Result<(), ServeError>>,
    _server: NatsServer,
}

impl Served {
    pub async fn with(tools: Tools) -> Self {
        // Fails harmlessly if another test has already installed the provider.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let server = NatsServer::start(ServerOptions::default()).await;
        let worker = Worker::connect(&server.url(), "worker", "", Limits::default()).await;
        let worker = worker.unwrap();
        let skill = json!({
            "key": "faulty", "version": "1.0.0", "entryPoint": ENTRY_POINT, "tools": tools,
        });
        let file: BridgeFile = serde_json::from_value(json!({ "skills": [skill] })).unwrap();
        let bridge = Bridge::new([file]).unwrap();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let serving = tokio::spawn(async move { bridge.serve(&worker, WORKSPACE, &stopped).await });
        let bridge = Self {
            caller: UserClient::connect(&server.url(), "executor", "", "_INBOX_executor").await,
            calls: AtomicU32::new(0),
            stop,
            serving,
            _server: server,
        };
        // Until the bridge has subscribed, the broker immediately reports that there is no responder.
        while bridge.ask(b"{}".to_vec()).await.is_none() {
            assert!(!bridge.serving.is_finished(), "the bridge has exited");
        }
        bridge
    }

    async fn ask(&self, body: Vec<u8>) -> Option<ReceivedMessage> {
        let subject = format!("cp.skill.{WORKSPACE}.{ENTRY_POINT}");
        let headers = [("Cp-Token", "token")];
        self.caller.request(&subject, &headers, body).await
    }

    pub async fn call(&self, action: &str) -> Reply {
        self.call_within(action, PATIENCE).await
    }

    pub async fn call_within(&self, action: &str, within: Duration) -> Reply {
        self.call_with(action, json!({}), within).await
    }

    /// Calls an action. Like the executor, sends it again if the bridge was too slow to start it.
    pub async fn call_with(&self, action: &str, inputs: Value, within: Duration) -> Reply {
        loop {
            let reply = self.send(action, inputs.clone(), within).await;
            let is_queueing =
                |it: &Failure| StepError::parse(&it.code).is_some_and(StepError::is_queueing);
            if !matches!(&reply, Reply::Error(it) if is_queueing(it)) {
                return reply;
            }
        }
    }

    pub async fn call_once(&self, action: &str) -> Reply {
        self.send(action, json!({}), PATIENCE).await
    }

    /// Calls an action for a requester who accepts questions, and returns the first reply.
    pub async fn call_as(&self, principal: &str, action: &str) -> Value {
        let requester =
            json!({ "principal": principal, "session": Digest::of_parts([principal.as_bytes()]) })
                .to_string();
        let headers = [
            ("Cp-Requester", requester.as_str()),
            ("Cp-Accepts", "native, questions"),
        ];
        let subject = format!("cp.skill.{WORKSPACE}.{ENTRY_POINT}");
        loop {
            let body = self.body(action, json!({}), PATIENCE);
            let reply = self.caller.request(&subject, &headers, body).await.unwrap();
            let reply: Value = serde_json::from_slice(&reply.payload).unwrap();
            if !matches!(
                reply["error"]["code"].as_str(),
                Some("TOOL_JUST_READY" | "WORKER_BUSY")
            ) {
                return reply;
            }
        }
    }

    /// Answers the question in a reply, and returns the next reply.
    pub async fn answer(&self, reply: &Value, response: Value) -> Value {
        let id = reply["question"]["id"]
            .as_str()
            .unwrap_or_else(|| panic!("{reply}"));
        let subject = format!("cp.skill.{WORKSPACE}.{ENTRY_POINT}.{id}");
        let send = |body: Value| {
            self.caller
                .request(&subject, &[], body.to_string().into_bytes())
        };
        send(json!({ "answer": response })).await.unwrap();
        serde_json::from_slice(&send(json!({ "resume": {} })).await.unwrap().payload).unwrap()
    }

    /// Collects progress reports, log messages and resource updates from now on.
    pub async fn reports(&self) -> tokio::sync::mpsc::UnboundedReceiver<ReceivedMessage> {
        self.caller.listen("cp.progress.>").await
    }

    /// Sends a call with a unique idempotency key.
    async fn send(&self, action: &str, inputs: Value, within: Duration) -> Reply {
        let answer = self.ask(self.body(action, inputs, within)).await;
        Reply::decode(&answer.unwrap().payload).unwrap()
    }

    fn body(&self, action: &str, inputs: Value, within: Duration) -> Vec<u8> {
        let number = self.calls.fetch_add(1, Ordering::Relaxed);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let deadline = i64::try_from((now + within).as_millis()).unwrap();
        let call = Call {
            workspace: WORKSPACE.to_owned(),
            execution_id: "execution".to_owned(),
            run_id: "execution:1".to_owned(),
            step_id: "only".to_owned(),
            skill: "faulty".to_owned(),
            version: "1.0.0".to_owned(),
            action: action.to_owned(),
            attempt: 1,
            idempotency_key: format!("key-{number}"),
            deadline: Timestamp::from_millis(deadline).to_string(),
            inputs,
            traceparent: None,
            tracestate: None,
            token: None,
        };
        serde_json::to_vec(&call).unwrap()
    }

    /// Calls an action that must fail.
    pub async fn failure(&self, action: &str) -> Failure {
        failure(self.call(action).await)
    }

    /// Stops the bridge, which first finishes its in-flight calls.
    pub async fn done(self) {
        self.stop.cancel();
        self.serving.await.unwrap().unwrap();
    }
}

/// Imports the tools of an MCP server, specified as in a bridge file.
pub async fn discover(server: Value) -> Tools {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let server = serde_json::from_value(server).unwrap();
    let offered = import::discover(server, import::Timeouts::default()).await;
    offered.unwrap().discovered.tools
}

#[track_caller]
pub fn failure(reply: Reply) -> Failure {
    match reply {
        Reply::Error(failure) => failure,
        reply => panic!("{reply:?}"),
    }
}
