//! The teams of a project file, and the people in them.

use serde_json::{Value, json};
use testkit::time::poll;

use super::{Shop, call, edit_id, requested_edit};
use crate::people::users::as_user;

#[tokio::test]
async fn a_user_from_the_command_line_votes_while_in_a_team() {
    let shop = Shop::new("");
    let world = shop.up().await;
    let added = world.ask(&["user", "add", "dan", "--role", "submitter"]);
    let token = added["token"].as_str().unwrap();
    let has_roles = async |roles: Value| {
        let is_recorded = async || {
            let users = world.ask(&["user", "list"]);
            let mut users = users["items"].as_array().unwrap().iter();
            users.any(|it| it["id"] == "dan" && it["roles"] == roles)
        };
        poll("the roles of dan change", is_recorded).await;
    };
    let confirm = async |number: usize, rest: &str| {
        shop.write(rest);
        let question = world.process().nth_line(number, "apply this edit?").await;
        world
            .type_in(&["approve", edit_id(&question), "--yes"])
            .exits(0);
        world
            .process()
            .nth_line(number, "the edit is applied")
            .await;
    };
    has_roles(json!(["submitter"])).await;
    confirm(
        1,
        "teams: { buyers: [dan] }\nrules: [{ ask: shop/order, approvers: buyers }]",
    )
    .await;
    has_roles(json!(["submitter", "team-approver"])).await;
    let waiting = call(&world, "order", "a").await;
    as_user(
        &world,
        "dan",
        token,
        &["approve", waiting["executionId"].as_str().unwrap(), "--yes"],
    )
    .exits(0);
    poll("the call runs", async || shop.calls() == ["/order"]).await;

    confirm(2, "").await;
    has_roles(json!(["submitter"])).await;
    as_user(&world, "dan", token, &["log"]).exits(0);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_removed_approver_cannot_vote_while_the_edit_waits() {
    let rules = "teams: { buyers: [ann, bob] }\nrules: [{ ask: shop/order, approvers: buyers }]";
    let shop = Shop::new(&format!(
        "people: {{ ann: approver, bob: approver }}\n{rules}"
    ));
    let world = shop.up().await;
    let waiting = call(&world, "order", "a").await;
    let approve = |name| {
        world.type_in(&[
            "--as",
            name,
            "approve",
            waiting["executionId"].as_str().unwrap(),
            "--yes",
        ])
    };
    shop.write(&format!("people: {{ ann: approver }}\n{rules}"));
    requested_edit(&world).await;
    assert_ne!(world.type_in(&["--as", "bob", "approvals"]).code, 0);
    assert_ne!(approve("bob").code, 0);
    assert!(shop.calls().is_empty());

    shop.write(&format!(
        "people: {{ ann: approver, bob: approver }}\n{rules}"
    ));
    world.process().line("the edit is applied").await;
    approve("bob").exits(0);
    poll("the call runs", async || shop.calls() == ["/order"]).await;
    world.replays_without_differences();
}

#[tokio::test]
async fn an_unconfirmed_approver_cannot_exceed_a_limit() {
    let file = |first: &str| {
        format!(
            "rules: [{first}{{ allow: shop/order, limit: 1 per month }}, {{ ask: shop/order, approvers: ann }}]\npeople: {{ ann: approver, dan: approver }}"
        )
    };
    let shop = Shop::new(&file(""));
    let world = shop.up().await;
    shop.write(&file("{ ask: shop/order, approvers: dan }, "));
    requested_edit(&world).await;
    let mut waiting = Vec::new();
    for note in ["a", "b"] {
        waiting.push(call(&world, "order", note).await);
    }
    for (entry, outcome) in waiting.iter().zip(["done", "denied"]) {
        let id = entry["executionId"].as_str().unwrap();
        world.type_in(&["--as", "dan", "approve", id, "--yes"]);
        poll(outcome, async || {
            world.ask(&["log", id])["outcome"] == outcome
        })
        .await;
    }
    assert_eq!(shop.calls(), ["/order"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_similar_request_does_not_reveal_another_teams_decision() {
    let shop = Shop::new(
        "people: { sid: agent }\nteams: { finance: [fay], support: [sid, sue] }\n\
         rules: [{ ask: shop/order, user: sid, approvers: support }, { ask: shop/order, approvers: finance }]",
    );
    let world = shop.up().await;
    let first = call(&world, "order", "a").await;
    let first = first["executionId"].as_str().unwrap();
    world
        .type_in(&[
            "--as", "fay", "reject", first, "--reason", "m4rk3r", "--yes",
        ])
        .exits(0);
    let step = json!({ "id": "call", "uses": "shop/order", "with": { "note": "a" } });
    let draft = json!({ "steps": [step] }).to_string();
    world.submit(&["Call", "--as", "sid", "--draft", &draft]);
    let seen_by = |person| {
        let listed = world.ask(&["--as", person, "ask", "approval.list", r#"{"all":true}"#]);
        listed["items"][0].clone()
    };
    let is_compared = async || seen_by("admin").to_string().contains("m4rk3r");
    poll("the administrator sees the reason", is_compared).await;
    let of_decider = seen_by("sue");
    assert_eq!(of_decider["rejectionCount"], 1);
    assert!(!of_decider.to_string().contains("m4rk3r"), "{of_decider}");
    let of_requester = seen_by("sid");
    assert_eq!(of_requester["actorId"], "sid");
    assert!(!of_requester.to_string().contains(first), "{of_requester}");
}
