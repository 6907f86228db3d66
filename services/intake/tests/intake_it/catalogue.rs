use std::collections::BTreeSet;

use contracts::{
    event::Service,
    facts::{Actor, ActorType},
    problem::Code,
    subject::AggregateId,
};
use domain::skill::{InstallRequest, Skill, request_install};
use host::clock::{Ambient as _, System};
use serde_json::{Value, json};

use crate::{
    cases::{bundle, installation, manifest, signed},
    world::{WORKSPACE, World},
};

fn disable(version: Option<&str>) -> Value {
    json!({ "skillKey": "acme.orders", "disabledBy": "sam", "version": version, "reason": "old" })
}

async fn with_policy() -> World {
    let world = World::new().await;
    world
        .ask("sam", "policy.activate", &json!({ "bundle": bundle() }))
        .await
        .ok();
    world
}

#[tokio::test]
async fn a_trusted_skill_is_installed() {
    let world = with_policy().await;
    let input = installation(&manifest("1.0.0"));
    let answer = world.ask("sam", "skill.install", &input).await;
    let body = answer.ok();
    assert_eq!(body["verified"], true);
    assert_eq!(body["status"], "installed");
    assert_eq!(body["skillKey"], "acme.orders");
    assert_eq!(body["version"], "1.0.0");
    assert_eq!(body["issues"], json!([]));
    for check in [
        "signatureVerified",
        "publisherTrusted",
        "compatibilityVerified",
    ] {
        assert_eq!(body[check], true, "{check}");
    }
    let again = world.ask("sam", "skill.install", &input).await;
    assert_eq!(
        again.body, answer.body,
        "reinstalling the same content is idempotent"
    );
}

#[tokio::test]
async fn rejected_skill_reports_all_of_its_issues() {
    let world = with_policy().await;
    let mut tampered = installation(&manifest("1.0.0"));
    tampered["manifest"]["publisher"]["provenance"] = json!("ci:elsewhere");
    tampered["artifactDigest"] = json!("sha256:cd");
    let answer = world.ask("sam", "skill.install", &tampered).await;
    let findings = answer.findings();
    assert!(findings.len() > 1, "{answer:#?}");
    let first = findings[0].split(' ').next().unwrap();
    assert_eq!(
        answer.body["code"], first,
        "the error code is that of the first issue"
    );
    assert!(answer.body["position"].is_string());
    let mut unsigned = installation(&manifest("1.0.0"));
    unsigned["manifest"]
        .as_object_mut()
        .unwrap()
        .remove("signature");
    let answer = world.ask("sam", "skill.install", &unsigned).await;
    assert!(
        answer.findings().contains(&"SIGNATURE_MISSING ".to_owned()),
        "{answer:#?}"
    );
}

#[tokio::test]
async fn invalid_manifest_is_rejected_with_the_path_of_each_error() {
    let world = with_policy().await;
    let mut manifest = serde_json::to_value(manifest("1.0.0")).unwrap();
    let metadata = &mut manifest["metadata"];
    metadata["playbook"] = json!({ "refund": {} });
    metadata["homepage"] = json!("https://example.com");
    let refund = &mut metadata["actions"]["refund"];
    refund["retry"] =
        json!({ "maxAttempts": 4_000_000_000_u32, "backoffMs": 0, "backoffMsMax": 0 });
    refund["amount"]["currency"] = json!("/ccy");
    manifest["skill"]["entryPoint"] = json!("orders");
    let input = installation(&serde_json::from_value(manifest).unwrap());
    let answer = world.ask("sam", "skill.install", &input).await;
    assert_eq!(
        answer.is(Code::ManifestInvalid).findings(),
        [
            "INVALID_VALUE /manifest/metadata/actions/refund/amount/currency",
            "RETRY_INVALID /manifest/metadata/actions/refund/retry",
            "UNKNOWN_MEMBER /manifest/metadata/playbook",
            "MANIFEST_INVALID /manifest/skill/entryPoint",
        ]
    );
}

/// Installed skills keep working, even if new manifests must follow stricter rules.
#[tokio::test]
async fn skill_installed_by_an_earlier_release_can_be_reinstalled() {
    let world = with_policy().await;
    let lavish = |version: &str| {
        let mut lavish = manifest(version);
        let actions = &mut lavish.metadata.present_mut().unwrap()["actions"];
        actions["refund"]["retry"] = json!({ "maxAttempts": 1000 });
        signed(&lavish)
    };
    let first = lavish("1.0.0");
    let install = InstallRequest {
        lowering_reason: None,
        key: first.skill.key.parse().unwrap(),
        version: first.skill.version.parse().unwrap(),
        artifact_digest: first.artifact.digest.clone(),
        manifest: first.clone(),
        by: Actor {
            via: None,
            kind: ActorType::User,
            id: "sam".parse().unwrap(),
            grants: BTreeSet::new(),
        },
    };
    // The request is stored directly, as an earlier release would have stored it.
    let (events, _) = request_install(&Skill::default(), &install, System.now()).unwrap();
    let aggregate = AggregateId::skill(WORKSPACE.parse().unwrap(), &install.key);
    for event in events {
        world.append(&aggregate, None, Service::Intake, event).await;
    }
    for _ in 0..2 {
        let answer = world
            .ask("sam", "skill.install", &installation(&first))
            .await;
        assert_eq!(answer.ok()["status"], "installed");
        world.ask("sam", "skill.disable", &disable(None)).await.ok();
    }
    let next = installation(&lavish("1.0.1"));
    let answer = world.ask("sam", "skill.install", &next).await;
    assert_eq!(
        answer.is(Code::ManifestInvalid).findings(),
        ["RETRY_INVALID /manifest/metadata/actions/refund/retry"]
    );
}

/// Uses manifests signed with Node.js, each of which is rejected with exactly one of the contract's error codes.
/// Two other codes cannot occur, because they concern declarations that this build always makes about itself.
#[tokio::test]
async fn each_contract_error_code_is_returned_with_its_status() {
    const REFUSED: [(&str, Code); 14] = [
        ("signature: zeros (rsa2048)", Code::SignatureInvalid),
        ("unsigned", Code::SignatureMissing),
        ("entry point \"weather\"", Code::ManifestInvalid),
        ("schema version 2.0.0", Code::SchemaVersionInvalid),
        ("another publisher", Code::PublisherUntrusted),
        (
            "a stranger's RSA key under a trusted name",
            Code::KeyUntrusted,
        ),
        ("another provenance", Code::ProvenanceUntrusted),
        ("another artifact", Code::ArtifactDigestMismatch),
        ("expired long ago", Code::SignatureExpired),
        ("contracts too old", Code::ContractsSpecTooOld),
        ("contracts too new", Code::ContractsSpecTooNew),
        ("control plane too old", Code::ControlPlaneTooOld),
        ("control plane too new", Code::ControlPlaneTooNew),
        ("no such capability", Code::CapabilityMissing),
    ];
    let table = include_str!("../../../../shared/skills/tests/skills/foreign/cases.json");
    let table: Value = serde_json::from_str(table).unwrap();
    let cases = table["cases"].as_array().unwrap();
    let input = |name: &str| {
        let case = cases.iter().find(|case| case["name"] == name).unwrap();
        json!({
            "skillKey": case["skillKey"],
            "version": case["version"],
            "artifactDigest": case["artifactDigest"],
            "manifest": case["manifest"],
        })
    };
    let world = World::new().await;
    let mut bundle = bundle();
    bundle.trust = serde_json::from_value(table["trust"].clone()).unwrap();
    world
        .ask("sam", "policy.activate", &json!({ "bundle": bundle }))
        .await
        .ok();
    for (name, code) in REFUSED {
        let answer = world.ask("sam", "skill.install", &input(name)).await;
        let findings = answer.is(code).findings();
        let places = [
            (Code::ManifestInvalid, "/manifest/skill/entryPoint"),
            (Code::SchemaVersionInvalid, "/manifest/schemaVersion"),
        ];
        let place = places.into_iter().find(|(of, _)| *of == code);
        let place = place.map_or("", |(_, place)| place);
        assert_eq!(findings, [format!("{code} {place}")], "{name}");
    }
    // The rejected manifests do not prevent installing the valid one.
    let genuine = input("RSA-PSS with rsa8192");
    let answer = world.ask("sam", "skill.install", &genuine).await;
    assert_eq!(answer.ok()["verified"], true);
}

#[tokio::test]
async fn without_a_policy_no_publisher_is_trusted() {
    let world = World::new().await;
    let input = installation(&manifest("1.0.0"));
    let answer = world.ask("sam", "skill.install", &input).await;
    answer.is(Code::PublisherUntrusted);
}

#[tokio::test]
async fn content_of_an_installed_version_is_immutable() {
    let world = with_policy().await;
    let first = manifest("1.0.0");
    world
        .ask("sam", "skill.install", &installation(&first))
        .await
        .ok();
    let mut other = installation(&first);
    other["manifest"]["skill"]["entryPoint"] = json!("nats:other");
    let answer = world.ask("sam", "skill.install", &other).await;
    answer.is(Code::SkillVersionConflict);
    let newer = installation(&manifest("1.0.1"));
    world.ask("sam", "skill.install", &newer).await.ok();
}

#[tokio::test]
async fn a_skill_is_disabled_by_version_or_as_a_whole() {
    let world = with_policy().await;
    for version in ["1.0.0", "1.1.0"] {
        let input = installation(&manifest(version));
        world.ask("sam", "skill.install", &input).await.ok();
    }
    let one = world
        .ask("sam", "skill.disable", &disable(Some("1.0.0")))
        .await;
    assert_eq!(one.ok()["version"], "1.0.0");
    assert_eq!(one.body["status"], "disabled");
    let again = world
        .ask("sam", "skill.disable", &disable(Some("1.0.0")))
        .await;
    assert_eq!(again.body, one.body);
    let all = world.ask("sam", "skill.disable", &disable(None)).await;
    assert_eq!(all.ok().get("version"), None);
    assert!(all.text("disabledAt") > one.text("disabledAt"));
    // Reinstalling a version enables it, and it can then be disabled again.
    let input = installation(&manifest("1.0.0"));
    world.ask("sam", "skill.install", &input).await.ok();
    let anew = world
        .ask("sam", "skill.disable", &disable(Some("1.0.0")))
        .await;
    assert!(anew.text("disabledAt") > one.text("disabledAt"));
}

#[tokio::test]
async fn disabling_a_skill_that_is_not_installed_is_rejected() {
    let world = with_policy().await;
    world
        .ask("sam", "skill.disable", &disable(None))
        .await
        .is(Code::SkillNotFound);
    world
        .ask("sam", "skill.install", &installation(&manifest("1.0.0")))
        .await
        .ok();
    world
        .ask("sam", "skill.disable", &disable(Some("2.0.0")))
        .await
        .is(Code::SkillNotFound);
    let mut other = disable(None);
    other["disabledBy"] = json!("ada");
    world
        .ask("sam", "skill.disable", &other)
        .await
        .is(Code::ActorMismatch);
}

#[tokio::test]
async fn activating_the_same_bundle_is_idempotent() {
    let world = World::new().await;
    let input = json!({ "bundle": bundle(), "activatedBy": "sam" });
    let answer = world.ask("sam", "policy.activate", &input).await;
    assert_eq!(answer.ok()["status"], "activated");
    assert_eq!(answer.body["findings"], json!([]));
    assert_eq!(answer.text("hash"), bundle().hash().unwrap().to_string());
    let again = world.ask("sam", "policy.activate", &input).await;
    assert_eq!(again.body, answer.body);
    // Switching to another bundle and back counts as a new activation.
    let empty = world
        .ask("sam", "policy.activate", &json!({ "bundle": {} }))
        .await;
    assert_ne!(empty.text("hash"), answer.text("hash"));
    let back = world.ask("sam", "policy.activate", &input).await;
    assert_eq!(back.text("hash"), answer.text("hash"));
    assert_ne!(back.body["position"], answer.body["position"]);
}

#[tokio::test]
async fn invalid_bundle_is_rejected_with_its_findings() {
    let world = World::new().await;
    let bad = json!({ "bundle": { "policies": {
        "a.cedar": "permit (principal, action, resource",
        "b.cedar": "@id(\"b\") permit (principal, action == Action::\"fly\", resource);",
    } } });
    let answer = world.ask("sam", "policy.activate", &bad).await;
    assert!(
        answer.is(Code::PolicyRefused).findings().len() >= 2,
        "{answer:#?}"
    );
    let mut other = json!({ "bundle": bundle() });
    other["activatedBy"] = json!("ada");
    world
        .ask("sam", "policy.activate", &other)
        .await
        .is(Code::ActorMismatch);
    let inexact = json!({ "bundle": { "thresholds": { "large": 9_007_199_254_740_993_i64 } } });
    let answer = world.ask("sam", "policy.activate", &inexact).await;
    assert_eq!(
        answer.is(Code::InvalidInput).findings(),
        ["INVALID_VALUE /bundle/thresholds/large"]
    );
}
