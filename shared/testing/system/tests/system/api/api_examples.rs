//! Sends every example in the published OpenAPI document to a running system and validates the response against the
//! document. The objects that each example needs are created first.

use std::{collections::BTreeMap, time::Duration};

use contracts::registry::{
    Grant, OperationName,
    examples::{
        self, BLOCK, EXECUTION, INPUTS_DIGEST, INTENT, PLAN, PLAN_HASH, PRINCIPAL, SIGNATURE, TASK,
        TOKEN, WORKSPACE,
    },
};
use reqwest::{Client, Method, Url};
use serde_json::{Map, Value, json};
use tokio::sync::{Mutex, mpsc};
use worker::Call;

use crate::{cli::HELLO_MESSAGE, commands::operations::raised, gateway::client, world::World};

/// An example request from the OpenAPI document.
struct Example {
    /// The name of the operation without the suffix `.resource` or `.query`.
    operation: String,
    method: Method,
    path: String,
    query: Vec<(String, String)>,
    headers: Vec<(String, String)>,
    body: Option<(String, Value)>,
    responses: Value,
}

impl Example {
    fn name(&self) -> String {
        let kind = self.body.as_ref().map_or("", |(kind, _)| kind);
        format!("{} {} {kind}", self.method, self.path)
    }
}

/// Returns every example in an OpenAPI document. Examples that change state that others depend on are sorted last.
fn examples(document: &Value) -> Vec<Example> {
    let mut examples = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, described) in methods.as_object().unwrap() {
            let method: Method = method.to_uppercase().parse().unwrap();
            let id = described["operationId"].as_str().unwrap();
            if id.starts_with("service.") {
                continue;
            }
            let mut operation = id.trim_end_matches(".resource");
            operation = operation.trim_end_matches(".query");
            let parameters = described["parameters"].as_array();
            let parameters = parameters.map(Vec::as_slice).unwrap_or_default();
            let bare = || Example {
                operation: operation.to_owned(),
                method: method.clone(),
                path: filled(path, parameters),
                query: texts(parameters, "query"),
                headers: Vec::new(),
                body: None,
                responses: described["responses"].clone(),
            };
            match described.pointer("/requestBody/content") {
                None => {
                    // A query that cannot be expressed as a query string is sent with a body instead.
                    let lacks = |it: &Value| it["required"] == true && it["example"].is_null();
                    let body =
                        methods.pointer("/post/requestBody/content/application~1json/example");
                    let is_only_documents = bare().query.is_empty()
                        && body
                            .and_then(Value::as_object)
                            .is_some_and(|it| !it.is_empty());
                    if !path.ends_with("/events")
                        && !parameters.iter().any(lacks)
                        && !is_only_documents
                    {
                        examples.push(bare());
                    }
                }
                Some(content) => {
                    for (kind, media) in content.as_object().unwrap() {
                        let example = media["example"].clone();
                        assert!(
                            !example.is_null(),
                            "{method} {path} has no example as {kind}"
                        );
                        // The attributes are sent as headers if the body is not an event itself.
                        let is_event = kind.contains("cloudevents");
                        let headers = if is_event {
                            Vec::new()
                        } else {
                            texts(parameters, "header")
                        };
                        examples.push(Example {
                            headers,
                            body: Some((kind.clone(), example)),
                            ..bare()
                        });
                    }
                }
            }
        }
    }
    let rank = |it: &Example| match it.operation.as_str() {
        // These operations remove what another operation's example creates.
        "hold.lift" | "skill.disable" | "schedule.disable" | "principal.revoke"
        | "retention.release" | "erasure.cancel" => 1,
        // The other examples about principals need this one.
        "principal.add" => -1,
        "policy.activate" => 2,
        _ => 0,
    };
    examples.sort_by_key(rank);
    examples
}

/// Returns the examples of all parameters in one location: path, query or header. A list produces one pair per
/// item.
fn texts(parameters: &[Value], place: &str) -> Vec<(String, String)> {
    let mut texts = Vec::new();
    for parameter in parameters.iter().filter(|it| it["in"] == place) {
        let name = parameter["name"].as_str().unwrap().to_owned();
        match &parameter["example"] {
            Value::Null => {}
            Value::Array(items) => {
                texts.extend(items.iter().map(|item| (name.clone(), text(item))));
            }
            one @ (Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_)) => {
                texts.push((name, text(one)));
            }
        }
    }
    texts
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

fn filled(path: &str, parameters: &[Value]) -> String {
    let named = texts(parameters, "path");
    named.iter().fold(path.to_owned(), |path, (name, text)| {
        path.replace(&format!("{{{name}}}"), text)
    })
}

/// A control plane and a user with every grant.
struct Desk {
    world: World,
    client: Client,
    url: String,
    token: String,
    /// The token of the same user in the workspace `global`.
    global_token: String,
    document: Value,
    /// Calls to `acme.desk` that reached its worker. The worker never responds.
    called: Mutex<mpsc::UnboundedReceiver<Call>>,
}

/// Actual values from the running system, keyed by their placeholders in the examples.
type Real = BTreeMap<&'static str, String>;

impl Desk {
    async fn open() -> Self {
        let world = World::up_notifying().await;
        let url = world.context_field("/url");
        let grants = Grant::ALL.map(Grant::as_str);
        let granted = grants.iter().flat_map(|grant| ["--grant", grant]);
        let words: Vec<_> = ["user", "add", PRINCIPAL]
            .into_iter()
            .chain(granted)
            .collect();
        let token = world.ask(&words)["token"].as_str().unwrap().to_owned();
        let global_token =
            text(&world.ask(&[&words[..], &["--workspace", "global"]].concat())["token"]);
        let called = Mutex::new(worker(&world).await);
        let mut desk = Self {
            called,
            client: client(),
            world,
            url,
            token,
            global_token,
            document: Value::Null,
        };
        desk.document = desk.get("/openapi.json").await;
        // Services reload the principals file once a second.
        for (path, body) in [
            ("/v1/execution.list", json!({})),
            ("/v1/plan.compile", json!({})),
        ] {
            until(async || {
                let answer = desk.send(&Self::post(path, &body)).await;
                (answer.0 != 401).then_some(())
            })
            .await;
        }
        desk
    }

    async fn get(&self, path: &str) -> Value {
        let request = self.client.get(format!("{}{path}", self.url));
        let answer = request.bearer_auth(&self.token).send().await.unwrap();
        answer.json().await.unwrap()
    }

    fn post(path: &str, body: &Value) -> Example {
        Example {
            operation: String::new(),
            method: Method::POST,
            path: path.to_owned(),
            query: Vec::new(),
            headers: Vec::new(),
            body: Some(("application/json".to_owned(), body.clone())),
            responses: Value::Null,
        }
    }

    /// Sends an example and returns the status, media type and body of the response.
    async fn send(&self, example: &Example) -> (u16, String, Value) {
        let mut url: Url = format!("{}{}", self.url, example.path).parse().unwrap();
        if !example.query.is_empty() {
            url.query_pairs_mut().extend_pairs(&example.query);
        }
        let request = self.client.request(example.method.clone(), url);
        let is_global = example.operation.starts_with("workspace.");
        let mut request = request.bearer_auth(if is_global {
            &self.global_token
        } else {
            &self.token
        });
        for (name, value) in &example.headers {
            request = request.header(name, value);
        }
        if let Some((kind, body)) = &example.body {
            request = request.header("content-type", kind).body(body.to_string());
        }
        let answer = request.send().await.unwrap();
        let status = answer.status().as_u16();
        let kind = answer.headers()["content-type"].to_str().unwrap();
        let kind = kind.split(';').next().unwrap().to_owned();
        (status, kind, answer.json().await.unwrap_or_default())
    }

    /// Submits an intent as another user and waits until its execution reaches `status`.
    async fn submit(&self, draft: &str, options: &[&str], status: &str) -> Real {
        let mut words = vec!["--as", "submitter", "intent", "submit", "Say hello"];
        words.extend(["--draft", draft]);
        words.extend(options);
        let submitted = self.world.ask(&words);
        let execution = text(&submitted["executionId"]);
        let path = format!("/v1/executions/{execution}");
        let record = until(async || {
            let record = self.get(&path).await["execution"].take();
            (record["status"] == status).then_some(record)
        })
        .await;
        BTreeMap::from([
            (EXECUTION, execution),
            (INTENT, text(&submitted["intentId"])),
            (PLAN, text(&record["planId"])),
        ])
    }

    async fn blocked(&self) -> Real {
        let mut real = self
            .submit(HELLO_MESSAGE, &["--mode", "assist"], "blocked")
            .await;
        let execution = real[EXECUTION].clone();
        let item = until(async || {
            let path = format!("/v1/approvals?executionId={execution}");
            self.get(&path).await["items"].get_mut(0).map(Value::take)
        })
        .await;
        let shown = &item["approval"];
        real.insert(BLOCK, text(&shown["blockId"]));
        real.insert(PLAN_HASH, text(&shown["planHash"]));
        real.insert(INPUTS_DIGEST, text(&shown["inputsDigest"]));
        real
    }

    /// Creates the objects that the example of this operation refers to.
    async fn real(&self, operation: &str) -> Real {
        match operation {
            "plan.compile" | "plan.verify" | "execution.start" | "execution.cancel"
            | "execution.get" | "trace.get" | "policy.explain" | "evidence.get"
            | "erasure.request" => {
                self.submit(HELLO_MESSAGE, &["--start", "manual"], "verified")
                    .await
            }
            "execution.correct"
            | "execution.approve"
            | "execution.reject"
            | "execution.cancel.many"
            | "execution.pause.many"
            | "execution.resume.many"
            | "execution.retry.many" => self.blocked().await,
            "execution.pause" | "execution.abort" | "execution.shutdown" | "execution.signal"
            | "execution.comment" => self.submit(WAITS, &[], "running").await,
            // Only the requester can send this report.
            "execution.caller.report" => {
                let draft: Value = serde_json::from_str(WAITS).unwrap();
                let intent = json!({ "workspaceId": "demo", "text": "Wait", "draft": draft });
                let submitted = self.send(&Self::post("/v1/intent.submit", &intent)).await;
                BTreeMap::from([(EXECUTION, text(&submitted.2["executionId"]))])
            }
            "call.report" => {
                let mut manifest = examples::input(OperationName::SkillInstall)["manifest"].take();
                manifest["skill"] =
                    json!({ "key": "acme.tools", "version": "1.0.0", "entryPoint": "caller" });
                manifest["metadata"]["actions"] = json!({
                    "lookup": { "input": { "type": "object" }, "output": {}, "effect": "read", "risk": "low" },
                });
                self.world.install_skill(&manifest);
                let call = Self::post(
                    "/v1/call.authorize",
                    &examples::input(OperationName::CallAuthorize).into(),
                );
                BTreeMap::from([(EXECUTION, text(&self.send(&call).await.2["executionId"]))])
            }
            "execution.question.answer" => self.questioned().await,
            "execution.step.report" => self.called().await,
            "execution.resume" => {
                let real = self.submit(WAITS, &[], "running").await;
                let run = format!("{}:1", real[EXECUTION]);
                let pause = json!({ "runId": run, "pausedBy": PRINCIPAL });
                let answer = self.send(&Self::post("/v1/execution.pause", &pause)).await;
                assert_eq!(answer.0, 200, "{}", answer.2);
                real
            }
            "incident.resolve" => {
                let real = self.blocked().await;
                raised(&self.world, &real[EXECUTION]).await;
                real
            }
            "connection.start" | "connection.add" | "connection.revoke" | "connection.decline" => {
                let mut manifest = examples::input(OperationName::SkillInstall)["manifest"].take();
                manifest["skill"] =
                    json!({ "key": "calendar", "version": "1.0.0", "entryPoint": "nats:desk" });
                manifest["metadata"]["personalAccounts"] = json!(true);
                self.world.install_skill(&manifest);
                Real::new()
            }
            "principal.reinstate" => {
                let revoke = Self::post(
                    "/v1/principal.revoke",
                    &examples::input(OperationName::PrincipalReinstate).into(),
                );
                assert_eq!(self.send(&revoke).await.0, 200);
                Real::new()
            }
            "task.continue" | "task.subtask.open" | "task.declare" | "task.get" | "task.close" => {
                self.task().await.0
            }
            "task.confirm" => self.question().await,
            "task.approval.revoke" => self.standing_approval().await,
            "execution.retry" => self.submit(FAILS, &[], "failed").await,
            "execution.resolve" => self.unanswered().await,
            _ => Real::new(),
        }
    }

    /// Opens a task, and returns its ID and token.
    async fn task(&self) -> (Real, String) {
        let mut input: Value = examples::input(OperationName::TaskOpen).into();
        input["confirm"] = json!("host");
        let (.., opened) = self.send(&Self::post("/v1/task.open", &input)).await;
        (
            Real::from([(TASK, text(&opened["taskId"]))]),
            text(&opened["token"]),
        )
    }

    /// Opens a task, and returns its ID and an execution of it that waits for approval.
    async fn waiting_call(&self) -> (Real, String) {
        let (real, token) = self.task().await;
        let mut manifest = examples::input(OperationName::SkillInstall)["manifest"].take();
        manifest["skill"]["key"] = json!("acme.absent");
        manifest["skill"]["entryPoint"] = json!("nats:absent");
        manifest["metadata"]["actions"]["add"]["effect"] = json!("external");
        self.world.install_skill(&manifest);
        let draft = CALLS.replace("acme.desk", "acme.absent");
        let words = ["--json", "intent", "submit", "Add it", "--draft", &draft];
        let execution = text(
            &crate::people::users::as_user(&self.world, "desktop-agent", &token, &words).json()["executionId"],
        );
        self.world
            .wait_until(&execution, "execution.step.blocked")
            .await;
        (real, execution)
    }

    async fn question(&self) -> Real {
        let (_, execution) = self.waiting_call().await;
        let block = until(async || {
            let found = self.world.ask(&["execution", "get", &execution]);
            found["execution"]["steps"][0]["approval"]["blockId"]
                .as_str()
                .map(str::to_owned)
        })
        .await;
        Real::from([(EXECUTION, execution), (BLOCK, block)])
    }

    async fn standing_approval(&self) -> Real {
        let (mut real, execution) = self.waiting_call().await;
        let vote = self
            .world
            .ask(&["execution", "approve", &execution, "--standing", "--yes"]);
        self.world
            .wait_until(&execution, "execution.step.started")
            .await;
        real.insert(BLOCK, text(&vote["blockId"]));
        real
    }

    /// Runs a step until its worker is called, and returns its IDs and the call's completion token.
    async fn called(&self) -> Real {
        self.install_desk();
        let mut real = self.submit(CALLS, &[], "running").await;
        let call = self.call().await;
        assert_eq!(call.execution_id, real[EXECUTION]);
        real.insert(TOKEN, call.token.unwrap());
        real
    }

    /// Starts a step whose worker sends a question.
    async fn questioned(&self) -> Real {
        self.install_desk();
        let step = json!({ "id": "hello", "uses": "acme.desk/add", "with": { "text": "ask" } });
        let intent = json!({ "workspaceId": "demo", "text": "Ask", "draft": { "steps": [step] } });
        let id = text(&self.send(&Self::post("/v1/intent.submit", &intent)).await.2["executionId"]);
        self.world.wait_until(&id, "execution.question.asked").await;
        let record = self
            .send(&Self::post(
                "/v1/execution.get",
                &json!({ "executionId": id }),
            ))
            .await
            .2;
        BTreeMap::from([
            (EXECUTION, id),
            (
                "q1",
                text(&record["execution"]["steps"][0]["awaitedAnswer"]),
            ),
        ])
    }

    /// Runs a step whose worker does not respond in time.
    async fn unanswered(&self) -> Real {
        self.install_desk();
        let real = self.submit(LAPSES, &[], "failed").await;
        assert_eq!(self.call().await.execution_id, real[EXECUTION]);
        real
    }

    async fn call(&self) -> Call {
        let called = async { self.called.lock().await.recv().await.unwrap() };
        let call = tokio::time::timeout(Duration::from_secs(30), called).await;
        call.expect("the worker was not called")
    }

    /// Installs the skill of the worker that never responds.
    fn install_desk(&self) {
        let mut manifest = examples::input(OperationName::SkillInstall)["manifest"].take();
        manifest["skill"]["key"] = json!("acme.desk");
        manifest["skill"]["entryPoint"] = json!("nats:desk");
        manifest["metadata"]["actions"]["add"]["effect"] = json!("read");
        self.world.install_skill(&manifest);
    }

    /// Replaces the signature placeholder with a signature that this control plane trusts.
    fn sign(&self, body: &mut Value) {
        if body["manifest"]["signature"]["signature"] == SIGNATURE {
            let file = self.world.write("manifest.json", &body["manifest"]);
            body["manifest"] = self.world.ask(&["skill", "sign", &file]);
        }
    }

    /// Sends an example and checks that it succeeds with a documented status, media type and body.
    async fn check(&self, mut example: Example) {
        let real = self.real(&example.operation).await;
        example.path = put(&example.path, &real);
        for (_, value) in &mut example.query {
            *value = put(value, &real);
        }
        if let Some((_, body)) = &mut example.body {
            *body = serde_json::from_str(&put(&body.to_string(), &real)).unwrap();
            self.sign(body);
        }
        let (status, kind, body) = self.send(&example).await;
        let name = example.name();
        assert!((200..300).contains(&status), "{name}: {status} {body:#}");
        let content = &example.responses[status.to_string()]["content"];
        let schema = &content[&kind]["schema"];
        assert!(
            !schema.is_null(),
            "{name}: {status} with {kind} is not documented"
        );
        let mut whole: Map<String, Value> = schema.as_object().unwrap().clone();
        whole.insert("components".to_owned(), self.document["components"].clone());
        let errors = compiler::schema::validate_instance(&whole.into(), &body).unwrap();
        assert!(errors.is_empty(), "{name}: {errors:#?}\n{body:#}");
    }
}

const CALLS: &str = r#"{"steps":[{"id":"hello","uses":"acme.desk/add","with":{"text":"hello"}}]}"#;

/// Like `CALLS`, with a short timeout.
const LAPSES: &str = r#"{"steps":[{"id":"hello","uses":"acme.desk/add","with":{"text":"hello"},
    "timeoutMs":300,"retry":{"maxAttempts":1}}]}"#;

/// Starts a worker that accepts calls and never responds, so that other clients can report the outcome.
async fn worker(world: &World) -> mpsc::UnboundedReceiver<Call> {
    let password = world.file("secrets/worker.password");
    let url = world.context_field("/natsUrl");
    let limits = worker::Limits::default();
    let worker = worker::Worker::connect(&url, "worker", password.trim(), limits);
    let worker = worker.await.unwrap();
    let (calls, called) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let take = move |call: Call| {
            let calls = calls.clone();
            async move {
                if call.inputs["text"] == "ask" {
                    worker::ask(
                        contracts::question::QuestionKind::Elicitation,
                        json!({}),
                        Duration::from_mins(1),
                    )
                    .await;
                } else {
                    let _ = calls.send(call);
                }
                std::future::pending().await
            }
        };
        tokio::join!(
            worker.serve(WORKSPACE, "desk", take, std::future::pending()),
            worker.serve_requests(
                WORKSPACE,
                "desk",
                "connections",
                |request| std::future::ready(
                    crate::support::stage::accept_any_key(&request).into()
                ),
                std::future::pending(),
            ),
        )
    });
    called
}

/// A step that runs for longer than any test needs.
const WAITS: &str = r#"{"steps":[{"id":"hello","uses":"core.wait/wait","with":{"ms":600000}},
    {"id":"parcel","uses":"core.signal/wait","needs":["hello"],"with":{"name":"delivered"}}]}"#;

/// A draft that fails, because the output of its first step is not a duration for the second.
const FAILS: &str = r#"{"steps":[
    {"id":"hello","uses":"core.echo/echo","with":{"message":"hello"}},
    {"id":"wait","uses":"core.wait/wait","with":{"ms":{"$from":"/steps/hello/output/with/message"}}}
]}"#;

fn put(text: &str, real: &Real) -> String {
    real.iter().fold(text.to_owned(), |text, (name, value)| {
        text.replace(name, value)
    })
}

#[tokio::test]
async fn every_example_succeeds_with_a_documented_response() {
    let desk = Desk::open().await;
    let examples = examples(&desk.document);
    for name in OperationName::ALL.map(OperationName::short_name) {
        assert!(examples.iter().any(|it| it.operation == name), "{name}");
    }
    for example in examples {
        desk.check(example).await;
    }
}

/// A placeholder that appears in no example would replace nothing, and no other test would detect that.
#[test]
fn every_placeholder_appears_in_an_example() {
    let document = apidocs::openapi::document().to_string();
    for name in [
        WORKSPACE,
        PRINCIPAL,
        EXECUTION,
        INTENT,
        PLAN,
        BLOCK,
        TASK,
        PLAN_HASH,
        INPUTS_DIGEST,
        TOKEN,
        SIGNATURE,
    ] {
        assert!(document.contains(name), "{name}");
    }
}

async fn until<T>(query: impl AsyncFn() -> Option<T>) -> T {
    let polling = async {
        loop {
            if let Some(found) = query().await {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let found = tokio::time::timeout(Duration::from_secs(30), polling).await;
    found.expect("timed out waiting for the expected state")
}
