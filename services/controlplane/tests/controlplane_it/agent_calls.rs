//! Tool calls through `/mcp`, together with approvals, corrections, holds, restarts and replay.

use contracts::canonical::Digest;
use futures::future::join_all;
use serde_json::{Value, json};

use crate::agent::{Office, text};

fn execution(result: &Value) -> &Value {
    &result["_meta"]["control-plane/execution"]
}

fn id(result: &Value) -> &str {
    execution(result)["id"].as_str().unwrap()
}

/// The id of a call that is pending.
#[track_caller]
fn pending(result: &Value) -> String {
    assert_eq!(execution(result)["status"], "pending", "{result}");
    id(result).to_owned()
}

#[track_caller]
fn contains(block: &Value, part: &str) {
    assert!(block["text"].as_str().unwrap().contains(part), "{block}");
}

#[tokio::test]
async fn a_collected_result_or_error_is_never_returned_again() {
    let mut office = Office::open().await;
    let agent = office.patient_agent().await;
    let error = json!({ "content": [text("no such folder")], "isError": true });
    let image = json!({ "type": "image", "mimeType": "image/png", "data": "AAAA" });
    let mixed =
        json!({ "content": [text("a"), image, text("b")], "structuredContent": { "n": 1 } });
    let data =
        json!({ "$ref": "#", "age": { "$gte": 21 }, "id": u64::MAX, "b": { "$literal": 1 } });
    let mut expected = Vec::new();
    for _ in 0..5 {
        for arguments in [
            json!({ "reply": error }),
            json!({ "reply": mixed, "data": data }),
        ] {
            let mut result = agent.call("office__set", arguments.clone()).await;
            result.as_object_mut().unwrap().remove("_meta");
            assert_eq!(result, arguments["reply"]);
            expected.push(arguments);
        }
    }
    assert_eq!(office.calls(), expected);

    // An explicit key names one call for ever.
    let keyed = json!({ "_callId": "once" });
    let first = agent.call("office__set", keyed.clone()).await;
    let second = agent.call("office__set", keyed).await;
    assert_eq!(id(&first), id(&second));
    assert_eq!(execution(&second)["replayed"], true);
    assert_eq!(office.calls().len(), 11);

    // After a restart, intake finds the latest repetition in the log.
    office.crash_and_restart().await;
    let agent = office.agent(0).await;
    let restarted = agent.call("office__set", json!({ "reply": error })).await;
    assert_eq!(execution(&restarted)["replayed"], Value::Null);
    office.replays_without_differences();
}

#[tokio::test]
async fn identical_calls_share_one_approval_and_one_effect() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let results = join_all((0..8).map(|_| agent.call("office__send", json!({})))).await;
    let first = pending(&results[0]);
    assert!(results.iter().all(|it| pending(it) == first), "{results:?}");
    assert_eq!(results[0]["isError"], false);
    let link = execution(&results[0])["approvalUrl"].as_str().unwrap();
    for part in ["NOT EXECUTED YET", link, "wait_for_result"] {
        contains(&results[0]["content"][0], part);
    }

    office.approve(&first);
    let replayed = patient.call("office__send", json!({})).await;
    assert_eq!(
        (id(&replayed), &replayed["content"][0]),
        (&*first, &text("call 1"))
    );
    contains(&replayed["content"][1], "replayed result");

    // A rejection is delivered once.
    let second = pending(&agent.call("office__send", json!({})).await);
    assert_ne!(second, first);
    office.world.ask(&[
        "execution",
        "reject",
        &second,
        "--yes",
        "--reason",
        "not today",
    ]);
    let denied = patient.wait_for(&second).await;
    assert_eq!(
        (&denied["isError"], &execution(&denied)["status"]),
        (&json!(true), &json!("denied"))
    );
    contains(&denied["content"][0], "not today");
    assert_ne!(
        pending(&agent.call("office__send", json!({})).await),
        second
    );

    // Clients reject a success without structured content from a tool with an output schema.
    let typed = agent.call("office__send_typed", json!({})).await;
    assert_eq!(
        (&typed["isError"], &typed["structuredContent"]),
        (&json!(true), &Value::Null)
    );
    assert_eq!(office.calls().len(), 1);
    office.replays_without_differences();
}

#[tokio::test]
async fn a_cancellation_ends_its_own_call_and_a_disconnect_is_shown_to_approvers() {
    let office = Office::open().await;
    let (agent, other) = (office.agent(0).await, office.agent(0).await);
    let cancelled = pending(&agent.call("office__send", json!({ "to": "a" })).await);
    let kept = pending(&other.call("office__send", json!({ "to": "b" })).await);
    // Both requests have the id 1 in their sessions.
    agent.cancel(1).await;
    let ended = office.patient_agent().await.wait_for(&cancelled).await;
    contains(&ended["content"][0], "the user pressed stop");

    assert_eq!(office.approval(&kept)["callerDisconnectedAt"], Value::Null);
    other.disconnect().await;
    assert!(office.approval(&kept)["callerDisconnectedAt"].is_string());
    let shown = office.world.type_in(&["approvals"]).out;
    assert!(shown.contains("disconnected"), "{shown}");
    pending(&agent.wait_for(&kept).await);
    assert_eq!(office.approval(&kept)["callerDisconnectedAt"], Value::Null);
    assert_eq!(office.calls().len(), 0);
    office.replays_without_differences();
}

#[tokio::test]
async fn an_unknown_outcome_is_not_repeated_until_an_operator_resolves_it() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let crash = || agent.call("office__set", json!({ "reply": "crash" }));
    let (first, second) = (crash().await, crash().await);
    assert_eq!(
        (id(&first), &execution(&second)["status"]),
        (id(&second), &json!("unknown"))
    );
    contains(&second["content"][0], "OUTCOME UNKNOWN");
    assert_eq!(office.calls().len(), 1);

    let output = r#"{"text": "done by hand"}"#;
    let words = ["--done", "--output", output, "--reason", "it is in the log"];
    office
        .world
        .ask(&[&["execution", "resolve", id(&first), "call"], &words[..]].concat());
    let resolved = crash().await;
    assert_eq!(resolved["structuredContent"]["text"], "done by hand");
    assert_eq!(office.calls().len(), 1);
    assert_ne!(id(&crash().await), id(&first));
    assert_eq!(office.calls().len(), 2);
    office.replays_without_differences();
}

#[tokio::test]
async fn an_agent_learns_of_holds_and_corrections() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let sent = pending(&agent.call("office__send", json!({ "to": "all" })).await);
    let words = [
        "--inputs",
        r#"{"to": "team"}"#,
        "--reason",
        "too many recipients",
    ];
    office
        .world
        .ask(&[&["execution", "correct", &sent, "call"], &words[..]].concat());
    pending(&agent.wait_for(&sent).await);
    // The identical call returns once the corrected step waits for approval again.
    assert_eq!(
        pending(&agent.call("office__send", json!({ "to": "all" })).await),
        sent
    );

    office.approve(&sent);
    let result = patient.wait_for(&sent).await;
    assert_eq!(result["content"][0], text("call 1"));
    contains(&result["content"][1], r#"{"to":"team"}"#);

    // The hold precedes the call, because a step may start on facts that are up to a second old.
    let place = [
        "hold",
        "place",
        "--skill",
        "office",
        "--reason",
        "maintenance",
    ];
    office.world.ask(&place);
    let held = agent.call("office__set", json!({})).await;
    contains(&held["content"][0], "maintenance");
    assert_eq!(office.calls(), [json!({ "to": "team" })]);

    office.world.ask(&["hold", "lift", "--skill", "office"]);
    let result = patient.wait_for(&pending(&held)).await;
    assert_eq!(result["content"][0], text("call 2"));
    office.replays_without_differences();
}

#[tokio::test]
async fn a_plan_may_be_a_string_that_names_tools_and_runs_again_once_collected() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": {} },
        { "id": "b", "uses": "office/set", "with": { "seen": { "$from": "/steps/a/output/text" } } },
    ] });
    let arguments = json!({ "text": "Set it twice", "plan": plan.to_string(), "_callId": null });
    for expected in ["call 2", "call 4"] {
        let result = agent.call("submit_plan", arguments.clone()).await;
        assert_eq!(
            result["structuredContent"]["outputs"]["b"]["text"], expected,
            "{result}"
        );
    }
    let invalid = agent.wait_for("latest").await;
    assert_eq!(invalid["isError"], true);
    contains(&invalid["content"][0], "invalid execution id `latest`");
}

#[tokio::test]
async fn an_upgrade_repeats_no_call() {
    let office = Office::open().await;
    let agent = office.agent(0).await;

    // Release 77b665e stored a call with a key in this form.
    let draft = json!({ "steps": [{ "id": "call", "uses": "office@1.0.0/send", "with": {} }] });
    let key = Digest::of_json(&json!({ "draft": draft, "callId": "old" })).unwrap();
    let (draft, key) = (draft.to_string(), format!("mcp-{key}"));
    let text = "An agent calls `office/send`.";
    let old = office
        .world
        .submit(&[text, "--draft", &draft, "--channel", "mcp", "--key", &key]);
    assert_eq!(
        pending(
            &agent
                .call("office__send", json!({ "_callId": "old" }))
                .await
        ),
        old
    );

    let calls = [json!({}), json!({ "_callId": "new" })];
    let all = async || {
        let results = join_all(
            calls
                .iter()
                .map(|it| agent.call("office__send", it.clone())),
        )
        .await;
        results.iter().map(pending).collect::<Vec<_>>()
    };
    let before = all().await;
    office.upgrade();
    assert_eq!(all().await, before);
}

#[tokio::test]
async fn a_call_that_waits_for_its_server_obeys_cancellations_and_holds() {
    let mut office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    // The bridge serves only after it has reached the server once.
    patient.call("office__get", json!({})).await;
    let cancelled = pending(&agent.call("office__send", json!({ "to": "a" })).await);
    let held = pending(&agent.call("office__send", json!({ "to": "b" })).await);
    office.stop_server();
    for id in [&cancelled, &held] {
        office.approve(id);
        agent
            .wait_until_pending_with(id, "cannot reach the MCP server")
            .await;
    }

    office.world.ask(&["execution", "cancel", &cancelled]);
    let ended = patient.wait_for(&cancelled).await;
    assert_eq!(execution(&ended)["status"], "failed", "{ended}");
    office.world.ask(&[
        "hold",
        "place",
        "--skill",
        "office",
        "--reason",
        "maintenance",
    ]);
    agent.wait_until_pending_with(&held, "maintenance").await;
    office.start_server();
    assert_eq!(office.calls().len(), 1);

    // The approval still counts.
    office.world.ask(&["hold", "lift", "--skill", "office"]);
    assert_eq!(patient.wait_for(&held).await["content"][0], text("call 2"));
    assert_eq!(office.calls(), [json!({}), json!({ "to": "b" })]);
    office.replays_without_differences();
}

#[tokio::test]
async fn a_raised_effect_applies_to_old_versions_and_to_lost_responses() {
    let mut office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    office.edit("get", "effect", "external");
    office.upgrade();

    // The running bridge has only the old version, so the call waits for a restart.
    let crash = pending(&agent.call("office__get", json!({ "reply": "crash" })).await);
    office.approve(&crash);
    agent
        .wait_until_pending_with(&crash, "does not serve `office@2.0.0`")
        .await;
    office.restart_bridge().await;
    let lost = patient.wait_for(&crash).await;
    assert_eq!(execution(&lost)["status"], "unknown", "{lost}");

    let plan = json!({ "steps": [{ "id": "a", "uses": "office@1.0.0/get", "with": {} }] });
    let pinned = agent
        .call("submit_plan", json!({ "text": "Read it", "plan": plan }))
        .await;
    assert!(execution(&pinned)["approvalUrl"].is_string(), "{pinned}");
    assert_eq!(office.calls().len(), 1);
    office.replays_without_differences();
}

#[tokio::test]
async fn an_import_enables_no_disabled_version() {
    let office = Office::open().await;
    office.upgrade();
    office.world.ask(&["skill", "disable", "office"]);
    let again = office.import("2.0.0");
    assert_eq!(again.code, 1, "{}", again.out);
    assert!(
        again.err.contains("`office@2.0.0` is disabled"),
        "{}",
        again.err
    );
}

#[tokio::test]
async fn a_rejected_import_leaves_the_bridge_file_unchanged() {
    let office = Office::open().await;
    let file = || std::fs::read(office.world.directory.path().join("office.bridge.json")).unwrap();
    let before = file();
    office.edit("send", "effect", "read");
    let lowered = office.import("2.0.0");
    assert!(lowered.err.contains("a lower effect"), "{}", lowered.err);
    assert_eq!(file(), before);
}

#[tokio::test]
async fn a_replay_after_other_changes_is_no_success() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    for (between, status) in [("office__get", "completed"), ("office__set", "stale")] {
        let first = pending(&agent.call("office__send", json!({})).await);
        office.approve(&first);
        assert_eq!(
            office.world.type_in(&["execution", "watch", &first]).code,
            0
        );
        office.wait_until_listed(id(&patient.call(between, json!({})).await));
        let again = patient.call("office__send", json!({})).await;
        assert_eq!(
            (id(&again), &execution(&again)["status"]),
            (&*first, &json!(status))
        );
        assert_eq!(again["isError"] == true, status == "stale", "{again}");
    }
    assert_eq!(office.calls().len(), 4);
    pending(&agent.call("office__send", json!({})).await);
}

#[tokio::test]
async fn a_step_of_an_unfinished_plan_makes_a_replay_stale() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let first = pending(&agent.call("office__send", json!({})).await);
    office.approve(&first);
    assert_eq!(
        office.world.type_in(&["execution", "watch", &first]).code,
        0
    );
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": {} },
        { "id": "b", "uses": "office__send", "needs": ["a"], "with": {} },
    ] });
    let plan = pending(
        &agent
            .call(
                "submit_plan",
                json!({ "text": "Set and send", "plan": plan }),
            )
            .await,
    );
    agent
        .wait_until_pending_with(&plan, "Step `b` waits for")
        .await;
    office.wait_until_listed(&plan);
    let again = patient.call("office__send", json!({})).await;
    assert_eq!(execution(&again)["status"], "stale", "{again}");
}

#[tokio::test]
async fn operators_do_not_repeat_what_an_agent_may_have_repeated() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let crash = || agent.call("office__set", json!({ "reply": "crash" }));
    let first = crash().await;
    agent
        .call("cancel_execution", json!({ "executionId": id(&first) }))
        .await;
    assert_ne!(id(&crash().await), id(&first));

    let words = [
        "execution",
        "resolve",
        id(&first),
        "call",
        "--not-done",
        "--reason",
        "not in the log",
    ];
    let resolved = office.world.ask(&words);
    assert_eq!(
        (&resolved["status"], &resolved["runId"]),
        (&json!("failed"), &Value::Null)
    );
    let input = json!({ "executionIds": [id(&first)] }).to_string();
    let bulk = office
        .world
        .ask(&["--as", "admin", "ask", "execution.retry.many", &input])
        .to_string();
    assert!(bulk.contains("may have repeated the request"), "{bulk}");
    assert_eq!(office.calls().len(), 2);

    office.world.ask(&["execution", "retry", id(&first)]);
    office.world.type_in(&["execution", "watch", id(&first)]);
    assert_eq!(office.calls().len(), 3);
    office.replays_without_differences();
}

#[tokio::test]
async fn a_plan_that_ends_early_reports_its_completed_steps() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "forEach": [1, 2], "with": { "n": { "$item": "" } } },
        { "id": "b", "uses": "office__send", "needs": ["a"], "with": {} },
    ] });
    let id = pending(
        &agent
            .call(
                "submit_plan",
                json!({ "text": "Set and send", "plan": plan }),
            )
            .await,
    );
    let cancelled = patient
        .call("cancel_execution", json!({ "executionId": id }))
        .await;
    let fetched = patient
        .call("get_execution", json!({ "executionId": id }))
        .await;
    for result in [cancelled, fetched] {
        assert_eq!(execution(&result)["status"], "failed");
        contains(
            &result["content"][0],
            "Completed and not undone: `a-0`, `a-1`.",
        );
        contains(&result["content"][1], r#"{"text":"call 2"}"#);
    }
    assert_eq!(office.calls().len(), 2);
}

#[tokio::test]
async fn the_compensation_of_a_corrected_call_requires_approval() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let failure = json!({ "reply": { "content": [], "isError": true } });
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__send", "with": { "n": 100 },
          "compensate": { "uses": "office__set", "with": { "n": -100 } } },
        { "id": "b", "uses": "office__get", "needs": ["a"], "with": failure },
    ] });
    let id = pending(
        &agent
            .call("submit_plan", json!({ "text": "Add 100", "plan": plan }))
            .await,
    );
    let correct = |step, inputs| {
        office.world.ask(&[
            "execution",
            "correct",
            &id,
            step,
            "--inputs",
            inputs,
            "--reason",
            "only 10",
        ]);
    };
    correct("a", r#"{"n": 10}"#);
    agent.wait_until_pending_with(&id, "waits for").await;
    office.approve(&id);
    agent
        .wait_until_pending_with(&id, "check that this step still reverses it")
        .await;
    correct("a-undo", r#"{"n": -10}"#);
    agent.wait_until_pending_with(&id, "waits for").await;
    office.approve(&id);
    contains(
        &patient.wait_for(&id).await["content"][0],
        "It has undone `a`.",
    );
    assert_eq!(
        office.calls(),
        [json!({ "n": 10 }), failure, json!({ "n": -10 })]
    );
    office.replays_without_differences();
}

#[tokio::test]
async fn a_cancelled_request_collects_no_result() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let first = pending(&agent.call("office__send", json!({})).await);
    // Like a client whose timeout has passed, this one cancels its request and leaves the connection open.
    patient.cancel(1).await;
    office.approve(&first);
    assert_eq!(patient.wait_for(&first).await["content"][0], text("call 1"));
    assert_eq!(id(&patient.call("office__send", json!({})).await), first);
    assert_eq!(office.calls().len(), 1);
}

#[tokio::test]
async fn activating_a_policy_warns_of_actions_that_are_not_installed() {
    let office = Office::open().await;
    let directory = office.world.directory.path().join("bundle");
    let path = directory.to_str().unwrap();
    office.world.ask(&["policy", "default", "--write", path]);
    let forbid = |id, action| {
        format!(r#"@id("{id}") forbid (principal, action, resource == SkillAction::"{action}");"#)
    };
    let policies = forbid("right", "office/set") + &forbid("wrong", "office-part2/send");
    std::fs::write(directory.join("own.cedar"), policies).unwrap();
    let printed = office.world.type_in(&["policy", "activate", path]);
    let printed = printed.out + &printed.err;
    assert!(
        printed.contains(
            "`wrong` names `office-part2/send`, which is not installed: did you mean `office/send`?"
        ),
        "{printed}"
    );
    assert!(!printed.contains("`right`"), "{printed}");
}

#[tokio::test]
async fn an_unknown_outcome_can_be_recorded_after_compensation() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": {}, "compensate": { "uses": "office__set", "with": {} } },
        { "id": "b", "uses": "office__set", "needs": ["a"], "with": { "n": 1 } },
        { "id": "c", "uses": "office__set", "needs": ["b"], "with": { "reply": "crash" } },
    ] });
    let submit = || agent.call("submit_plan", json!({ "text": "Set it", "plan": plan }));
    let unknown = submit().await;
    contains(&unknown["content"][0], "submit only the missing steps");
    let kept = agent
        .call("cancel_execution", json!({ "executionId": id(&unknown) }))
        .await;
    assert_eq!(kept["isError"], true);

    let words = [
        "execution",
        "resolve",
        id(&unknown),
        "c",
        "--not-done",
        "--reason",
        "not in the log",
    ];
    let resolved = office.world.ask(&words);
    assert_eq!(
        (&resolved["status"], &resolved["runId"]),
        (&json!("failed"), &Value::Null)
    );
    let settled = submit().await;
    assert_eq!(
        (id(&settled), &execution(&settled)["status"]),
        (id(&unknown), &json!("failed"))
    );
    assert_eq!(office.calls().len(), 4);
    office.replays_without_differences();
}

#[tokio::test]
async fn a_call_that_completed_after_its_cancellation_becomes_stale_too() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let first = pending(&agent.call("office__send", json!({ "slow": true })).await);
    office.approve(&first);
    office.slow_call.wait();
    agent.cancel(1).await;
    office.slow_call.wait();
    office.world.type_in(&["execution", "watch", &first]);
    office.wait_until_listed(id(&patient.call("office__set", json!({})).await));
    let again = patient.call("office__send", json!({ "slow": true })).await;
    assert_eq!(
        (id(&again), &execution(&again)["status"]),
        (&*first, &json!("stale"))
    );
}

#[tokio::test]
async fn an_old_version_is_not_repeated_if_the_current_one_forbids_that() {
    let mut office = Office::open().await;
    office.edit("send", "remembersKeys", true);
    office.edit(
        "send",
        "retry",
        json!({ "maxAttempts": 3, "backoffMs": 1, "backoffMsMax": 1 }),
    );
    office.upgrade();
    office.edit("send", "remembersKeys", false);
    office.edit(
        "send",
        "retry",
        json!({ "maxAttempts": 1, "backoffMs": 1, "backoffMsMax": 1 }),
    );
    assert_eq!(office.import("3.0.0").code, 0);
    office.restart_bridge().await;
    let plan = json!({ "steps": [{ "id": "a", "uses": "office@2.0.0/send", "with": { "reply": "crash" } }] });
    let arguments = json!({ "text": "Send it", "plan": plan });
    let id = pending(&office.agent(0).await.call("submit_plan", arguments).await);
    office.approve(&id);
    let ended = office.patient_agent().await.wait_for(&id).await;
    assert_eq!(
        (&execution(&ended)["status"], office.calls().len()),
        (&json!("unknown"), 1)
    );
    office.replays_without_differences();
}

#[tokio::test]
async fn a_smaller_unit_of_an_amount_needs_a_reason() {
    let office = Office::open().await;
    office.edit(
        "send",
        "amount",
        json!({ "decimal": "/amount", "currency": "/currency" }),
    );
    office.upgrade();
    office.edit(
        "send",
        "amount",
        json!({ "minor": "/amount", "currency": "/currency" }),
    );
    let lowered = office.import("3.0.0");
    assert!(lowered.err.contains("a smaller unit"), "{}", lowered.err);
}
