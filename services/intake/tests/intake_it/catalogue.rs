use contracts::{event::Service, problem::Code, subject::AggregateId};
use domain::skill::{Skill, request_install};
use harness::requests::install_request;
use host::clock::{Ambient as _, System};
use serde_json::{Value, json};
use testkit::fixtures::actor;

use super::{
    cases::{bundle, installation, manifest, signed},
    in_process::{WORKSPACE, World},
};

fn disable(version: Option<&str>) -> Value {
    json!({ "skillKey": "acme.orders", "disabledBy": "sam", "version": version, "reason": "old" })
}

async fn with_policy() -> World {
    let world = World::new().await;
    world.activate(&json!({ "bundle": bundle() })).await.ok();
    world
}

#[tokio::test]
async fn a_trusted_skill_is_installed() {
    let world = with_policy().await;
    let input = installation(&manifest("1.0.0"));
    let response = world.install(&input).await;
    let body = response.ok();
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
    let again = world.install(&input).await;
    assert_eq!(
        again.body, response.body,
        "reinstalling the same content is idempotent"
    );
}

#[tokio::test]
async fn rejected_skill_reports_all_of_its_issues() {
    let world = with_policy().await;
    let mut tampered = installation(&manifest("1.0.0"));
    tampered["manifest"]["publisher"]["provenance"] = json!("ci:elsewhere");
    tampered["artifactDigest"] = json!("sha256:cd");
    let response = world.install(&tampered).await;
    let findings = response.findings();
    assert!(findings.len() > 1, "{response:#?}");
    let first = findings[0].split(' ').next().unwrap();
    assert_eq!(
        response.body["code"], first,
        "the error code is that of the first issue"
    );
    assert!(response.body["position"].is_string());
    let mut unsigned = installation(&manifest("1.0.0"));
    let fields = unsigned["manifest"].as_object_mut().unwrap();
    fields.remove("signature");
    let response = world.install(&unsigned).await;
    let missing = "SIGNATURE_MISSING ".to_owned();
    assert!(response.findings().contains(&missing), "{response:#?}");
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
    let response = world.install(&input).await;
    response.has_findings(
        Code::ManifestInvalid,
        &[
            "INVALID_VALUE /manifest/metadata/actions/refund/amount/currency",
            "RETRY_INVALID /manifest/metadata/actions/refund/retry",
            "UNKNOWN_MEMBER /manifest/metadata/playbook",
            "MANIFEST_INVALID /manifest/skill/entryPoint",
        ],
    );
}

/// Installed skills keep working, even if new manifests must follow stricter rules.
#[tokio::test]
async fn skill_installed_by_an_earlier_release_can_be_reinstalled() {
    let world = with_policy().await;
    let excessive = |version: &str| {
        let mut excessive = manifest(version);
        let actions = &mut excessive.metadata.present_mut().unwrap()["actions"];
        actions["refund"]["retry"] = json!({ "maxAttempts": 1000 });
        signed(&excessive)
    };
    let first = excessive("1.0.0");
    let install = install_request(actor("sam", &[]), first.clone());
    // The request is stored directly, as an earlier release would have stored it.
    let (events, _) = request_install(&Skill::default(), &install, System.now()).unwrap();
    let aggregate = AggregateId::skill(WORKSPACE.parse().unwrap(), &install.key);
    for event in events {
        world.append(&aggregate, None, Service::Intake, event).await;
    }
    for _ in 0..2 {
        let response = world.install(&installation(&first)).await;
        assert_eq!(response.ok()["status"], "installed");
        world.disable(&disable(None)).await.ok();
    }
    let next = installation(&excessive("1.0.1"));
    let response = world.install(&next).await;
    response.has_findings(
        Code::ManifestInvalid,
        &["RETRY_INVALID /manifest/metadata/actions/refund/retry"],
    );
}

/// Uses manifests signed with Node.js, each of which is rejected with exactly one of the contract's error codes.
/// Two other codes cannot occur, because they concern declarations that this build always makes about itself.
#[tokio::test]
async fn each_contract_error_code_is_returned_with_its_status() {
    const REJECTED: [(&str, Code); 14] = [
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
    let table = include_str!("../../../../shared/core/skills/tests/skills/foreign/cases.json");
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
    world.activate(&json!({ "bundle": bundle })).await.ok();
    for (name, code) in REJECTED {
        let response = world.install(&input(name)).await;
        let findings = response.is(code).findings();
        let paths = [
            (Code::ManifestInvalid, "/manifest/skill/entryPoint"),
            (Code::SchemaVersionInvalid, "/manifest/schemaVersion"),
        ];
        let path = paths.into_iter().find(|(of, _)| *of == code);
        let path = path.map_or("", |(_, path)| path);
        assert_eq!(findings, [format!("{code} {path}")], "{name}");
    }
    // The rejected manifests do not prevent installing the valid one.
    let genuine = input("RSA-PSS with rsa8192");
    let response = world.install(&genuine).await;
    assert_eq!(response.ok()["verified"], true);
}

#[tokio::test]
async fn without_a_policy_no_publisher_is_trusted() {
    let world = World::new().await;
    let input = installation(&manifest("1.0.0"));
    let response = world.install(&input).await;
    response.is(Code::PublisherUntrusted);
}

#[tokio::test]
async fn content_of_an_installed_version_is_immutable() {
    let world = with_policy().await;
    let first = manifest("1.0.0");
    world.install(&installation(&first)).await.ok();
    let mut other = installation(&first);
    other["manifest"]["skill"]["entryPoint"] = json!("nats:other");
    let response = world.install(&other).await;
    response.is(Code::SkillVersionConflict);
    let newer = installation(&manifest("1.0.1"));
    world.install(&newer).await.ok();
}

#[tokio::test]
async fn a_skill_is_disabled_by_version_or_as_a_whole() {
    let world = with_policy().await;
    for version in ["1.0.0", "1.1.0"] {
        let input = installation(&manifest(version));
        world.install(&input).await.ok();
    }
    let one = world.disable(&disable(Some("1.0.0"))).await;
    assert_eq!(one.ok()["version"], "1.0.0");
    assert_eq!(one.body["status"], "disabled");
    let again = world.disable(&disable(Some("1.0.0"))).await;
    assert_eq!(again.body, one.body);
    let all = world.disable(&disable(None)).await;
    assert_eq!(all.ok().get("version"), None);
    assert!(all.text("disabledAt") > one.text("disabledAt"));
    // Reinstalling a version enables it, and it can then be disabled again.
    let input = installation(&manifest("1.0.0"));
    world.install(&input).await.ok();
    let later = world.disable(&disable(Some("1.0.0"))).await;
    assert!(later.text("disabledAt") > one.text("disabledAt"));
}

#[tokio::test]
async fn disabling_a_skill_that_is_not_installed_is_rejected() {
    let world = with_policy().await;
    world.disable(&disable(None)).await.is(Code::SkillNotFound);
    world.install(&installation(&manifest("1.0.0"))).await.ok();
    world
        .disable(&disable(Some("2.0.0")))
        .await
        .is(Code::SkillNotFound);
    let mut other = disable(None);
    other["disabledBy"] = json!("ada");
    world.disable(&other).await.is(Code::ActorMismatch);
}

#[tokio::test]
async fn activating_the_same_bundle_is_idempotent() {
    let world = World::new().await;
    let input = json!({ "bundle": bundle(), "activatedBy": "sam" });
    let response = world.activate(&input).await;
    assert_eq!(response.ok()["status"], "activated");
    assert_eq!(response.body["findings"], json!([]));
    assert_eq!(response.text("hash"), bundle().hash().unwrap().to_string());
    let again = world.activate(&input).await;
    assert_eq!(again.body, response.body);
    // Switching to another bundle and back counts as a new activation.
    let empty = world.activate(&json!({ "bundle": {} })).await;
    assert_ne!(empty.text("hash"), response.text("hash"));
    let back = world.activate(&input).await;
    assert_eq!(back.text("hash"), response.text("hash"));
    assert_ne!(back.body["position"], response.body["position"]);
}

#[tokio::test]
async fn invalid_bundle_is_rejected_with_its_findings() {
    let world = World::new().await;
    let bad = json!({ "bundle": { "policies": {
        "a.cedar": "permit (principal, action, resource",
        "b.cedar": "@id(\"b\") permit (principal, action == Action::\"fly\", resource);",
    } } });
    let response = world.activate(&bad).await;
    let findings = response.is(Code::PolicyRefused).findings();
    assert!(findings.len() >= 2, "{response:#?}");
    let mut other = json!({ "bundle": bundle() });
    other["activatedBy"] = json!("ada");
    world.activate(&other).await.is(Code::ActorMismatch);
    let inexact = json!({ "bundle": { "thresholds": { "large": 9_007_199_254_740_993_i64 } } });
    let response = world.activate(&inexact).await;
    response.has_findings(
        Code::InvalidInput,
        &["INVALID_VALUE /bundle/thresholds/large"],
    );
}
