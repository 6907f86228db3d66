//! `skill.list` and `skill.verify`

use contracts::{bundle::Bundle, manifest::SkillManifest};
use domain::skill::InstallRequest;
use harness::{
    publisher::{self, Publisher},
    requests::install_request,
};
use policy::defaults::default_bundle;
use serde_json::{Value, json};

use super::{
    in_process::{READER, STRANGER, World},
    queries::{items, text},
    story::actor,
};

const PUBLISHER: Publisher = Publisher {
    id: "acme",
    provenance: "ci",
};

pub fn manifest(version: &str) -> SkillManifest {
    let read = json!({
        "input": { "type": "object" }, "output": { "type": "object" },
        "effect": "read", "risk": "low",
    });
    signed("acme.orders", version, &json!({ "look": read }))
}

pub fn signed(key: &str, version: &str, actions: &Value) -> SkillManifest {
    let name = key.trim_start_matches("acme.");
    let metadata = json!({ "actions": actions });
    publisher::signed(&PUBLISHER.manifest(key, version, name, &metadata))
}

pub fn trusting() -> Bundle {
    PUBLISHER.trusted_by(default_bundle())
}

pub fn install(manifest: SkillManifest) -> InstallRequest {
    install_request(actor("root", &["skill.install"]), manifest)
}

#[tokio::test]
async fn skills_are_listed_with_their_current_status() {
    let world = World::new();
    world.story.activate(&trusting()).await;
    for version in ["1.9.0", "1.10.0"] {
        world.story.install(&install(manifest(version))).await;
    }
    world.story.disable(&install(manifest("1.9.0"))).await;
    let mut forged = manifest("2.0.0");
    forged.publisher.id = "mallory".to_owned();
    world.story.install(&install(forged)).await;
    let end = world.story.end().await;
    let projector = world.projector().await;
    let summaries = |list: &Value| -> Vec<String> {
        let summary = |item: &Value| {
            let fields = ["skillKey", "version", "status"].map(|field| text(item, field));
            format!("{} {}", fields.join(" "), item["verified"])
        };
        items(list).iter().map(summary).collect()
    };
    let caller = projector.caller(READER);
    let list = caller.ok(&format!("/v1/skill.list?atLeast={end}")).await;
    let at_resource = caller.ok(&format!("/v1/skills?atLeast={end}")).await;
    assert_eq!(at_resource, list);
    assert_eq!(
        summaries(&list),
        [
            "acme.orders 1.10.0 installed true",
            "core.date 1.0.0 installed true",
            "core.echo 1.0.0 installed true",
            "core.fail 1.0.0 installed true",
            "core.signal 1.0.0 installed true",
            "core.wait 1.0.0 installed true",
        ]
    );
    assert_eq!(list["items"][0]["publisher"], "acme");
    let list = caller
        .ok("/v1/skill.list?includeDisabled=true&limit=2&offset=1")
        .await;
    assert_eq!(
        summaries(&list),
        [
            "acme.orders 1.10.0 installed true",
            "acme.orders 1.9.0 disabled true"
        ]
    );
    assert_eq!(list["total"], 8);
    let list = projector
        .caller(STRANGER)
        .ok("/v1/skill.list?includeDisabled=true")
        .await;
    assert_eq!(list["total"], 5);
    projector.stop().await;
}

fn verify_input(manifest: &SkillManifest) -> Value {
    let (skill, digest) = (&manifest.skill, &manifest.artifact.digest);
    json!({
        "skillKey": skill.key, "version": skill.version, "artifactDigest": digest, "manifest": manifest,
    })
}

#[tokio::test]
async fn verify_checks_a_manifest_against_the_active_trust_and_records_nothing() {
    let world = World::new();
    let (projector, caller) = world.projector_for(READER).await;
    let manifest = manifest("1.0.0");
    let input = verify_input(&manifest);
    let (_, untrusted) = caller.post("skill.verify", &input).await;
    assert_eq!(untrusted["verified"], false);
    assert_eq!(untrusted["signatureVerified"], true);
    assert_eq!(untrusted["reason"], "PUBLISHER_UNTRUSTED");

    world.story.activate(&trusting()).await;
    let before = world.story.catalogue_end().await;
    let trusted = caller.post_ok("skill.verify", &input).await;
    assert_eq!(trusted["verified"], true, "{trusted:#}");
    let after = world.story.catalogue_end().await;
    assert_eq!(before, after);

    // Installed skills are taken into account, as for an installation.
    world.story.install(&install(manifest)).await;
    let mut taking = self::manifest("1.1.0");
    taking.publisher.id = "mallory".to_owned();
    let input = verify_input(&taking);
    let (_, taken) = caller.post("skill.verify", &input).await;
    let issues = taken["issues"].to_string();
    assert!(issues.contains("belongs to publisher `acme`"), "{taken:#}");
    projector.stop().await;
}
