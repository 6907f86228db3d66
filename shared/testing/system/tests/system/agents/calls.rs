//! Tool calls through `/mcp`, together with approvals, corrections, holds, restarts and replay.

use futures::future::join_all;
use serde_json::{Value, json};

use crate::{
    cli::{assert_contains, correction, resolution},
    support::agent::{Office, assert_status, contains, execution, id, pending, text},
};

fn hold_for_maintenance(office: &Office) {
    let place = ["hold", "place", "--skill", "office"];
    let reason = ["--reason", "maintenance"];
    office.world.ask(&[&place[..], &reason].concat());
}

#[tokio::test]
async fn a_call_that_outlasts_its_wait_forwards_all_progress() {
    let office = Office::open().await;
    // After the wait, each event causes a status query, which often overtakes the feed.
    let agent = office.agent(0).await;
    let values = [1.0, 2.0, 3.0];
    for _ in 0..20 {
        let progress = agent.progress_of("office__get", json!({ "progress": values }));
        assert_eq!(progress.await, values);
    }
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

    // An explicit key permanently identifies one call.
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
    office.world.replays_without_differences();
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
    assert_eq!(id(&replayed), first);
    assert_eq!(replayed["content"][0], text("call 1"));
    contains(&replayed["content"][1], "replayed result");

    // A rejection is delivered once.
    let second = pending(&agent.call("office__send", json!({})).await);
    assert_ne!(second, first);
    let reject = ["execution", "reject", &second, "--yes"];
    let reason = ["--reason", "not today"];
    office.world.ask(&[&reject[..], &reason].concat());
    let denied = patient.wait_for(&second).await;
    assert_eq!(denied["isError"], true);
    assert_status(&denied, "denied");
    contains(&denied["content"][0], "not today");
    let third = pending(&agent.call("office__send", json!({})).await);
    assert_ne!(third, second);

    // Clients reject a success without structured content from a tool with an output schema.
    let typed = agent.call("office__send_typed", json!({})).await;
    assert_eq!(typed["isError"], true);
    assert_eq!(typed["structuredContent"], Value::Null);
    assert_eq!(office.calls().len(), 1);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn cancellation_affects_only_its_own_call_and_approvers_see_disconnects() {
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
    office.world.replays_without_differences();
}

#[tokio::test]
async fn an_unknown_outcome_is_not_repeated_until_an_operator_resolves_it() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let crash = || agent.call("office__set", json!({ "reply": "crash" }));
    let (first, second) = (crash().await, crash().await);
    assert_eq!(id(&first), id(&second));
    assert_status(&second, "unknown");
    contains(&second["content"][0], "OUTCOME UNKNOWN");
    assert_eq!(office.calls().len(), 1);

    let done = ["--done", "--output", r#"{"text": "done by hand"}"#];
    let words = resolution(id(&first), "call", &done, "it is in the log");
    office.world.ask(&words);
    let resolved = crash().await;
    assert_eq!(resolved["structuredContent"]["text"], "done by hand");
    assert_eq!(office.calls().len(), 1);
    assert_ne!(id(&crash().await), id(&first));
    assert_eq!(office.calls().len(), 2);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn an_agent_is_informed_of_holds_and_corrections() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let sent = pending(&agent.call("office__send", json!({ "to": "all" })).await);
    let words = correction(&sent, "call", r#"{"to": "team"}"#, "too many recipients");
    office.world.ask(&words);
    pending(&agent.wait_for(&sent).await);
    // The identical call returns once the corrected step waits for approval again.
    let identical = agent.call("office__send", json!({ "to": "all" })).await;
    assert_eq!(pending(&identical), sent);

    office.approve_as("second", &sent).await;
    let result = patient.wait_for(&sent).await;
    assert_eq!(result["content"][0], text("call 1"));
    contains(&result["content"][1], r#"{"to":"team"}"#);

    // Place the hold before the call, because a step can start based on facts that are up to a second old.
    hold_for_maintenance(&office);
    let held = agent.call("office__set", json!({})).await;
    contains(&held["content"][0], "maintenance");
    assert_eq!(office.calls(), [json!({ "to": "team" })]);

    office.world.ask(&["hold", "lift", "--skill", "office"]);
    let result = patient.wait_for(&pending(&held)).await;
    assert_eq!(result["content"][0], text("call 2"));
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_call_that_waits_for_its_server_obeys_cancellations_and_holds() {
    let mut office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    // The bridge starts serving only after it has reached the server once.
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
    assert_status(&ended, "cancelled");
    hold_for_maintenance(&office);
    agent.wait_until_pending_with(&held, "maintenance").await;
    office.start_server();
    assert_eq!(office.calls().len(), 1);

    // The approval is still valid.
    office.world.ask(&["hold", "lift", "--skill", "office"]);
    assert_eq!(patient.wait_for(&held).await["content"][0], text("call 2"));
    assert_eq!(office.calls(), [json!({}), json!({ "to": "b" })]);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_replayed_result_is_stale_after_other_writes() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    for (between, status) in [("office__get", "completed"), ("office__set", "stale")] {
        let first = pending(&agent.call("office__send", json!({})).await);
        office.approve(&first);
        office.world.watch(&first).exits(0);
        office.wait_until_listed(id(&patient.call(between, json!({})).await));
        let again = patient.call("office__send", json!({})).await;
        assert_eq!(id(&again), first);
        assert_status(&again, status);
        assert_eq!(again["isError"] == true, status == "stale", "{again}");
    }
    assert_eq!(office.calls().len(), 4);
    pending(&agent.call("office__send", json!({})).await);
}

#[tokio::test]
async fn a_payment_or_a_message_is_never_stale() {
    let mut office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    for (effect, arguments) in [
        ("external", json!({ "to": "bob@example.com" })),
        ("money", json!({ "body": "invoice 7" })),
    ] {
        if effect == "money" {
            office.edit("send", "effect", effect);
            office.upgrade();
            office.restart_bridge().await;
        }
        let plan = json!({ "steps": [{ "id": "a", "uses": "office__send", "with": arguments }] });
        let call = pending(&agent.call("office__send", arguments.clone()).await);
        let planned = pending(&agent.submit_plan("Send", &plan).await);
        for execution in [&call, &planned] {
            office.approve(execution);
            office.world.watch(execution).exits(0);
        }
        office.wait_until_listed(id(&patient.call("office__set", json!({})).await));

        let called_again = patient.call("office__send", arguments).await;
        let planned_again = patient.submit_plan("Send", &plan).await;
        for (again, first) in [(called_again, call), (planned_again, planned)] {
            assert_eq!(id(&again), first);
            assert_status(&again, "completed");
        }
    }
}

#[tokio::test]
async fn a_call_that_was_submitted_earlier_and_ran_later_makes_a_replay_stale() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let other = pending(&agent.call("office__send", json!({ "to": "b" })).await);
    let first = pending(&agent.call("office__send", json!({})).await);
    for execution in [&first, &other] {
        office.approve(execution);
        office.world.watch(execution);
    }
    office.wait_until_listed(&other);
    let again = patient.call("office__send", json!({})).await;
    assert_status(&again, "stale");
}

#[tokio::test]
async fn a_plan_with_another_skill_makes_a_replay_stale() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let first = pending(&agent.call("office__send", json!({})).await);
    office.approve(&first);
    office.world.watch(&first);
    let plan = json!({ "steps": [{ "id": "a", "uses": "core.echo/echo", "with": {} }] });
    let other = patient.submit_plan("Echo", &plan).await;
    assert_status(&other, "completed");
    office.wait_until_listed(id(&other));
    let again = patient.call("office__send", json!({})).await;
    assert_status(&again, "stale");
}

#[tokio::test]
async fn a_step_of_an_unfinished_plan_makes_a_replay_stale() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let first = pending(&agent.call("office__send", json!({})).await);
    office.approve(&first);
    office.world.watch(&first).exits(0);
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": {} },
        { "id": "b", "uses": "office__send", "needs": ["a"], "with": {} },
    ] });
    let plan = pending(&agent.submit_plan("Set and send", &plan).await);
    agent
        .wait_until_pending_with(&plan, "Step `b` has been waiting for")
        .await;
    office.wait_until_listed(&plan);
    let again = patient.call("office__send", json!({})).await;
    assert_status(&again, "stale");
}

#[tokio::test]
async fn bulk_retry_skips_calls_that_an_agent_may_have_resubmitted() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let crash = || agent.call("office__set", json!({ "reply": "crash" }));
    let first = crash().await;
    agent.cancel_execution(id(&first)).await;
    assert_ne!(id(&crash().await), id(&first));

    let words = resolution(id(&first), "call", &["--not-done"], "not in the log");
    let resolved = office.world.ask(&words);
    assert_eq!(resolved["status"], "failed");
    assert_eq!(resolved["runId"], Value::Null);
    let input = json!({ "executionIds": [id(&first)] }).to_string();
    let bulk = office
        .world
        .ask(&["--as", "admin", "ask", "execution.retry.many", &input])
        .to_string();
    assert!(bulk.contains("may have resubmitted the request"), "{bulk}");
    assert_eq!(office.calls().len(), 2);

    let retried = office.world.type_in(&["execution", "retry", id(&first)]);
    retried.stderr_has("may already have repeated");
    office.world.watch(id(&first));
    assert_eq!(office.calls().len(), 3);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_cancelled_request_collects_no_result() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let first = pending(&agent.call("office__send", json!({})).await);
    // Like a client that has timed out, this one cancels its request and leaves the connection open.
    let cancelling = async {
        office
            .world
            .wait_until(&first, "execution.caller.reported")
            .await;
        patient.cancel(1).await;
        office.approve(&first);
    };
    let (unread, ()) = tokio::join!(patient.wait_for(&first), cancelling);
    assert_eq!(unread["content"][0], text("call 1"));
    assert_eq!(id(&patient.call("office__send", json!({})).await), first);
    assert_eq!(office.calls().len(), 1);
}

#[tokio::test]
async fn a_call_that_completed_after_its_cancellation_becomes_stale_too() {
    let mut office = Office::open().await;
    // The tool of any other call would receive the cancellation.
    office.edit("send", "effect", "irreversible");
    office.upgrade();
    office.restart_bridge().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let first = pending(&agent.call("office__send", json!({ "slow": true })).await);
    office.approve(&first);
    office.slow_call.wait();
    agent.cancel(1).await;
    office.slow_call.wait();
    office.world.watch(&first);
    office.wait_until_listed(id(&patient.call("office__set", json!({})).await));
    let again = patient.call("office__send", json!({ "slow": true })).await;
    assert_eq!(id(&again), first);
    assert_status(&again, "stale");
    contains(&again["content"][2], "cancelled too late to stop it");
}

#[tokio::test]
async fn a_correction_with_a_misspelled_field_is_rejected() {
    let office = Office::open().await;
    let agent = office.agent(0).await;
    let id = pending(&agent.call("office__send", json!({ "dryRun": true })).await);
    let inputs = r#"{"dryrun": true}"#;
    let words = correction(&id, "call", inputs, "a typo");
    let rejected = office.world.type_in(&words);
    rejected.stderr_has("did you mean `dryRun`?");
    office.approve(&id);
    office.patient_agent().await.wait_for(&id).await;
    assert_eq!(office.calls(), [json!({ "dryRun": true })]);
}

#[tokio::test]
async fn a_hold_on_an_actor_without_executions_prints_a_warning() {
    let office = Office::open().await;
    let id = pending(&office.agent(0).await.call("office__send", json!({})).await);
    office.wait_until_listed(&id);
    for (actor, warns) in [("submiter", true), ("submitter", false)] {
        let placed = office.world.type_in(&["hold", "place", "--actor", actor]);
        placed.exits(0);
        let has_warning = placed.err.contains("check the spelling");
        assert_eq!(has_warning, warns, "{}", placed.err);
    }
}

#[tokio::test]
async fn a_waiting_call_receives_its_execution_id_at_shutdown() {
    let office = Office::open().await;
    let patient = office.patient_agent().await;
    let call = json!({ "name": "office__set", "arguments": { "slow": true } });
    let response = tokio::spawn(async move { patient.request("tools/call", call).await });
    let slow_call = std::sync::Arc::clone(&office.slow_call);
    let started = tokio::task::spawn_blocking(move || slow_call.wait());
    started.await.unwrap();
    office.world.process().term();
    let response = response.await.unwrap();
    office.slow_call.wait();
    let message = response["error"]["message"].as_str().unwrap();
    assert_contains(message, "is shutting down, and execution ");
}

#[tokio::test]
async fn a_waiting_call_ends_when_its_agent_is_revoked() {
    let office = Office::open().await;
    let patient = office.patient_agent().await;
    let call = json!({ "name": "office__set", "arguments": { "slow": true } });
    let response = tokio::spawn(async move { patient.request("tools/call", call).await });
    let slow_call = std::sync::Arc::clone(&office.slow_call);
    let started = tokio::task::spawn_blocking(move || slow_call.wait());
    started.await.unwrap();
    office.world.ask(&["user", "revoke", "submitter"]);
    let response = response.await.unwrap();
    office.slow_call.wait();
    let message = response["error"]["message"].as_str().unwrap();
    assert_contains(message, "was revoked or has expired");
}

#[tokio::test]
async fn a_string_that_would_arrive_as_a_number_is_rejected() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let reserved = format!("{}1", contracts::canonical::decimal::TAG);
    let call = json!({ "name": "office__set", "arguments": { "values": [reserved] } });
    let response = agent.request("tools/call", call).await;
    assert_contains(response["error"]["message"].as_str().unwrap(), "reserved");
    assert_eq!(office.calls(), [] as [Value; 0]);
}
