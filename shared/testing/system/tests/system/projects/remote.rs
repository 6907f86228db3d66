//! `apply` on a control plane that runs elsewhere.

use std::fs;

use serde_json::json;
use testkit::time::poll;

use super::{Shop, call, requested_edit};
use crate::{
    cli::{assert_contains, edit_json},
    world::{World, directory, type_in},
};

/// Replaces the development publisher, and returns the new one's key and the context of a second administrator.
pub fn make_production(world: &World) -> (String, String) {
    let key = world.scratch("publisher.pem");
    let public = world.ask(&["skill", "keygen", "--out", &key])["publicKey"].clone();
    let policy = world.write_default_bundle();
    edit_json(policy.join("bundle.json"), |it| {
        it["trust"]["publishers"] =
            json!([{ "id": "platform", "provenances": ["ci"], "keys": [{ "publicKey": public }] }]);
    });
    world.ask(&["policy", "activate", policy.to_str().unwrap()]);
    let token = world.ask(&[
        "user",
        "add",
        "second",
        "--role",
        "admin",
        "--role",
        "user-admin",
    ])["token"]
        .clone();
    let mut context = world.context();
    context["identities"] = json!({ "second": { "id": "second", "token": token } });
    (key, world.write("second.json", &context))
}

#[tokio::test]
async fn a_remote_apply_needs_a_signature_and_a_second_person_to_lower_a_risk() {
    let shop = Shop::new("rules:\n  - ask: shop/order\n");
    let file = shop.file();
    let world = World::up().await;
    let (key, second) = make_production(&world);
    let apply = ["apply", "--project", &file, "--key", &key, "--yes"];
    world.type_in(&apply).exits(1).stderr_has("not pinned yet");
    type_in(&["check", "--project", &file]).exits(0);
    world
        .type_in(&["apply", "--project", &file, "--yes"])
        .exits(2)
        .stderr_has("does not trust the key");
    world
        .type_in(&["apply", "--project", &file, "--key", &key])
        .exits(2)
        .stderr_has("nothing was changed");
    world.type_in(&apply).exits(0);
    world
        .type_in(&["diff", "--project", &file])
        .exits(0)
        .stdout_has("matches");
    let bridge = world.spawn("bridge", &["bridge", "project", "--project", &file]);
    bridge.line("the bridge serves").await;
    assert_eq!(call(&world, "list", "a").await["outcome"], "done");
    assert_eq!(call(&world, "drop", "a").await["outcome"], "waiting");

    for looser in [
        "rules:\n  - allow: shop/drop\n",
        "trial: true\nrules:\n  - allow: shop/drop\n  - ask: shop/list\n",
    ] {
        shop.write(looser);
        // Only the first edit changes the verdict of a past call.
        let diff = world.type_in(&["diff", "--project", &file]);
        assert_eq!(
            diff.exits(1).out.contains("assist, high  autonomous"),
            !looser.contains("trial"),
            "{}",
            diff.out
        );
        diff.stdout_has("two administrators must apply this");
        for _ in 0..2 {
            world
                .type_in(&apply)
                .exits(1)
                .stderr_has("a second administrator");
        }
        type_in(&[&["--context", &second], &apply[..]].concat()).exits(0);
    }
    assert_eq!(call(&world, "drop", "b").await["outcome"], "done");
    world.replays_without_differences();
}

#[tokio::test]
async fn an_edit_that_lowers_a_tool_changes_nothing_until_it_is_confirmed() {
    let shop = Shop::new("rules:\n  - deny: shop/list\n");
    let file = shop.file();
    let world = World::up().await;
    let (key, second) = make_production(&world);
    let apply = ["apply", "--project", &file, "--key", &key, "--yes"];
    let apply_as_second = || type_in(&[&["--context", &second], &apply[..]].concat());
    type_in(&["check", "--project", &file]).exits(0);
    world.type_in(&apply).exits(0);
    let runner = world.spawn("runner", &["service", "runner", "--project", &file]);
    runner.line("serving").await;

    // Both the tool and the policy need a second administrator.
    let lowered = shop.tools().replace(
        "' }",
        "', overrides: { drop: { effect: read, risk: low } } }",
    );
    fs::write(&file, format!("{lowered}trial: true\n")).unwrap();
    world
        .type_in(&apply)
        .exits(1)
        .stderr_has("lowers an effect or a risk of `shop`");
    assert_eq!(call(&world, "list", "a").await["outcome"], "denied");
    apply_as_second().exits(1).stderr_has("trial mode starts");
    assert_eq!(call(&world, "list", "b").await["outcome"], "denied");
    assert_eq!(call(&world, "drop", "a").await["outcome"], "waiting");

    world.type_in(&apply).exits(0);
    assert_eq!(call(&world, "list", "c").await["outcome"], "done");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_missing_token_delays_no_denial() {
    let shop = Shop::new("");
    let mail = format!(
        "  mail: {{ openapi: ./shop.json, url: '{}', headers: {{ X-Key: '${{file:key}}' }} }}\n",
        shop.url()
    );
    let key = shop.files.path().join("key");
    fs::write(&key, "a-dummy-key").unwrap();
    shop.write(&mail);
    let mut world = shop.up().await;
    world.stop().await;
    fs::remove_file(key).unwrap();
    shop.write(&format!(
        "{mail}rules: [{{ deny: shop/list }}, {{ allow: shop/drop }}]"
    ));
    world.again_with(&["--project", &shop.file()]).await;
    assert_eq!(call(&world, "list", "a").await["outcome"], "denied");
    assert_eq!(call(&world, "drop", "a").await["outcome"], "waiting");
    assert!(shop.calls().is_empty());
    let status = world.ask(&["status"]);
    assert_contains(
        status["project"]["detail"].as_str().unwrap(),
        "restrictions already apply",
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn one_option_creates_and_trusts_the_key_for_apply() {
    let shop = Shop::new("");
    let world = World::up().await;
    type_in(&["check", "--project", &shop.file()]).exits(0);
    let key = world.scratch("new.pem");
    let apply =
        |file: &str| world.type_in(&["apply", "--project", file, "--key", &key, "--trust", "-y"]);
    apply(&world.scratch("mistyped.yaml")).stderr_has("mistyped.yaml");
    assert!(!std::path::Path::new(&key).exists());
    for _ in 0..2 {
        apply(&shop.file()).exits(0);
    }
    let publishers = &world.ask(&["policy", "get"])["bundle"]["trust"]["publishers"];
    assert_eq!(publishers[1]["keys"].as_array().unwrap().len(), 1);
    world
        .type_in(&["export", "--project", &world.scratch("copy.yaml")])
        .exits(1)
        .stdout_has("copy its entry");
}

#[tokio::test]
async fn a_policy_from_another_development_machine_keeps_the_local_key() {
    let first = World::up().await;
    let policy = first.scratch("policy");
    first.ask(&["policy", "get", "--write", &policy]);
    let second = World::up().await;
    for _ in 0..2 {
        second.type_in(&["policy", "activate", &policy]).exits(0);
        let keys = &second.ask(&["policy", "get"])["bundle"]["trust"]["publishers"][0]["keys"];
        assert_eq!(keys.as_array().unwrap().len(), 2);
    }
}

/// Applies a copy of the project to which `rest` is added, and returns the output.
fn apply_copy(world: &World, shop: &Shop, rest: &str) -> String {
    let copy = directory();
    for name in ["shop.json", "controlplane.lock"] {
        fs::copy(shop.files.path().join(name), copy.path().join(name)).unwrap();
    }
    let file = copy.path().join("controlplane.yaml");
    fs::write(&file, shop.tools() + rest).unwrap();
    world
        .type_in(&["apply", "--project", file.to_str().unwrap(), "--yes"])
        .exits(0)
        .out
        .clone()
}

#[tokio::test]
async fn apply_names_a_removed_person_who_keeps_access() {
    let world = World::up().await;
    let file = world.scratch("people.yaml");
    let apply = |text: &str| {
        fs::write(&file, text).unwrap();
        world.type_in(&["apply", "--project", &file, "--yes"])
    };
    apply("people: { approver: approver }").exits(0);
    apply("people: {}")
        .exits(0)
        .stdout_has("`approver` keeps access");
}

#[tokio::test]
async fn diff_apply_and_status_report_what_does_not_run() {
    let shop = Shop::new("schedules: { tick: { cron: '0 0 1 1 *', call: shop/list } }");
    let world = World::up().await;
    let file = shop.file();
    type_in(&["check", "--project", &file]).exits(0);
    let apply = ["apply", "--project", &file, "--yes"];
    world.type_in(&apply).exits(0);
    world.ask(&[
        "schedule",
        "disable",
        "tick",
        "--as",
        "admin",
        "--reason",
        "an incident",
    ]);
    let await_stopped = async |text: &str| {
        poll(text, async || {
            world.ask(&["status"])["stopped"].to_string().contains(text)
        })
        .await;
    };
    await_stopped("the schedule `tick` is not running").await;
    world
        .type_in(&["diff", "--project", &file])
        .stdout_has("the schedule `tick` is disabled");

    let policy = world.scratch("policy");
    world.ask(&["policy", "default", "--write", &policy]);
    edit_json(format!("{policy}/bundle.json"), |it| {
        it["trust"] = json!({ "publishers": [] });
    });
    world.ask(&["policy", "activate", &policy]);
    await_stopped("shop").await;
    world.type_in(&apply).exits(1).stderr_has("shop");

    shop.write("notifications: { desk: { kind: pigeon } }");
    world
        .type_in(&apply)
        .exits(1)
        .stderr_has("notification `desk`");
}

#[tokio::test]
async fn a_confirmation_does_not_undo_what_was_applied_while_it_waited() {
    let shop = Shop::new("");
    let world = shop.up().await;
    shop.write("agents: [bot]");
    let edit = requested_edit(&world).await;
    apply_copy(&world, &shop, "rules: [{ deny: shop/list }]");
    world.type_in(&["approve", &edit, "--yes"]).exits(0);
    world.process().line("- rule: deny shop/list").await;
    world.process().nth_line(2, "apply this edit?").await;
    assert_eq!(call(&world, "list", "a").await["outcome"], "denied");
}

#[tokio::test]
async fn an_outdated_copy_says_so_and_undoes_nothing() {
    let newer = "rules: [{ deny: shop/list }]\nagents: [bot]";
    let shop = Shop::new("");
    let mut world = shop.up().await;
    apply_copy(&world, &shop, newer);
    let is_in = async |world: &World, state: &str| {
        poll(state, async || {
            world.ask(&["status"])["project"]["state"] == state
        })
        .await;
    };
    is_in(&world, "replaced").await;
    world.stop().await;
    world
        .again_with(&["--project", &shop.file(), "--yes"])
        .await;
    is_in(&world, "waiting").await;
    assert_eq!(call(&world, "list", "a").await["outcome"], "denied");
    // Its own restriction applies, and removes nothing that it has never had.
    shop.write("rules: [{ deny: shop/order }]");
    world.process().nth_line(2, "apply this edit?").await;
    assert_eq!(call(&world, "order", "a").await["outcome"], "denied");
    let users = world.ask(&["user", "list"]);
    let bot = users["items"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["id"] == "bot");
    assert_eq!(bot.unwrap()["roles"], json!(["agent"]));
    shop.write(newer);
    is_in(&world, "applied").await;
}

#[tokio::test]
async fn a_failing_example_keeps_all_but_the_restrictions_from_applying() {
    let example = "examples: [{ call: shop/drop, expect: ask }]\n";
    let looser = format!("{example}rules: [{{ allow: shop/drop }}, {{ deny: shop/list }}]");
    let shop = Shop::new(example);
    let mut world = shop.up().await;
    shop.write(&looser);
    world.process().line("example 1: expected `ask`").await;
    world.process().line("the edit is not applied").await;
    assert_eq!(call(&world, "list", "a").await["outcome"], "denied");
    world.stop().await;
    world.again_with(&[]).await;
    world
        .type_in(&["apply", "--project", &shop.file(), "--yes"])
        .exits(1)
        .stderr_has("example 1: expected `ask`");
    assert_eq!(call(&world, "drop", "a").await["outcome"], "waiting");
}

#[tokio::test]
async fn both_sides_learn_that_an_apply_withdrew_a_waiting_denial() {
    let shop = Shop::new("");
    let world = shop.up().await;
    shop.write("rules: [{ deny: shop/list }, { allow: shop/drop }]");
    requested_edit(&world).await;
    let reports = async |text: &str| {
        poll(text, async || {
            world.ask(&["status"])["project"]["detail"]
                .to_string()
                .contains(text)
        })
        .await;
    };
    reports("restrictions already apply").await;
    let output = apply_copy(&world, &shop, "agents: [bot]");
    assert_contains(&output, "! more calls run automatically: shop/list");
    reports("restrictions no longer apply").await;
}

#[tokio::test]
async fn a_confirmed_override_lowers_an_effect() {
    let shop = Shop::new("");
    let world = shop.up().await;
    let lowered = shop.tools().replace(
        " }",
        ", overrides: { order: { effect: read, risk: low } } }",
    );
    fs::write(shop.file(), lowered).unwrap();
    let edit = requested_edit(&world).await;
    world.type_in(&["approve", &edit, "--yes"]).exits(0);
    world.process().line("the edit is applied").await;
    assert_eq!(call(&world, "order", "a").await["outcome"], "done");
}

#[tokio::test]
async fn a_schedule_that_cannot_run_is_a_warning() {
    let schedule = "schedules: { tick: { cron: '0 0 1 1 *', call: shop/list } }";
    let shop = Shop::new(&format!("{schedule}\nrules: [{{ deny: shop/list }}]"));
    let world = World::up().await;
    let file = shop.file();
    type_in(&["check", "--project", &file])
        .exits(0)
        .stdout_has("`tick` are denied");
    shop.write(schedule);
    let apply = ["apply", "--project", &file, "--yes"];
    world.type_in(&apply).exits(0);
    // The workspace's tool does not count for a file that removes it.
    let without = world.scratch("without.yaml");
    fs::write(&without, "rules: [{ deny: shop/list }]").unwrap();
    world
        .type_in(&["check", "--project", &without])
        .exits(1)
        .stderr_has("unknown tool");

    let disabled = world.ask(&["skill", "disable", "shop", "--reason", "an incident"]);
    world.ask(&[
        "skill",
        "list",
        "--at-least",
        disabled["position"].as_str().unwrap(),
    ]);
    world
        .type_in(&apply)
        .exits(0)
        .stdout_has_all(&["except for what is disabled", "`tick` cannot run"]);
}
