//! Plans through `/mcp`: lists, partial results and compensation.

use serde_json::{Value, json};

use crate::{
    cli::{assert_contains, correction, resolution},
    support::agent::{Office, assert_status, contains, eventually, id, pending},
};

#[tokio::test]
async fn a_plan_can_be_a_string_use_tool_names_and_rerun_once_collected() {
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
async fn a_plan_that_ends_early_reports_its_completed_steps() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "forEach": [1, 2], "with": { "n": { "$item": "" } } },
        { "id": "b", "uses": "office__send", "needs": ["a"], "with": {} },
    ] });
    let id = pending(&agent.submit_plan("Set and send", &plan).await);
    let cancelled = patient.cancel_execution(&id).await;
    let fetched = patient
        .call("get_execution", json!({ "executionId": id }))
        .await;
    for result in [cancelled, fetched] {
        assert_status(&result, "cancelled");
        contains(
            &result["content"][0],
            "Completed and not compensated: `a-0`, `a-1`.",
        );
        contains(&result["content"][1], r#"{"text":"call 2"}"#);
        contains(&result["content"][0], "Do NOT submit this plan again");
        contains(&result["content"][1], "Do NOT submit this plan again");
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
    let id = pending(&agent.submit_plan("Add 100", &plan).await);
    let correct = |step, inputs| office.world.ask(&correction(&id, step, inputs, "only 10"));
    correct("a", r#"{"n": 10}"#);
    agent.wait_until_blocked(&id).await;
    office
        .world
        .type_in(&["execution", "approve", &id, "--yes"])
        .stdout_has("/n: 100 -> 10");
    assert!(office.calls().is_empty());
    office.approve_as("second", &id).await;
    agent
        .wait_until_pending_with(&id, "check that this step still reverses it")
        .await;
    let approval = office.approval(&id).to_string();
    assert!(!approval.contains("run automatically"), "{approval}");
    correct("a-undo", r#"{"n": -10}"#);
    agent.wait_until_blocked(&id).await;
    office.approve_as("third", &id).await;
    contains(
        &patient.wait_for(&id).await["content"][0],
        "Compensated: `a`.",
    );
    assert_eq!(
        office.calls(),
        [json!({ "n": 10 }), failure, json!({ "n": -10 })]
    );
    let account = office.world.type_in(&["events", "account", &id]);
    account.exits(0).stdout_has("changed the inputs at");
    office.world.replays_without_differences();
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
    let submit = || agent.submit_plan("Set it", &plan);
    let eager = office.agent(0).await;
    let waiting = pending(&eager.submit_plan("Set it", &plan).await);
    eager.wait_until_blocked(&waiting).await;
    office.approve(&waiting);
    let unknown = submit().await;
    contains(&unknown["content"][0], "submit only the missing steps");
    let kept = agent.cancel_execution(id(&unknown)).await;
    assert_eq!(kept["isError"], true);

    let words = resolution(id(&unknown), "c", &["--not-done"], "not in the log");
    let resolved = office.world.ask(&words);
    assert_eq!(resolved["status"], "failed");
    assert_eq!(resolved["runId"], Value::Null);
    let settled = submit().await;
    assert_eq!(id(&settled), id(&unknown));
    assert_status(&settled, "failed");
    assert_eq!(office.calls().len(), 4);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_preview_reports_the_verdict_of_each_step() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__get", "with": {} },
        { "id": "b", "uses": "office__send", "with": {} },
    ] });
    let arguments = json!({ "text": "Read and send", "plan": plan });
    let preview = agent.call("preview_plan", arguments).await;
    assert_eq!(
        preview["structuredContent"]["steps"],
        json!({ "a": "autonomous", "b": "assist" })
    );
}

#[tokio::test]
async fn cancelling_a_pending_call_succeeds() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let id = pending(&agent.call("office__send", json!({})).await);
    let cancelled = patient.cancel_execution(&id).await;
    assert_eq!(cancelled["isError"], false, "{cancelled}");
    contains(&cancelled["content"][0], "Nothing was executed.");
    assert!(office.calls().is_empty());
}

#[tokio::test]
async fn the_approver_of_a_compensation_sees_the_error_of_the_tool() {
    let office = Office::open().await;
    let agent = office.agent(0).await;
    let failure =
        json!({ "content": [{ "type": "text", "text": "no such file" }], "isError": true });
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__send", "with": { "reply": failure },
          "compensate": { "uses": "office__set", "with": {} } },
    ] });
    let id = pending(&agent.submit_plan("Move it", &plan).await);
    agent.wait_until_blocked(&id).await;
    office.approve(&id);
    agent
        .wait_until_pending_with(&id, "which it compensates")
        .await;
    let approval = office.approval(&id);
    assert!(approval.to_string().contains("no such file"), "{approval}");
    office.world.replays_without_differences();
}

#[tokio::test]
async fn an_operator_supplies_an_output_only_if_a_step_reads_it() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let resolve = |id: &str, step: &str| {
        let words = resolution(id, step, &["--done"], "logged");
        office.world.type_in(&words)
    };
    let crash = || agent.call("office__set", json!({ "reply": "crash" }));
    resolve(id(&crash().await), "call").exits(0);
    let resolved = crash().await;
    assert_status(&resolved, "completed");
    contains(&resolved["content"][2], "took effect");

    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": { "reply": "crash" } },
        { "id": "b", "uses": "office__set", "with": { "seen": { "$from": "/steps/a/output/text" } } },
    ] });
    let unknown = agent.submit_plan("Set it twice", &plan).await;
    resolve(id(&unknown), "a").stderr_has("/output/text");
    assert_eq!(office.calls().len(), 2);

    for (when, is_read) in [("steps.a.output.text == 'ok'", true), ("1 < 2", false)] {
        let plan = json!({ "steps": [
            { "id": "a", "uses": "office__set", "with": { "reply": "crash", "case": when } },
            { "id": "b", "uses": "office__set", "with": {}, "needs": ["a"], "when": when },
        ] });
        let unknown = agent.submit_plan(when, &plan).await;
        let resolved = resolve(id(&unknown), "a");
        if is_read {
            resolved.stderr_has("/output/text");
        } else {
            resolved.exits(0);
        }
    }
    let until = "output.text == steps.a.output.text";
    let poll = json!({ "until": until, "intervalMs": 1000, "maxPolls": 2 });
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": { "reply": "crash", "case": "poll" } },
        { "id": "b", "uses": "office__get", "with": {}, "poll": poll },
    ] });
    let unknown = agent.submit_plan("Poll it", &plan).await;
    resolve(id(&unknown), "a").stderr_has("/output/text");

    let (eager, arguments) = (office.agent(0).await, json!({ "reply": "crash" }));
    let typed = pending(&eager.call("office__send_typed", arguments.clone()).await);
    eager.wait_until_blocked(&typed).await;
    office.approve(&typed);
    agent.wait_for(&typed).await;
    resolve(&typed, "call").exits(0);
    let resolved = agent.call("office__send_typed", arguments).await;
    assert_eq!(resolved["isError"], true);
    assert_eq!(resolved["structuredContent"], Value::Null);
    contains(&resolved["content"][0], "SUCCEEDED WITHOUT OUTPUT");
    office.world.replays_without_differences();
}

#[tokio::test]
async fn an_output_from_an_operator_is_marked() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let unknown = agent.call("office__set", json!({ "reply": "crash" })).await;
    let done = ["--done", "--output", r#"{"text": "ok"}"#];
    let words = resolution(id(&unknown), "call", &done, "it is in the log");
    office.world.ask(&words);
    for tool in ["wait_for_result", "get_execution"] {
        let result = agent
            .call(tool, json!({ "executionId": id(&unknown) }))
            .await;
        contains(
            &result["content"][1],
            "not from the tool. Reason: it is in the log",
        );
    }
}

#[tokio::test]
async fn an_unflagged_tool_error_stops_a_plan_and_reaches_the_agent_unchanged() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let content = json!([{ "type": "text", "text": "Database error: no such table" }]);
    let arguments = json!({ "reply": { "content": content, "isError": false } });
    for (tool, status) in [("office__set", "failed"), ("office__get", "completed")] {
        let result = agent.call(tool, arguments.clone()).await;
        assert_eq!(result["content"], content);
        assert_eq!(result["isError"], false);
        assert_status(&result, status);
    }
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": arguments },
        { "id": "b", "uses": "office__set", "needs": ["a"], "with": {} },
    ] });
    let result = agent.submit_plan("Set twice", &plan).await;
    contains(&result["content"][0], "no such table");
    assert_eq!(office.calls().len(), 3);
}

#[tokio::test]
async fn a_repeated_plan_joins_the_pending_one_regardless_of_its_text() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let plan = json!({ "steps": [{ "id": "a", "uses": "office__send", "with": {} }] });
    let submit = |text| agent.submit_plan(text, &plan);
    let (first, second) = tokio::join!(submit("Send it"), submit("Send the message"));
    let id = pending(&first);
    assert_eq!(
        [pending(&second), pending(&submit("Send").await)],
        [id.as_str(); 2]
    );
    agent.wait_until_blocked(&id).await;
    office.approve(&id);
    patient.wait_for(&id).await;
    assert_eq!(office.calls().len(), 1);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn compensation_requires_approval_only_while_a_write_has_an_unknown_outcome() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let plan = |tool: &str, reply: Value| {
        json!({ "text": "Set it", "plan": { "steps": [
            { "id": "a", "uses": "office__set", "with": {}, "compensate": { "uses": "office__set", "with": {} } },
            { "id": "b", "uses": tool, "needs": ["a"], "retry": { "maxAttempts": 1 }, "with": { "reply": reply } },
        ] } })
    };
    let read = plan("office__get", json!("crash"));
    let result = patient.call("submit_plan", read).await;
    contains(&result["content"][0], "Compensated: `a`.");
    assert_eq!(office.calls().len(), 3);

    let error = json!({ "content": [], "isError": true });
    let result = patient
        .call("submit_plan", plan("office__set", error))
        .await;
    contains(&result["content"][0], "Compensated: `a`.");
    assert_eq!(office.calls().len(), 6);

    let id = pending(
        &agent
            .call("submit_plan", plan("office__set", json!("crash")))
            .await,
    );
    agent
        .wait_until_pending_with(&id, "step `b` has an unknown outcome")
        .await;
    assert_eq!(office.calls().len(), 8);
    office.approve(&id);
    contains(
        &patient.wait_for(&id).await["content"][0],
        "Compensated: `a`.",
    );
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_completed_read_is_not_a_partial_effect() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__get", "with": {} },
        { "id": "b", "uses": "office__set", "needs": ["a"], "with": { "reply": { "content": [], "isError": true } } },
    ] });
    let failed = agent.submit_plan("Copy it", &plan).await;
    assert_status(&failed, "failed");
    for advice in ["Do NOT submit", "not compensated"] {
        assert!(!failed.to_string().contains(advice), "{failed}");
    }
}

#[tokio::test]
async fn an_approver_is_warned_of_a_misspelled_input() {
    let office = Office::open().await;
    let agent = office.agent(0).await;
    let id = pending(&agent.call("office__send", json!({ "dryrun": true })).await);
    agent.wait_until_blocked(&id).await;
    office
        .world
        .type_in(&["execution", "approve", &id, "--yes"])
        .stdout_has("may ignore the unknown input `/dryrun`");
}

#[tokio::test]
async fn a_failed_compensation_is_an_incident_until_an_operator_resolves_it() {
    let office = Office::open().await;
    let (agent, world) = (office.patient_agent().await, &office.world);
    let failure = json!({ "reply": { "content": [], "isError": true } });
    let crash = json!({ "reply": "crash" });
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": {}, "compensate": { "uses": "office__set", "with": crash } },
        { "id": "b", "uses": "office__get", "needs": ["a"], "with": failure },
    ] });
    let result = agent.submit_plan("Set it", &plan).await;
    let id = id(&result);
    let incident = eventually(|| {
        let listed = world.ask(&["incident", "list", "--execution", id]);
        listed["items"].get(0).cloned()
    })
    .await;
    assert_eq!(incident["code"], "COMPENSATION_FAILED");
    let doctor = world.type_in(&["doctor"]).out;
    assert!(doctor.contains("1 open incident"), "{doctor}");

    let advice = world.type_in(&["execution", "explain", id]).out;
    let commands = advice.lines().filter(|line| line.contains(id));
    let commands: Vec<_> = commands.filter_map(|it| it.split_once(id)).collect();
    assert_eq!(commands.len(), 1, "{advice}");
    assert_eq!(commands[0].1, " a-undo --done|--not-done --reason …");
    world
        .type_in(&resolution(id, "a-undo", &["--done"], "checked"))
        .stdout_has("the rollback is complete");
    assert_eq!(office.calls().len(), 3);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_resolution_can_leave_the_execution_stopped() {
    let office = Office::open().await;
    let world = &office.world;
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office/set", "with": { "reply": { "content": [], "isError": true } } },
        { "id": "b", "uses": "office/set", "needs": ["a"], "with": {} },
    ] });
    let id = world.submit(&["Set it twice", "--draft", &plan.to_string()]);
    world.watch(&id).exits(1);
    let resolved = world.ask(&resolution(&id, "a", &["--done", "--no-resume"], "checked"));
    assert_eq!(resolved["status"], "failed");
    assert_eq!(resolved["runId"], Value::Null);
    assert_eq!(office.calls().len(), 1);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn an_effect_is_still_reported_after_its_repetition_was_cancelled() {
    let office = Office::open().await;
    let (agent, world) = (office.agent(0).await, &office.world);
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office/send", "with": { "to": "ann" } },
        { "id": "b", "uses": "office/get", "needs": ["a"], "with": { "reply": { "content": [], "isError": true } } },
    ] });
    let id = world.submit(&["Send it", "--draft", &plan.to_string()]);
    agent.wait_until_blocked(&id).await;
    office.approve(&id);
    world.watch(&id).exits(1);
    world.ask(&["execution", "retry", &id, "--from", "a", "--confirm", "a"]);
    eventually(|| {
        let pending = world.ask(&["approvals", "--execution", &id]);
        pending["items"].get(0).cloned()
    })
    .await;
    world.ask(&["execution", "cancel", &id]);
    let advice = eventually(|| {
        Some(world.type_in(&["execution", "explain", &id]).out)
            .filter(|it| it.contains("CANCELLED"))
    })
    .await;
    assert_contains(
        &advice,
        "Completed and not compensated: an earlier run of `a`.",
    );

    let again = pending(&agent.call("office__send", json!({ "to": "ann" })).await);
    let alike = &office.approval(&again)["alike"][0];
    assert_eq!(
        [&alike["executionId"], &alike["stepId"], &alike["status"]],
        [id.as_str(), "a", "completed"]
    );
}

#[tokio::test]
async fn a_retried_call_that_is_rejected_reports_the_rejection_and_not_the_earlier_error() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let reply = json!({ "content": [{ "type": "text", "text": "disk full" }], "isError": true });
    let id = pending(&agent.call("office__send", json!({ "reply": reply })).await);
    agent.wait_until_blocked(&id).await;
    office.approve(&id);
    let world = &office.world;
    world.wait_until(&id, "execution.failed").await;
    world.ask(&[
        "execution",
        "resolve",
        &id,
        "call",
        "--not-done",
        "--no-resume",
        "--reason",
        "checked",
    ]);
    world.ask(&[
        "execution",
        "retry",
        &id,
        "--inputs",
        r#"{"call": {"n": 1}}"#,
    ]);
    agent.wait_until_blocked(&id).await;
    world.ask(&[
        "execution",
        "reject",
        &id,
        "--reason",
        "no longer needed",
        "--yes",
    ]);
    let result = patient.wait_for(&id).await;
    assert_status(&result, "denied");
    contains(&result["content"][0], "no longer needed");
}

#[tokio::test]
async fn an_agent_is_warned_of_an_incomplete_rollback() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let failing =
        json!({ "uses": "office/set", "with": { "reply": { "content": [], "isError": true } } });
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": {}, "compensate": failing },
        { "id": "b", "uses": "office__send", "needs": ["a"], "with": {} },
    ] });
    let id = pending(&agent.submit_plan("Set and send", &plan).await);
    agent.wait_until_blocked(&id).await;
    patient.cancel_execution(&id).await;
    let result = patient.wait_for(&id).await;
    contains(&result["content"][0], "The rollback is INCOMPLETE.");
    assert!(!result.to_string().contains("Submit only the missing"));
}
