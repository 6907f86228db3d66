//! Secrets in notifications.

use serde_json::json;

use crate::{
    cli::assert_contains,
    deliveries::{Setup, webhook},
    receivers::{Behavior, Receiver},
};

#[tokio::test]
async fn a_failure_message_does_not_carry_a_secret_input_to_a_webhook() {
    let mut desk = Receiver::new(Behavior::Accepts);
    let setup = Setup::up(&json!({ "desk": webhook(&desk) }), &[]).await;
    let draft = json!({ "steps": [
        { "id": "login", "uses": "core.echo/echo", "with": { "password": "plum-walrus" } },
        { "id": "fail", "uses": "core.fail/fail", "needs": ["login"], "with": { "message": "plum-walrus is too weak" } },
    ] });
    setup
        .world
        .submit(&["Sign in", "--draft", &draft.to_string()]);
    let sent = desk.next().await.verified().to_string();
    assert_contains(&sent, "[MASKED SECRET] is too weak");
    assert!(!sent.contains("walrus"), "{sent}");
}

#[tokio::test]
async fn a_secret_from_an_earlier_call_of_the_task_is_masked_too() {
    let mut desk = Receiver::new(Behavior::Accepts);
    let setup = Setup::up(&json!({ "desk": webhook(&desk) }), &[]).await;
    let task = setup
        .world
        .ask(&["task", "open", "Sign in", "--agent", "desktop-agent"]);
    let mut context = setup.world.context();
    context["identities"] = json!({ "agent": { "id": "desktop-agent", "token": task["token"] } });
    let context = setup.world.write("task.json", &context);
    for (uses, field, code) in [
        ("core.echo/echo", "password", 0),
        ("core.fail/fail", "message", 1),
    ] {
        let draft =
            json!({ "steps": [{ "id": "call", "uses": uses, "with": { field: "plum-walrus" } }] })
                .to_string();
        crate::world::type_in(&[
            "--context",
            &context,
            "intent",
            "submit",
            "Call",
            "--draft",
            &draft,
            "--watch",
        ])
        .exits(code);
    }
    let sent = desk.next().await.verified().to_string();
    assert!(
        sent.contains("[MASKED SECRET]") && !sent.contains("walrus"),
        "{sent}"
    );
}
