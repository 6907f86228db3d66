//! Policies, which decide what may run, and skills, which must be signed by a trusted publisher.

mod versions;

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::{
    cli::{HELLO, edit_json, read_json},
    world::World,
};

#[tokio::test]
async fn a_skill_is_installed_only_if_a_trusted_publisher_signed_it() {
    let world = World::up().await;
    let manifest = world.write("skill.json", &sample());

    world
        .type_in(&["skill", "install", &manifest])
        .exits(1)
        .stderr_has("SIGNATURE_MISSING");

    let key = world.scratch("stranger.pem");
    let made = world.ask(&["skill", "keygen", "--out", &key]);
    assert!(made["publicKey"].is_string());
    let overwritten = world.type_in(&["skill", "keygen", "--out", &key]);
    assert_eq!(overwritten.code, 2, "a key is never overwritten");
    let strange = world.scratch("strange.json");
    world.ask(&["skill", "sign", &manifest, "--key", &key, "--out", &strange]);
    world
        .type_in(&["skill", "install", &strange])
        .exits(1)
        .stderr_has("KEY_UNTRUSTED");

    // The context has the key of the manifest's publisher.
    let signed = world.scratch("signed.json");
    world.ask(&["skill", "sign", &manifest, "--out", &signed]);
    world
        .type_in(&["skill", "install", &signed, "--artifact", &key])
        .exits(1)
        .stderr_has("ARTIFACT_DIGEST_MISMATCH");
    let installed = world.ask(&["skill", "install", &signed]);
    assert_eq!(installed["verified"], true);
    let position = installed["position"].as_str().unwrap();

    // A publisher ID may contain dots.
    let keys = world.path("keys");
    fs::copy(keys.join("development.pem"), keys.join("acme.mail.pem")).unwrap();
    let mut dotted = read_json(&manifest);
    dotted["publisher"]["id"] = "acme.mail".into();
    let unsigned = world.write("dotted.json", &dotted);
    let signed = world.ask(&["skill", "sign", &unsigned]);
    assert_eq!(signed["publisher"]["id"], "acme.mail");

    world
        .type_in(&["skill", "list", "--at-least", position])
        .stdout_has("test.notes");
    let disabled = world.ask(&["skill", "disable", "test.notes", "--reason", "over"]);
    let position = disabled["position"].as_str().unwrap();
    let listed = world.type_in(&["skill", "list", "--at-least", position]);
    assert!(!listed.out.contains("test.notes"), "{}", listed.out);
    world
        .type_in(&["skill", "list", "--all", "--at-least", position])
        .stdout_has("disabled");
    world.type_in(&["skill", "disable", "no.such"]).exits(1);
}

#[tokio::test]
async fn a_bundle_is_written_changed_and_activated() {
    let world = World::up().await;
    let bundle = world.write_default_bundle();
    let bundle_path = bundle.to_str().unwrap();
    let settings = read_json(bundle.join("bundle.json"));
    assert_eq!(settings["trust"]["publishers"][0]["id"], "development");

    let again = world.type_in(&["policy", "default", "--write", bundle_path]);
    assert_eq!(
        again.code, 2,
        "files that may have been edited are not overwritten"
    );

    // The unchanged bundle is already active. Without the policy that permits reads, nothing runs.
    world.ask(&["policy", "activate", bundle_path]);
    fs::remove_file(bundle.join("reads.cedar")).unwrap();
    world.ask(&["policy", "activate", bundle_path]);
    let id = world.submit(&["Say hello", "--draft", HELLO]);
    world.watch(&id).exits(1);
    let explained = world.ask(&["policy", "explain", &id, "hello"]);
    assert_eq!(explained["verdict"], "blocked");

    let invalid = "permit (principal, action, nonsense);";
    fs::write(bundle.join("bad.cedar"), invalid).unwrap();
    world
        .type_in(&["policy", "activate", bundle_path])
        .exits(1)
        .stderr_has("/policies/bad.cedar");
    let nothing = world.directory.path().join("nothing");
    fs::create_dir(&nothing).unwrap();
    world
        .type_in(&["policy", "activate", nothing.to_str().unwrap()])
        .exits(0)
        .stdout_has("denies everything");
    world
        .type_in(&["intent", "submit", "Hello", "--draft", HELLO, "--watch"])
        .exits(1)
        .stdout_has("POLICY_BLOCKED");

    world
        .type_in(&["--as", "submitter", "policy", "activate", bundle_path])
        .stderr_has("policy.activate");
}

#[tokio::test]
async fn a_bundle_is_simulated_against_recorded_executions_before_activation() {
    let world = World::up().await;
    let id = world.run_hello();

    let listed = world.ask(&["policy", "list"]);
    let active = listed["items"][0]["hash"].as_str().unwrap();
    let bundle = world.scratch("bundle");
    world.ask(&["policy", "get", active, "--write", &bundle]);
    let checked = world.ask(&["policy", "check", &bundle]);
    assert_eq!(
        checked["hash"], active,
        "the hash is unchanged after writing and reading the bundle"
    );
    world
        .type_in(&["policy", "simulate", &bundle])
        .exits(0)
        .stdout_has("1 execution, 0 with a different result");

    fs::remove_file(Path::new(&bundle).join("reads.cedar")).unwrap();
    world
        .type_in(&["policy", "simulate", &bundle])
        .exits(1)
        .stdout_has("stricter")
        .stdout_has(&id);
    let still = world.ask(&["policy", "get"]);
    assert_eq!(still["summary"]["hash"], active, "nothing was activated");

    // An earlier bundle is reactivated by its hash.
    world.ask(&["policy", "activate", &bundle]);
    let back = world.ask(&["policy", "activate", active]);
    assert_eq!(back["hash"], active);

    fs::write(Path::new(&bundle).join("bad.cedar"), "permit (").unwrap();
    world
        .type_in(&["policy", "check", &bundle])
        .exits(1)
        .stdout_has("/policies/bad.cedar");
}

/// Three steps run automatically, and the approver sees why the fourth requires approval.
#[tokio::test]
async fn an_exhausted_budget_requires_approval() {
    let world = World::up().await;
    let bundle = world.write_default_bundle();
    let path = bundle.to_str().unwrap();
    edit_json(bundle.join("bundle.json"), |settings| {
        settings["timeZone"] = json!("Europe/Berlin");
        settings["limits"] =
            json!({ "greetings": { "of": ["core.echo"], "by": ["actor"], "per": "month" } });
    });
    world
        .type_in(&["policy", "check", path])
        .exits(1)
        .stdout_has("LIMIT_UNREAD");

    let enough = r#"@id("enough-greetings") @reason("three greetings a month are enough")
        forbid (principal, action == Action::"runAutonomous", resource in Skill::"core.echo")
        unless { context has limits.greetings && context.limits.greetings.count <= 3 };"#;
    fs::write(bundle.join("limits.cedar"), enough).unwrap();
    let checked = world.type_in(&["policy", "check", path]);
    let part = "`greetings` counts `core.echo` per actor per month (Europe/Berlin)";
    checked.stdout_has(part);
    world.ask(&["policy", "activate", path]);

    for _ in 0..3 {
        world.run_hello();
    }
    let fourth = world.submit(&["Say hello", "--draft", HELLO]);
    world.wait_until(&fourth, "execution.step.blocked").await;
    world
        .type_in(&["execution", "explain", &fourth])
        .stdout_has_all(&["three greetings a month are enough", "would reach 4 steps"]);
    world.ask(&["execution", "approve", &fourth, "hello", "--yes"]);
    world.watch(&fourth).exits(0);
    world.replays_without_differences();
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
    let bundle = world.write_default_bundle();
    let path = bundle.to_str().unwrap();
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
    let id = world.submit(&["Say hello", "--draft", HELLO]);
    world.watch(&id).exits(1);
}

#[tokio::test]
async fn a_simulation_does_not_count_steps_from_before_an_active_budget() {
    let world = World::up().await;
    let echo = || {
        let draft = r#"{"steps":[{"id":"say","uses":"core.echo/echo"}]}"#;
        world
            .type_in(&["intent", "submit", "Say hello", "--draft", draft, "--watch"])
            .exits(0);
    };
    echo();
    let bundle = world.write_default_bundle();
    let rule = r#"@id("once") forbid (principal, action in Action::"run", resource in Skill::"core.echo")
        unless { context has limits.echoes && context.limits.echoes.count <= 1 };"#;
    std::fs::write(bundle.join("own.cedar"), rule).unwrap();
    crate::cli::edit_json(bundle.join("bundle.json"), |it| {
        it["limits"] = serde_json::json!({ "echoes": { "of": ["core.echo"], "per": "month" } });
    });
    let directory = bundle.to_str().unwrap();
    world.ask(&["policy", "activate", directory]);
    echo();
    std::fs::write(bundle.join("own.cedar"), format!("// A comment\n{rule}")).unwrap();
    let output = crate::support::agent::eventually(|| {
        Some(
            world
                .type_in(&["--json", "policy", "simulate", directory])
                .json(),
        )
        .filter(|it| it["judged"] == 2)
    });
    assert_eq!(output.await["changed"], serde_json::json!([]));
}
