//! The lifecycle of a skill in real services: rejected, installed, pinned, untrusted and disabled.

use std::fs;

use serde_json::{Value, json};

use crate::{
    cli::{assert_contains, read_json},
    people::users::as_user,
    world::World,
};

/// Returns a manifest signed by Node.js with an RSA key, and the trust settings for its publisher.
fn foreign() -> (Value, Value) {
    let table = include_str!("../../../../../core/skills/tests/skills/foreign/cases.json");
    let mut table: Value = serde_json::from_str(table).unwrap();
    let cases = table["cases"].as_array_mut().unwrap();
    let case = cases
        .iter_mut()
        .find(|case| case["name"] == "RSA-PSS with rsa4096")
        .unwrap();
    (case["manifest"].take(), table["trust"].take())
}

/// Activates the default bundle with these trust settings.
fn trust(world: &World, trust: &Value) {
    world.ask(&["policy", "activate", &bundle_trusting(world, trust)]);
}

/// Writes the default bundle with these trust settings, and returns its path.
fn bundle_trusting(world: &World, trust: &Value) -> String {
    let mut bundle = world.ask(&["policy", "default"]);
    bundle["trust"] = trust.clone();
    world.write("trusting.json", &bundle)
}

/// Returns the skill events in the log.
fn events_of_skills(world: &World) -> Vec<Value> {
    let export = world.directory.path().join("log.jsonl");
    world.ask(&["events", "export", "--output", export.to_str().unwrap()]);
    let lines = fs::read_to_string(export).unwrap();
    lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
        .filter(|line| line.to_string().contains("controlPlane.skill."))
        .collect()
}

#[tokio::test]
async fn a_rejected_manifest_does_not_block_the_genuine_one() {
    let world = World::up().await;
    let (genuine, trusted) = foreign();
    trust(&world, &trusted);
    let mut forged = genuine.clone();
    forged["metadata"]["actions"]["read"]["risk"] = json!("high");
    let forged = world.write("forged.json", &forged);
    let genuine_file = world.write("genuine.json", &genuine);

    // `skill verify` reports the same results as an installation, but records nothing.
    world
        .type_in(&["skill", "verify", &forged])
        .exits(1)
        .stdout_has_all(&[
            "SIGNATURE_INVALID",
            "publisher      passed",
            "signature      failed",
        ]);
    let verified = world.ask(&["skill", "verify", &genuine_file]);
    assert_eq!(verified["verified"], true, "{verified:#}");
    assert_eq!(events_of_skills(&world).len(), 0);

    world
        .type_in(&["skill", "install", &forged])
        .exits(1)
        .stderr_has("SIGNATURE_INVALID");
    let events = events_of_skills(&world);
    assert_eq!(
        events.len(),
        2,
        "the request and its rejection: {events:#?}"
    );
    assert_contains(&events[1].to_string(), "controlPlane.skill.rejected");
    let listed = world.ask(&["skill", "list", "--all"]);
    assert_eq!(listed["items"][0]["status"], "rejected", "{listed:#}");

    let installed = world.ask(&["skill", "install", &genuine_file]);
    assert_eq!(installed["verified"], true);
    assert_eq!(installed["manifestDigest"], verified["manifestDigest"]);

    // The same version with different content is rejected, regardless of who signed it.
    world
        .type_in(&["skill", "install", &forged])
        .exits(1)
        .stderr_has("SKILL_VERSION_CONFLICT");
    let again = world.ask(&["skill", "install", &genuine_file]);
    assert_eq!(again["installationId"], installed["installationId"]);
    let replayed = world.ask(&["replay", "--all"]);
    assert_eq!(replayed["summary"]["differences"], 0, "{replayed:#}");
}

#[tokio::test]
async fn a_plan_pins_skill_content_and_stops_before_a_step_whose_skill_is_disabled() {
    let world = World::up().await;
    let (manifest, trusted) = foreign();
    trust(&world, &trusted);
    let manifest = world.write("manifest.json", &manifest);
    let installed = world.ask(&["skill", "install", &manifest]);
    let digest = installed["manifestDigest"].as_str().unwrap();

    // In `assist` mode every step requires approval, so the skill can be disabled before the first step starts.
    // That step takes more than a second, because the next step may start based on a catalog confirmed within the
    // last second.
    let draft = r#"{"steps":[
        {"id":"wait","uses":"core.wait/wait","with":{"ms":1500}},
        {"id":"weather","uses":"acme.weather/read","needs":["wait"],"with":{}}]}"#;
    let id = world.submit_blocked("How is the weather?", draft).await;
    let trace = world.ask(&["trace", "get", &id, "--payloads"]).to_string();
    let pin = format!("acme.weather@2.1.0#{digest}");
    assert!(trace.contains(&pin), "{pin} is not in {trace}");

    let reason = "the publisher withdrew it";
    world.ask(&["skill", "disable", "acme.weather", "--reason", reason]);
    world.ask(&["execution", "approve", &id, "wait", "--yes"]);
    world.watch(&id).exits(1).stdout_has("SKILL_UNAVAILABLE");
    let record = world.ask(&["execution", "get", &id]);
    assert_eq!(record["execution"]["status"], "failed");
    assert_contains(&record.to_string(), "acme.weather");
    let trace = world.ask(&["trace", "get", &id, "--payloads"]);
    let started: Vec<_> = trace["entries"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["event"] == "execution.step.started")
        .map(|entry| &entry["payload"]["stepId"])
        .collect();
    assert_eq!(
        started,
        ["wait"],
        "the step of the disabled skill never starts"
    );
}

const WEATHER: &str = r#"{"steps":[{"id":"weather","uses":"acme.weather/read","with":{}}]}"#;

/// Returns the untrusted skills in `skill list`, as `[code, isShared, isDenied]`.
fn untrusted(world: &World) -> Value {
    let list = world.ask(&["skill", "list"]);
    let skills = list["untrusted"].as_array().unwrap().iter();
    skills
        .map(|it| json!([it["code"], it["isShared"], it["isDenied"]]))
        .collect()
}

async fn assert_step_starts(world: &World) {
    let id = world.submit(&["How is the weather?", "--draft", WEATHER]);
    world.wait_until(&id, "execution.step.started").await;
}

fn assert_step_is_denied(world: &World) {
    let id = world.submit(&["How is the weather?", "--draft", WEATHER]);
    world.watch(&id).exits(1).stdout_has("not trusted");
}

#[tokio::test]
async fn a_skill_that_is_no_longer_trusted_is_reported_with_the_effect_on_its_steps() {
    let world = World::up().await;
    let (manifest, trusted) = foreign();
    trust(&world, &trusted);
    let file = world.write("manifest.json", &manifest);
    world.ask(&["skill", "install", &file]);
    assert_eq!(untrusted(&world), json!([]));

    let key = &manifest["signature"]["publicKey"];
    let expired = json!([{ "publicKey": key, "notAfter": "2020-01-01T00:00:00Z" }]);
    for (field, value, code) in [
        ("keys", json!([]), "KEY_UNTRUSTED"),
        ("keys", expired, "KEY_UNTRUSTED"),
        ("provenances", json!(["ci:other"]), "PROVENANCE_UNTRUSTED"),
    ] {
        let mut changed = trusted.clone();
        changed["publishers"][0][field] = value;
        trust(&world, &changed);
        assert_eq!(untrusted(&world), json!([[code, false, false]]));
        assert_step_starts(&world).await;
    }
    let list = world.type_in(&["skill", "list"]);
    list.stdout_has("installed, untrusted")
        .stderr_has("its steps can still run");

    let bundle = bundle_trusting(&world, &json!({}));
    let denied = "`acme.weather@2.1.0` is not trusted";
    world
        .type_in(&["policy", "activate", &bundle])
        .exits(0)
        .stderr_has(denied)
        .stderr_has("its steps are denied");
    assert_eq!(
        untrusted(&world),
        json!([["PUBLISHER_UNTRUSTED", false, true]])
    );
    assert_step_is_denied(&world);
    world.type_in(&["doctor"]).exits(1).stdout_has(denied);

    world.ask(&["skill", "disable", "acme.weather", "--only", "2.1.0"]);
    let all = world.ask(&["ask", "skill.list", r#"{"includeDisabled":true}"#]);
    assert_eq!(all["untrusted"], json!([]));
}

#[tokio::test]
async fn a_key_rotation_is_complete_once_the_skill_is_signed_and_installed_again() {
    let world = World::up().await;
    let (mut manifest, mut trusted) = foreign();
    trust(&world, &trusted);
    let file = world.write("manifest.json", &manifest);
    world.ask(&["skill", "install", &file]);

    let (key, signed) = (world.scratch("new.pem"), world.scratch("signed.json"));
    world.ask(&["skill", "keygen", "--out", &key]);
    world.ask(&["skill", "sign", &file, "--key", &key, "--out", &signed]);
    manifest = read_json(&signed);
    trusted["publishers"][0]["keys"] = json!([{ "publicKey": manifest["signature"]["publicKey"] }]);
    trust(&world, &trusted);
    assert_eq!(untrusted(&world), json!([["KEY_UNTRUSTED", false, false]]));
    world.ask(&["skill", "install", &signed]);
    assert_eq!(untrusted(&world), json!([]));
}

#[tokio::test]
async fn a_shared_skill_needs_its_publisher_in_the_workspace_and_its_key_in_global() {
    let world = World::up().await;
    let (manifest, trusted) = foreign();
    let added = world.ask(&[
        "user",
        "add",
        "gail",
        "--role",
        "admin",
        "--workspace",
        "global",
    ]);
    let in_global = |words: &[&str]| {
        as_user(&world, "gail", added["token"].as_str().unwrap(), words).exits(0);
    };
    let trust_in_global = |trust: &Value| {
        in_global(&["policy", "activate", &bundle_trusting(&world, trust)]);
    };
    trust_in_global(&trusted);
    in_global(&["skill", "install", &world.write("manifest.json", &manifest)]);
    let without_keys = json!({ "publishers": [{ "id": "acme", "provenances": [], "keys": [] }] });
    trust(&world, &without_keys);
    assert_step_starts(&world).await;
    assert_eq!(untrusted(&world), json!([]));

    trust_in_global(&json!({}));
    assert_eq!(
        untrusted(&world),
        json!([["PUBLISHER_UNTRUSTED", true, false]])
    );
    assert_step_starts(&world).await;

    trust_in_global(&trusted);
    trust(&world, &json!({}));
    assert_eq!(
        untrusted(&world),
        json!([["PUBLISHER_UNTRUSTED", true, true]])
    );
    assert_step_is_denied(&world);
}
