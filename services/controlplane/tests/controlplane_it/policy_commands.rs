//! Policies, which decide what may run, and skills, which must be signed by a trusted publisher.

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::{submitting::wait_until, world::World};

#[tokio::test]
async fn a_skill_is_installed_only_if_a_trusted_publisher_signed_it() {
    let world = World::up().await;
    let manifest = world.directory.path().join("skill.json");
    fs::write(&manifest, serde_json::to_vec(&sample()).unwrap()).unwrap();
    let path = |name: &str| {
        world
            .directory
            .path()
            .join(name)
            .to_str()
            .unwrap()
            .to_owned()
    };
    let manifest = path("skill.json");

    let unsigned = world.type_in(&["skill", "install", &manifest]);
    assert_eq!(unsigned.code, 1);
    assert!(
        unsigned.err.contains("SIGNATURE_MISSING"),
        "{}",
        unsigned.err
    );

    let key = path("stranger.pem");
    let made = world.ask(&["skill", "keygen", "--out", &key]);
    assert!(made["publicKey"].is_string());
    let overwritten = world.type_in(&["skill", "keygen", "--out", &key]);
    assert_eq!(overwritten.code, 2, "a key is never overwritten");
    let strange = path("strange.json");
    world.ask(&["skill", "sign", &manifest, "--key", &key, "--out", &strange]);
    let untrusted = world.type_in(&["skill", "install", &strange]);
    assert_eq!(untrusted.code, 1);
    assert!(untrusted.err.contains("KEY_UNTRUSTED"), "{}", untrusted.err);

    // The context has the key of the manifest's publisher.
    let signed = path("signed.json");
    world.ask(&["skill", "sign", &manifest, "--out", &signed]);
    let artifact = world.type_in(&["skill", "install", &signed, "--artifact", &key]);
    assert_eq!(artifact.code, 1);
    assert!(
        artifact.err.contains("ARTIFACT_DIGEST_MISMATCH"),
        "{}",
        artifact.err
    );
    let installed = world.ask(&["skill", "install", &signed]);
    assert_eq!(installed["verified"], true);
    let position = installed["position"].as_str().unwrap();

    // A publisher ID may contain dots.
    let keys = world.path("keys");
    fs::copy(keys.join("development.pem"), keys.join("acme.mail.pem")).unwrap();
    let mut dotted: Value = serde_json::from_slice(&fs::read(&manifest).unwrap()).unwrap();
    dotted["publisher"]["id"] = "acme.mail".into();
    let unsigned = path("dotted.json");
    fs::write(&unsigned, dotted.to_string()).unwrap();
    let signed = world.ask(&["skill", "sign", &unsigned]);
    assert_eq!(signed["publisher"]["id"], "acme.mail");

    let listed = world.type_in(&["skill", "list", "--at-least", position]);
    assert!(listed.out.contains("test.notes"), "{}", listed.out);
    let disabled = world.ask(&["skill", "disable", "test.notes", "--reason", "over"]);
    let position = disabled["position"].as_str().unwrap();
    let listed = world.type_in(&["skill", "list", "--at-least", position]);
    assert!(!listed.out.contains("test.notes"), "{}", listed.out);
    let listed = world.type_in(&["skill", "list", "--all", "--at-least", position]);
    assert!(listed.out.contains("disabled"), "{}", listed.out);
    assert_eq!(world.type_in(&["skill", "disable", "no.such"]).code, 1);
}

#[tokio::test]
async fn a_bundle_is_written_changed_and_activated() {
    let world = World::up().await;
    let bundle = world.directory.path().join("bundle");
    let bundle_path = bundle.to_str().unwrap();
    world.ask(&["policy", "default", "--write", bundle_path]);
    let settings: Value =
        serde_json::from_slice(&fs::read(bundle.join("bundle.json")).unwrap()).unwrap();
    assert_eq!(settings["trust"]["publishers"][0]["id"], "development");

    let again = world.type_in(&["policy", "default", "--write", bundle_path]);
    assert_eq!(
        again.code, 2,
        "files that may have been edited are not overwritten"
    );

    let hello = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{}}]}"#;
    // The unchanged bundle is already active. Without the policy that permits reads, nothing runs.
    world.ask(&["policy", "activate", bundle_path]);
    fs::remove_file(bundle.join("reads.cedar")).unwrap();
    world.ask(&["policy", "activate", bundle_path]);
    let id = world.submit(&["Say hello", "--draft", hello]);
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 1);
    let explained = world.ask(&["policy", "explain", &id, "hello"]);
    assert_eq!(explained["verdict"], "blocked");

    fs::write(
        bundle.join("bad.cedar"),
        "permit (principal, action, nonsense);",
    )
    .unwrap();
    let refused = world.type_in(&["policy", "activate", bundle_path]);
    assert_eq!(refused.code, 1);
    assert!(
        refused.err.contains("/policies/bad.cedar"),
        "{}",
        refused.err
    );
    let nothing = world.directory.path().join("nothing");
    fs::create_dir(&nothing).unwrap();
    let empty = world.type_in(&["policy", "activate", nothing.to_str().unwrap()]);
    assert_eq!(empty.code, 0, "{}", empty.err);
    assert!(empty.out.contains("denies everything"), "{}", empty.out);
    let denied = world.type_in(&["intent", "submit", "Hello", "--draft", hello, "--watch"]);
    assert_eq!(denied.code, 1);
    assert!(denied.out.contains("POLICY_BLOCKED"), "{}", denied.out);

    let by_submitter = world.type_in(&["--as", "submitter", "policy", "activate", bundle_path]);
    assert!(
        by_submitter.err.contains("policy.activate"),
        "{}",
        by_submitter.err
    );
}

#[tokio::test]
async fn a_bundle_is_simulated_against_recorded_executions_before_activation() {
    let world = World::up().await;
    let hello = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{}}]}"#;
    let id = world.submit(&["Say hello", "--draft", hello]);
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 0);

    let listed = world.ask(&["policy", "list"]);
    let active = listed["items"][0]["hash"].as_str().unwrap();
    let bundle = world.directory.path().join("bundle");
    let bundle = bundle.to_str().unwrap().to_owned();
    world.ask(&["policy", "get", active, "--write", &bundle]);
    let checked = world.ask(&["policy", "check", &bundle]);
    assert_eq!(
        checked["hash"], active,
        "the hash is unchanged after writing and reading the bundle"
    );
    let same = world.type_in(&["policy", "simulate", &bundle]);
    assert_eq!(same.code, 0, "{}", same.err);
    assert!(
        same.out.contains("1 execution, 0 with a different result"),
        "{}",
        same.out
    );

    fs::remove_file(Path::new(&bundle).join("reads.cedar")).unwrap();
    let otherwise = world.type_in(&["policy", "simulate", &bundle]);
    assert_eq!(otherwise.code, 1, "{}", otherwise.err);
    assert!(otherwise.out.contains("stricter"), "{}", otherwise.out);
    assert!(otherwise.out.contains(&id), "{}", otherwise.out);
    let still = world.ask(&["policy", "get"]);
    assert_eq!(still["summary"]["hash"], active, "nothing was activated");

    // An earlier bundle is reactivated by its hash.
    world.ask(&["policy", "activate", &bundle]);
    let back = world.ask(&["policy", "activate", active]);
    assert_eq!(back["hash"], active);

    fs::write(Path::new(&bundle).join("bad.cedar"), "permit (").unwrap();
    let faulty = world.type_in(&["policy", "check", &bundle]);
    assert_eq!(faulty.code, 1);
    assert!(faulty.out.contains("/policies/bad.cedar"), "{}", faulty.out);
}

/// Three steps run automatically, and the approver sees why the fourth requires approval.
#[tokio::test]
async fn an_exhausted_budget_requires_approval() {
    let world = World::up().await;
    let bundle = world.directory.path().join("bundle");
    let path = bundle.to_str().unwrap();
    world.ask(&["policy", "default", "--write", path]);
    let settings_file = bundle.join("bundle.json");
    let mut settings: Value = serde_json::from_slice(&fs::read(&settings_file).unwrap()).unwrap();
    settings["timeZone"] = json!("Europe/Berlin");
    settings["limits"] =
        json!({ "greetings": { "of": ["core.echo"], "by": ["actor"], "per": "month" } });
    fs::write(&settings_file, settings.to_string()).unwrap();
    let unread = world.type_in(&["policy", "check", path]);
    assert_eq!(unread.code, 1);
    assert!(unread.out.contains("LIMIT_UNREAD"), "{}", unread.out);

    let enough = r#"@id("enough-greetings") @reason("three greetings a month are enough")
        forbid (principal, action == Action::"runAutonomous", resource in Skill::"core.echo")
        unless { context has limits.greetings && context.limits.greetings.count <= 3 };"#;
    fs::write(bundle.join("limits.cedar"), enough).unwrap();
    let checked = world.type_in(&["policy", "check", path]);
    let told = "`greetings` counts `core.echo` per actor per month (Europe/Berlin)";
    assert!(checked.out.contains(told), "{}", checked.out);
    world.ask(&["policy", "activate", path]);

    let hello = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{}}]}"#;
    for _ in 0..3 {
        let id = world.submit(&["Say hello", "--draft", hello]);
        assert_eq!(world.type_in(&["execution", "watch", &id]).code, 0);
    }
    let fourth = world.submit(&["Say hello", "--draft", hello]);
    wait_until(&world, &fourth, "execution.step.blocked").await;
    let explained = world.type_in(&["execution", "explain", &fourth]);
    for told in ["three greetings a month are enough", "would reach 4 steps"] {
        assert!(explained.out.contains(told), "{}", explained.out);
    }
    world.ask(&["execution", "approve", &fourth, "hello", "--yes"]);
    assert_eq!(world.type_in(&["execution", "watch", &fourth]).code, 0);
    let replayed = world.type_in(&["replay", "--all"]);
    assert_eq!(replayed.code, 0, "{}{}", replayed.out, replayed.err);
}

pub fn sample() -> Value {
    let digest = format!("sha256:{}", "0".repeat(64));
    json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": "test.notes", "version": "1.0.0", "entryPoint": "nats:test-notes" },
        "publisher": { "id": "development", "provenance": "development" },
        "artifact": { "digest": digest },
        "compatibility": {
            "contractsSpec": { "minVersion": "1.0.0" },
            "controlPlaneFeature": { "minVersion": "1.0.0" },
        },
        "metadata": { "actions": { "add": {
            "input": { "type": "object" },
            "output": { "type": "object" },
            "effect": "write",
            "risk": "low",
        }}},
    })
}

#[tokio::test]
async fn rules_in_subdirectories_apply_and_those_that_cannot_match_are_reported() {
    let world = World::up().await;
    let bundle = world.directory.path().join("bundle");
    let path = bundle.to_str().unwrap();
    world.ask(&["policy", "default", "--write", path]);
    fs::remove_file(bundle.join("bundle.json")).unwrap();
    let settings = "thresholds:\n  large_amount_minor: 100\ninputs:\n  country: string\n";
    fs::write(bundle.join("bundle.yaml"), settings).unwrap();
    let rules = r#"@id("no-echo") forbid (principal, action, resource in Skill::"core.echo");
        @id("typo") forbid (principal, action, resource == SkillAction::"core.echo/ecco");
        @id("blind") forbid (principal, action, resource in Skill::"core.wait")
        when { context has inputs.country && context.inputs.country == "XX" };"#;
    for (directory, text) in [("team", rules), (".git", "not Cedar")] {
        fs::create_dir(bundle.join(directory)).unwrap();
        fs::write(bundle.join(directory).join("rules.cedar"), text).unwrap();
    }
    for command in ["check", "simulate", "activate"] {
        let answer = world.type_in(&["policy", command, path]);
        let output = answer.out + &answer.err;
        assert_eq!(answer.code, 0, "{output}");
        for warning in [
            "did you mean `core.echo/echo`?",
            "reads the input `country`",
        ] {
            assert!(output.contains(warning), "{command}: {output}");
        }
    }
    let hello = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{}}]}"#;
    let id = world.submit(&["Say hello", "--draft", hello]);
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 1);
}
