//! Mail to several recipients, with XOAUTH2.

use std::fs;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::json;

use crate::{cli::assert_contains, deliveries::Setup, receivers::PostOffice, world::directory};

#[tokio::test]
async fn a_rejected_recipient_is_reported_and_a_deferred_one_is_retried_alone() {
    let mut office = PostOffice::new().await;
    let directory = directory();
    let token = directory.path().join("token");
    fs::write(&token, "access-token\n").unwrap();
    let team = json!({
        "kind": "mail", "server": format!("smtp://{}", office.address), "private": true,
        "user": "notices@shop.example", "tokenFile": token, "from": "notices@shop.example",
        "to": ["unknown@shop.example", "greylisted@shop.example", "lead@shop.example"],
    });
    let setup = Setup::up(&json!({ "team": team }), &[]).await;
    setup.submit_assisted();

    let (first, second) = (office.next().await, office.next().await);
    assert!(
        first.starts_with("RCPT TO:<lead@shop.example>\n"),
        "{first}"
    );
    assert!(
        second.starts_with("RCPT TO:<greylisted@shop.example>\n"),
        "{second}"
    );
    assert!(first.contains("\nMIME-Version: 1.0\n"), "{first}");
    let token = STANDARD.encode("user=notices@shop.example\x01auth=Bearer access-token\x01\x01");
    let commands = office.commands.lock().unwrap().clone();
    assert_eq!(
        commands[..2],
        [
            "EHLO shop.example".to_owned(),
            format!("AUTH XOAUTH2 {token}")
        ]
    );

    setup.submit_assisted();
    let third = office.next().await;
    assert!(
        third.starts_with("RCPT TO:<greylisted@shop.example>RCPT TO:<lead@"),
        "{third}"
    );
    let error = setup.until("team", "failing")["error"].to_string();
    assert_contains(&error, " of 3 recipients");
    assert!(!error.contains('@'), "{error}");
}
