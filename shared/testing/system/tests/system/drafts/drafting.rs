//! The drafter, against a real control plane and a scripted model.

mod endpoint;

use std::fs;

use axum::http::StatusCode;
use contracts::canonical::Digest;
use serde_json::{Value, json};

use self::endpoint::Endpoint;
use crate::{
    cli::{assert_contains, read_json},
    policies::authoring::{demo, install_demo_skill},
    world::{World, directory, kill9},
};

const KEY: &str = "model-key-0123456789";

fn plan(uses: &str, with: &Value) -> String {
    json!({ "plan": { "steps": [{ "id": "one", "uses": uses, "with": with }] } }).to_string()
}

fn valid_plan() -> String {
    plan("core.wait/wait", &json!({ "ms": 0 }))
}

async fn start(mut settings: Value) -> (World, Endpoint, tempfile::TempDir) {
    let (model, files) = (Endpoint::start().await, directory());
    (settings["url"], settings["model"], settings["apiKey"]) = (
        json!(model.url),
        json!("scripted-1"),
        json!({ "file": "key" }),
    );
    let file = files.path().join("drafter.json");
    fs::write(&file, settings.to_string()).unwrap();
    fs::write(files.path().join("key"), KEY).unwrap();
    (
        World::up_with(&["--drafter", file.to_str().unwrap()]).await,
        model,
        files,
    )
}

/// Waits without blocking the thread that serves the model.
async fn assert_declined(world: &World, id: &str, reason: &str) {
    world.wait_until(id, r#""final":true"#).await;
    world
        .watch(id)
        .exits(1)
        .stdout_has_all(&["DRAFT_DECLINED", reason]);
}

#[tokio::test]
async fn errors_are_fed_back_until_a_draft_compiles() {
    let (world, mut model, _files) = start(json!({ "attempts": 4 })).await;
    let id = world.submit(&["Greet the team with core.echo"]);
    model
        .next()
        .await
        .mentions("Greet the team")
        .complete("Sure! Here is {");
    model
        .next()
        .await
        .mentions("not valid JSON")
        .complete(&plan("core.wait/wait", &json!({ "ms": "soon" })));
    model
        .next()
        .await
        .mentions("/steps/0/with/ms")
        .complete(&plan(
            "core.echo/echo",
            &json!({ "a": { "$secret": "bank" } }),
        ));
    let last = model.next().await.mentions("`$secret` is not allowed");
    assert_eq!(last.uri, "/v1/chat/completions");
    assert_eq!(last.headers["authorization"], format!("Bearer {KEY}"));
    let schema = &last.json()["response_format"]["json_schema"]["schema"];
    let accepts =
        |reply: String| jsonschema::is_valid(schema, &serde_json::from_str(&reply).unwrap());
    assert!(accepts(plan(
        "core.wait/wait",
        &json!({ "ms": { "$from": "/steps/a/output/b" } })
    )));
    assert!(!accepts(plan("core.wait/wait", &json!({ "ms": "soon" }))));
    let digest = Digest::of(&last.body).to_string();
    last.complete(&format!(
        "<think>Easy.</think>\n```json\n{}\n```",
        valid_plan()
    ));
    world.wait_until(&id, "execution.completed").await;
    world
        .type_in(&["--json", "trace", "get", &id])
        .stdout_has_all(&[&digest, "scripted-1", "local-drafter"]);

    let id = world.submit(&["Wait a bit"]);
    for _ in 0..4 {
        model
            .next()
            .await
            .complete(&plan("core.wait/wait", &json!({})));
    }
    assert_declined(&world, &id, "no valid plan").await;
    let id = world.submit(&["Order pizza"]);
    model
        .next()
        .await
        .complete(&plan("core.echo/echo", &json!({})));
    model
        .next()
        .await
        .mentions("not one of the listed actions")
        .complete(r#"{"plan": {"decline": "No action orders food."}}"#);
    assert_declined(&world, &id, "No action orders food.").await;
    assert!(model.is_idle());
    world.replays_without_differences();
}

#[tokio::test]
async fn anthropic_tool_input_keeps_its_digits_and_must_be_complete() {
    let (world, mut model, _files) = start(json!({ "api": "anthropic" })).await;
    let id = world.submit(&["Send a number to core.echo"]);
    let message = |stop: &str, input: &str| {
        format!(r#"{{"stop_reason":"{stop}","content":[{{"type":"tool_use","input":{input}}}]}}"#)
    };
    let first = model.next().await;
    assert_eq!(first.uri, "/v1/messages");
    assert_eq!(first.headers["x-api-key"], KEY);
    assert_eq!(first.json()["tool_choice"]["type"], "auto");
    first.respond(message("max_tokens", &valid_plan()));
    // This model does not support the higher limit.
    model.next().await.respond(StatusCode::BAD_REQUEST);
    let number = "0.12345678901234567890123";
    model.next().await.mentions("token limit").respond(message(
        "tool_use",
        &plan("core.echo/echo", &json!({ "message": "hello" })).replace("\"hello\"", number),
    ));
    world.wait_until(&id, "execution.completed").await;
    world
        .type_in(&["--json", "execution", "watch", &id])
        .stdout_has(&format!("\"message\":{number}"));
}

#[tokio::test]
async fn a_model_that_reasons_beyond_the_output_limit_gets_a_higher_one() {
    let (world, mut model, _files) = start(json!({ "api": "anthropic", "attempts": 1 })).await;
    let id = world.submit(&["Wait a bit"]);
    let thought = json!({ "type": "thinking", "thinking": "", "signature": "c2ln" });
    let first = model.next().await;
    assert_eq!(first.json()["max_tokens"], 8192);
    first.respond(json!({ "stop_reason": "max_tokens", "content": [thought] }).to_string());
    let second = model.next().await;
    assert_eq!(second.json()["max_tokens"], 32_768);
    let digest = Digest::of(&second.body).to_string();
    let text = json!({ "type": "text", "text": valid_plan() });
    second.respond(json!({ "stop_reason": "end_turn", "content": [thought, text] }).to_string());
    world.wait_until(&id, "execution.completed").await;
    world
        .type_in(&["--json", "trace", "get", &id])
        .stdout_has(&digest);
}

#[tokio::test]
async fn an_output_limit_that_the_operator_set_is_not_raised() {
    let settings = json!({ "attempts": 1, "parameters": { "max_completion_tokens": 500 } });
    let (world, mut model, _files) = start(settings).await;
    let id = world.submit(&["Wait a bit"]);
    let choice = json!({ "finish_reason": "length", "message": { "content": null } });
    model
        .next()
        .await
        .respond(json!({ "choices": [choice] }).to_string());
    assert_declined(&world, &id, "token limit").await;
    assert!(model.is_idle());
}

#[tokio::test]
async fn only_transient_errors_are_retried() {
    let (world, mut model, _files) = start(json!({ "retries": 2 })).await;
    let id = world.submit(&["Greet"]);
    model
        .next()
        .await
        .respond((StatusCode::TOO_MANY_REQUESTS, [("retry-after", "1")]));
    model.next().await.respond(StatusCode::BAD_GATEWAY);
    model.next().await.complete(&valid_plan());
    world.wait_until(&id, "execution.completed").await;
    for (status, delay, body, reason) in [
        (
            StatusCode::UNAUTHORIZED,
            "0",
            format!("wrong key {KEY}"),
            "HTTP 401",
        ),
        (
            StatusCode::TOO_MANY_REQUESTS,
            "86400",
            String::new(),
            "HTTP 429",
        ),
        (
            StatusCode::OK,
            "0",
            "<html>".to_owned(),
            "format of the configured API",
        ),
        (StatusCode::OK, "0", " ".repeat(2 << 20), "exceeds 1 MiB"),
    ] {
        let id = world.submit(&["Greet"]);
        model
            .next()
            .await
            .respond((status, [("retry-after", delay)], body));
        assert_declined(&world, &id, reason).await;
    }
    let log = world.file("logs/drafter.log");
    assert!(log.contains("wrong key") && !log.contains(KEY), "{log}");
}

#[tokio::test]
async fn a_silent_model_is_reported_to_the_requester() {
    let (world, _model, _files) = start(json!({ "timeoutMs": 100, "retries": 1 })).await;
    assert_declined(&world, &world.submit(&["Greet"]), "did not respond in time").await;
    assert_eq!(
        world
            .file("logs/drafter.log")
            .matches("did not respond in time")
            .count(),
        2
    );
}

#[tokio::test]
async fn drafting_survives_a_crash_and_respects_a_cancellation() {
    let (world, mut model, _files) = start(json!({ "concurrency": 1 })).await;
    let [cancelled, wanted] = ["First", "Second"].map(|text| world.submit(&[text]));
    let request = model.next().await.mentions("First");
    world.ask(&["execution", "cancel", &cancelled]);
    request.complete(&valid_plan());
    let _lost = model.next().await.mentions("Second");
    let is_drafter = |pid: &i32| {
        fs::read_to_string(format!("/proc/{pid}/cmdline"))
            .is_ok_and(|it| it.contains("drafter-context"))
    };
    kill9(
        world
            .processes()
            .into_iter()
            .map(|it| it.0)
            .find(is_drafter)
            .unwrap(),
    );
    model
        .next()
        .await
        .mentions("Second")
        .complete(&valid_plan());
    world.wait_until(&wanted, "execution.completed").await;
    assert!(
        !world
            .watch(&cancelled)
            .exits(1)
            .out
            .contains("plan.drafted")
    );
}

#[tokio::test]
async fn the_model_gets_relevant_permitted_actions_and_policy_still_decides() {
    let (world, mut model, _files) = start(json!({ "maxActions": 3 })).await;
    for key in ["support.refunds", "support.accounts"] {
        install_demo_skill(&world, key);
    }
    let mut many = read_json(demo("skills/support.mail.json"));
    many["publisher"]["id"] = "development".into();
    let action = json!({ "description": "lists orders", "input": { "type": "object" }, "output": {}, "effect": "read", "risk": "low" });
    many["metadata"]["actions"] = (0..200)
        .map(|it| (format!("report{it}"), action.clone()))
        .collect();
    world.install_skill(&many);
    let bundle = world.write_default_bundle();
    let rules = r#"
        @id("no-deletion") forbid (principal, action, resource in Skill::"support.accounts");
        @id("cap") forbid (principal, action, resource in Skill::"support.refunds")
        unless { context has amount && context.amount.minor <= 5000 };"#;
    fs::write(bundle.join("own.cedar"), rules).unwrap();
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    for (requester, amount, event) in [
        ("submitter", 5000, "step.blocked"),
        ("desktop-agent", 5001, "plan.rejected"),
    ] {
        let id = world.submit(&[
            "Get order 1001 refunded and delete the account",
            "--as",
            requester,
        ]);
        let request = model.next().await;
        assert_contains(request.text(), "support.refunds/refund");
        assert!(!request.text().contains("support.accounts"));
        assert_eq!(request.text().matches(r#"\"effect\""#).count(), 3);
        request.complete(&plan("support.accounts/delete", &json!({})));
        let with = json!({ "orderId": "1001", "amountMinor": amount, "currency": "EUR", "reason": "late" });
        model
            .next()
            .await
            .mentions("not one of the listed actions")
            .complete(&plan("support.refunds/refund", &with));
        world.wait_until(&id, event).await;
    }
    let others = json!({ "forExecution": world.run_hello() }).to_string();
    world
        .type_in(&["--as", "desktop-agent", "ask", "action.list", &others])
        .exits(1)
        .stderr_has("NOT_FOUND");
}

#[tokio::test]
async fn a_missing_planner_is_reported_until_one_connects() {
    let (world, mut model) = (World::up().await, Endpoint::start().await);
    let id = world.submit(&["Greet the team"]);
    world
        .follow(&id, &[])
        .line("no external planner is connected")
        .await;
    world
        .type_in(&["execution", "explain", &id])
        .stdout_has("--drafter");
    world
        .type_in(&["--json", "doctor"])
        .stdout_has("1 execution waiting for a draft");
    let file = world.write(
        "drafter.json",
        &json!({ "url": model.url, "model": "scripted-1" }),
    );
    let _drafter = world.spawn("drafter", &["--as", "submitter", "drafter", &file]);
    let request = model.next().await;
    assert!(
        !world
            .type_in(&["execution", "explain", &id])
            .out
            .contains("--drafter")
    );
    world
        .type_in(&["--json", "doctor"])
        .stdout_has("an external planner is connected");
    request.complete(&valid_plan());
    world.wait_until(&id, "execution.completed").await;
}

#[tokio::test]
async fn a_hold_on_the_drafter_covers_its_plans_and_revoking_it_does_not_stop_up() {
    let (mut world, mut model, files) = start(json!({})).await;
    world.ask(&[
        "hold",
        "place",
        "--actor",
        "local-drafter",
        "--reason",
        "bad plans",
    ]);
    let id = world.submit(&["Greet"]);
    model.next().await.complete(&valid_plan());
    world.wait_until(&id, "execution.held").await;
    world.run_hello();
    let placed_again = world.ask(&["hold", "place", "--actor", "local-drafter"]);
    assert_eq!(placed_again["executions"]["stopped"], json!([id]));
    world.ask(&["hold", "lift", "--actor", "local-drafter"]);
    world.watch(&id).exits(0);

    world.ask(&["user", "revoke", "local-drafter", "--reason", "leaked"]);
    let file = files.path().join("drafter.json");
    let options = ["--drafter", file.to_str().unwrap()];
    world.stop().await;
    world.again_with(&options).await;
    world.process().line("the drafter is not started").await;
    world.stop().await;
    fs::remove_file(world.path("local-drafter.json")).unwrap();
    world.again_with(&options).await;
    let id = world.submit(&["Greet"]);
    model.next().await.complete(&valid_plan());
    world.wait_until(&id, "execution.completed").await;
    world.replays_without_differences();
}

#[tokio::test]
async fn content_does_not_displace_the_requested_action_and_invented_inputs_are_rejected() {
    let (world, mut model, _files) = start(json!({ "maxActions": 1 })).await;
    let mut manifest = read_json(demo("skills/support.mail.json"));
    manifest["publisher"]["id"] = "development".into();
    let input = json!({ "type": "object", "properties": { "title": { "type": "string" } } });
    let action = json!({ "input": input, "output": {}, "effect": "write", "risk": "low" });
    let names = [
        "issues_create",
        "issues_create-comment",
        "delete-environment-secret",
        "create-deployment",
    ];
    manifest["metadata"]["actions"] = names.into_iter().map(|it| (it, action.clone())).collect();
    world.install_skill(&manifest);
    world.submit(&["Create an issue titled: deployment deletes the environment secrets"]);
    model.next().await.complete(&plan(
        "support.mail/issues_create",
        &json!({ "dryRun": true }),
    ));
    model
        .next()
        .await
        .mentions("has no input `/dryRun`")
        .complete(&plan(
            "support.mail/issues_create",
            &json!({ "title": "For {{/steps/a/output/name}}" }),
        ));
    model.next().await.mentions("a plain string contains");
}
