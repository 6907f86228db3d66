//! What an administrator does in the console: connects an API, and changes its rules.

mod replicas;

use std::{
    fs,
    path::PathBuf,
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    http::{HeaderMap, StatusCode, Uri},
    routing::any,
};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::time::poll;

use crate::{
    cli::{assert_contains, run},
    mock::ThreadServer,
    people::users::as_user,
    projects::call,
    storage::backups::{backup, finish_review, restore},
    world::{Answer, World, command, directory},
};

const KEY_VARIABLE: &str = contracts::shared_state::CREDENTIALS_KEY_VARIABLE;
const PRIVATE: &str = "--allow-private-tools";

/// It looks like a reference to a variable, which must not be expanded.
const KEY: &str = "${PATH}-0123456789";

async fn up() -> World {
    let files = directory();
    let key = files.path().join("credentials.key");
    fs::write(&key, "1".repeat(64)).unwrap();
    World::up_in_with_env(files, &[PRIVATE], &[(KEY_VARIABLE, key.to_str().unwrap())]).await
}

fn key_file(world: &World) -> PathBuf {
    world.data().with_file_name("credentials.key")
}

async fn start_again(world: &mut World, options: &[&str]) {
    let key = key_file(world);
    world
        .again_with_env(options, &[(KEY_VARIABLE, key.to_str().unwrap())])
        .await;
}

fn export(world: &World, file: &str, key: &std::path::Path) -> Answer {
    let mut export = command(&["export", "--project", file]);
    run(export
        .arg("--context")
        .arg(world.path("context.json"))
        .env(KEY_VARIABLE, key))
}

/// Starts an API that reports whether it received the key, and echoes it.
fn shop() -> ThreadServer {
    let respond = |headers: HeaderMap| async move {
        let key = headers["x-api-key"].to_str().unwrap().to_owned();
        Json(json!({ "accepted": key == KEY, "key": key }))
    };
    ThreadServer::start(Router::new().fallback(any(respond)))
}

fn connection(shop: &ThreadServer, note_schema: &Value) -> Value {
    let note = json!({ "name": "note", "in": "query", "schema": note_schema });
    let responses =
        json!({ "200": { "description": "Done", "content": { "application/json": {} } } });
    let list = json!({ "operationId": "list", "parameters": [note], "responses": responses });
    let document = json!({
        "openapi": "3.0.3", "info": { "title": "Shop", "version": "1" }, "paths": { "/list": { "get": list } },
    });
    json!({
        "name": "shop", "url": format!("http://{}", shop.address), "document": document.to_string(),
        "headerName": "X-Api-Key", "headerValue": KEY,
    })
}

async fn send(world: &World, who: &str, method: Method, path: &str, body: &Value) -> (u16, String) {
    let url = format!("{}{path}", world.context_field("/url"));
    let token = world.context_field(&format!("/identities/{who}/token"));
    let request = client::api::client().unwrap().request(method, url);
    let response = request.bearer_auth(token).json(body).send().await.unwrap();
    let status = response.status().as_u16();
    let text = response.text().await.unwrap();
    assert!(!text.contains(KEY), "{text}");
    (status, text)
}

async fn post(world: &World, path: &str, body: &Value) -> Value {
    let (status, text) = send(world, "admin", Method::POST, path, body).await;
    assert_eq!(status, 200, "{text}");
    serde_json::from_str(&text).unwrap()
}

async fn assert_rejected(world: &World, path: &str, body: &Value, expected: &str) {
    let (status, text) = send(world, "admin", Method::POST, path, body).await;
    assert_eq!(status, 400, "{text}");
    assert_contains(&text, expected);
}

async fn connect(world: &World, request: &mut Value) {
    request["reviewed"] = post(world, "/connection-previews", request).await["digest"].clone();
    post(world, "/connections", request).await;
}

/// Waits until the data directory has this many copies of the API's key.
async fn await_credentials(world: &World, count: usize) {
    poll("the copy is updated", async || {
        let files = fs::read_dir(world.path("connections"))
            .into_iter()
            .flatten()
            .flatten();
        let has_key = |it: &fs::DirEntry| fs::read_to_string(it.path()).is_ok_and(|it| it == KEY);
        files.filter(has_key).count() == count
    })
    .await;
}

/// Calls the API, and checks that it has received its key.
async fn assert_served(world: &World, note: &str) {
    let entry = call(world, "list", note).await;
    let trace = json!({ "executionId": entry["executionId"], "includePayloads": true });
    let (_, trace) = send(world, "approver", Method::POST, "/v1/trace.get", &trace).await;
    assert_contains(&trace, r#""accepted":true"#);
}

#[tokio::test]
async fn a_connected_api_is_governed_survives_a_restart_and_can_be_removed() {
    const PREVIEWS: &str = "/connection-previews";
    let shop = shop();
    let mut world = up().await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    let denied = send(&world, "approver", Method::POST, PREVIEWS, &request).await;
    assert_eq!(denied.0, 403);

    let files = directory();
    let schema = files.path().join("schema.json");
    fs::write(&schema, r#"{ "type": "string" }"#).unwrap();
    let referring = connection(&shop, &json!({ "$ref": schema }));
    assert_rejected(&world, PREVIEWS, &referring, "is another file").await;
    let command = json!({ "name": "shop", "url": "npx shop" });
    assert_rejected(&world, PREVIEWS, &command, "only in the project file").await;

    request["reviewed"] = post(&world, PREVIEWS, &request).await["digest"].clone();
    let mut changed = connection(&shop, &json!({ "type": "integer" }));
    changed["reviewed"] = request["reviewed"].clone();
    assert_rejected(&world, "/connections", &changed, "review them again").await;
    await_credentials(&world, 0).await;
    post(&world, "/connections", &request).await;
    assert_rejected(&world, "/connections", &request, "already exists").await;
    await_credentials(&world, 1).await;

    world.stop().await;
    start_again(&mut world, &[]).await;
    assert_rejected(&world, PREVIEWS, &request, "is in a private network").await;
    assert_served(&world, "a").await;

    let prepared = post(
        &world,
        "/v1/policy.prepare",
        &json!({ "rules": [{ "deny": "shop" }] }),
    )
    .await;
    let mut activation =
        json!({ "bundle": prepared["bundle"], "basedOn": prepared["basedOn"], "message": "a\nb" });
    assert_rejected(&world, "/v1/policy.activate", &activation, "one line").await;
    activation["message"] = json!("Close the shop");
    let activated = post(&world, "/v1/policy.activate", &activation).await;
    assert_eq!(call(&world, "list", "b").await["outcome"], "denied");
    let position = activated["position"].as_str().unwrap();
    let history = world.ask(&["policy", "list", "--at-least", position]);
    assert_eq!(history["items"][0]["message"], "Close the shop");

    let removed = send(
        &world,
        "admin",
        Method::DELETE,
        "/connections/shop",
        &json!({}),
    )
    .await;
    assert_eq!(removed.0, 200, "{}", removed.1);
    await_credentials(&world, 0).await;
    let actions = post(&world, "/v1/action.list", &json!({ "skillKey": "shop" })).await;
    assert_eq!(actions["total"], 0);
    world.type_in(&["replay", "--all"]).exits(0);
}

#[tokio::test]
async fn a_connection_that_a_restore_has_lost_can_be_connected_again() {
    let shop = shop();
    let mut world = up().await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    connect(&world, &mut request).await;
    let kept = world.data().with_file_name("backup");
    backup(&world, &kept).exits(0);
    world.stop().await;
    fs::remove_dir_all(world.data()).unwrap();
    restore(&kept, &world.data(), &[]).exits(0);
    start_again(&mut world, &[PRIVATE]).await;
    finish_review(&world);
    world.type_in(&["doctor"]).stdout_has("`shop`");
    post(&world, "/connections", &request).await;
    assert_served(&world, "a").await;

    request["name"] = json!("outlet");
    post(&world, "/connections", &request).await;
}

#[tokio::test]
async fn the_calls_of_a_removed_or_disabled_connection_never_run_with_a_later_one() {
    let shop = shop();
    let world = up().await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    connect(&world, &mut request).await;
    ask_before_calls(&world).await;
    let first = call(&world, "list", "a").await;
    assert_eq!(first["outcome"], "waiting");
    let disabled = world.ask(&["skill", "disable", "shop", "--reason", "leaked"]);
    world.ask(&[
        "skill",
        "list",
        "--at-least",
        disabled["position"].as_str().unwrap(),
    ]);
    connect(&world, &mut request).await;
    let id = first["executionId"].as_str().unwrap();
    world.type_in(&["approve", id, "--yes"]);
    await_outcome(&world, &first, "failed").await;

    let second = call(&world, "list", "b").await;
    send(
        &world,
        "admin",
        Method::DELETE,
        "/connections/shop",
        &json!({}),
    )
    .await;
    await_outcome(&world, &second, "cancelled").await;
}

#[tokio::test]
async fn a_connection_obeys_a_correction_and_a_hold() {
    let notes = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&notes);
    let record = move |uri: Uri| async move {
        recorded
            .lock()
            .unwrap()
            .push(uri.query().unwrap().to_owned());
        Json(json!({}))
    };
    let shop = ThreadServer::start(Router::new().fallback(any(record)));
    let world = up().await;
    connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    ask_before_calls(&world).await;
    let waiting = call(&world, "list", "typo").await;
    let id = waiting["executionId"].as_str().unwrap();
    let inputs = json!({ "note": "corrected" }).to_string();
    world.ask(&[
        "execution",
        "correct",
        id,
        "call",
        "--inputs",
        &inputs,
        "--reason",
        "a typo",
    ]);
    poll("the correction waits", async || {
        world.ask(&["approvals"]).to_string().contains("corrected")
    })
    .await;
    world.ask(&["hold", "place", "--publisher", "development"]);
    // The approver who corrected the call may not approve it.
    let added = world.ask(&["user", "add", "carol", "--role=approver"]);
    as_user(
        &world,
        "carol",
        added["token"].as_str().unwrap(),
        &["approve", id, "--yes"],
    )
    .exits(0);
    world.wait_until(id, "execution.held").await;
    assert!(notes.lock().unwrap().is_empty());
    world.ask(&["hold", "lift", "--publisher", "development"]);
    await_outcome(&world, &waiting, "done").await;
    assert_eq!(*notes.lock().unwrap(), ["note=corrected"]);
}

#[tokio::test]
async fn a_connection_compensates_with_its_credential() {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&requests);
    let record = move |uri: Uri, headers: HeaderMap| async move {
        assert_eq!(headers["x-api-key"], KEY);
        let query = uri.query().unwrap().to_owned();
        let status = if query == "note=fail" { 400 } else { 200 };
        recorded.lock().unwrap().push(query);
        (StatusCode::from_u16(status).unwrap(), Json(json!({})))
    };
    let shop = ThreadServer::start(Router::new().fallback(any(record)));
    let world = up().await;
    connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    let undo = json!({ "uses": "shop/list", "with": { "note": "undo" } });
    let draft = json!({ "steps": [
        { "id": "first", "uses": "shop/list", "with": { "note": "do" }, "compensate": undo },
        { "id": "second", "uses": "shop/list", "with": { "note": "fail" }, "after": ["first"] },
    ] });
    let id = world.submit(&[
        "Call",
        "--as",
        "desktop-agent",
        "--draft",
        &draft.to_string(),
    ]);
    world.wait_until(&id, "execution.failed").await;
    assert_eq!(
        *requests.lock().unwrap(),
        ["note=do", "note=fail", "note=undo"]
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn a_file_can_name_a_connection_and_export_explains_what_it_omits() {
    let shop = shop();
    let world = up().await;
    connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    let files = directory();
    let path = |name: &str| files.path().join(name).display().to_string();
    fs::write(path("rules.yaml"), "rules: [{ deny: shop/list }]").unwrap();
    let check = ["check", "--project", &path("rules.yaml")];
    crate::world::type_in(&check)
        .exits(1)
        .stderr_has("unknown tool");
    world
        .type_in(&check)
        .exits(0)
        .stdout_has("that it does not list");
    fs::write(
        path("rules.yaml"),
        "rules: [{ deny: '*', when: { ntoe: a } }]",
    )
    .unwrap();
    world
        .type_in(&check)
        .exits(1)
        .stderr_has("did you mean `note`?");

    let disabled = world.ask(&["skill", "disable", "shop", "--reason", "leaked"]);
    world.ask(&[
        "skill",
        "list",
        "--at-least",
        disabled["position"].as_str().unwrap(),
    ]);
    export(&world, &path("all.yaml"), &key_file(&world))
        .exits(0)
        .stdout_has("`shop` is omitted, because it is disabled");
    assert!(
        !fs::read_to_string(path("all.yaml"))
            .unwrap()
            .contains("shop")
    );
}

#[tokio::test]
async fn an_export_without_the_document_of_an_api_fails() {
    let shop = shop();
    let mut world = up().await;
    connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    await_credentials(&world, 1).await;
    world.stop().await;
    fs::remove_dir_all(world.path("connection-documents")).unwrap();
    fs::write(key_file(&world), "2".repeat(64)).unwrap();
    start_again(&mut world, &[]).await;
    export(&world, &world.scratch("all.yaml"), &key_file(&world))
        .exits(1)
        .stdout_has("save the OpenAPI document of `shop`");
}

async fn ask_before_calls(world: &World) {
    activate(world, &json!([{ "ask": "shop" }])).await;
}

async fn activate(world: &World, rules: &Value) {
    let prepared = post(world, "/v1/policy.prepare", &json!({ "rules": rules })).await;
    let activation = json!({ "bundle": prepared["bundle"], "basedOn": prepared["basedOn"] });
    post(world, "/v1/policy.activate", &activation).await;
}

async fn await_outcome(world: &World, entry: &Value, outcome: &str) {
    let id = entry["executionId"].as_str().unwrap();
    poll(outcome, async || {
        world.ask(&["log", id])["outcome"] == outcome
    })
    .await;
}

#[tokio::test]
async fn the_data_directory_is_enough_to_keep_a_connection() {
    let shop = shop();
    let mut world = up().await;
    connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    await_credentials(&world, 1).await;
    world.stop().await;
    // As on another machine, the broker has nothing that this key can decrypt.
    fs::write(key_file(&world), "2".repeat(64)).unwrap();
    start_again(&mut world, &[]).await;
    assert_served(&world, "a").await;

    world.stop().await;
    let copy = world.path("connections/servers.json");
    fs::write(&copy, "{garbage").unwrap();
    start_again(&mut world, &[]).await;
    assert_served(&world, "b").await;
    poll("the copy is repaired", async || {
        fs::read_to_string(&copy).unwrap().contains("shop")
    })
    .await;
}

#[tokio::test]
async fn export_returns_a_connected_api_with_and_without_a_project() {
    let shop = shop();
    let mut world = up().await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    connect(&world, &mut request).await;
    poll("the runner reports the tool", async || {
        world.ask(&["status"])["runners"][0]["tools"]["shop"]["state"] == "running"
    })
    .await;

    let files = directory();
    let file = files.path().join("controlplane.yaml");
    let path = file.to_str().unwrap();
    export(&world, path, &key_file(&world)).exits(0);
    assert!(!fs::read_to_string(&file).unwrap().contains(KEY));
    world.stop().await;
    start_again(&mut world, &["--project", path, "--yes", PRIVATE]).await;
    // The file has taken over, with its own copy of the credential.
    await_credentials(&world, 0).await;
    assert_served(&world, "a").await;
    assert_rejected(&world, "/connections", &request, "already exists").await;

    request["name"] = json!("outlet");
    connect(&world, &mut request).await;
    let both = files.path().join("both.yaml");
    let both = both.to_str().unwrap();
    export(&world, both, &key_file(&world)).exits(0);
    let checked = world.type_in(&["check", "--project", both]);
    checked
        .exits(0)
        .stdout_has_all(&["shop: list", "outlet: list"]);
}

#[tokio::test]
async fn an_api_token_is_not_enough_to_export_a_secret() {
    const PATH: &str = "hooks/0f1e2d3c4b5a69788796";
    let shop = shop();
    let world = up().await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    request["url"] = json!(format!("http://{}/{PATH}", shop.address));
    connect(&world, &mut request).await;
    let get = async |who| send(&world, who, Method::GET, "/connections/shop", &json!({})).await;
    assert_eq!(get("approver").await.0, 403);
    let (status, text) = get("admin").await;
    assert!(status == 200 && !text.contains(PATH), "{text}");

    let files = directory();
    let other_key = files.path().join("other.key");
    fs::write(&other_key, "2".repeat(64)).unwrap();
    let file = files.path().join("controlplane.yaml");
    export(&world, file.to_str().unwrap(), &other_key)
        .exits(0)
        .stdout_has("set `SHOP_TOKEN`");
    let text = fs::read_to_string(&file).unwrap();
    assert!(
        text.contains("${SHOP_URL}") && text.contains("${SHOP_TOKEN}"),
        "{text}"
    );
    assert!(
        !files
            .path()
            .join(".control-plane-private/shop.X-Api-Key")
            .exists()
    );

    let file = files.path().join("whole.yaml");
    export(&world, file.to_str().unwrap(), &key_file(&world)).exits(0);
    assert!(!fs::read_to_string(&file).unwrap().contains(PATH));
    assert_contains(
        &fs::read_to_string(files.path().join(".control-plane-private/shop.url")).unwrap(),
        PATH,
    );
}

#[tokio::test]
async fn an_outdated_copy_does_not_bring_back_a_removed_connection() {
    let shop = shop();
    let mut world = up().await;
    connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    await_credentials(&world, 1).await;
    world.ask(&["skill", "disable", "shop", "--reason", "removed elsewhere"]);
    world.stop().await;
    fs::write(key_file(&world), "2".repeat(64)).unwrap();
    start_again(&mut world, &[]).await;
    let (_, list) = send(&world, "admin", Method::GET, "/connections", &json!({})).await;
    assert!(!list.contains("127.0.0.1"), "{list}");
}

#[tokio::test]
async fn the_rules_for_every_tool_cover_a_later_connection() {
    let shop = shop();
    let world = up().await;
    let rules = json!([
        { "deny": "*", "when": { "note": "secret" } },
        { "allow": "*/li*", "limit": "1 call per month" },
    ]);
    activate(&world, &rules).await;
    connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    let call = async |note| call(&world, "list", note).await["outcome"].clone();
    assert_eq!(call("secret").await, "denied");
    assert_eq!(call("a").await, "done");
    assert_eq!(call("b").await, "waiting");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_new_version_of_a_connection_cannot_escape_its_rules() {
    let shop = shop();
    let world = up().await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    connect(&world, &mut request).await;
    activate(
        &world,
        &json!([{ "deny": "shop/list", "when": { "note": "secret" } }]),
    )
    .await;
    send(
        &world,
        "admin",
        Method::DELETE,
        "/connections/shop",
        &json!({}),
    )
    .await;
    poll("status reports the missing tool", async || {
        let rules = world.ask(&["status"])["rules"].to_string();
        rules.contains("rule 1 is outdated, because `shop` is not installed")
    })
    .await;
    let document = request["document"].as_str().unwrap().to_owned();
    request["document"] = json!(document.replace("note", "remark"));
    let expected = "`shop/list` has no argument `note`";
    assert_rejected(&world, "/connection-previews", &request, expected).await;

    // A manifest can be installed without the gateway.
    let file = world.scratch("shop.json");
    fs::write(&file, request["document"].as_str().unwrap()).unwrap();
    let (url, out) = (request["url"].as_str().unwrap(), world.scratch("imported"));
    let import = [
        "skill", "import", "openapi", &file, "--key", "shop", "--url", url, "--out", &out,
    ];
    world
        .type_in(&[&import[..], &["--private", "--install"]].concat())
        .exits(0);
    poll("status reports the rule", async || {
        world.ask(&["status"])["rules"]
            .to_string()
            .contains(expected)
    })
    .await;
    world.type_in(&["doctor"]).stdout_has("rule 1 is outdated");
}

#[tokio::test]
async fn a_connection_cannot_gain_a_part_that_its_rules_would_miss() {
    let shop = shop();
    let world = up().await;
    connect(&world, &mut connection(&shop, &json!({ "type": "string" }))).await;
    ask_before_calls(&world).await;
    send(
        &world,
        "admin",
        Method::DELETE,
        "/connections/shop",
        &json!({}),
    )
    .await;
    let values: Vec<_> = (0..200).map(|it| format!("{it:01000}")).collect();
    let mut request = connection(&shop, &json!({ "type": "string", "enum": values }));
    let mut document: Value = serde_json::from_str(request["document"].as_str().unwrap()).unwrap();
    for number in 0..contracts::size::INPUT_BYTES_MAX / 200_000 {
        let mut path = document["paths"]["/list"].clone();
        path["get"]["operationId"] = json!(format!("list{number}"));
        document["paths"][format!("/list{number}")] = path;
    }
    request["document"] = json!(document.to_string());
    assert_rejected(
        &world,
        "/connection-previews",
        &request,
        "would not all cover",
    )
    .await;
}
