//! The people behind a channel, and its removal. `channel_stories.py` checks the providers.

use std::fs;

use harness::provider;
use serde_json::{Value, json};
use testkit::time::poll;

use super::{Shop, edit_id};
use crate::{cli::assert_contains, people::users::as_user, world::World};

const RULES: &str = "teams: { buyers: ['acme:ann', 'acme:bob'] }
rules: [{ ask: shop/order, approvers: buyers }]
";

/// Links the sender 1 to a user of the identity provider. The shop also receives the replies.
async fn start() -> (Shop, World) {
    let shop = Shop::new("");
    fs::write(shop.files.path().join("secret"), "the-secret-of-the-chat").unwrap();
    let chat = json!({
        "kind": "telegram", "secret": "${file:secret}", "token": "${file:secret}", "apiUrl": shop.url(),
        "users": { "1": "acme:ann" },
        "commands": [{ "match": "order {note}", "call": "shop/order", "reply": false }],
    });
    shop.write(&format!("{RULES}channels: {}", json!({ "chat": chat })));
    let world = World::up_with_provider(&["--project", &shop.file()]).await;
    (shop, world)
}

async fn send(world: &World, number: u32, text: &str) {
    let message = json!({
        "message_id": number, "from": { "id": 1, "is_bot": false },
        "chat": { "id": 1, "type": "private" }, "text": text,
    });
    let url = format!("{}/channels/chat", world.context_field("/url"));
    let request = crate::gateway::client()
        .post(url)
        .header("X-Telegram-Bot-Api-Secret-Token", "the-secret-of-the-chat")
        .body(json!({ "update_id": number, "message": message }).to_string());
    assert_eq!(request.send().await.unwrap().status(), 200);
}

async fn waiting(world: &World) -> Value {
    let input = json!({ "all": true, "omitPayloads": true }).to_string();
    let list = || world.ask(&["--as", "admin", "ask", "approval.list", &input]);
    poll("a request waits", async || list()["total"] == 1).await;
    list()["items"][0].clone()
}

#[tokio::test]
async fn a_providers_user_cannot_approve_their_own_message() {
    let (shop, world) = start().await;
    send(&world, 1, "order m4rk3r").await;
    let request = waiting(&world).await;
    assert_eq!(request["actorId"], "acme:ann");
    assert!(request.get("inputs").is_none(), "{request}");
    let id = request["executionId"].as_str().unwrap();
    let approve = |subject: &str| {
        let name = format!("acme:{subject}");
        let token = provider::approver_token(subject);
        as_user(&world, &name, &token, &["approve", id, "--yes"])
    };
    approve("ann").exits(1);
    approve("bob").exits(0);
    let orders = || shop.calls().iter().filter(|it| *it == "/order").count();
    poll("the call runs", async || orders() == 1).await;

    world.ask(&["user", "revoke", "acme:ann"]);
    send(&world, 2, "order again").await;
    let log = || world.type_in(&["log"]).out;
    poll("the denial is logged", async || log().contains("revoked")).await;
    assert_eq!(orders(), 1);
    world.replays_without_differences();
}

#[tokio::test]
async fn removing_a_channel_reports_its_waiting_requests() {
    let (shop, world) = start().await;
    send(&world, 1, "order one").await;
    let id = waiting(&world).await["executionId"].clone();
    shop.write(RULES);
    let process = world.process();
    let consequence = process.line("waiting request").await;
    assert_contains(&consequence, "holds 1 waiting request from channel chat");
    let question = process.line("apply this edit?").await;
    world
        .type_in(&["approve", edit_id(&question), "--yes"])
        .exits(0);
    process.line("the edit is applied").await;
    let input = json!({ "all": true, "executionId": id }).to_string();
    let listed = world.ask(&["--as", "admin", "ask", "approval.list", &input]);
    assert_eq!(listed["items"][0]["held"], true, "{listed}");
}
