//! Tests for selecting playbooks by name or by phrase, and for their parameters.

use compiler::compile::{CompiledPlan, Source, compile, find_playbook};
use contracts::{events::planner::PlanSource, ids::WorkspaceId};
use serde_json::{Value, json};

use super::kit::{Input, Registry, codes_and_paths, registry, submission, submitted, workspace};

/// The skill `ops` with the playbook `refund`.
fn with_playbook() -> Value {
    let mut metadata = registry::ops();
    metadata["playbooks"] = json!({
        "refund": {
            "phrases": ["Give me my money back", " "],
            "params": {
                "type": "object",
                "properties": {
                    "order": { "type": "string" },
                    "minor": { "type": "integer" },
                },
                "required": ["order"],
            },
            "draft": { "steps": [{
                "id": "refund",
                "uses": "ops/refund",
                "with": {
                    "order": { "$param": "/order" },
                    "minor": { "$param": "/minor" },
                    "key": { "$secret": "bank" },
                },
            }]},
        },
    });
    metadata
}

/// Compiles an intent with this text and metadata. Returns the plan or its findings.
fn compiled(
    registry: &Registry,
    text: &str,
    metadata: &Value,
) -> Result<Option<CompiledPlan>, Vec<String>> {
    let workspace = workspace();
    let source = find_playbook(text, metadata.as_object(), &workspace, &registry.catalogue);
    match source.map_err(|findings| codes_and_paths(&findings))? {
        None => Ok(None),
        Some(source) => compile(source, &workspace, &registry.catalogue)
            .map(Some)
            .map_err(|error| codes_and_paths(&error.findings)),
    }
}

fn with_refund() -> Registry {
    Registry::with_ops(&with_playbook())
}

fn named(name: &str, params: &Value) -> Value {
    json!({ "playbook": name, "params": params })
}

/// Checks that the playbook is found and compiles, and returns its plan.
#[track_caller]
fn compile_named(registry: &Registry, name: &str, params: &Value) -> CompiledPlan {
    compiled(registry, "", &named(name, params))
        .unwrap()
        .unwrap()
}

#[track_caller]
fn assert_rejected<const N: usize>(registry: &Registry, metadata: &Value, expected: [&str; N]) {
    let findings = compiled(registry, "", metadata).unwrap_err();
    assert_eq!(findings, expected);
}

#[test]
fn a_playbook_is_selected_by_name_and_its_parameters_are_substituted() {
    let params = json!({ "order": "A-1", "minor": 500 });
    for name in ["refund", "ops/refund"] {
        let compiled = compile_named(&with_refund(), name, &params);
        assert_eq!(
            compiled.plan.steps[0].with,
            json!({ "order": "A-1", "minor": 500, "key": { "$secret": "bank" } })
        );
        let PlanSource::Playbook { skill, name, .. } = &compiled.source else {
            panic!("{:?}", compiled.source);
        };
        assert_eq!((skill.as_str(), name.as_str()), ("ops", "refund"));
    }
}

#[test]
fn a_playbook_is_selected_by_a_case_insensitive_phrase() {
    let params = json!({ "params": { "order": "A-1", "minor": 500 } });
    let text = "Hello! please GIVE me my Money Back, now";
    assert!(compiled(&with_refund(), text, &params).unwrap().is_some());
    assert!(
        compiled(&with_refund(), "hello", &params)
            .unwrap()
            .is_none()
    );
}

#[test]
fn different_parameters_change_the_params_digest_but_not_the_playbook_digest() {
    let source = |minor: i64| {
        let params = json!({ "order": "A-1", "minor": minor });
        compile_named(&with_refund(), "refund", &params).source
    };
    let (one, two) = (source(1), source(2));
    assert_ne!(one, two);
    let digests = |source: PlanSource| match source {
        PlanSource::Playbook {
            digest,
            params_digest,
            ..
        } => (digest, params_digest),
        other => panic!("{other:?}"),
    };
    let ((of_one, params_one), (of_two, params_two)) = (digests(one), digests(two));
    assert_eq!(of_one, of_two);
    assert_ne!(params_one, params_two);
}

#[test]
fn a_missing_playbook_or_a_non_string_name_is_reported_as_unknown() {
    for name in [json!("none"), json!("other/refund"), json!(7)] {
        assert_rejected(
            &with_refund(),
            &json!({ "playbook": name }),
            ["UNKNOWN_PLAYBOOK /metadata/playbook"],
        );
    }
}

#[test]
fn a_playbook_of_a_disabled_version_is_unavailable() {
    let mut registry = with_refund();
    registry.disable("ops", Some("1.1.0"));
    assert_rejected(
        &registry,
        &named("refund", &json!({})),
        ["UNKNOWN_PLAYBOOK /metadata/playbook"],
    );
}

#[test]
fn a_name_or_phrase_that_matches_several_playbooks_is_ambiguous() {
    let mut registry = with_refund();
    registry.install("shop", "1.0.0", &with_playbook());
    let params = json!({ "order": "A-1", "minor": 500 });
    assert_rejected(
        &registry,
        &named("refund", &params),
        ["PLAYBOOK_AMBIGUOUS /metadata/playbook"],
    );
    let by_phrase = compiled(
        &registry,
        "give me my money back",
        &json!({ "params": params }),
    );
    assert_eq!(
        by_phrase.unwrap_err(),
        ["PLAYBOOK_AMBIGUOUS /metadata/playbook"]
    );
    compile_named(&registry, "shop/refund", &params);
}

#[test]
fn a_shared_playbook_is_available_unless_a_workspace_skill_hides_it() {
    let mut registry = Registry::standard();
    registry.install_in(&WorkspaceId::global(), "shared", "1.0.0", &with_playbook());
    let params = json!({ "order": "A-1", "minor": 500 });
    compile_named(&registry, "refund", &params);
    registry.install_in(&WorkspaceId::global(), "ops", "9.0.0", &with_playbook());
    // The workspace's own `ops` has no playbook, and it hides the shared skill of that name.
    assert!(compiled(&registry, "", &named("ops/refund", &params)).is_err());
    let other: WorkspaceId = "other".parse().unwrap();
    let metadata = named("refund", &params);
    let elsewhere = find_playbook("", metadata.as_object(), &other, &registry.catalogue);
    assert!(matches!(elsewhere, Err(findings) if findings[0].code == "PLAYBOOK_AMBIGUOUS"));
}

#[test]
fn parameters_must_match_their_schema() {
    assert_rejected(
        &with_refund(),
        &named("refund", &json!({ "order": 7, "minor": 5 })),
        [
            "PARAMS_INVALID /metadata/params/order",
            "INPUT_INVALID /steps/0/with/order",
        ],
    );
}

#[test]
fn a_missing_parameter_is_reported_once() {
    assert_rejected(
        &with_refund(),
        &named("refund", &json!({ "order": "A-1" })),
        ["PARAM_MISSING /steps/0/with/minor"],
    );
    assert_rejected(
        &with_refund(),
        &named("refund", &json!({ "minor": 5 })),
        [
            "PARAMS_INVALID /metadata/params",
            "PARAM_MISSING /steps/0/with/order",
        ],
    );
}

#[test]
fn parameter_values_cannot_reference_other_parameters() {
    let params = json!({ "order": "A-1", "minor": { "$param": "/order" } });
    let findings = compiled(&with_refund(), "", &named("refund", &params)).unwrap_err();
    assert_eq!(
        findings,
        [
            "PARAMS_INVALID /metadata/params/minor",
            "PARAM_OUTSIDE_PLAYBOOK /steps/0/with/minor"
        ]
    );
}

#[test]
fn a_playbook_with_an_unusable_schema_is_invalid() {
    let mut metadata = with_playbook();
    metadata["playbooks"]["refund"]["params"] = json!({ "type": 7 });
    let registry = Registry::with_ops(&metadata);
    assert_rejected(
        &registry,
        &named("refund", &json!({ "order": "A-1", "minor": 5 })),
        ["PLAYBOOK_INVALID /metadata/params"],
    );
}

#[test]
fn an_intent_that_matches_a_playbook_is_planned_from_it() {
    let mut submission = submission(None);
    submission.text = "give me my money back".to_owned();
    submission.metadata = json!({ "params": { "order": "A-1", "minor": 5 } })
        .as_object()
        .cloned();
    let world = submitted(submission)
        .catalogue(|registry| registry.install("ops", "1.1.0", &with_playbook()))
        .when(Input::Planner)
        .then(["compiled"])
        .then_idempotent();
    let source = &world.execution().compiled().unwrap().source;
    assert!(matches!(source, PlanSource::Playbook { .. }));
}

#[test]
fn the_source_identifies_the_playbook() {
    let registry = with_refund();
    let workspace = workspace();
    let metadata = named("refund", &json!({}));
    let source = find_playbook("", metadata.as_object(), &workspace, &registry.catalogue);
    assert!(matches!(
        source,
        Ok(Some(Source::Playbook { name: "refund", .. }))
    ));
}
