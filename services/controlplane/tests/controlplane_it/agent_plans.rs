//! Plans through `/mcp`: lists, partial results and compensation.

use serde_json::{Value, json};

use crate::agent::{Office, contains, eventually, execution, id, pending};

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
        assert_eq!(execution(&result)["status"], "cancelled");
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
    agent
        .wait_until_pending_with(&id, "has been waiting for")
        .await;
    let prompt = office
        .world
        .type_in(&["execution", "approve", &id, "--yes"])
        .out;
    assert!(prompt.contains("/n: 100 -> 10"), "{prompt}");
    assert!(office.calls().is_empty());
    office.approve_as("second", &id).await;
    agent
        .wait_until_pending_with(&id, "check that this step still reverses it")
        .await;
    correct("a-undo", r#"{"n": -10}"#);
    agent
        .wait_until_pending_with(&id, "has been waiting for")
        .await;
    office.approve_as("third", &id).await;
    contains(
        &patient.wait_for(&id).await["content"][0],
        "Compensated: `a`.",
    );
    assert_eq!(
        office.calls(),
        [json!({ "n": 10 }), failure, json!({ "n": -10 })]
    );
    office.replays_without_differences();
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
    let eager = office.agent(0).await;
    let arguments = json!({ "text": "Set it", "plan": plan });
    let waiting = pending(&eager.call("submit_plan", arguments).await);
    eager
        .wait_until_pending_with(&waiting, "has been waiting for")
        .await;
    office.approve(&waiting);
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
async fn a_preview_reports_the_verdict_of_each_step() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__get", "with": {} },
        { "id": "b", "uses": "office__send", "with": {} },
    ] });
    let preview = agent
        .call(
            "preview_plan",
            json!({ "text": "Read and send", "plan": plan }),
        )
        .await;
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
    let cancelled = patient
        .call("cancel_execution", json!({ "executionId": id }))
        .await;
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
        { "id": "a", "uses": "office__set", "with": { "reply": failure },
          "compensate": { "uses": "office__set", "with": {} } },
    ] });
    let id = pending(
        &agent
            .call("submit_plan", json!({ "text": "Move it", "plan": plan }))
            .await,
    );
    agent
        .wait_until_pending_with(&id, "has been waiting for")
        .await;
    let approval = office.approval(&id);
    assert!(approval.to_string().contains("no such file"), "{approval}");
    office.replays_without_differences();
}

#[tokio::test]
async fn an_operator_supplies_an_output_only_if_a_step_reads_it() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let resolve = |id: &str, step: &str| {
        let words = [
            "execution",
            "resolve",
            id,
            step,
            "--done",
            "--reason",
            "logged",
        ];
        office.world.type_in(&words)
    };
    let crash = || agent.call("office__set", json!({ "reply": "crash" }));
    assert_eq!(resolve(id(&crash().await), "call").code, 0);
    let resolved = crash().await;
    assert_eq!(execution(&resolved)["status"], "completed");
    contains(&resolved["content"][2], "took effect");

    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": { "reply": "crash" } },
        { "id": "b", "uses": "office__set", "with": { "seen": { "$from": "/steps/a/output/text" } } },
    ] });
    let unknown = agent
        .call(
            "submit_plan",
            json!({ "text": "Set it twice", "plan": plan }),
        )
        .await;
    let rejected = resolve(id(&unknown), "a");
    assert!(rejected.err.contains("/output/text"), "{}", rejected.err);
    assert_eq!(office.calls().len(), 2);

    let (eager, arguments) = (office.agent(0).await, json!({ "reply": "crash" }));
    let typed = pending(&eager.call("office__send_typed", arguments.clone()).await);
    eager
        .wait_until_pending_with(&typed, "has been waiting for")
        .await;
    office.approve(&typed);
    agent.wait_for(&typed).await;
    assert_eq!(resolve(&typed, "call").code, 0);
    let resolved = agent.call("office__send_typed", arguments).await;
    assert_eq!(
        (&resolved["isError"], &resolved["structuredContent"]),
        (&json!(true), &Value::Null)
    );
    contains(&resolved["content"][0], "SUCCEEDED WITHOUT OUTPUT");
    office.replays_without_differences();
}

#[tokio::test]
async fn an_output_from_an_operator_is_marked() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let unknown = agent.call("office__set", json!({ "reply": "crash" })).await;
    let done = [
        "--done",
        "--output",
        r#"{"text": "ok"}"#,
        "--reason",
        "it is in the log",
    ];
    office
        .world
        .ask(&[&["execution", "resolve", id(&unknown), "call"], &done[..]].concat());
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
        assert_eq!(
            (&result["content"], &result["isError"]),
            (&content, &json!(false))
        );
        assert_eq!(execution(&result)["status"], status);
    }
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": arguments },
        { "id": "b", "uses": "office__set", "needs": ["a"], "with": {} },
    ] });
    let result = agent
        .call("submit_plan", json!({ "text": "Set twice", "plan": plan }))
        .await;
    contains(&result["content"][0], "no such table");
    assert_eq!(office.calls().len(), 3);
}

#[tokio::test]
async fn a_repeated_plan_joins_the_pending_one_regardless_of_its_text() {
    let office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let plan = json!({ "steps": [{ "id": "a", "uses": "office__send", "with": {} }] });
    let submit = |text| agent.call("submit_plan", json!({ "text": text, "plan": plan }));
    let (first, second) = tokio::join!(submit("Send it"), submit("Send the message"));
    let id = pending(&first);
    assert_eq!(
        [pending(&second), pending(&submit("Send").await)],
        [id.as_str(); 2]
    );
    agent
        .wait_until_pending_with(&id, "has been waiting for")
        .await;
    office.approve(&id);
    patient.wait_for(&id).await;
    assert_eq!(office.calls().len(), 1);
    office.replays_without_differences();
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
    for (reply, calls) in [(error, 5), (json!("crash"), 8)] {
        let id = pending(&agent.call("submit_plan", plan("office__set", reply)).await);
        agent
            .wait_until_pending_with(&id, "step `b` has an unknown outcome")
            .await;
        assert_eq!(office.calls().len(), calls);
        office.approve(&id);
        let result = patient.wait_for(&id).await;
        contains(&result["content"][0], "Compensated: `a`.");
    }
    office.replays_without_differences();
}

#[tokio::test]
async fn a_completed_read_is_not_a_partial_effect() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__get", "with": {} },
        { "id": "b", "uses": "office__set", "needs": ["a"], "with": { "reply": { "content": [], "isError": true } } },
    ] });
    let failed = agent
        .call("submit_plan", json!({ "text": "Copy it", "plan": plan }))
        .await;
    assert_eq!(execution(&failed)["status"], "failed");
    for advice in ["Do NOT submit", "not compensated"] {
        assert!(!failed.to_string().contains(advice), "{failed}");
    }
}

#[tokio::test]
async fn an_approver_is_warned_of_a_misspelled_input() {
    let office = Office::open().await;
    let agent = office.agent(0).await;
    let id = pending(&agent.call("office__send", json!({ "dryrun": true })).await);
    agent
        .wait_until_pending_with(&id, "has been waiting for")
        .await;
    let prompt = office
        .world
        .type_in(&["execution", "approve", &id, "--yes"])
        .out;
    assert!(
        prompt.contains("may ignore the unknown input `/dryrun`"),
        "{prompt}"
    );
}

#[tokio::test]
async fn a_failed_compensation_is_an_incident_until_an_operator_resolves_it() {
    let office = Office::open().await;
    let (agent, world) = (office.patient_agent().await, &office.world);
    let failure = json!({ "reply": { "content": [], "isError": true } });
    let plan = json!({ "steps": [
        { "id": "a", "uses": "office__set", "with": {}, "compensate": { "uses": "office__set", "with": failure } },
        { "id": "b", "uses": "office__get", "needs": ["a"], "with": failure },
    ] });
    let result = agent
        .call("submit_plan", json!({ "text": "Set it", "plan": plan }))
        .await;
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
    let words = ["execution", "resolve", id, "a-undo", "--done"];
    let resolved = world.type_in(&[&words[..], &["--reason", "checked"]].concat());
    assert!(
        resolved.out.contains("the rollback is complete"),
        "{}{}",
        resolved.out,
        resolved.err
    );
    assert_eq!(office.calls().len(), 3);
    office.replays_without_differences();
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
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 1);
    let words = ["execution", "resolve", &id, "a", "--done", "--no-resume"];
    let resolved = world.ask(&[&words[..], &["--reason", "checked"]].concat());
    assert_eq!(resolved["status"], "failed");
    assert_eq!(resolved["runId"], Value::Null);
    assert_eq!(office.calls().len(), 1);
    office.replays_without_differences();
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
    agent
        .wait_until_pending_with(&id, "has been waiting for")
        .await;
    office.approve(&id);
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 1);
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
    assert!(
        advice.contains("Completed and not compensated: an earlier run of `a`."),
        "{advice}"
    );

    let again = pending(&agent.call("office__send", json!({ "to": "ann" })).await);
    let alike = &office.approval(&again)["alike"][0];
    assert_eq!(
        [&alike["executionId"], &alike["stepId"], &alike["status"]],
        [id.as_str(), "a", "completed"]
    );
}
