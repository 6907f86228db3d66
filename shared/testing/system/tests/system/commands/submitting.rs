//! Submitting, watching, voting and cancelling: permissions and exit codes.

use client::votes::find_step_details;
use contracts::{canonical::Digest, facts::facts_digest, operations::trace::TraceEntry};
use serde_json::json;
use tokio::task::spawn_blocking;

use crate::{
    cli::HELLO_MESSAGE,
    support::stage::Stage,
    world::{Answer, STOP_WITHIN, World, type_in},
};

const SUBMIT_WITH_KEY: &[&str] = &[
    "intent",
    "submit",
    "Say hello",
    "--draft",
    HELLO_MESSAGE,
    "--key",
    "k",
];

#[tokio::test]
async fn an_operator_submits_inspects_and_replays_an_execution() {
    let world = World::up().await;

    let watched = world.type_in(&[SUBMIT_WITH_KEY, &["--watch"]].concat());
    watched.exits(0).stdout_has("execution.completed");
    assert!(
        !watched.out.contains('\u{1b}'),
        "color is only for terminals"
    );

    let again = world.ask(SUBMIT_WITH_KEY);
    let position = again["position"].as_str().unwrap();
    let list = world.ask(&["execution", "list", "--at-least", position]);
    assert_eq!(list["total"], 1);
    let id = list["items"][0]["executionId"].as_str().unwrap();
    let record = world.ask(&["execution", "get", id]);
    assert_eq!(record["execution"]["status"], "completed");
    world
        .type_in(&["execution", "get", id])
        .stdout_has("core.echo@1.0.0/echo");
    let trace = world.ask(&["trace", "get", id, "--payloads"]);
    let outputs: Vec<_> = trace["entries"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["event"] == "execution.step.completed")
        .map(|entry| entry["payload"]["output"].clone())
        .collect();
    assert_eq!(outputs, [json!({ "message": "hello" })]);
    world
        .type_in(&["policy", "explain", id])
        .stdout_has("reads-run-by-themselves");

    // A repeated key returns the same execution, or is rejected if the request differs.
    assert_eq!(
        world.submit(&["Say hello", "--draft", HELLO_MESSAGE, "--key", "k"]),
        id
    );
    world
        .type_in(&["intent", "submit", "Something else", "--key", "k"])
        .exits(1)
        .stderr_has("IDEMPOTENCY_CONFLICT");
    let again = world.type_in(&["--json", "intent", "submit", "Something else", "--key", "k"]);
    let problem: serde_json::Value = serde_json::from_str(&again.err).unwrap();
    assert_eq!(problem["problem"]["code"], "IDEMPOTENCY_CONFLICT");

    let manual = world.submit(&["Say hello", "--draft", HELLO_MESSAGE, "--start", "manual"]);
    world.wait_until(&manual, "plan.verified").await;
    world.ask(&["execution", "start", &manual]);
    world.watch(&manual).exits(0);

    let replayed = world.ask(&["replay", "--all"]);
    assert_eq!(replayed["summary"]["differences"], 0);
    assert_eq!(replayed["summary"]["executions"], 2);
    assert_eq!(world.ask(&["replay", id])["summary"]["executions"], 1);
    let export = &world.scratch("export.jsonl");
    let exported = world.ask(&["events", "export", "--output", export]);
    let written = Digest::of(&std::fs::read(export).unwrap());
    assert_eq!(exported["sha256"], written.to_string());
    let lines = std::fs::read_to_string(export).unwrap();
    let mut events = lines.lines().skip(1);
    assert!(events.all(|line| line.contains("\"storedAt\":\"")));
    assert_eq!(world.ask(&["replay", "--from", export]), replayed);
}

/// A failed run does not end the feed if a retry follows. The worker responds on this thread, so the CLI must not
/// block it.
#[tokio::test]
async fn watch_follows_a_retried_execution_until_it_finishes() {
    let stage = Stage::set().await;
    let run = stage.failed().await;
    let (id, _) = run.split_once(':').unwrap();
    let world = &stage.plane.world;
    world.ask(&["execution", "retry", id]);
    let (context, id) = (world.path("context.json"), id.to_owned());
    let watching = spawn_blocking(move || {
        let context = context.to_str().unwrap();
        type_in(&["--context", context, "execution", "watch", &id])
    });
    let watched = watching.await.unwrap();
    watched.exits(1);
    let ends = watched.out.matches("execution.failed").count();
    assert_eq!(ends, 2, "{}", watched.out);
}

/// Each list item becomes a separate step that requires its own approval.
#[tokio::test]
async fn all_items_of_a_list_are_approved_together() {
    let world = World::up().await;
    let draft = r#"{ "steps": [
        { "id": "greet", "uses": "core.echo/echo", "forEach": ["Ann", "Ben"],
          "with": { "text": { "$text": "Dear {{/item}}" } } },
        { "id": "sum", "uses": "core.echo/echo", "with": { "all": { "$from": "/steps/greet/output" } } }
    ] }"#;
    let id = world.submit(&["Greet them", "--draft", draft, "--mode", "assist"]);
    let watching = world.follow(&id, &["--json"]);
    watching.nth_line(2, "execution.step.blocked").await;
    world
        .type_in(&["execution", "approve", &id, "--yes"])
        .exits(2)
        .stderr_has("specify one of greet-0, greet-1, or use `--all`");
    world
        .type_in(&["execution", "approve", &id, "--all", "--yes"])
        .exits(0)
        .stdout_has_all(&[
            "Dear Ann",
            "Dear Ben",
            "approved  greet-0",
            "approved  greet-1",
        ]);
    // The last step requests approval after the others have completed.
    watching.nth_line(3, "execution.step.blocked").await;
    world
        .type_in(&["--json", "execution", "approve", &id, "--all", "--yes"])
        .exits(0);
    world.watch(&id).exits(0);
    let record = world.ask(&["execution", "get", &id, "--payloads"]);
    let values = record["values"].as_array().unwrap();
    let sum = values.iter().find(|step| step["stepId"] == "sum").unwrap();
    assert_eq!(
        sum["output"]["all"],
        json!([{ "text": "Dear Ann" }, { "text": "Dear Ben" }])
    );
    world
        .type_in(&["execution", "approve", &id, "--all", "--yes"])
        .exits(1);
}

#[tokio::test]
async fn a_vote_covers_the_displayed_inputs_and_requires_an_eligible_approver() {
    let world = World::up().await;
    // In assist mode, every step requires approval.
    let id = world.submit_blocked("Say hello", HELLO_MESSAGE).await;

    world
        .type_in(&["execution", "approve", &id, "--yes", "nobody"])
        .exits(1);
    world
        .type_in(&["--as", "submitter", "execution", "approve", &id, "--yes"])
        .exits(1)
        .stderr_has("execution.approve");

    // The CLI has no terminal here, so it cannot prompt for confirmation.
    for options in [&[][..], &["--json"]] {
        let unasked = [options, &["execution", "approve", &id]].concat();
        world.type_in(&unasked).exits(2).stderr_has("pass `--yes`");
    }
    let open = world.ask(&["execution", "get", &id]);
    assert_eq!(open["execution"]["status"], "blocked", "no vote was cast");

    let approved = world.type_in(&["execution", "approve", &id, "--yes", "--note", "fine"]);
    approved.exits(0);
    let record = world.ask(&["execution", "get", &id]);
    let hash = record["execution"]["planHash"].as_str().unwrap();
    approved.stdout_has_all(&[
        "Say hello",
        "hello: core.echo@1.0.0/echo",
        "manifest    ",
        "publisher   core",
        "effect      read",
        "voter       approver",
        hash,
        "\"message\": \"hello\"",
    ]);
    world.watch(&id).exits(0);
    let trace = world.ask(&["trace", "get", &id, "--payloads"]);
    let entries = trace["entries"].as_array().unwrap();
    let vote = entries
        .iter()
        .find(|entry| entry["event"] == "execution.approved")
        .unwrap();
    assert_eq!(vote["payload"]["planHash"], hash);
    assert_eq!(vote["payload"]["note"], "fine");
    assert!(vote["payload"]["inputsDigest"].is_string());

    // No approval is pending now.
    world
        .type_in(&["execution", "approve", &id, "--yes"])
        .exits(1);

    let rejected = world.submit_blocked("Say hello", HELLO_MESSAGE).await;
    world
        .type_in(&["execution", "reject", &rejected, "--yes", "--reason", "no"])
        .exits(0);
    let watched = world.watch(&rejected);
    assert_eq!(watched.code, 1, "the execution did not complete");
    let record = world.ask(&["execution", "get", &rejected]);
    assert_eq!(record["execution"]["failure"]["code"], "APPROVAL_REJECTED");

    let cancelled = world.submit(&["Say hello", "--draft", HELLO_MESSAGE, "--mode", "assist"]);
    let reason = "changed my mind";
    world.ask(&["execution", "cancel", &cancelled, "--reason", reason]);
    world.watch(&cancelled).exits(1);
    let record = world.ask(&["execution", "get", &cancelled]);
    assert_eq!(record["execution"]["failure"]["code"], "CANCELLED");
}

#[tokio::test]
async fn all_findings_of_an_invalid_plan_are_shown() {
    let world = World::up().await;
    let draft = r#"{"steps":[{"id":"a","uses":"no.skill/run","needs":["b"],"with":{}}]}"#;
    let id = world.submit(&["Do it", "--draft", draft]);
    let watched = world.watch(&id);
    watched.exits(1);
    let shown = world.type_in(&["execution", "get", &id]);
    for part in [
        "/steps/0/needs/0  UNKNOWN_STEP",
        "/steps/0/uses     UNKNOWN_SKILL",
    ] {
        shown.stdout_has(part);
        watched.stdout_has(part);
    }
    world
        .type_in(&["execution", "list", "--limit", "100000"])
        .exits(1)
        .stderr_has("/limit");
}

#[test]
fn a_vote_on_inputs_missing_from_the_trace_is_rejected() {
    let inputs = json!({ "message": "hello" });
    let proposed = json!([{
        "timestamp": "2031-01-01T00:00:00.000Z",
        "stage": "execution",
        "status": "running",
        "event": "execution.step.proposed",
        "stepId": "hello",
        "payload": { "inputs": inputs },
    }]);
    let entries: Vec<TraceEntry> = serde_json::from_value(proposed).unwrap();
    let step = "hello".parse().unwrap();
    let seen = find_step_details(&entries, &step, &facts_digest(&inputs)).unwrap();
    assert_eq!(seen.inputs, inputs);
    let other = facts_digest(&json!({ "message": "bye" }));
    let refused = find_step_details(&entries, &step, &other)
        .err()
        .unwrap()
        .to_string();
    assert!(refused.contains("has no inputs"), "{refused}");
}

#[test]
fn invalid_usage_exits_with_2_and_an_unreachable_control_plane_with_3() {
    type_in(&["intent", "submit"]).exits(2);
    type_in(&["execution", "get", "not-an-id"]).exits(2);
    type_in(&["intent", "submit", " "]).exits(2);
    let id = "0198f300-0000-7000-8000-000000000000";
    let reject = ["execution", "reject", id, "--reason", ""];
    assert_eq!(type_in(&reject).code, 2, "a rejection requires a reason");
    type_in(&["replay"]).exits(2);
    type_in(&["replay", "--all", "--from", "/does/not/exist"]).exits(2);
    type_in(&["--context", "/does/not/exist", "execution", "list"])
        .exits(3)
        .stderr_has("controlplane up");
}

#[tokio::test]
async fn watch_reports_what_an_execution_is_waiting_for_only_while_it_waits() {
    let world = World::up().await;
    let id = world.submit(&["Do something about it"]);
    let watching = world.follow(&id, &[]);
    watching.line("text matches no playbook").await;
    watching.line(&format!("execution cancel {id}")).await;
    world.ask(&["execution", "cancel", &id]);
    assert_eq!(watching.wait(STOP_WITHIN).await.code(), Some(1));

    let id = world.submit(&["Say hello", "--draft", HELLO_MESSAGE, "--mode", "assist"]);
    let watching = world.follow(&id, &[]);
    let hint = format!("execution approve {id} hello");
    watching.line(&hint).await;
    world.ask(&["execution", "approve", &id, "--yes"]);
    assert!(watching.wait(STOP_WITHIN).await.success());
    let later = world.watch(&id);
    assert!(
        !later.out.contains(&hint),
        "the execution is not waiting now: {}",
        later.out
    );
}

#[tokio::test]
async fn errors_about_an_invalid_context_suggest_a_fix() {
    let world = World::up().await;
    let list = |context: &str| {
        let file = world.directory.path().join("context.json");
        std::fs::write(&file, context).unwrap();
        type_in(&["--context", file.to_str().unwrap(), "execution", "list"])
    };
    let context = world.file("context.json");
    list(&context).exits(0);
    list(&context[..40])
        .exits(2)
        .stderr_has("`controlplane up` rewrites it");
    let token = &context.split("\"token\": \"").nth(1).unwrap()[..8];
    list(&context.replace(token, "00000000"))
        .exits(1)
        .stderr_has("UNAUTHENTICATED");
    world.kill9().await;
    list(&context)
        .exits(3)
        .stderr_has("Connection refused")
        .stderr_has("check that `controlplane up` is running");
}

/// Every command returns the same result over NATS, where the CLI connects as its identity's broker user.
#[tokio::test]
async fn commands_return_the_same_results_over_nats() {
    let world = World::up().await;
    let over = |words: &[&str], way: &str| {
        let mut all = vec!["--json", "--over", way];
        all.extend(words);
        world.type_in(&all)
    };
    let submitted = over(SUBMIT_WITH_KEY, "nats");
    submitted.exits(0);
    let submitted = submitted.json();
    let id = submitted["executionId"].as_str().unwrap();
    world.watch(id).exits(0);
    let unknown = "00000000-0000-7000-8000-000000000007";
    for words in [
        SUBMIT_WITH_KEY,
        &["intent", "submit", "Something else", "--key", "k"],
        &["execution", "list"],
        &["execution", "get", id],
        &["execution", "get", unknown],
        &["execution", "cancel", id],
        &["execution", "cancel", unknown],
        &["trace", "get", id, "--payloads"],
        &["policy", "explain", id],
        &["skill", "list"],
        &["--as", "approver", "intent", "submit", "Something"],
    ] {
        let (http, nats) = (over(words, "http"), over(words, "nats"));
        assert_eq!(http.code, nats.code, "{words:?}: {}{}", nats.out, nats.err);
        let parsed = |answer: &Answer| -> serde_json::Value {
            let text = [&answer.out, &answer.err][usize::from(answer.code != 0)];
            serde_json::from_str(text).unwrap_or_else(|error| panic!("{words:?}: {error}: {text}"))
        };
        assert_eq!(parsed(&http), parsed(&nats), "{words:?}");
    }
}

#[tokio::test]
async fn the_log_shows_when_each_call_of_a_plan_finished() {
    let world = World::up().await;
    let steps = serde_json::json!([
        { "id": "first", "uses": "core.echo/echo", "with": {} },
        { "id": "pause", "uses": "core.wait/wait", "with": { "ms": 1000 }, "after": ["first"] },
        { "id": "second", "uses": "core.echo/echo", "with": {}, "after": ["pause"] },
    ]);
    let draft = serde_json::json!({ "steps": steps }).to_string();
    world
        .type_in(&["intent", "submit", "Echo", "--draft", &draft, "--watch"])
        .exits(0);
    let log = world.type_in(&["log"]).out;
    let times: Vec<_> = log
        .lines()
        .filter_map(|it| Some(it.split_once(" UTC")?.0))
        .collect();
    assert!(times.first() > times.last(), "{log}");
}
