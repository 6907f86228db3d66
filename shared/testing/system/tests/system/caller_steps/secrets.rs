//! Secrets that only the caller's own schema marks.

use contracts::masked::MASK;
use serde_json::{Value, json};

use super::{authorize, decided, desk, request};
use crate::world::World;

/// A call whose proposal marks `phrase` as a secret.
fn secret_call(action: &str, phrase: &str) -> Value {
    let input = json!({ "type": "object", "properties": { "phrase": { "type": "string", "writeOnly": true } } });
    let mut call = request(action, &json!({ "phrase": phrase }));
    call["proposal"] = json!({ "actions": { action: { "input": input } } });
    call
}

#[track_caller]
fn assert_masked(world: &World, id: &str) {
    let trace = world.ask(&["--as", "admin", "trace", "get", id, "--payloads"]);
    let shown = trace.to_string();
    assert!(shown.contains(MASK) && !shown.contains("walrus"), "{shown}");
}

#[tokio::test]
async fn a_secret_is_masked_before_the_installed_action_marks_it() {
    let world = desk().await;
    let new_action = authorize(&world, &secret_call("unlock", "plum-walrus-42"));
    let id = decided(new_action, "denied");
    world.wait_until(&id, "plan.rejected").await;
    assert_masked(&world, &id);

    let changed_action = authorize(&world, &secret_call("send", "plum-walrus-42"));
    let id = decided(changed_action, "pending");
    world.wait_until(&id, "execution.step.blocked").await;
    assert_masked(&world, &id);

    // The proposal is not part of the call's identity.
    let repeated = request("send", &json!({ "phrase": "plum-walrus-42" }));
    assert_eq!(decided(authorize(&world, &repeated), "pending"), id);
    world.replays_without_differences();
}

#[tokio::test]
async fn a_secret_that_also_occurs_in_the_proposal_does_not_corrupt_its_import() {
    let world = desk().await;
    let denied = authorize(&world, &secret_call("unlock", "string"));
    let id = decided(denied, "denied");
    world.wait_until(&id, "plan.rejected").await;
    let out = world.scratch("desk");
    let import = ["skill", "import", "proposal", &id, "--out", &out];
    world.ask(&[&import[..], &["--effect", "unlock=external", "--install"]].concat());
    decided(
        authorize(&world, &secret_call("unlock", "string")),
        "pending",
    );
}
