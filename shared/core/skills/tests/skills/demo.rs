//! The demo's skills are accepted, and its intents compile or fail as intended.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
};

use compiler::compile::{Source, compile, find_playbook};
use contracts::{
    canonical::Digest,
    event::{Event, Service},
    events::{intake::SkillInstallRequested, planner::PlanSource, verifier::SkillInstalled},
    facts::{Actor, ActorType},
    ids::{StepId, WorkspaceId},
    manifest::SkillManifest,
    plan::Plan,
    record::{Cause, seal},
    subject::AggregateId,
};
use domain::catalogue::Catalogue;
use serde_json::Value;
use skills::{
    key::keygen,
    signature::{Validity, sign},
    verify::{Request, verify},
};

use crate::case::{NOW, at, trusting};

fn demo(path: &str) -> PathBuf {
    PathBuf::from("../../../deploy/demo").join(path)
}

fn read(path: &str) -> Value {
    serde_json::from_slice(&fs::read(demo(path)).unwrap()).unwrap()
}

fn manifests() -> Vec<SkillManifest> {
    let files: Vec<String> = serde_json::from_value(read("demo.json")["skills"].take()).unwrap();
    files
        .iter()
        .map(|file| serde_json::from_value(read(file)).unwrap())
        .collect()
}

/// Returns the catalog with the four skills installed.
fn catalogue() -> Catalogue {
    let workspace: WorkspaceId = "demo".parse().unwrap();
    let key = keygen([1; 32]);
    let trust = trusting("support-team", "development", [1; 32]);
    let mut catalogue = Catalogue::empty();
    for (index, manifest) in (0_u8..).zip(manifests()) {
        let manifest = sign(&manifest, &key, Validity::default()).unwrap();
        let request = SkillInstallRequested {
            lowering_reason: None,
            installation_id: format!("00000000-0000-4000-8000-{index:012}")
                .parse()
                .unwrap(),
            skill_key: manifest.skill.key.parse().unwrap(),
            version: manifest.skill.version.parse().unwrap(),
            artifact_digest: manifest.artifact.digest.clone(),
            manifest,
            by: Actor {
                task: None,
                via: None,
                name_since: None,
                client: None,
                kind: ActorType::User,
                id: "admin".parse().unwrap(),
                grants: BTreeSet::new(),
            },
            requested_at: at(NOW),
            rules: 1,
        };
        let report = verify(
            &Request {
                skill_key: &request.skill_key,
                version: &request.version,
                artifact_digest: &request.artifact_digest,
                manifest: &request.manifest,
            },
            &trust,
            at(NOW),
        );
        assert_eq!(report.issues, []);
        let installed = SkillInstalled {
            installation_id: request.installation_id,
            skill_key: request.skill_key.clone(),
            version: request.version.clone(),
            installed_at: at(NOW),
            publisher: None,
            provenance: None,
            manifest_digest: Some(skills::canonical::digest(&request.manifest).unwrap()),
            trust_digest: trust.digest(),
            report,
            catalogue: 0,
            rules: 1,
        };
        let aggregate = AggregateId::skill(workspace.clone(), &request.skill_key);
        for event in [Event::from(request), Event::from(installed)] {
            let cause = Cause::default();
            let sealed = seal(&aggregate, None, event, Service::Intake, &cause, at(NOW));
            catalogue.apply(u64::from(index) + 1, &sealed.unwrap().1);
        }
    }
    catalogue
}

/// Returns the plan of an intent, or the codes of its findings.
fn compiled(intent: &str) -> Result<Plan, Vec<String>> {
    let intent = read(intent);
    let workspace = "demo".parse().unwrap();
    let catalogue = catalogue();
    let source = match intent.get("draft") {
        Some(draft) => Source::Draft {
            draft,
            origin: PlanSource::Intent,
        },
        None => find_playbook(
            intent["text"].as_str().unwrap(),
            intent["metadata"].as_object(),
            &workspace,
            &catalogue,
        )
        .unwrap()
        .unwrap(),
    };
    match compile(source, &workspace, &catalogue) {
        Ok(compiled) => Ok(compiled.plan),
        Err(error) => Err(error.findings.into_iter().map(|it| it.code).collect()),
    }
}

#[test]
fn the_manifests_describe_this_worker() {
    let worker = fs::read(demo("worker.py")).unwrap();
    let digest = format!("sha256:{}", Digest::of(&worker));
    for manifest in manifests() {
        let file = &manifest.artifact.files.given().unwrap()[0];
        let described = (&manifest.artifact.digest, &file.digest, file.size);
        let size = i64::try_from(worker.len()).unwrap();
        assert_eq!(described, (&digest, &digest, size), "run deploy/demo/stamp");
    }
}

#[test]
fn the_intents_compile_or_fail_as_the_demo_expects() {
    for intent in read("demo.json")["intents"].as_array().unwrap() {
        let file = intent["file"].as_str().unwrap();
        match (compiled(file), intent["expect"].get("findings")) {
            (Ok(plan), None) => {
                let votes = intent["votes"].as_array().unwrap();
                for vote in votes {
                    let step = vote["step"].as_str().unwrap().parse().unwrap();
                    assert!(plan.step(&step).is_some(), "{file}: no step {step}");
                }
            }
            (Err(mut found), Some(expected)) => {
                found.sort();
                let expected: Vec<String> = serde_json::from_value(expected.clone()).unwrap();
                assert_eq!(found, expected, "{file}");
            }
            (other, expected) => panic!("{file}: {other:?}, expected {expected:?}"),
        }
    }
}

#[test]
fn the_refund_takes_its_order_from_the_lookup() {
    let plan = compiled("intents/2-refund.json").unwrap();
    let mut needs = BTreeMap::new();
    for step in &plan.steps {
        let ids = step.needs.iter().map(StepId::as_str);
        needs.insert(step.id.as_str(), ids.collect());
    }
    let expected: BTreeMap<&str, Vec<&str>> = [
        ("lookup", vec![]),
        ("notify", vec!["lookup", "refund"]),
        ("refund", vec!["lookup"]),
    ]
    .into();
    assert_eq!(needs, expected);
}
