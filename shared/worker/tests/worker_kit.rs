#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "worker_kit/links.rs"]
mod links;
#[path = "worker_kit/reloads.rs"]
mod reloads;
#[path = "worker_kit/stops.rs"]
mod stops;

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use async_nats::{Client, ConnectOptions};
use futures::{FutureExt as _, StreamExt as _};
use serde_json::{Value, json};
use testkit::nats::{NatsServer, ServerOptions};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    task::JoinHandle,
};
use worker::{
    Call, Failure, Limits, ServeError, Worker,
    wire::{InvalidReply, Reply},
};

/// Broker users. `worker` can only subscribe to its skills and reply. `other` has all permissions.
const USERS: &str = r#"
authorization {
  users: [
    { user: executor, password: secret, permissions: { publish: "cp.skill.>", subscribe: "_INBOX_executor.>" } }
    { user: other, password: secret }
    { user: worker, password: secret, permissions: {
        subscribe: "cp.skill.demo.>", publish: { deny: ">" }, allow_responses: { max: 1, expires: "10m" } } }
  ]
}
"#;

/// A worker whose handler is controlled by the test.
struct Stage {
    server: NatsServer,
    caller: Client,
    /// Calls that have started.
    begun: mpsc::UnboundedReceiver<Call>,
    /// Each permit allows one call to finish.
    gate: Arc<Semaphore>,
    acts: Arc<AtomicUsize>,
    serving: Serving,
}

impl Stage {
    async fn set(limits: Limits) -> Self {
        let server = broker(USERS).await;
        let caller = executor(&server).await;
        let worker = connect(&server.url(), limits).await;
        let (starts, begun) = mpsc::unbounded_channel();
        let gate = Arc::new(Semaphore::new(0));
        let acts = Arc::new(AtomicUsize::new(0));
        let handler = {
            let (gate, acts) = (Arc::clone(&gate), Arc::clone(&acts));
            move |call: Call| {
                let (gate, acts, starts) = (Arc::clone(&gate), Arc::clone(&acts), starts.clone());
                async move {
                    let number = acts.fetch_add(1, Ordering::SeqCst) + 1;
                    starts.send(call.clone()).unwrap();
                    gate.acquire().await.unwrap().forget();
                    match call.action.as_str() {
                        "fail" => Err(Failure::transient("BUSY", "come back later")),
                        "panic" => panic!("as asked"),
                        _ => Ok(json!({ "act": number })),
                    }
                }
            }
        };
        let serving = Serving::start(worker, "orders", handler);
        first_reply(&caller, "cp.skill.demo.orders", b"{}").await;
        Self {
            server,
            caller,
            begun,
            gate,
            acts,
            serving,
        }
    }

    /// Connects as `other`, which has all permissions.
    async fn other(&self) -> Client {
        ConnectOptions::with_user_and_password("other".into(), "secret".into())
            .connect(self.server.url())
            .await
            .unwrap()
    }

    fn call(&self, key: &str, action: &str) -> JoinHandle<Reply> {
        let call = call(key, action);
        self.send(call.headers(), serde_json::to_value(&call).unwrap())
    }

    fn send(&self, headers: async_nats::HeaderMap, body: Value) -> JoinHandle<Reply> {
        let caller = self.caller.clone();
        tokio::spawn(async move {
            let body = serde_json::to_vec(&body).unwrap();
            let answer = caller
                .request_with_headers("cp.skill.demo.orders", headers, body.into())
                .await
                .unwrap();
            Reply::decode(&answer.payload).unwrap()
        })
    }

    /// Repeats a call until the worker has recorded that the earlier one finished.
    async fn call_again(&self, key: &str) -> Reply {
        loop {
            let reply = self.call(key, "read").await.unwrap();
            if reply != Reply::InProgress(true) {
                return reply;
            }
        }
    }

    fn let_end(&self, calls: usize) {
        self.gate.add_permits(calls);
    }

    async fn done(self) {
        self.serving.stop().await;
        drop(self.server);
    }
}

/// A worker that serves one entry point in the background.
struct Serving {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), ServeError>>,
}

impl Serving {
    fn start<F>(
        worker: Worker,
        name: &'static str,
        handler: impl Fn(Call) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<Value, Failure>> + Send + 'static,
    {
        let (stop, stopped) = oneshot::channel();
        let stopped = stopped.map(drop);
        let task = tokio::spawn(async move { worker.serve("demo", name, handler, stopped).await });
        Self { stop, task }
    }

    async fn stop(self) {
        self.stop.send(()).unwrap();
        self.task.await.unwrap().unwrap();
    }
}

async fn broker(users: &str) -> NatsServer {
    NatsServer::start(ServerOptions {
        config: users.to_owned(),
        ..ServerOptions::default()
    })
    .await
}

async fn executor(server: &NatsServer) -> Client {
    ConnectOptions::with_user_and_password("executor".into(), "secret".into())
        .custom_inbox_prefix("_INBOX_executor")
        .connect(server.url())
        .await
        .unwrap()
}

async fn connect(url: &str, limits: Limits) -> Worker {
    let worker = Worker::connect(url, "worker", "secret", limits);
    worker.await.unwrap()
}

/// Repeats a request until a worker replies. Until then, the broker immediately reports that there are no responders.
async fn first_reply(client: &Client, subject: &'static str, body: &[u8]) -> async_nats::Message {
    loop {
        match client.request(subject, body.to_vec().into()).await {
            Ok(reply) => return reply,
            Err(_) => tokio::task::yield_now().await,
        }
    }
}

fn call(key: &str, action: &str) -> Call {
    Call {
        workspace: "demo".into(),
        execution_id: "e".into(),
        run_id: "e:1".into(),
        step_id: "s".into(),
        skill: "support.orders".into(),
        version: "1.0.0".into(),
        action: action.into(),
        attempt: 1,
        idempotency_key: key.into(),
        deadline: "9999-01-01T00:00:00.000Z".into(),
        inputs: json!({ "orderId": "1001" }),
        traceparent: Some("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01".into()),
        tracestate: Some("shop=1".into()),
        token: Some("token".into()),
    }
}

fn output(act: usize) -> Reply {
    Reply::Output(json!({ "act": act }))
}

fn busy() -> Reply {
    Reply::Error(Failure::transient("BUSY", "come back later"))
}

#[tokio::test]
async fn a_call_arrives_intact_and_gets_a_reply() {
    let mut stage = Stage::set(Limits::default()).await;
    stage.let_end(1);
    assert_eq!(stage.call("k", "read").await.unwrap(), output(1));
    assert_eq!(stage.begun.recv().await.unwrap(), call("k", "read"));
    stage.done().await;
}

#[tokio::test]
async fn a_duplicate_of_a_successful_call_gets_the_cached_reply() {
    let stage = Stage::set(Limits::default()).await;
    stage.let_end(2);
    assert_eq!(stage.call("k", "read").await.unwrap(), output(1));
    assert_eq!(stage.call("other", "read").await.unwrap(), output(2));
    assert_eq!(stage.call("k", "read").await.unwrap(), output(1));
    assert_eq!(stage.acts.load(Ordering::SeqCst), 2);
    stage.done().await;
}

#[tokio::test]
async fn a_duplicate_of_a_running_call_gets_in_progress() {
    let mut stage = Stage::set(Limits::default()).await;
    let first = stage.call("k", "read");
    stage.begun.recv().await.unwrap();
    assert_eq!(
        stage.call("k", "read").await.unwrap(),
        Reply::InProgress(true)
    );
    stage.let_end(1);
    assert_eq!(first.await.unwrap(), output(1));
    stage.done().await;
}

#[tokio::test]
async fn a_failure_is_never_cached() {
    let stage = Stage::set(Limits::default()).await;
    stage.let_end(2);
    assert_eq!(stage.call("k", "fail").await.unwrap(), busy());
    assert_eq!(stage.call_again("k").await, output(2));
    stage.done().await;
}

/// The caller has already recorded the outcome as unknown, so the action must not start now.
#[tokio::test]
async fn a_call_that_arrives_after_its_deadline_is_not_started() {
    let stage = Stage::set(Limits::default()).await;
    stage.let_end(1);
    let late = Call {
        deadline: "2020-01-01T00:00:00.000Z".into(),
        ..call("k", "read")
    };
    let unanswered = stage.send(late.headers(), serde_json::to_value(&late).unwrap());
    // The same call with a valid deadline is queued behind the late one in the subscription.
    assert_eq!(stage.call("k", "read").await.unwrap(), output(1));
    assert!(!unanswered.is_finished());
    stage.done().await;
}

#[tokio::test]
async fn calls_run_concurrently_up_to_the_limit() {
    let limits = Limits {
        calls_max: 8,
        ..Limits::default()
    };
    let mut stage = Stage::set(limits).await;
    let calls: Vec<_> = (0..8)
        .map(|n| stage.call(&format!("k{n}"), "read"))
        .collect();
    for _ in 0..8 {
        stage.begun.recv().await.unwrap();
    }
    // A call for which there is no room goes back to the control plane, which checks it before it sends it again.
    let returned = stage.call("late", "read").await.unwrap();
    assert!(
        matches!(&returned, Reply::Error(it) if it.code == "WORKER_BUSY" && !it.may_have_been_done),
        "{returned:?}"
    );
    assert_eq!(
        stage.call("k0", "read").await.unwrap(),
        Reply::InProgress(true)
    );
    stage.let_end(9);
    for call in calls {
        assert!(matches!(call.await.unwrap(), Reply::Output(_)));
    }
    assert_eq!(stage.acts.load(Ordering::SeqCst), 8);
    assert_eq!(stage.call("late", "read").await.unwrap(), output(9));
    stage.done().await;
}

#[tokio::test]
async fn the_oldest_cached_replies_are_evicted_first() {
    let limits = Limits {
        answers_max: 2,
        ..Limits::default()
    };
    let stage = Stage::set(limits).await;
    stage.let_end(5);
    for (act, key) in ["a", "b", "c"].into_iter().enumerate() {
        assert_eq!(stage.call(key, "read").await.unwrap(), output(act + 1));
    }
    assert_eq!(stage.call("c", "read").await.unwrap(), output(3));
    assert_eq!(stage.call("b", "read").await.unwrap(), output(2));
    assert_eq!(stage.call("a", "read").await.unwrap(), output(4));
    stage.done().await;
}

#[tokio::test]
async fn the_reply_cache_is_also_limited_by_size() {
    let limits = Limits {
        answers_bytes_max: 25,
        ..Limits::default()
    };
    let stage = Stage::set(limits).await;
    stage.let_end(3);
    assert_eq!(stage.call("a", "read").await.unwrap(), output(1));
    assert_eq!(stage.call("b", "read").await.unwrap(), output(2));
    assert_eq!(stage.call("a", "read").await.unwrap(), output(3));
    stage.done().await;
}

#[tokio::test]
async fn a_panicking_handler_sends_no_reply_and_releases_its_key() {
    let mut stage = Stage::set(Limits::default()).await;
    let broken = stage.call("k", "panic");
    stage.begun.recv().await.unwrap();
    stage.let_end(2);
    assert_eq!(stage.call_again("k").await, output(2));
    assert!(!broken.is_finished());
    broken.abort();
    stage.done().await;
}

#[tokio::test]
async fn an_invalid_call_is_rejected() {
    let stage = Stage::set(Limits::default()).await;
    let good = call("k", "read");
    let body = serde_json::to_value(&good).unwrap();
    let mut elsewhere = body.clone();
    elsewhere["workspace"] = json!("other");
    let mut other_key = good.clone();
    other_key.idempotency_key = "another".into();
    for (headers, body) in [
        (good.headers(), json!({ "inputs": {} })),
        (good.headers(), elsewhere),
        (other_key.headers(), body),
    ] {
        let Reply::Error(failure) = stage.send(headers, body).await.unwrap() else {
            panic!("an invalid call was accepted");
        };
        assert_eq!(failure.code, "INVALID_REQUEST");
        assert!(!failure.retryable);
    }
    assert_eq!(stage.acts.load(Ordering::SeqCst), 0);
    stage.done().await;
}

/// Sends a request to the broker and asserts that it succeeds.
async fn ask(client: &Client, subject: &str, body: Value) {
    let answer = client
        .request(subject.to_owned(), body.to_string().into())
        .await
        .unwrap();
    let answer: Value = serde_json::from_slice(&answer.payload).unwrap();
    assert_eq!(answer.get("error"), None, "{subject}");
}

#[tokio::test]
async fn a_message_delivered_by_a_push_consumer_is_ignored() {
    let stage = Stage::set(Limits::default()).await;
    let other = stage.other().await;
    let stored = json!({ "name": "LOG", "subjects": ["log.>"] });
    ask(&other, "$JS.API.STREAM.CREATE.LOG", stored).await;
    let forged = serde_json::to_value(call("forged", "read")).unwrap();
    ask(&other, "log.forged", forged).await;
    let mut seen = other.subscribe("cp.skill.demo.orders").await.unwrap();
    let consumer = json!({ "stream_name": "LOG", "config": {
        "deliver_subject": "cp.skill.demo.orders",
        "deliver_group": "worker",
        "deliver_policy": "all",
        "ack_policy": "none",
    }});
    ask(&other, "$JS.API.CONSUMER.CREATE.LOG", consumer).await;
    let delivered = seen.next().await.unwrap();
    assert_eq!(delivered.subject.as_str(), "log.forged");
    assert!(delivered.reply.unwrap().starts_with("$JS.ACK."));

    // This call reaches the worker after the delivered message.
    stage.let_end(2);
    assert_eq!(stage.call("k", "read").await.unwrap(), output(1));
    assert_eq!(stage.acts.load(Ordering::SeqCst), 1);
    stage.done().await;
}

#[tokio::test]
async fn a_call_with_a_reply_subject_outside_the_executors_inbox_is_ignored() {
    let stage = Stage::set(Limits::default()).await;
    let other = stage.other().await;
    let forged = serde_json::to_vec(&call("forged", "read")).unwrap();
    for reply_to in ["_INBOX.x", "_INBOX_executors.x"] {
        other
            .publish_with_reply("cp.skill.demo.orders", reply_to, forged.clone().into())
            .await
            .unwrap();
    }
    other.flush().await.unwrap();
    stage.let_end(3);
    assert_eq!(stage.call("k", "read").await.unwrap(), output(1));
    assert_eq!(stage.acts.load(Ordering::SeqCst), 1);
    stage.done().await;
}

#[tokio::test]
async fn a_worker_can_be_configured_to_accept_another_caller() {
    let stage = Stage::set(Limits::default()).await;
    let other = stage.other().await;
    let worker = connect(&stage.server.url(), Limits::default()).await;
    let handler = |_: Call| async { Ok(json!({ "act": "told" })) };
    let serving = Serving::start(worker.called_from("_INBOX."), "mail", handler);
    let body = serde_json::to_vec(&call("k", "read")).unwrap();
    let answer = first_reply(&other, "cp.skill.demo.mail", &body).await;
    assert_eq!(
        Reply::decode(&answer.payload).unwrap(),
        Reply::Output(json!({ "act": "told" }))
    );
    serving.stop().await;
    stage.done().await;
}

#[tokio::test]
async fn a_stopping_worker_finishes_the_calls_it_has_started() {
    let mut stage = Stage::set(Limits::default()).await;
    let first = stage.call("k", "read");
    stage.begun.recv().await.unwrap();
    stage.serving.stop.send(()).unwrap();
    stage.gate.add_permits(1);
    assert_eq!(first.await.unwrap(), output(1));
    stage.serving.task.await.unwrap().unwrap();
    let late = stage
        .caller
        .request("cp.skill.demo.orders", "{}".into())
        .await;
    assert!(late.is_err(), "a stopped worker must not reply");
}

#[tokio::test]
async fn two_workers_share_the_calls_of_a_skill() {
    let stage = Stage::set(Limits::default()).await;
    let second = connect(&stage.server.url(), Limits::default()).await;
    let (starts, mut begun) = mpsc::unbounded_channel();
    let handler = move |call: Call| {
        starts.send(call.idempotency_key).unwrap();
        async { Ok(json!({ "act": "second" })) }
    };
    let serving = Serving::start(second, "orders", handler);
    stage.let_end(1000);
    let mut sent = 0;
    while begun.try_recv().is_err() {
        stage.call(&format!("k{sent}"), "read").await.unwrap();
        sent += 1;
    }
    serving.stop().await;
    assert!(
        stage.acts.load(Ordering::SeqCst) < sent,
        "a call must not be delivered to both workers"
    );
    stage.done().await;
}

#[tokio::test]
async fn the_error_for_a_wrong_password_suggests_what_to_check() {
    let stage = Stage::set(Limits::default()).await;
    let refused = Worker::connect(&stage.server.url(), "worker", "wrong", Limits::default()).await;
    let error = refused.unwrap_err().to_string();
    assert!(error.contains("as `worker`: check"), "{error}");
    stage.done().await;
}

#[test]
fn only_the_four_kinds_of_reply_are_valid() {
    for (text, expected) in [
        (r#"{"output":null}"#, Reply::Output(Value::Null)),
        (
            r#"{"error":{"code":"C","message":"m","retryable":false}}"#,
            Reply::Error(Failure::permanent("C", "m")),
        ),
        (r#"{"inProgress":true}"#, Reply::InProgress(true)),
        (
            r#"{"accepted":{"expiresAt":"x"}}"#,
            Reply::Accepted(json!({ "expiresAt": "x" })),
        ),
    ] {
        let reply = Reply::decode(text.as_bytes()).unwrap();
        assert_eq!(reply, expected);
        assert_eq!(reply.encode().unwrap(), text);
    }
    for text in [
        "",
        "{}",
        "null",
        r#"{"output":1,"error":{"code":"C","message":"m","retryable":false}}"#,
        r#"{"error":{"code":"C"}}"#,
        r#"{"result":1}"#,
    ] {
        assert!(
            matches!(Reply::decode(text.as_bytes()), Err(InvalidReply::Body(_))),
            "{text}"
        );
    }
    assert!(matches!(
        Reply::decode(br#"{"inProgress":false}"#),
        Err(InvalidReply::NotInProgress)
    ));
}

#[test]
fn optional_fields_accompany_only_outputs_and_errors() {
    let response = worker::Response::succeeded(json!(1)).with_native(json!([2]));
    let text = r#"{"output":1,"native":[2],"keepInvalidOutput":true}"#;
    assert_eq!(response.encode().unwrap(), text);
    assert_eq!(worker::Response::decode(text.as_bytes()).unwrap(), response);
    let reply = Reply::InProgress(true);
    let waiting = worker::Response { reply, ..response };
    assert_eq!(waiting.encode().unwrap(), r#"{"inProgress":true}"#);
}
