//! Connections through gateways and runners that are separate processes, and have no publisher's key.

use std::{fs, path::Path};

use contracts::canonical::Digest;
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{process::Process, time::poll};

use super::{
    KEY, KEY_VARIABLE, PRIVATE, ask_before_calls, assert_served, await_outcome, call, connection,
    export, key_file, shop, up,
};
use crate::world::{World, command, directory, type_in};

struct Gateway {
    process: Process,
    url: String,
}

impl Gateway {
    async fn start(world: &World, name: &str, key: &Path) -> Self {
        let secret = |name: &str| world.data().join("secrets").join(name);
        let url = world.context_field("/url");
        let address = world.path(&format!("{name}.address"));
        let mut gateway = command(&[
            "service", "gateway", "--listen", "0", "--url", &url, PRIVATE,
        ]);
        gateway
            .env("CONTROL_PLANE_NATS_URL", world.context_field("/natsUrl"))
            .env(
                "CONTROL_PLANE_NATS_PASSWORD_FILE",
                secret("gateway.password"),
            )
            .env("CONTROL_PLANE_SESSION_KEY_FILE", secret("sessions.key"))
            .env("CONTROL_PLANE_WORKSPACE", world.context_field("/workspace"))
            .env("CONTROL_PLANE_ADDRESS_FILE", &address)
            .env(KEY_VARIABLE, key);
        let process = Process::spawn(name, gateway, &world.path(&format!("{name}.log")));
        process.line("the gateway is running").await;
        let url = format!("http://{}", fs::read_to_string(address).unwrap().trim());
        Self { process, url }
    }

    async fn send(&self, token: &str, method: Method, path: &str, body: &Value) -> (u16, Value) {
        let request = client::api::client()
            .unwrap()
            .request(method, format!("{}{path}", self.url));
        let response = request.bearer_auth(token).json(body).send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap())
    }

    async fn post(&self, token: &str, path: &str, body: &Value) -> (u16, Value) {
        self.send(token, Method::POST, path, body).await
    }
}

/// Returns a document that needs several entries in the broker, even when it is compressed.
fn enlarged(request: &Value) -> String {
    let mut document: Value = serde_json::from_str(request["document"].as_str().unwrap()).unwrap();
    let noise: Vec<_> = (0..20_000_u32)
        .map(|it| Digest::of(&it.to_be_bytes()))
        .collect();
    document["x-noise"] = json!(noise);
    document.to_string()
}

fn tool_states(world: &World) -> Vec<Value> {
    let status = world.ask(&["status"]);
    let runners = status["runners"].as_array().into_iter().flatten();
    runners
        .map(|it| it["tools"]["shop"]["state"].clone())
        .collect()
}

#[tokio::test]
async fn any_gateway_changes_a_connection_once_the_policy_trusts_them() {
    let shop = shop();
    let world = up().await;
    let admin = world.context_field("/identities/admin/token");
    let grants = ["skill.install", "skill.read", "policy.read"].map(|it| format!("--grant={it}"));
    let mut add = vec!["user", "add", "installer", "--role=approver"];
    add.extend(grants.iter().map(String::as_str));
    let installer = world.ask(&add)["token"].as_str().unwrap().to_owned();
    let first = Gateway::start(&world, "first", &key_file(&world)).await;
    let second = Gateway::start(&world, "second", &key_file(&world)).await;

    let mut request = connection(&shop, &json!({ "type": "string" }));
    request["document"] = json!(enlarged(&request));
    let (_, preview) = first.post(&admin, "/connection-previews", &request).await;
    assert_eq!(preview["changesTrust"], true);
    request["reviewed"] = preview["digest"].clone();
    let (status, denied) = first.post(&installer, "/connections", &request).await;
    assert_eq!(status, 403, "{denied}");
    assert!(
        denied["detail"]
            .as_str()
            .unwrap()
            .contains("policy.activate"),
        "{denied}"
    );

    let (one, other) = tokio::join!(
        first.post(&admin, "/connections", &request),
        second.post(&admin, "/connections", &request)
    );
    let mut statuses = [one.0, other.0];
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 400], "{one:?} {other:?}");
    first.process.kill9().await;
    assert_served(&world, "a").await;
    let (_, exported) = second
        .send(&admin, Method::GET, "/connections/shop", &json!({}))
        .await;
    let exported: bridge::connected::exported::Exported = serde_json::from_value(exported).unwrap();
    assert!(exported.document().unwrap() == request["document"].as_str().unwrap().as_bytes());
    let state = fs::read_to_string(world.path("project/servers.json")).unwrap_or_default();
    assert!(!state.contains(KEY) && !state.contains("shop"), "{state}");

    request["name"] = json!("outlet");
    assert_eq!(
        second.post(&installer, "/connections", &request).await.0,
        200
    );
    let removed = second
        .send(&admin, Method::DELETE, "/connections/shop", &json!({}))
        .await;
    assert_eq!(removed.0, 200, "{removed:?}");
    poll("the runner stops the tool", async || {
        tool_states(&world) == [Value::Null]
    })
    .await;
    world.replays_without_differences();
}

#[tokio::test]
async fn a_runner_reports_a_connection_that_it_cannot_decrypt_until_the_keys_are_rotated() {
    let shop = shop();
    let world = up().await;
    super::connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    let new_key = world.path("new.key");
    fs::write(&new_key, "2".repeat(64)).unwrap();
    let mut runner = command(&["service", "runner", "--project", "missing.yaml"]);
    runner
        .env("CONTROL_PLANE_CONTEXT", world.path("context.json"))
        .env(KEY_VARIABLE, &new_key);
    let runner = Process::spawn("runner", runner, &world.path("other-runner.log"));
    runner.line("cannot decrypt its connection").await;
    poll("status reports it", async || {
        tool_states(&world).contains(&json!("failed"))
    })
    .await;

    fs::write(
        key_file(&world),
        format!("{}\n{}", "2".repeat(64), "1".repeat(64)),
    )
    .unwrap();
    let gateway = Gateway::start(&world, "gateway", &key_file(&world)).await;
    gateway
        .process
        .line("now need only the first credentials key")
        .await;
    fs::copy(&new_key, key_file(&world)).unwrap();
    poll("both runners serve it", async || {
        tool_states(&world) == ["running", "running"]
    })
    .await;
    assert_served(&world, "a").await;
}

#[tokio::test]
async fn apply_takes_over_the_tools_of_the_console_and_of_up() {
    let shop = shop();
    let world = up().await;
    let admin = world.context_field("/identities/admin/token");
    let gateway = Gateway::start(&world, "gateway", &key_file(&world)).await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    request["name"] = json!("outlet");
    super::connect(&world, &mut request).await;
    // Another gateway continues a tool that the development key has signed.
    gateway
        .send(&admin, Method::DELETE, "/connections/outlet", &json!({}))
        .await;
    for name in ["outlet", "shop"] {
        request["name"] = json!(name);
        let (status, body) = gateway.post(&admin, "/connections", &request).await;
        assert_eq!(status, 200, "{body}");
    }
    ask_before_calls(&world).await;
    let waiting = call(&world, "list", "a").await;

    let files = directory();
    let file = files.path().join("controlplane.yaml").display().to_string();
    export(&world, &file, &key_file(&world)).exits(0);
    type_in(&["check", "--project", &file]).exits(0);
    let key = world.scratch("publisher.pem");
    let apply = ["apply", "--project", &file, "--yes"];
    world
        .type_in(&apply)
        .exits(2)
        .stdout_has("! this replaces the installed tool shop")
        .stderr_has("belongs to the publisher `console`");
    assert!(world.ask(&["policy", "get"])["bundle"]["project"]["tools"]["shop"].is_null());
    world
        .type_in(&[&apply[..], &["--key", &key, "--trust"]].concat())
        .exits(0);
    await_outcome(&world, &waiting, "cancelled").await;
    poll("the file replaces the connections", async || {
        let (_, list) = gateway
            .send(&admin, Method::GET, "/connections", &json!({}))
            .await;
        list["items"] == json!([])
    })
    .await;
    world.replays_without_differences();
}

#[tokio::test]
async fn a_gateway_with_another_credentials_key_is_reported() {
    let world = up().await;
    let key = world.path("other.key");
    fs::write(&key, "2".repeat(64)).unwrap();
    let _gateway = Gateway::start(&world, "gateway", &key).await;
    let problem = world.ask(&["status"])["services"][0]["text"].to_string();
    assert!(
        problem.contains("lacks the credentials key of the gateway"),
        "{problem}"
    );
}

#[tokio::test]
async fn two_administrators_can_connect_a_version_with_a_lower_effect() {
    let shop = shop();
    let world = up().await;
    let admin = world.context_field("/identities/admin/token");
    crate::projects::remote::make_production(&world);
    let second = world.ask(&["user", "add", "reviewer", "--role=admin"]);
    let gateway = Gateway::start(&world, "first", &key_file(&world)).await;
    let connect = async |token: &str, request: &mut Value| {
        let (_, preview) = gateway.post(token, "/connection-previews", request).await;
        request["reviewed"] = preview["digest"].clone();
        let (status, body) = gateway.post(token, "/connections", request).await;
        (status, body.to_string())
    };
    let mut read = connection(&shop, &json!({ "type": "string" }));
    let mut delete = read.clone();
    delete["document"] = json!(
        read["document"]
            .as_str()
            .unwrap()
            .replace(r#""get""#, r#""delete""#)
    );
    assert_eq!(connect(&admin, &mut delete).await.0, 200);
    gateway
        .send(&admin, Method::DELETE, "/connections/shop", &json!({}))
        .await;

    let (_, error) = connect(&admin, &mut read).await;
    assert!(
        error.contains("confirm it with a reason") && !error.contains("--lower"),
        "{error}"
    );
    read["loweringReason"] = json!("it now only lists");
    let (_, error) = connect(&admin, &mut read).await;
    assert!(error.contains("by connecting the same tools"), "{error}");
    let (status, error) = connect(second["token"].as_str().unwrap(), &mut read).await;
    assert_eq!(status, 200, "{error}");
    assert_served(&world, "a").await;
}
