//! `intent.submit` with `waitMs`, and the MCP server's cache of tools.

use serde_json::{Value, json};

use crate::{
    people::{remote_users::add, users::as_user},
    support::agent::{Office, assert_status},
    world::World,
};

fn intent(uses: &str, mode: &str) -> String {
    let draft = json!({ "steps": [{ "id": "say", "uses": uses, "with": { "message": "hello" } }] });
    json!({ "workspaceId": "demo", "text": "Say hello", "draft": draft, "mode": mode, "waitMs": 15_000 }).to_string()
}

fn submit(world: &World, input: &str) -> Value {
    world.ask(&["--as", "submitter", "ask", "intent.submit", input])
}

#[tokio::test]
async fn the_response_contains_the_result_unless_the_execution_needs_outside_input() {
    let world = World::up().await;
    let finished = submit(&world, &intent("core.echo/echo", "autonomous"));
    let input =
        json!({ "executionId": finished["executionId"], "includePayloads": true }).to_string();
    assert_eq!(finished["status"], "completed");
    assert_eq!(
        finished["result"]["values"][0]["output"],
        json!({ "message": "hello" })
    );
    assert_eq!(
        finished["result"],
        world.ask(&["--as", "submitter", "ask", "execution.get", &input])
    );

    let invalid = submit(&world, &intent("core.echo/ecko", "autonomous"));
    assert_eq!(
        invalid["result"]["execution"]["findings"][0]["code"],
        "UNKNOWN_ACTION"
    );
    let pending = submit(&world, &intent("core.echo/echo", "assist"));
    assert_eq!(
        (&pending["status"], &pending["result"]),
        (&json!("blocked"), &Value::Null)
    );

    let too_long = intent("core.echo/echo", "autonomous").replace("15000", "15001");
    world
        .type_in(&["--as", "submitter", "ask", "intent.submit", &too_long])
        .exits(1)
        .stderr_has("at most 15000");
    world.replays_without_differences();
}

#[tokio::test]
async fn a_caller_that_cannot_read_executions_receives_no_result() {
    let world = World::up().await;
    let token = add(&world, "sender", &["--grant", "intent.submit"]);
    let words = [
        "--json",
        "ask",
        "intent.submit",
        &intent("core.echo/echo", "autonomous"),
    ];
    let submitted = as_user(&world, "sender", &token, &words).exits(0).json();
    assert_eq!(
        (&submitted["status"], &submitted["result"]),
        (&json!("received"), &Value::Null)
    );
}

#[tokio::test]
async fn a_cached_tool_does_not_run_after_its_skill_is_disabled() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    assert_status(&agent.call("office__get", json!({})).await, "completed");
    office.world.ask(&["skill", "disable", "office"]);
    for _ in 0..2 {
        let error = agent
            .request(
                "tools/call",
                json!({ "name": "office__get", "arguments": {} }),
            )
            .await
            .to_string();
        assert!(error.contains("unknown tool"), "{error}");
    }
    assert_eq!(office.calls().len(), 1);
}

#[tokio::test]
async fn the_wait_continues_while_a_step_is_queued() {
    let world = World::up().await;
    let bundle = world.write_default_bundle();
    crate::cli::edit_json(bundle.join("bundle.json"), |it| {
        it["concurrency"] = json!({ "core.echo": 1 });
    });
    world.ask(&["policy", "activate", bundle.to_str().unwrap()]);
    let draft =
        json!({ "steps": [{ "id": "say", "uses": "core.echo/echo", "forEach": [1, 2, 3] }] });
    let input = json!({ "workspaceId": "demo", "text": "Echo", "draft": draft, "waitMs": 15_000 });
    let output = world.ask(&[
        "--as",
        "submitter",
        "ask",
        "intent.submit",
        &input.to_string(),
    ]);
    assert_eq!(output["result"]["execution"]["status"], "completed");
    world
        .watch(output["executionId"].as_str().unwrap())
        .stdout_has("step.queued");
}
