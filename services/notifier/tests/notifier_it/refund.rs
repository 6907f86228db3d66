//! The refund scenario, from the notification to the approval.

use std::fs;

use serde_json::{Value, json};
use testkit::process::Process;

use crate::{
    deliveries::{file, webhook},
    receivers::{Mood, PostOffice, Receiver},
    world::{command, data_in, directory, type_in},
};

#[tokio::test]
async fn a_refund_is_approved_through_the_link_in_the_notification() {
    let mut desk = Receiver::new(Mood::Takes);
    let mut chat = Receiver::new(Mood::Takes);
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
    let words = [
        "demo",
        "--json",
        "--data",
        data.to_str().unwrap(),
        "--notices",
        &notices,
    ];
    let demo = Process::spawn("demo", command(&words), &directory.path().join("demo.log"));
    let report: Value = serde_json::from_str(&demo.line("\"waiting\"").await).unwrap();
    let context = report["context"].as_str().unwrap();
    let run = |words: &[&str]| {
        let answer = type_in(&[&["--context", context, "--json"], words].concat());
        assert_eq!(answer.code, 0, "{words:?}: {}{}", answer.out, answer.err);
        serde_json::from_str::<Value>(&answer.out).unwrap()
    };
    let rules = directory.path().join("rules.json");
    let to = ["desk", "chat", "mail"];
    fs::write(
        &rules,
        json!({ "rules": [{ "on": ["approval.waits"], "to": to }] }).to_string(),
    )
    .unwrap();
    run(&["notice", "set", rules.to_str().unwrap()]);

    let refund = "Please refund order 1002";
    let params = [
        "orderId=1002",
        "amountMinor:=500",
        "currency=EUR",
        "reason=late",
    ];
    let mut words = vec!["intent", "submit", refund];
    words.extend(params.iter().flat_map(|param| ["--param", param]));
    let execution = run(&words)["executionId"].as_str().unwrap().to_owned();

    let hook = desk.next().await.verified();
    assert_eq!(hook["type"], "approval.waits");
    let told = &hook["data"];
    assert_eq!(told["requestedBy"], "submitter");
    assert_eq!(told["amount"], json!({ "minor": 500, "currency": "EUR" }));
    assert!(
        told["expiresAt"].is_string() && !told["why"].as_str().unwrap().is_empty(),
        "{told}"
    );
    let title = told["title"].as_str().unwrap();
    assert_eq!(title, "`support.refunds/refund` of 5.00 EUR needs 1 vote");
    let url = told["url"].as_str().unwrap();

    let text = chat.next().await.json()["text"]
        .as_str()
        .unwrap()
        .to_owned();
    assert!(
        text.contains(title) && text.contains(&format!("<{url}|")),
        "{text}"
    );
    let mail = office.next().await;
    assert!(mail.starts_with("RCPT TO:<lead@shop.example>"), "{mail}");
    // The body of a mail may contain soft line breaks.
    let unfolded = mail.replace("=\n", "").replace("=3D", "=");
    assert!(
        unfolded.contains(url) && unfolded.contains("5.00 EUR"),
        "{mail}"
    );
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
    run(&["execution", "approve", named, step, "--yes"]);
    let mail_waits = desk.next().await.verified();
    assert_eq!(mail_waits["data"]["action"], "send");
    demo.interrupt();
    assert!(demo.wait(crate::world::STOP_WITHIN).await.success());
}
