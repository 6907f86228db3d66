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
