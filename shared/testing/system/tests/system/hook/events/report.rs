//! `hook report`.

use serde_json::{Value, json};

use super::agent::Agent;
use crate::people::{remote_users::add, users::as_user};

#[tokio::test]
async fn the_report_counts_interruptions_and_shows_programs_only_with_payload_access() {
    let agent = Agent::start("Work").await;
    let world = &agent.world;
    let report = ["hook", "report"];
    world.type_in(&report).stdout_has("No coding agent");
    for command in [
        "ls",
        "frobnicate sync a",
        "frobnicate sync b",
        "terraform destroy",
        "rm -rf /",
    ] {
        agent.shell(command);
    }
    let found = crate::support::agent::eventually(|| {
        let found = world.ask(&report);
        (found["sample"]["interruptions"] == 4).then_some(found)
    })
    .await;
    assert_eq!(
        ["calls", "prompts", "approvals", "denials"].map(|it| &found["developers"][0][it]),
        [5, 2, 1, 1]
    );
    assert_eq!(found["causes"][0]["policyId"], "coding-unknown");
    assert_eq!(
        found["sample"]["programs"][0],
        json!({ "name": "frobnicate sync", "effect": "unknown", "count": 2 })
    );
    world
        .type_in(&report)
        .stdout_has("4 interruptions in 5 calls (80.0%)");

    let viewer = add(world, "viewer", &["--role", "viewer"]);
    let masked = as_user(world, "viewer", &viewer, &["--json", "hook", "report"]).json();
    assert_eq!(masked["developers"], found["developers"]);
    assert_eq!(masked["sample"], Value::Null);
}
