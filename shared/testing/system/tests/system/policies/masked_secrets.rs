//! Secrets in views, together with approvals, corrections, batches, schedules, tasks and replay.

use contracts::masked::MASK;
use serde_json::{Value, json};

use crate::{
    cli::{assert_contains, correction, edit_json},
    people::{
        remote_users::add,
        users::{as_user, token_of},
    },
    support::agent::{Office, eventually, pending, text},
    world::World,
};

/// Only a schema identifies this value as a secret.
const PHRASE: &str = "plum-walrus-42";

async fn open() -> Office {
    let mut office = Office::open().await;
    let schema = json!({ "type": "object", "properties": { "phrase": { "type": "string", "writeOnly": true } } });
    office.edit("send", "input", schema.clone());
    office.edit("set", "input", schema);
    serve_edited(&mut office).await;
    office
}

async fn serve_edited(office: &mut Office) {
    edit_json(office.world.scratch("office.bridge.json"), |it| {
        it["skills"][0]["version"] = json!("2.0.0");
    });
    office.upgrade_from_file();
    office.restart_bridge().await;
}

fn draft(action: &str, with: &Value) -> String {
    json!({ "steps": [{ "id": "call", "uses": format!("office/{action}"), "with": with }] })
        .to_string()
}

#[track_caller]
fn assert_masked(shown: &str) {
    assert!(shown.contains(MASK) && !shown.contains("walrus"), "{shown}");
}

/// Checks every view of a finished execution, as a reader who may see payloads.
async fn assert_views_masked(world: &World, id: &str, last_event: &str) {
    let tail = world.spawn(
        "tail",
        &[
            "--json",
            "events",
            "tail",
            "--after",
            "v1",
            "--execution",
            id,
        ],
    );
    tail.line(last_event).await;
    assert_masked(&tail.output().concat());
    assert_masked(
        &world
            .type_in(&["--json", "--as", "admin", "execution", "watch", id])
            .out,
    );
    for command in ["execution", "trace"] {
        assert_masked(&world.ask(&[command, "get", id, "--payloads"]).to_string());
    }
    for words in [["execution", "get", id], ["execution", "explain", id]] {
        assert!(!world.ask(&words).to_string().contains("walrus"));
    }
    assert_masked(
        &http_get(
            world,
            &format!(
                "/v1/executions/{id}/trace?limit=500&includePayloads=true&revealSecrets=false"
            ),
        )
        .await,
    );
}

async fn http_get(world: &World, path: &str) -> String {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let request = client
        .get(world.context_field("/url") + path)
        .bearer_auth(world.context_field("/identities/admin/token"));
    request.send().await.unwrap().text().await.unwrap()
}

async fn await_reveal_record(world: &World, principal: &str, id: &str) {
    let record = || {
        world.ask(&[
            "access-log",
            "--kind",
            "secret_revealed",
            "--principal",
            principal,
        ])["items"]
            .get(0)
            .cloned()
    };
    assert_contains(&eventually(record).await.to_string(), id);
}

#[tokio::test]
async fn an_error_that_repeats_a_secret_is_masked_for_everyone_but_the_requester() {
    let office = open().await;
    let world = &office.world;
    let position = world.ask(&["execution", "list"])["position"]
        .as_str()
        .unwrap()
        .to_owned();
    let live = world.spawn("live", &["--json", "events", "tail", "--after", &position]);
    let reply = json!({ "isError": true, "content": [text(&format!("{PHRASE} is too weak"))] });
    let id = world.submit(&[
        &format!("Use {PHRASE} for the door"),
        "--draft",
        &draft("set", &json!({ "phrase": PHRASE, "reply": reply })),
    ]);
    live.line("controlPlane.execution.failed").await;
    assert_masked(&live.output().concat());
    assert_views_masked(world, &id, "controlPlane.execution.failed").await;
    assert_eq!(office.calls()[0]["phrase"], PHRASE);
    assert_masked(
        &world
            .ask(&["execution", "list", "--text", "the door"])
            .to_string(),
    );
    assert_eq!(
        world.ask(&["execution", "list", "--search", "walrus"])["total"],
        0
    );

    let viewer = add(world, "vera", &["--role", "viewer"]);
    assert_masked(&as_user(world, "vera", &viewer, &["execution", "get", &id]).out);
    as_user(
        world,
        "vera",
        &viewer,
        &["execution", "get", &id, "--reveal"],
    )
    .exits(1)
    .stderr_has("trace.payloads");
    let own = world
        .ask(&["--as", "submitter", "execution", "get", &id, "--payloads"])
        .to_string();
    assert!(own.contains(PHRASE) && !own.contains(MASK), "{own}");

    // Released clients check these payloads against their digests.
    assert!(
        !http_get(
            world,
            &format!("/v1/executions/{id}/trace?includePayloads=true")
        )
        .await
        .contains(MASK)
    );
    await_reveal_record(world, "admin", &id).await;
    let copied = json!({ "phrase": MASK }).to_string();
    world
        .type_in(&[
            "execution",
            "resolve",
            &id,
            "call",
            "--done",
            "--output",
            &copied,
            "--reason",
            "checked",
        ])
        .exits(1)
        .stderr_has("placeholder");
    world.replays_without_differences();
}

#[tokio::test]
async fn an_approver_can_reveal_and_correct_masked_inputs_but_cannot_submit_the_placeholder() {
    let office = open().await;
    let world = &office.world;
    let id = world
        .submit_blocked(
            "Send it",
            &draft("send", &json!({ "to": "a@example.com", "phrase": PHRASE })),
        )
        .await;
    let listed = office.approval(&id);
    assert_eq!(
        listed["inputs"],
        json!({ "to": "a@example.com", "phrase": MASK })
    );
    assert_eq!(listed["inputsAreMasked"], true);
    assert_masked(
        &world
            .type_in(&["execution", "approve", &id])
            .exits(2)
            .stdout_has("--reveal")
            .out,
    );
    world
        .type_in(&["execution", "approve", &id, "--reveal"])
        .exits(2)
        .stdout_has(PHRASE);
    await_reveal_record(world, "approver", &id).await;

    world
        .type_in(&correction(
            &id,
            "call",
            &listed["inputs"].to_string(),
            "copied",
        ))
        .exits(1)
        .stderr_has("placeholder");
    let corrected = json!({ "to": "a@example.com", "phrase": "a-longer-walrus" });
    world.ask(&correction(
        &id,
        "call",
        &corrected.to_string(),
        &format!("{PHRASE} is weak"),
    ));
    assert_masked(&office.approval(&id).to_string());
    office.approve_as("second", &id).await;
    assert_views_masked(world, &id, "controlPlane.execution.completed").await;
    assert_eq!(office.calls(), [corrected]);
}

#[tokio::test]
async fn secrets_from_a_looked_up_list_stay_masked_after_the_read_model_is_rebuilt() {
    let mut office = open().await;
    let rows: Vec<_> = (0..20)
        .map(|it| json!({ "value": format!("{PHRASE}-{it}") }))
        .collect();
    let plan = json!({ "steps": [
        { "id": "find", "uses": "core.echo/echo", "with": { "rows": rows } },
        {
            "id": "call", "uses": "office/send", "forEach": { "$from": "/steps/find/output/rows" }, "maxItems": 20,
            "with": { "phrase": { "$item": "/value" } },
        },
    ] });
    let id = office.world.submit(&[
        &format!("Start with {PHRASE}-0"),
        "--draft",
        &plan.to_string(),
    ]);
    office.world.wait_until(&id, "execution.step.blocked").await;
    assert_masked(&office.approval(&id).to_string());
    assert_eq!(
        office
            .world
            .ask(&["execution", "list", "--search", "walrus"])["total"],
        0
    );
    assert_masked(
        &office
            .world
            .type_in(&["execution", "approve", &id, "--yes"])
            .exits(0)
            .out,
    );
    office.world.watch(&id).exits(0);
    assert!(
        office
            .calls()
            .contains(&json!({ "phrase": format!("{PHRASE}-19") }))
    );

    office.world.stop().await;
    std::fs::remove_file(office.world.path("read-model.sqlite")).unwrap();
    office.world.again().await;
    assert_views_masked(&office.world, &id, "controlPlane.execution.completed").await;
}

#[tokio::test]
async fn drafts_that_never_run_are_masked_too() {
    let office = open().await;
    let world = &office.world;
    let invalid = draft("set", &json!({ "phrase": [PHRASE] }));
    let id = world.submit(&["Set it", "--draft", &invalid]);
    world.watch(&id).exits(1);
    assert_masked(&world.ask(&["trace", "get", &id, "--payloads"]).to_string());

    world
        .type_in(&[
            "intent",
            "submit",
            "Copy it",
            "--draft",
            &draft("set", &json!({ "phrase": MASK })),
        ])
        .exits(1)
        .stderr_has("placeholder");

    let assigned = json!({ "body": format!("PASSWORD={MASK}") });
    world
        .type_in(&[
            "intent",
            "submit",
            "Copy it",
            "--draft",
            &draft("set", &assigned),
        ])
        .exits(1)
        .stderr_has("placeholder");
    world
        .type_in(&[
            "execution",
            "signal",
            &id,
            "go",
            "--data",
            &assigned.to_string(),
        ])
        .exits(1)
        .stderr_has("placeholder");

    let valid = draft("set", &json!({ "phrase": PHRASE }));
    let created = world.ask(&[
        "schedule",
        "create",
        "--cron",
        "0 0 29 2 *",
        "rotate",
        PHRASE,
        "--draft",
        &valid,
    ]);
    let position = created["position"].as_str().unwrap();
    assert_masked(
        &http_get(
            world,
            &format!("/v1/controlPlane.schedule.list?includePayloads=true&atLeast={position}"),
        )
        .await,
    );
}

#[tokio::test]
async fn a_planner_reads_the_text_unmasked_only_while_a_draft_is_needed() {
    let world = World::up().await;
    let planner = add(&world, "drafts", &["--role", "planner"]);
    let id = world.submit(&[&format!("Connect to postgres://app:{PHRASE}@db.example")]);
    world.wait_until(&id, "plan.draft.requested").await;
    let read = || as_user(&world, "drafts", &planner, &["execution", "get", &id]);
    read().stdout_has(PHRASE);
    await_reveal_record(&world, "drafts", &id).await;
    world.ask(&["execution", "cancel", &id]);
    world.watch(&id).exits(1);
    assert_masked(&read().out);
}

#[tokio::test]
async fn a_task_masks_an_output_that_is_labeled_secret_but_its_agent_receives_it() {
    let mut office = Office::open().await;
    office.edit("get", "labels", json!(["secret"]));
    serve_edited(&mut office).await;
    let result = office
        .patient_agent()
        .await
        .call(
            "office__get",
            json!({ "reply": { "content": [text(PHRASE)] } }),
        )
        .await;
    assert_eq!(result["content"][0]["text"], PHRASE);
    assert_views_masked(
        &office.world,
        crate::support::agent::id(&result),
        "controlPlane.execution.completed",
    )
    .await;
    assert_masked(
        &http_get(
            &office.world,
            "/v1/controlPlane.task.get?principalId=submitter",
        )
        .await,
    );
}

#[tokio::test]
async fn the_request_and_the_calls_of_a_task_share_their_secrets() {
    let office = open().await;
    let world = &office.world;
    let task = world.ask(&[
        "task",
        "open",
        &format!("Set {PHRASE} and mail it"),
        "--agent",
        "desktop-agent",
    ]);
    let agent = office.agent_with(token_of(&task), 0).await;
    agent.call("office__set", json!({ "phrase": PHRASE })).await;
    let id = pending(
        &agent
            .call("office__send", json!({ "body": format!("Use {PHRASE}") }))
            .await,
    );
    world.wait_until(&id, "execution.step.blocked").await;
    let listed = office.approval(&id);
    assert_masked(&listed.to_string());
    assert_eq!(
        world.ask(&[
            "--as",
            "approver",
            "execution",
            "list",
            "--search",
            "walrus"
        ])["total"],
        0
    );
    assert_eq!(listed["inputsAreMasked"], true);
    assert_masked(&world.ask(&["--as", "admin", "task", "list"]).to_string());
    assert_masked(
        &world
            .type_in(&["execution", "approve", &id, "--yes"])
            .exits(0)
            .out,
    );
    assert_views_masked(world, &id, "controlPlane.execution.completed").await;
}
