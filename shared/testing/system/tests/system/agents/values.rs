//! Values pass unchanged from the command line through all services to a worker and back.

use std::{
    future::{pending, ready},
    sync::{Arc, Mutex},
    thread,
};

use contracts::size::{INPUT_BYTES_MAX, RESULT_BYTES_MAX};
use serde_json::{Value, json};
use testkit::user_client::UserClient;
use tokio::{runtime, sync::oneshot};
use worker::{Call, Failure, Limits, Reply, Response, Worker};

use crate::{
    cli::{correction, read_json},
    world::World,
};

/// A control plane with two skills: `kit`, served by the Rust worker kit, and `plain`, whose worker supports no
/// protocol extensions.
struct Setup {
    world: World,
    /// The last call that the plain worker received.
    received: Arc<Mutex<String>>,
    /// Dropping it stops the workers.
    _stop: oneshot::Sender<()>,
}

impl Setup {
    async fn new() -> Self {
        let world = World::up().await;
        let url = world.context_field("/natsUrl");
        let password = world.file("secrets/worker.password").trim_end().to_owned();
        let received = Arc::<Mutex<String>>::default();
        let last = Arc::clone(&received);
        let (stop, stopped) = oneshot::channel();
        let workers = async move {
            let plain = UserClient::connect(&url, "worker", &password, "_INBOX_worker").await;
            let reply = move |_: &_, call: &[u8]| {
                *last.lock().unwrap() = String::from_utf8_lossy(call).into_owned();
                br#"{"output":{"id":"seven"}}"#.to_vec()
            };
            plain.respond("cp.skill.demo.plain", reply).await;
            let kit = Worker::connect(&url, "worker", &password, Limits::default());
            let kit = kit.await.unwrap();
            let handler = |it: worker::Request| ready(respond(&it.call));
            tokio::select! {
                served = kit.serve_responses("demo", "kit", handler, pending()) => served.unwrap(),
                _ = stopped => {}
            }
        };
        // Commands block the test's own thread.
        thread::spawn(|| {
            let runtime = runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(workers);
        });
        let setup = Self {
            world,
            received,
            _stop: stop,
        };
        setup.install("kit");
        setup.install("plain");
        setup
    }

    fn install(&self, name: &str) {
        let id = json!({ "type": "integer", "maximum": i64::MAX });
        let schema = json!({ "type": "object", "properties": { "id": id } });
        let action = json!({ "input": schema, "output": schema, "effect": "read", "risk": "low" });
        let pay = json!({
            "input": schema, "output": schema, "effect": "money", "risk": "high",
            "amount": { "minor": "/$sum/minor", "currency": "/$sum/currency" },
            "visible": { "account": "/id" },
        });
        let manifest = json!({
            "schemaVersion": "1.0.0",
            "skill": { "key": name, "version": "1.0.0", "entryPoint": format!("nats:{name}") },
            "publisher": { "id": "development", "provenance": "development" },
            "artifact": { "digest": "sha256:ab" },
            "compatibility": {
                "contractsSpec": { "minVersion": "1.0.0" },
                "controlPlaneFeature": { "minVersion": "1.0.0" },
            },
            "metadata": { "actions": {
                "echo": action, "deviate": action, "fail": action, "flood": action, "pay": pay,
            } },
        });
        self.world.install_skill(&manifest);
    }

    fn draft(&self, uses: &str, inputs: &Value) -> String {
        let step = json!({ "id": "a", "uses": uses, "with": { "$literal": inputs } });
        self.world.write("draft.json", &json!({ "steps": [step] }))
    }

    /// Submits one step and waits for an event of its execution.
    async fn run(&self, uses: &str, inputs: &Value, options: &[&str], until: &str) -> String {
        let draft = self.draft(uses, inputs);
        let id = self
            .world
            .submit(&[&["call", "--draft", &draft], options].concat());
        self.world.wait_until(&id, until).await;
        id
    }

    /// Returns the summary and the values of the only step.
    fn step(&self, id: &str) -> (Value, Value) {
        let mut got = self.world.ask(&["execution", "get", id, "--payloads"]);
        (got["execution"]["steps"][0].take(), got["values"][0].take())
    }

    fn replays(&self) {
        let report = self.world.ask(&["replay", "--all"]);
        assert_eq!(report["summary"]["differences"], 0, "{report:#}");
    }
}

fn respond(call: &Call) -> Response {
    match call.action.as_str() {
        "deviate" => Response::succeeded(json!({ "id": u64::MAX })),
        "fail" => Response::from(Reply::Error(Failure::permanent(
            "TOOL_ERROR",
            "no such file",
        )))
        .with_native(json!({ "isError": true })),
        "flood" => Response::succeeded(json!({ "text": "x".repeat(RESULT_BYTES_MAX) })),
        _ => Response::succeeded(call.inputs.clone()).with_native(json!([call.inputs])),
    }
}

const COMPLETED: &str = "execution.completed";
const FAILED: &str = "execution.failed";
const BLOCKED: &str = "execution.step.blocked";

#[tokio::test]
async fn arguments_and_results_pass_unchanged() {
    let setup = Setup::new().await;
    let world = &setup.world;
    let mut inputs = json!({
        "id": i64::MAX,
        "$sum": { "minor": 900_000, "currency": "EUR" },
        "filter": { "$gte": u64::MAX, "$ref": "#/a" },
        "syntax": [{ "$literal": 1e300 }, { "$from": "/steps/x/output" }, { "$text": "{{" }],
    });

    // Policy reads the amount and the visible input, and an approver can vote on these inputs.
    let id = setup.run("kit/pay", &inputs, &[], BLOCKED).await;
    let trace = world.ask(&["trace", "get", &id, "--payloads"]);
    let mut entries = trace["entries"].as_array().unwrap().iter();
    let verified = entries.find(|it| it["event"] == "plan.verified").unwrap();
    let facts = &verified["payload"]["facts"]["steps"]["a"];
    assert_eq!(facts["amount"]["minor"], 900_000, "{facts:#}");
    assert_eq!(facts["inputs"]["account"], i64::MAX, "{facts:#}");
    world.ask(&["execution", "approve", &id, "--yes"]);
    world.wait_until(&id, COMPLETED).await;
    let (_, values) = setup.step(&id);
    assert_eq!(values["output"], inputs);
    assert_eq!(values["native"], json!([inputs]));

    let id = setup.run("kit/pay", &inputs, &[], BLOCKED).await;
    inputs["id"] = json!(i64::MAX - 1);
    inputs["$sum"]["minor"] = json!(800_000);
    let corrected = world.write("inputs.json", &inputs);
    world.ask(&correction(&id, "a", &corrected, "less"));
    assert_eq!(setup.step(&id).1["inputs"], inputs);

    // This number exceeds the maximum by one, but the two are equal as doubles.
    let above = json!({ "id": i64::MAX.unsigned_abs() + 1 });
    setup.run("kit/echo", &above, &[], "plan.rejected").await;

    let id = setup.run("kit/deviate", &json!({}), &[], COMPLETED).await;
    let (summary, values) = setup.step(&id);
    assert_eq!(values["output"]["id"], u64::MAX);
    assert_eq!(summary["outputDeviations"], 1);
    assert_eq!(values["deviations"][0]["path"], "/id");
    let shown = world.type_in(&["execution", "get", &id]).out;
    assert!(shown.contains("1 deviation from its schema"), "{shown}");

    let id = setup.run("plain/echo", &json!({}), &[], FAILED).await;
    assert_eq!(setup.step(&id).0["errorCode"], "OUTPUT_INVALID");

    let id = setup.run("kit/fail", &json!({}), &[], FAILED).await;
    assert_eq!(setup.step(&id).1["native"], json!({ "isError": true }));
    let masked = world.ask(&["trace", "get", &id]).to_string();
    assert!(!masked.contains("isError"), "{masked}");
    setup.replays();
}

#[tokio::test]
async fn large_values_are_transferred_in_chunks() {
    let setup = Setup::new().await;
    let world = &setup.world;
    let rows: Vec<u32> = (0..30_000).collect();
    let text = format!("{rows:?}").repeat(8);
    assert!(text.len() > 3 * 512 * 1024);
    let inputs = json!({ "rows": rows, "text": text });

    let id = setup
        .run("kit/echo", &inputs, &["--mode", "assist"], BLOCKED)
        .await;
    world.ask(&["execution", "approve", &id, "--yes"]);
    world.wait_until(&id, COMPLETED).await;
    let (_, values) = setup.step(&id);
    assert!(values["output"] == inputs && values["native"][0] == inputs);
    let evidence = world.scratch("evidence.json");
    world
        .type_in(&["evidence", "get", &id, "--output", &evidence])
        .exits(0);
    let evidence_json = read_json(&evidence);
    let key = evidence_json["verifier"].as_str().unwrap();
    world.ask(&["evidence", "verify", &evidence, "--key", key]);

    let id = setup.run("plain/echo", &inputs, &[], FAILED).await;
    let (summary, _) = setup.step(&id);
    assert_eq!(summary["errorCode"], "INPUT_TOO_LARGE");
    assert_eq!(summary["mayHaveBeenDone"], Value::Null);

    let id = setup.run("kit/flood", &json!({}), &[], FAILED).await;
    assert_eq!(setup.step(&id).0["errorCode"], "RESULT_TOO_LARGE");

    for bytes in [INPUT_BYTES_MAX, 2 * INPUT_BYTES_MAX] {
        let draft = setup.draft("kit/echo", &json!({ "text": "x".repeat(bytes) }));
        world
            .type_in(&["intent", "submit", "call", "--draft", &draft])
            .stderr_has("BODY_TOO_LARGE");
    }
    setup.replays();
}

#[tokio::test]
async fn long_decimals_and_field_order_are_preserved() {
    let setup = Setup::new().await;
    let world = &setup.world;
    let inputs = r#"{"z":0.123456789012345678,"id":7,"a":[100000000000000000000]}"#;
    let draft = format!(
        r#"{{"steps":[{{"id":"a","uses":"kit/echo","with":{inputs}}},
        {{"id":"b","uses":"kit/echo","with":{{"n":{{"$from":"/steps/a/output/z"}},
        "t":{{"$text":"rate {{{{/steps/a/output/z}}}}"}}}}}}]}}"#
    );
    let id = world.submit(&["call", "--draft", &draft]);
    world.wait_until(&id, COMPLETED).await;
    let got = world
        .type_in(&["--json", "execution", "get", &id, "--payloads"])
        .out;
    let second = r#"{"n":0.123456789012345678,"t":"rate 0.123456789012345678"}"#;
    for output in [inputs, second] {
        assert!(got.contains(&format!(r#""output":{output}"#)), "{got}");
    }

    // An agent sends and receives the same digits.
    let call = format!(
        r#"{{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{{"name":"kit__echo","arguments":{inputs}}}}}"#
    );
    let request = client::api::client()
        .unwrap()
        .post(format!("{}/mcp", world.context_field("/url")))
        .bearer_auth(world.context_field("/identities/submitter/token"))
        .header("Accept", "application/json, text/event-stream")
        .header("Content-Type", "application/json");
    let response = request.body(call).send().await.unwrap();
    let response = response.text().await.unwrap();
    assert!(response.contains(inputs), "{response}");
    assert!(!response.contains("$decimal"), "{response}");

    // A worker that does not use a kit receives the plain number.
    let draft = format!(r#"{{"steps":[{{"id":"a","uses":"plain/echo","with":{inputs}}}]}}"#);
    let id = world.submit(&["call", "--draft", &draft]);
    world.wait_until(&id, FAILED).await;
    let received = setup.received.lock().unwrap().clone();
    assert!(received.contains(inputs), "{received}");

    let fraction =
        r#"{"steps":[{"id":"a","uses":"kit/echo","with":{"id":7.00000000000000000001}}]}"#;
    let id = world.submit(&["call", "--draft", fraction]);
    world.wait_until(&id, "plan.rejected").await;
    setup.replays();
}
