//! Inputs and labels that a bundle defines, together with plans, corrections, budgets, simulation and replay.

use std::fs;

use serde_json::{Value, json};

use crate::{
    cli::{correction, edit_json, read_json},
    people::{remote_users::add, users::as_user},
    support::agent::{Office, assert_status, eventually, id, pending},
};

const PATH_RULES: &str = r#"
@id("work") forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"office/set")
unless { context has inputs.file && context.inputs.file.within.contains("/srv") };
@id("keys") forbid (principal, action, resource in Skill::"office")
when { context has inputs.file && context.inputs.file.parts.contains(".ssh") };"#;

/// Writes a bundle with the input `file`, and returns its directory.
fn write_bundle(office: &Office, policies: &str, edit: impl FnOnce(&mut Value)) -> String {
    let directory = office.world.write_default_bundle();
    fs::write(directory.join("own.cedar"), policies).unwrap();
    edit_json(directory.join("bundle.json"), |bundle| {
        bundle["visible"] = json!({ "file": { "type": "path", "from": { "office": ["/path"] } } });
        edit(bundle);
    });
    directory.to_str().unwrap().to_owned()
}

/// Returns a plan that reads `path` from a tool and passes it to `uses`.
fn indirect(uses: &str, path: &str) -> Value {
    let reply = json!({ "content": [], "structuredContent": { "path": path } });
    json!({ "steps": [
        { "id": "find", "uses": "office__get", "with": { "reply": reply } },
        { "id": "use", "uses": uses, "with": { "path": { "$from": "/steps/find/output/structuredContent/path" } } },
    ] })
}

#[tokio::test]
async fn rules_apply_to_calls_bound_values_and_corrections() {
    let office = Office::open().await;
    let world = &office.world;
    let directory = write_bundle(&office, PATH_RULES, |_| {});
    world
        .type_in(&["policy", "check", "--strict", &directory])
        .exits(0);
    world.ask(&["policy", "activate", &directory]);
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);

    let allowed = json!({ "path": "/srv/a/../b" });
    assert_status(
        &patient.call("office__set", allowed.clone()).await,
        "completed",
    );
    for path in ["/srv/.ssh/id", "~/id"] {
        assert_status(
            &patient.call("office__set", json!({ "path": path })).await,
            "denied",
        );
    }
    let outside = pending(
        &agent
            .call("office__set", json!({ "path": "/srv/../hidden" }))
            .await,
    );
    world.wait_until(&outside, "execution.step.blocked").await;

    let explain = ["policy", "explain", &outside, "--facts"];
    world.type_in(&explain).stdout_has("\"/hidden\"");
    let viewer = add(world, "vera", &["--role", "viewer"]);
    let masked = as_user(world, "vera", &viewer, &explain);
    assert!(!masked.exits(0).out.contains("/hidden"), "{}", masked.out);
    as_user(world, "vera", &viewer, &["policy", "simulate", &directory])
        .exits(1)
        .stderr_has("trace.payloads");

    world
        .type_in(&correction(
            &outside,
            "call",
            r#"{"path": "/.ssh"}"#,
            "a worse path",
        ))
        .stdout_has("has stopped");
    assert_eq!(office.calls(), [allowed]);

    let bound = patient
        .submit_plan("Set it", &indirect("office__set", "/srv/.ssh"))
        .await;
    assert_status(&bound, "denied");
    assert_eq!(office.calls().len(), 2);
    world.replays_without_differences();

    let copy = world.scratch("copy");
    world.ask(&["policy", "get", "--write", &copy]);
    let settings = |directory: &str| read_json(format!("{directory}/bundle.json"));
    assert_eq!(settings(&copy), settings(&directory));
}

#[tokio::test]
async fn a_simulation_applies_new_inputs_labels_and_budgets_to_past_calls() {
    let office = Office::open().await;
    let (world, agent) = (&office.world, office.patient_agent().await);
    let mut ids = Vec::new();
    for path in ["/srv/a", "/srv/./a", "/elsewhere"] {
        ids.push(id(&agent.call("office__set", json!({ "path": path })).await).to_owned());
    }
    for (uses, path) in [("office__set", "/srv/.ssh"), ("office__get", "/srv/b")] {
        ids.push(id(&agent.submit_plan("Use it", &indirect(uses, path)).await).to_owned());
    }
    office.wait_until_listed(&ids[4]);

    let once = r#"@id("once") forbid (principal, action, resource == SkillAction::"office/set")
        unless { context has limits.sets && context.limits.sets.count <= 1 };"#;
    let directory = write_bundle(&office, &format!("{PATH_RULES}\n{once}"), |bundle| {
        bundle["limits"] =
            json!({ "sets": { "of": ["office/set"], "by": ["file"], "per": "month" } });
        bundle["labels"] = json!({ "office/get": ["personal", "open-world"] });
    });
    let changed = world.type_in(&["--json", "policy", "simulate", &directory]);
    let changed = changed.exits(1).json()["changed"].clone();
    let verdicts = ids.iter().map(|id| {
        let mut changed = changed.as_array().unwrap().iter();
        changed
            .find(|it| it["executionId"] == **id)
            .map(|it| it["now"]["verdict"].as_str().unwrap())
    });
    assert_eq!(
        verdicts.collect::<Vec<_>>(),
        [
            None,
            Some("blocked"),
            Some("assist"),
            Some("blocked"),
            Some("assist")
        ]
    );

    world.ask(&["policy", "activate", &directory]);
    for (path, status) in [
        (json!("/srv/c"), "completed"),
        (json!("/srv//c"), "denied"),
        (json!(["/srv/d", "/srv/e"]), "denied"),
    ] {
        assert_status(
            &agent.call("office__set", json!({ "path": path })).await,
            status,
        );
    }
    world.replays_without_differences();
}

#[tokio::test]
async fn a_new_rule_stops_a_call_that_was_already_pending() {
    let office = Office::open().await;
    let agent = office.agent(0).await;
    let id = pending(
        &agent
            .call("office__send", json!({ "path": "/.ssh/id" }))
            .await,
    );
    office.world.wait_until(&id, "execution.step.blocked").await;
    office.world.ask(&[
        "policy",
        "activate",
        &write_bundle(&office, PATH_RULES, |_| {}),
    ]);
    // The step is denied either before or after this vote.
    office
        .world
        .type_in(&["execution", "approve", &id, "--yes"]);
    let status =
        || office.world.ask(&["execution", "get", &id])["execution"]["failure"]["code"].clone();
    eventually(|| (status() == "POLICY_BLOCKED").then_some(())).await;
    let log = office.world.type_in(&["log", &id]).out;
    assert!(
        log.contains("enied") && !log.contains("The tool reported"),
        "{log}"
    );
    assert!(office.calls().is_empty());
    office.world.replays_without_differences();
}

#[tokio::test]
async fn misspelled_actions_fields_and_labels_get_warnings() {
    let office = Office::open().await;
    let directory = write_bundle(&office, PATH_RULES, |bundle| {
        bundle["visible"]["unused"] =
            json!({ "type": "integer", "from": { "office/send": ["/amuont"] } });
        bundle["labels"] = json!({ "office/gte": ["Personal"] });
    });
    let checked = office
        .world
        .type_in(&["policy", "check", "--strict", &directory]);
    let output = format!("{}{}", checked.exits(1).out, checked.err);
    for part in [
        "`/amount`?",
        "`office/get`?",
        "`personal`?",
        "no policy reads `context.inputs.unused`",
    ] {
        assert!(output.contains(part), "{output}");
    }
}

#[tokio::test]
async fn forwarded_events_omit_the_inputs_and_errors_that_reasons_quote() {
    let office = Office::open().await;
    let (world, agent) = (&office.world, office.agent(0).await);
    let policy = r#"@id("few") forbid (principal, action, resource == SkillAction::"office/send")
        unless { context has limits.sends && context.limits.sends.count <= 9 };"#;
    let directory = write_bundle(&office, policy, |bundle| {
        bundle["limits"] =
            json!({ "sends": { "of": ["office/send"], "by": ["file"], "per": "month" } });
    });
    world.ask(&["policy", "activate", &directory]);
    let error =
        json!({ "isError": true, "content": [{ "type": "text", "text": "no “file”) of Jane" }] });
    let id = pending(
        &agent
            .call("office__send", json!({ "path": "/Jane", "reply": error }))
            .await,
    );
    world.wait_until(&id, "execution.step.blocked").await;
    office.approve(&id);
    world.watch(&id).exits(1);
    world.ask(&[
        "execution",
        "retry",
        &id,
        "--confirm",
        "call",
        "--reason",
        "again",
    ]);
    eventually(|| {
        office
            .approval(&id)
            .to_string()
            .contains("of Jane")
            .then_some(())
    })
    .await;

    let forwarded = world.type_in(&["--as", "admin", "events", "forward"]);
    let viewer = add(world, "vera", &["--role", "viewer"]);
    let trace = as_user(world, "vera", &viewer, &["--json", "trace", "get", &id]);
    for output in [&forwarded.exits(0).out, &trace.exits(0).out] {
        assert!(
            output.contains("for file “…”") && output.contains("was: “…”"),
            "{output}"
        );
        assert!(!output.contains("Jane"), "{output}");
    }
}
