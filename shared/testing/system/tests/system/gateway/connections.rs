//! What an administrator does in the console of `up`: connects an API, and changes its rules.

use std::fs;

use axum::{Json, Router, http::HeaderMap, routing::any};
use reqwest::Method;
use serde_json::{Value, json};

use crate::{
    cli::assert_contains,
    mock::ThreadServer,
    projects::call,
    world::{World, directory},
};

/// It looks like a reference to a variable, which must not be expanded.
const KEY: &str = "${PATH}-0123456789";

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

fn credentials(world: &World) -> usize {
    let files = fs::read_dir(world.path("connections")).unwrap();
    files
        .filter(|it| fs::read_to_string(it.as_ref().unwrap().path()).unwrap() == KEY)
        .count()
}

#[tokio::test]
async fn a_connected_api_is_governed_survives_a_restart_and_can_be_removed() {
    const PREVIEWS: &str = "/connection-previews";
    let shop = shop();
    let mut world = World::up_with(&["--allow-private-tools"]).await;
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
    assert_eq!(credentials(&world), 0);
    post(&world, "/connections", &request).await;
    assert_rejected(&world, "/connections", &request, "already exists").await;
    assert_eq!(credentials(&world), 1);

    world.stop().await;
    world.again().await;
    assert_rejected(&world, PREVIEWS, &request, "is in a private network").await;
    let entry = call(&world, "list", "a").await;
    assert_eq!(entry["outcome"], "done");
    let trace = json!({ "executionId": entry["executionId"], "includePayloads": true });
    let (_, trace) = send(&world, "approver", Method::POST, "/v1/trace.get", &trace).await;
    assert_contains(&trace, r#""accepted":true"#);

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
    assert_eq!(credentials(&world), 0);
    let actions = post(&world, "/v1/action.list", &json!({ "skillKey": "shop" })).await;
    assert_eq!(actions["total"], 0);
    world.type_in(&["replay", "--all"]).exits(0);
}

#[tokio::test]
async fn a_connection_that_a_restore_has_lost_can_be_connected_again() {
    let shop = shop();
    let mut world = World::up_with(&["--allow-private-tools"]).await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    request["reviewed"] = post(&world, "/connection-previews", &request).await["digest"].clone();
    post(&world, "/connections", &request).await;
    world.stop().await;
    for lost in ["connections", "keys"] {
        fs::remove_dir_all(world.path(lost)).unwrap();
    }
    world.again_with(&["--allow-private-tools"]).await;
    post(&world, "/connections", &request).await;
    assert_eq!(call(&world, "list", "a").await["outcome"], "done");

    request["name"] = json!("outlet");
    post(&world, "/connections", &request).await;
}

#[tokio::test]
async fn export_returns_a_connected_api_with_and_without_a_project() {
    let shop = shop();
    let mut world = World::up_with(&["--allow-private-tools"]).await;
    let mut request = connection(&shop, &json!({ "type": "string" }));
    let connect = async |world: &World, request: &mut Value| {
        request["reviewed"] = post(world, "/connection-previews", request).await["digest"].clone();
        post(world, "/connections", request).await;
    };
    connect(&world, &mut request).await;
    let status = world.ask(&["status"]);
    assert_eq!(status["runners"][0]["tools"]["shop"]["state"], "running");

    let files = directory();
    let file = files.path().join("controlplane.yaml");
    let path = file.to_str().unwrap();
    world.type_in(&["export", "--project", path]).exits(0);
    assert!(!fs::read_to_string(&file).unwrap().contains(KEY));
    world.stop().await;
    world
        .again_with(&["--project", path, "--yes", "--allow-private-tools"])
        .await;
    // The file has taken over, with its own copy of the credential.
    assert_eq!(credentials(&world), 0);
    let entry = call(&world, "list", "a").await;
    let trace = json!({ "executionId": entry["executionId"], "includePayloads": true });
    let (_, trace) = send(&world, "approver", Method::POST, "/v1/trace.get", &trace).await;
    assert_contains(&trace, r#""accepted":true"#);

    request["name"] = json!("outlet");
    connect(&world, &mut request).await;
    let both = files.path().join("both.yaml");
    let both = both.to_str().unwrap();
    world.type_in(&["export", "--project", both]).exits(0);
    let checked = world.type_in(&["check", "--project", both]);
    checked
        .exits(0)
        .stdout_has_all(&["shop: list", "outlet: list"]);
}
