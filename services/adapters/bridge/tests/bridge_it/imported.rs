//! End-to-end tests of imported skills: what policy sees of their calls, polls, and repeated or unconfirmed imports.

use std::{
    fs,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
};

use axum::{Json, Router, http::StatusCode, routing::post};
use serde_json::{Value, json};

use crate::{
    cli::{edit_json, read_json},
    mock::{ThreadServer, mcp_fallback, mcp_result},
    steps::bridge,
    world::{Answer, World, directory, type_in},
};

/// Imports and installs the skill `shop`, whose only action is `shop/run`.
fn import(
    world: &World,
    url: &str,
    method: &str,
    mut operation: Value,
    options: &[&str],
) -> Answer {
    operation["operationId"] = json!("run");
    let document = json!({
        "openapi": "3.1.0", "info": { "title": "Shop", "version": "1.0.0" }, "servers": [{ "url": url }],
        "paths": { "/payments": { method: operation } },
    });
    let file = world.write("api.json", &document);
    let out = world.directory.path().to_str().unwrap();
    let import = [
        "skill",
        "import",
        "openapi",
        &file,
        "--install",
        "--private",
        "--out",
        out,
    ];
    world.type_in(&[&import, options].concat())
}

fn import_payment(world: &World, fields: &[&str], options: &[&str]) -> Answer {
    let mut properties =
        json!({ "currency": { "type": "string" }, "country": { "type": ["string", "integer"] } });
    for field in fields {
        properties[field] = json!({ "type": "integer" });
    }
    let content =
        json!({ "application/json": { "schema": { "type": "object", "properties": properties } } });
    let operation = json!({ "requestBody": { "content": content } });
    import(world, "https://shop.example", "post", operation, options)
}

/// Activates the default bundle with additional policies, which can read the input `country`.
fn activate(world: &World, policies: &str) {
    let bundle = world.write_default_bundle();
    fs::write(bundle.join("own.cedar"), policies).unwrap();
    if policies.contains("inputs.country") {
        edit_json(bundle.join("bundle.json"), |it| {
            it["inputs"] = json!({ "country": "string" });
        });
    }
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
}

/// Returns the verdict on a call, without running it.
fn verdict(world: &World, uses: &str, mut body: Value) -> Value {
    body["currency"] = json!("USD");
    let draft = json!({ "steps": [{ "id": "pay", "uses": uses, "with": { "body": body } }] });
    let id = world.submit(&["Pay", "--draft", &draft.to_string(), "--mode", "observe"]);
    world.watch(&id);
    let execution = world.ask(&["execution", "get", &id]);
    execution["execution"]["verdict"].clone()
}

const SMALL_PAYMENTS: &str = r#"@id("small")
permit (principal, action == Action::"runAutonomous", resource == SkillAction::"shop/run")
when { context has amount && context.amount.minor <= 5000 };"#;

#[tokio::test]
async fn policy_sees_the_whole_amount_in_every_version_of_a_skill() {
    let world = World::up().await;
    let manifest = world.directory.path().join("shop.skill.json");
    let fields = ["amount", "tip", "fee"];
    import_payment(&world, &fields[..1], &[]).exits(0);
    let imported = import_payment(&world, &fields, &[]);
    imported
        .exits(0)
        .stdout_has_all(&["`/body/tip` is added", "`fee`"]);
    activate(&world, SMALL_PAYMENTS);
    for uses in ["shop/run", "shop@1.0.0/run"] {
        for (body, expected) in [
            (json!({ "amount": 100, "tip": 4900 }), "autonomous"),
            (json!({ "amount": 100, "tip": 4901 }), "assist"),
            (json!({ "amount": 100, "fee": 1 }), "assist"),
        ] {
            assert_eq!(
                verdict(&world, uses, body.clone()),
                expected,
                "{uses} {body}"
            );
        }
    }
    edit_json(&manifest, |it| {
        it["metadata"]["actions"]["run"]["amount"]["plus"] = json!([]);
    });
    let lowered = import_payment(&world, &fields, &["--skill-version", "2.0.0"]);
    lowered.exits(1).stderr_has("fewer money fields");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_visible_input_that_policy_cannot_read_passes_no_prohibition() {
    let world = World::up().await;
    import_payment(&world, &["amount"], &[]).exits(0);
    edit_json(world.directory.path().join("shop.skill.json"), |it| {
        it["metadata"]["actions"]["run"]["visible"] = json!({ "country": "/body/country" });
    });
    import_payment(&world, &["amount"], &["--skill-version", "2.0.0"]).exits(0);
    let embargo = r#"@id("embargo") forbid (principal, action, resource)
        when { context has inputs.country && context.inputs.country like "AQ*" };"#;
    activate(&world, &[SMALL_PAYMENTS, embargo].join("\n"));
    for (mut body, expected) in [
        (json!({}), "autonomous"),
        (json!({ "country": "DE" }), "autonomous"),
        (json!({ "country": "AQ" }), "blocked"),
        (
            json!({ "country": format!("AQ{}", " ".repeat(300)) }),
            "blocked",
        ),
        (json!({ "Country": "AQ" }), "blocked"),
        (json!({ "country": 10 }), "blocked"),
    ] {
        body["amount"] = json!(1);
        assert_eq!(
            verdict(&world, "shop/run", body.clone()),
            expected,
            "{body}"
        );
    }
    world.replays_without_differences();
}

#[tokio::test]
async fn a_poll_retries_an_early_404_and_another_read_does_not() {
    let world = World::up().await;
    let requests = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&requests);
    let respond = async move || match counted.fetch_add(1, Ordering::SeqCst) {
        0..6 => (StatusCode::NOT_FOUND, Json(json!({}))),
        number => (StatusCode::OK, Json(json!({ "ready": number > 6 }))),
    };
    let api = ThreadServer::start(Router::new().fallback(respond));
    import(
        &world,
        &format!("http://{}", api.address),
        "get",
        json!({}),
        &[],
    )
    .exits(0);
    let _bridge = bridge(
        &world,
        "http",
        &world.directory.path().join("shop.bridge.json"),
    )
    .await;
    let mut step = json!({ "id": "get", "uses": "shop/run", "with": {}, "retry": { "maxAttempts": 3, "backoffMs": 10 } });
    let run = |step: &Value, code| {
        let id = world.submit(&["Wait", "--draft", &json!({ "steps": [step] }).to_string()]);
        world.watch(&id).exits(code);
        requests.load(Ordering::SeqCst)
    };
    assert_eq!(run(&step, 1), 1);
    step["poll"] = json!({ "until": "output.body.ready", "intervalMs": 100, "maxPolls": 5 });
    // The first run uses up its attempts. The second one fails twice, and then polls twice.
    assert_eq!(run(&step, 1), 4);
    assert_eq!(run(&step, 0), 8);
    world.replays_without_differences();
}

#[tokio::test]
async fn an_installation_that_is_not_confirmed_in_time_still_writes_the_files() {
    let world = World::up().await;
    let verifier = world.pid_of("verifier").to_string();
    let signal = |name: &str| {
        assert!(
            Command::new("kill")
                .args([name, &verifier])
                .status()
                .unwrap()
                .success()
        );
    };
    signal("-STOP");
    let pending = import_payment(&world, &["amount"], &[]);
    signal("-CONT");
    pending.exits(1).stderr_has("repeat this command");
    let file = read_json(world.directory.path().join("shop.bridge.json"));
    assert_eq!(file["skills"][0]["version"], "1.0.0");
    import_payment(&world, &["amount"], &[])
        .exits(0)
        .stdout_has("shop@1.0.0 is installed");
}

#[test]
fn a_tool_that_is_listed_in_another_order_needs_no_new_version() {
    let is_reversed = Arc::new(AtomicBool::new(false));
    let order = Arc::clone(&is_reversed);
    let respond = async move |Json(request): Json<Value>| {
        if request["method"] != "tools/list" {
            return mcp_fallback(&request, "weather");
        }
        let required = if order.load(Ordering::SeqCst) {
            ["b", "a"]
        } else {
            ["a", "b"]
        };
        let tool = json!({ "name": "forecast", "inputSchema": { "type": "object", "required": required } });
        mcp_result(&request, &json!({ "tools": [tool] }))
    };
    let server = ThreadServer::start(Router::new().route("/", post(respond)));
    let url = format!("http://{}/", server.address);
    let directory = directory();
    let out = directory.path().to_str().unwrap();
    let import = || {
        type_in(&[
            "--json",
            "skill",
            "import",
            "mcp",
            "--private",
            "--out",
            out,
            &url,
        ])
        .exits(0)
        .json()
    };
    let first = import();
    is_reversed.store(true, Ordering::SeqCst);
    let second = import();
    assert_eq!(second["changes"], json!([]));
    assert_eq!(second["version"], first["version"]);
}

#[test]
fn a_hint_does_not_make_a_payment_safe_to_repeat() {
    let respond = async |Json(request): Json<Value>| {
        if request["method"] != "tools/list" {
            return mcp_fallback(&request, "bank");
        }
        let tool = |name, input: &str| {
            let schema = json!({ "type": "object", "properties": { input: { "type": "number" } } });
            json!({ "name": name, "inputSchema": schema, "annotations": { "idempotentHint": true } })
        };
        mcp_result(
            &request,
            &json!({ "tools": [tool("pay_invoice", "amount"), tool("set_volume", "level")] }),
        )
    };
    let server = ThreadServer::start(Router::new().route("/", post(respond)));
    let url = format!("http://{}/", server.address);
    let directory = directory();
    let out = directory.path().to_str().unwrap();
    type_in(&["skill", "import", "mcp", "--private", "--out", out, &url]).exits(0);
    let manifest = read_json(directory.path().join("bank.skill.json"));
    let actions = &manifest["metadata"]["actions"];
    assert_eq!(actions["pay_invoice"]["remembersKeys"], false, "{manifest}");
    assert_eq!(actions["set_volume"]["remembersKeys"], true, "{manifest}");
}
