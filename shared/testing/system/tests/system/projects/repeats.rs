//! Repeated calls without a task. The promises suite checks the other routes.

use std::fs;

use axum::{Router, http::StatusCode, routing::any};
use serde_json::{Value, json};
use testkit::time::poll;

use super::{Shop, call, requested_edit};
use crate::{
    cli::assert_contains,
    mock::ThreadServer,
    support::agent::{Agent, assert_status, id, pending},
    world::World,
};

pub fn execution(entry: &Value) -> &str {
    entry["executionId"].as_str().unwrap()
}

#[tokio::test]
async fn an_unknown_outcome_guards_its_effect_until_it_is_resolved_as_not_done() {
    let failing = Router::new().fallback(any(async || StatusCode::REQUEST_TIMEOUT));
    let failing = ThreadServer::start(failing);
    let shop = Shop::new("");
    let tools = shop.tools();
    let tools = tools.replace(&shop.url(), &format!("http://{}", failing.address));
    fs::write(shop.file(), tools + "rules: [{ allow: shop/order }]").unwrap();
    let mut world = shop.up().await;
    let first = call(&world, "order", "a").await;
    assert_eq!(first["outcome"], "unknown");

    world.stop().await;
    world.again_with(&["--project", &shop.file()]).await;
    let repeated = call(&world, "order", "a").await;
    assert_eq!(repeated["outcome"], "waiting");
    assert_contains(&repeated.to_string(), execution(&first));
    assert_eq!(call(&world, "order", "b").await["outcome"], "unknown");

    world.ask(&["execution", "cancel", execution(&repeated)]);
    let resolve = ["execution", "resolve", execution(&first), "call"];
    let options = ["--not-done", "--no-resume", "--reason", "no such order"];
    world.ask(&[&resolve[..], &options].concat());
    assert_eq!(call(&world, "order", "a").await["outcome"], "unknown");
    world.replays_without_differences();
}

#[tokio::test]
async fn the_next_ask_rule_names_the_approvers_of_a_repetition() {
    let failing = Router::new().fallback(any(async || StatusCode::INTERNAL_SERVER_ERROR));
    let failing = ThreadServer::start(failing);
    let shop = Shop::new("");
    let tools = shop.tools();
    let tools = tools.replace(&shop.url(), &format!("http://{}", failing.address));
    let rules = "teams: { buyers: [dan] }\n\
                 rules: [{ allow: shop/order, when: { note: a } }, { ask: shop/order, approvers: buyers }]";
    fs::write(shop.file(), tools + rules).unwrap();
    let world = shop.up().await;
    assert_eq!(call(&world, "order", "a").await["outcome"], "unknown");

    let approvers = async |note: &str| {
        let waiting = call(&world, "order", note).await;
        let shown = world.ask(&["execution", "get", execution(&waiting)]);
        shown["execution"]["steps"][0]["approval"]["eligible"].clone()
    };
    let usual = approvers("b").await;
    assert_eq!(usual, json!([{ "principal": "dan" }]));
    assert_eq!(approvers("a").await, usual);
    world.replays_without_differences();
}

pub async fn agent(world: &World) -> Agent {
    let url = format!("{}/mcp?wait=0", world.context_field("/url"));
    Agent::connect(url, world.context_field("/identities/submitter/token")).await
}

#[tokio::test]
async fn a_repeated_call_replaces_a_request_that_the_current_rules_do_not_require() {
    let shop = Shop::new("rules: [{ ask: shop/order }]");
    let world = shop.up().await;
    let agent = agent(&world).await;
    let order = async || agent.call("shop__order", json!({ "note": "a" })).await;
    let waiting = pending(&order().await);
    agent.wait_until_blocked(&waiting).await;
    assert_eq!(id(&order().await), waiting);

    shop.write("rules: [{ allow: shop/order }]");
    world.ask(&["approve", &requested_edit(&world).await, "--yes"]);
    world.process().line("the edit is applied").await;
    let repeated = order().await;
    assert_ne!(id(&repeated), waiting);
    assert_status(&repeated, "completed");
    poll("the earlier request ends", async || {
        world.ask(&["log", &waiting])["outcome"] == "cancelled"
    })
    .await;
    assert_eq!(shop.calls(), ["/order"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_dropped_item_guards_only_its_own_effect() {
    let shop = Shop::new("rules: [{ allow: shop/order }]");
    let world = shop.up().await;
    let step = json!({
        "id": "call", "uses": "shop/order", "forEach": ["a", "b"], "maxItems": 2, "with": { "note": { "$item": "" } },
    });
    let batch = world
        .submit_blocked("Order", &json!({ "steps": [step] }).to_string())
        .await;
    world.ask(&[
        "execution",
        "reject",
        &batch,
        "call-0",
        "--reason",
        "not this one",
        "--yes",
    ]);
    poll("the other item is approved", async || {
        world
            .type_in(&["execution", "approve", &batch, "--yes"])
            .code
            == 0
    })
    .await;
    world.watch(&batch).exits(0);

    assert_eq!(call(&world, "order", "a").await["outcome"], "waiting");
    assert_eq!(call(&world, "order", "b").await["outcome"], "done");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_restored_call_guards_its_effect_before_the_review_ends() {
    let shop = Shop::new("rules: [{ allow: shop/order }]");
    let mut world = shop.up().await;
    world.ask(&["hold", "place", "--actor", "submitter"]);
    let draft =
        json!({ "steps": [{ "id": "call", "uses": "shop/order", "with": { "note": "a" } }] });
    let original = world.submit(&["Order", "--draft", &draft.to_string()]);
    world.wait_until(&original, "execution.held").await;
    assert_contains(
        &world.type_in(&["status"]).exits(0).out,
        "1 call for a hold to be lifted",
    );
    shop.replace_by_restore(&mut world).await;

    let repeated = call(&world, "order", "a").await;
    assert_eq!(repeated["outcome"], "waiting");
    assert_contains(&repeated.to_string(), &original);
    let restored = world.ask(&["execution", "get", &original]);
    assert_eq!(restored["execution"]["isRestored"], true);
    assert!(shop.calls().is_empty());
    world.replays_without_differences();
}

#[tokio::test]
async fn a_restored_plan_guards_the_steps_and_items_that_it_does_not_reach() {
    let shop = Shop::new("rules: [{ allow: [shop/order, shop/drop] }]");
    let mut world = shop.up().await;
    let items = json!({
        "id": "items", "uses": "shop/order", "forEach": ["a", "b", "c"], "maxItems": 3, "maxParallel": 1,
        "with": { "note": { "$item": "" } },
    });
    let last =
        json!({ "id": "last", "uses": "shop/order", "needs": ["items"], "with": { "note": "d" } });
    world.ask(&["hold", "place", "--skill", "shop"]);
    let original = world.submit(&[
        "Order",
        "--draft",
        &json!({ "steps": [items, last] }).to_string(),
    ]);
    world.wait_until(&original, "execution.held").await;
    shop.replace_by_restore(&mut world).await;
    world.ask(&["hold", "lift", "--skill", "shop"]);
    world.watch(&original).exits(1);

    for note in ["a", "c", "d"] {
        assert_eq!(
            call(&world, "order", note).await["outcome"],
            "waiting",
            "{note}"
        );
    }
    assert!(shop.calls().is_empty());
    let log = world.type_in(&["log", &original]).out;
    assert!(!log.contains("Not run"), "{log}");
    let failure = &world.ask(&["execution", "get", &original])["execution"]["failure"];
    assert_contains(
        &failure.to_string(),
        "check the target system before you resubmit",
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn cancelling_a_resumed_call_reports_it_as_stopped() {
    let failing = Router::new().fallback(any(async || StatusCode::INTERNAL_SERVER_ERROR));
    let failing = ThreadServer::start(failing);
    let shop = Shop::new("");
    let tools = shop
        .tools()
        .replace(&shop.url(), &format!("http://{}", failing.address));
    fs::write(shop.file(), tools + "rules: [{ allow: shop/order }]").unwrap();
    let world = shop.up().await;
    let unknown = call(&world, "order", "a").await;
    let id = execution(&unknown);
    world.ask(&["hold", "place", "--all"]);
    world.ask(&[
        "execution",
        "resolve",
        id,
        "call",
        "--not-done",
        "--reason",
        "no such order",
    ]);
    world.wait_until(id, "execution.held").await;

    assert_eq!(
        world.ask(&["execution", "cancel", id])["executions"]["stopped"],
        json!([id])
    );
    assert_eq!(world.ask(&["log", id])["outcome"], "cancelled");
}
