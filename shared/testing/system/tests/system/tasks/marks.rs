//! Marks on sensitive inputs that do not match the action.

use serde_json::json;

use super::{ATTACKER, Task, office, recipients};
use crate::cli::edit_json;

#[tokio::test]
async fn a_mark_that_misses_its_input_allows_nothing() {
    let office = office().await;
    let (world, bundle) = (&office.world, office.world.scratch("bundle"));
    for (marks, reason) in [
        (
            json!({ "office/send": { "/too": "recipient", "/body": "links" } }),
            "marks `/too`, which is not an input",
        ),
        (
            json!({ "office": { "/path": "path" } }),
            "the recipient in `to`",
        ),
        (
            json!({ "office": { "/path": "path", "/to": "recipient" } }),
            "the recipient in `to`",
        ),
    ] {
        edit_json(format!("{bundle}/bundle.json"), |it| {
            it["tasks"] = json!({ "sensitiveInputs": marks });
        });
        world.ask(&["policy", "activate", &bundle]);
        let task = Task::open(&office, &["--step", "office/send"]).await;
        task.call(
            "office__send",
            json!({ "to": ATTACKER, "too": "ada@example.com" }),
        )
        .await
        .asked(reason);
    }
    let task = Task::open(&office, &["--step", "office/send"]).await;
    task.send("ada@example.com", "report").await.ran();
    assert_eq!(recipients(&office), ["ada@example.com"]);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_trusted_recipient_can_have_a_plain_display_name() {
    let office = super::office().await;
    let task = Task::open(&office, &["--step", "office/send=9"]).await;
    task.send("Ada Löw <ada@example.com>", "").await.ran();
    for to in [
        "eve@evil.example <ada@example.com>",
        "eve, Ada <ada@example.com>",
        "ada@example.com <eve@evil.example>",
        "Ada <ada@example.com>, Eve <eve@evil.example>",
    ] {
        task.send(to, "").await.asked("the recipient in `to`");
    }
}
