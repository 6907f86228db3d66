//! The refund scenario, from the notification to the approval.

use std::fs;

use serde_json::{Value, json};
use testkit::process::Process;

use crate::{
    cli::assert_contains,
    deliveries::{Setup, file, webhook},
    receivers::{Behavior, PostOffice, Receiver},
    world::{command, data_in, directory, type_in},
};

#[tokio::test]
async fn a_refund_is_approved_through_the_link_in_the_notification() {
    let mut desk = Receiver::new(Behavior::Accepts);
    let mut chat = Receiver::new(Behavior::Accepts);
    let mut office = PostOffice::new().await;
    let directory = directory();
    fs::write(directory.path().join("chat"), &chat.url).unwrap();
    let notices = file(
        directory.path(),
        &json!({
            "desk": webhook(&desk),
            "chat": { "kind": "slack", "urlFile": "chat", "private": true },
            "mail": {
                "kind": "mail", "server": format!("smtp://{}", office.address), "private": true,
                "from": "Control Plane <control-plane@shop.example>", "to": ["lead@shop.example"],
            },
        }),
    );
    let data = data_in(directory.path());
    let data = data.to_str().unwrap();
    let words = ["demo", "--json", "--data", data, "--notices", &notices];
    let demo = Process::spawn("demo", command(&words), &directory.path().join("demo.log"));
    let report: Value = serde_json::from_str(&demo.line("\"waiting\"").await).unwrap();
    let context = report["context"].as_str().unwrap();
    let cli = |words: &[&str]| {
        type_in(&[&["--context", context, "--json"], words].concat())
            .exits(0)
            .json()
    };
    let rules = directory.path().join("rules.json");
    let to = ["desk", "chat", "mail"];
    let document = json!({ "rules": [{ "on": ["approval.waits"], "to": to }] });
    fs::write(&rules, document.to_string()).unwrap();
    cli(&["notice", "set", rules.to_str().unwrap()]);

    let refund = "Please refund order 1002";
    let params = [
        "orderId=1002",
        "amountMinor:=500",
        "currency=EUR",
        "reason=late",
    ];
    let mut words = vec!["intent", "submit", refund];
    words.extend(params.iter().flat_map(|param| ["--param", param]));
    let execution = cli(&words)["executionId"].as_str().unwrap().to_owned();

    let hook = desk.next().await.verified();
    assert_eq!(hook["type"], "approval.waits");
    let notice = &hook["data"];
    assert_eq!(notice["requestedBy"], "submitter");
    assert_eq!(notice["amount"], json!({ "minor": 500, "currency": "EUR" }));
    assert!(
        notice["expiresAt"].is_string() && !notice["why"].as_str().unwrap().is_empty(),
        "{notice}"
    );
    let title = notice["title"].as_str().unwrap();
    assert_eq!(title, "Refund 5.00 EUR needs 1 vote");
    let url = notice["url"].as_str().unwrap();

    let message = chat.next().await.json();
    let text = message["text"].as_str().unwrap();
    assert_contains(text, title);
    assert_contains(text, &format!("<{url}|"));
    let mail = office.next().await;
    assert!(mail.starts_with("RCPT TO:<lead@shop.example>"), "{mail}");
    // The body of a mail may contain soft line breaks.
    let unfolded = mail.replace("=\n", "").replace("=3D", "=");
    assert_contains(&unfolded, url);
    assert_contains(&unfolded, "5.00 EUR");
    // The intent's text is personal data. It is omitted from notifications, so that grants control who can read
    // it.
    assert!(!hook.to_string().contains(refund) && !text.contains(refund) && !mail.contains(refund));

    // The link opens the execution's page, where an approver can vote.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let browser = reqwest::Client::builder()
        .tls_certs_only([])
        .build()
        .unwrap();
    let page = browser.get(url).send().await.unwrap();
    assert_eq!(page.status(), 200);
    assert!(page.text().await.unwrap().contains("<script"));
    let named = url.rsplit('/').next().unwrap();
    let (named, step) = named.split_once("?step=").unwrap();
    assert_eq!(named, execution);
    cli(&["execution", "approve", named, step, "--yes"]);
    let mail_waits = desk.next().await.verified();
    assert_eq!(mail_waits["data"]["action"], "send");
    demo.interrupt();
    assert!(demo.wait(crate::world::STOP_WITHIN).await.success());
}

#[tokio::test]
async fn the_notification_for_a_compensation_names_the_step_that_it_rolls_back() {
    let mut desk = Receiver::new(Behavior::Accepts);
    let setup = Setup::up(&json!({ "desk": webhook(&desk) }), &[]).await;
    let draft = json!({ "steps": [
        { "id": "a", "uses": "core.echo/echo", "compensate": { "uses": "core.echo/echo" } },
        { "id": "b", "uses": "core.echo/echo", "needs": ["a"] },
    ] });
    let world = &setup.world;
    let id = world.submit(&[
        "Echo twice",
        "--draft",
        &draft.to_string(),
        "--mode",
        "assist",
    ]);
    for command in [["approve", "--yes"], ["cancel", "--json"]] {
        assert_eq!(
            desk.next().await.verified()["data"]["title"],
            "Echo the inputs needs 1 vote"
        );
        world
            .type_in(&["execution", command[0], &id, command[1]])
            .exits(0);
    }
    assert_eq!(
        desk.next().await.verified()["data"]["title"],
        "Echo the inputs (rollback) needs 1 vote"
    );
}

#[tokio::test]
async fn a_failed_rollback_is_reported_as_an_incident() {
    let mut desk = Receiver::new(Behavior::Accepts);
    let setup = Setup::up(&json!({ "desk": webhook(&desk) }), &[]).await;
    setup.set(&json!([{ "on": ["incident.raised"], "to": ["desk"] }]));
    let missing = json!({ "id": { "$from": "/steps/a/output/missing" } });
    let draft = json!({ "steps": [
        { "id": "a", "uses": "core.echo/echo", "compensate": { "uses": "core.echo/echo", "with": missing } },
        { "id": "b", "uses": "core.echo/echo", "with": missing },
    ] });
    let id = setup
        .world
        .submit(&["Echo twice", "--draft", &draft.to_string()]);
    let hook = desk.next().await.verified();
    assert_eq!(hook["type"], "incident.raised");
    assert_eq!(hook["data"]["code"], "COMPENSATION_FAILED");
    assert_contains(hook["data"]["title"].as_str().unwrap(), &id);
}

#[tokio::test]
async fn a_cancellation_is_reported_only_if_it_leaves_an_unknown_outcome() {
    let mut desk = Receiver::new(Behavior::Accepts);
    let mut shop = Receiver::new(Behavior::Hangs);
    let setup = Setup::up(&json!({ "desk": webhook(&desk) }), &[]).await;
    setup.set(&json!([{ "on": ["execution.failed"], "to": ["desk"] }]));
    let world = &setup.world;
    let api = world.write("api.json", &json!({
        "openapi": "3.1.0",
        "info": { "title": "shop", "version": "1.0.0" },
        "servers": [{ "url": shop.url.trim_end_matches("/hook") }],
        "paths": { "/hook": { "post": { "operationId": "order", "responses": { "200": { "description": "OK" } } } } },
    }));
    let out = world.directory.path().to_str().unwrap();
    world.ask(&[
        "skill",
        "import",
        "openapi",
        &api,
        "--private",
        "--install",
        "--out",
        out,
    ]);
    let _bridge = world.spawn(
        "bridge",
        &["bridge", "http", &world.scratch("shop.bridge.json")],
    );

    let draft = r#"{ "steps": [{ "id": "a", "uses": "shop/order", "timeoutMs": 15000 }] }"#;
    let unsent = world.submit_blocked("Order", draft).await;
    world.ask(&["execution", "cancel", &unsent]);
    let sent = world.submit_blocked("Order", draft).await;
    world.ask(&["execution", "approve", &sent, "--yes"]);
    shop.next().await;
    world.ask(&["execution", "cancel", &sent]);

    let notice = &desk.next().await.verified()["data"];
    assert_eq!(notice["executionId"], sent.as_str());
    assert_eq!(notice["code"], "CANCELLED");
    assert_contains(
        notice["why"].as_str().unwrap(),
        "may already have taken effect",
    );
}
