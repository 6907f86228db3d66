//! Tests for compiled plans: their content, and that the same draft always produces the same bytes.

use compiler::compile::{COMPILER_VERSION, CompiledPlan};
use contracts::{
    canonical,
    ids::{PlanId, WorkspaceId},
    plan::{Plan, PlanStep, RetryPolicy},
};
use expect_test::expect;
use serde_json::{Value, json};

use super::kit::{Registry, draft, execution_id, registry, step, wait, with_fields};

fn compiled(registry: &Registry, draft: &Value) -> CompiledPlan {
    registry.compile(draft).unwrap()
}

fn plan(draft: &Value) -> Plan {
    compiled(&Registry::standard(), draft).plan
}

fn only(step: Value) -> PlanStep {
    plan(&draft(&[step])).steps.remove(0)
}

/// A draft that uses every feature, for a catalog with one skill.
fn refund() -> Value {
    draft(&[
        json!({
            "id": "refund",
            "uses": "ops@1.0.0/refund",
            "needs": ["look-up"],
            "with": {
                "order": "A-1",
                "minor": { "$from": "/steps/look-up/output/total" },
                "key": { "$secret": "bank" },
            },
            "timeoutMs": 7000,
            "retry": { "maxAttempts": 2 },
        }),
        json!({ "id": "look-up", "uses": "ops/lookup", "with": { "order": "A-1" } }),
        json!({ "id": "pause", "uses": "core.wait/wait", "with": { "ms": 1500 } }),
    ])
}

#[test]
fn plan_bytes_and_hash_are_stable() {
    let compiled = compiled(&Registry::standard(), &refund());
    let bytes = canonical::to_bytes(&compiled.plan).unwrap();
    expect![[
        r#"{"steps":[{"action":"lookup","id":"look-up","needs":[],"retry":{"backoffMs":500,"backoffMsMax":30000,"maxAttempts":3},"timeoutMs":30000,"uses":"ops@1.0.0#fbfee07edb072623fb2389d7692db1ab3d640d2eddbb5f9ce14a1a3ceb0c411b","with":{"order":"A-1"}},{"action":"wait","id":"pause","needs":[],"retry":{"backoffMs":500,"backoffMsMax":30000,"maxAttempts":3},"timeoutMs":61500,"uses":"core.wait@1.0.0#6997238d1287efc42c10c7932dc6d3e66b9396511a6df869c0e5e694b6408d76","with":{"ms":1500}},{"action":"refund","id":"refund","needs":["look-up"],"retry":{"backoffMs":500,"backoffMsMax":30000,"maxAttempts":2},"timeoutMs":7000,"uses":"ops@1.0.0#fbfee07edb072623fb2389d7692db1ab3d640d2eddbb5f9ce14a1a3ceb0c411b","with":{"key":{"$secret":"bank"},"minor":{"$from":"/steps/look-up/output/total"},"order":"A-1"}}]}"#
    ]]
    .assert_eq(&String::from_utf8(bytes).unwrap());
    expect!["698086eab997d623aa05e0084fc9a447ea08e684d9b3221952f52031af314162"]
        .assert_eq(&compiled.hash.to_string());
    expect!["62a822d9-b65d-5d50-9d64-a43185c2befa"]
        .assert_eq(&PlanId::derive(execution_id(), &compiled.hash).to_string());
    expect!["25707a605efdb59c193102e1677c7403ddf1020f0aba50f45c5ccb559d656547"]
        .assert_eq(&compiled.facts_digest.to_string());
    expect!["2"].assert_eq(&COMPILER_VERSION.to_string());
}

#[test]
fn minimal_plan_bytes_are_stable() {
    let compiled = compiled(
        &Registry::empty(),
        &draft(&[json!({ "id": "a", "uses": "core.echo/echo" })]),
    );
    let bytes = canonical::to_bytes(&compiled.plan).unwrap();
    expect![[
        r#"{"steps":[{"action":"echo","id":"a","needs":[],"retry":{"backoffMs":500,"backoffMsMax":30000,"maxAttempts":3},"timeoutMs":30000,"uses":"core.echo@1.0.0#b976325664b29bf2965a8438454670b0469df1c897cffb69bb238bbf5fe171f0","with":{}}]}"#
    ]]
    .assert_eq(&String::from_utf8(bytes).unwrap());
    expect!["cafc292e2d35c97d06a0de7f545848928020bdb61687a5ce8f98e50debe39a80"]
        .assert_eq(&compiled.hash.to_string());
}

#[test]
fn the_same_plan_has_a_different_id_in_each_execution() {
    let hash = compiled(&Registry::standard(), &refund()).hash;
    let other = contracts::ids::ExecutionId::of(uuid::Uuid::nil());
    assert_ne!(
        PlanId::derive(other, &hash),
        PlanId::derive(execution_id(), &hash)
    );
}

#[test]
fn steps_are_sorted_and_depend_on_the_sources_of_their_inputs() {
    let plan = plan(&refund());
    let refund = plan.step(&"refund".parse().unwrap()).unwrap();
    assert_eq!(refund.needs, ["look-up".parse().unwrap()]);
    let ids: Vec<&str> = plan.steps.iter().map(|step| step.id.as_str()).collect();
    assert_eq!(ids, ["look-up", "pause", "refund"]);
    let with = json!([{ "deep": { "$from": "/steps/z/output" } }]);
    let bound = json!({ "id": "a", "uses": "ops/act", "with": with });
    let plan = self::plan(&draft(&[step("z"), bound]));
    let bound = plan.step(&"a".parse().unwrap()).unwrap();
    assert_eq!(bound.needs, ["z".parse().unwrap()]);
}

#[test]
fn each_referenced_skill_is_pinned_once() {
    let compiled = compiled(&Registry::standard(), &refund());
    let keys: Vec<&str> = compiled.pins.iter().map(|pin| pin.key.as_str()).collect();
    assert_eq!(keys, ["core.wait", "ops"]);
}

#[test]
fn draft_settings_override_the_action_which_overrides_the_defaults() {
    let refund = |more: Value| {
        let step = json!({ "id": "a", "uses": "ops/refund", "with": { "order": "1", "minor": 1 } });
        only(with_fields(step, &more))
    };
    let of_action = refund(json!({}));
    assert_eq!(
        (of_action.timeout_ms, of_action.retry.max_attempts),
        (5000, 5)
    );
    let of_draft = refund(json!({ "timeoutMs": 1, "retry": { "maxAttempts": 7 } }));
    assert_eq!((of_draft.timeout_ms, of_draft.retry.max_attempts), (1, 7));
    let default = only(json!({ "id": "a", "uses": "ops/act" }));
    assert_eq!(
        (default.timeout_ms, default.retry),
        (30_000, RetryPolicy::default())
    );
}

#[test]
fn the_timeout_of_a_wait_step_covers_its_duration() {
    assert_eq!(only(wait("a", 1500)).timeout_ms, 61_500);
    let mut spelled_otherwise = wait("a", 0);
    spelled_otherwise["with"] = json!({ "ms": 1500.0 });
    let hash = |step: Value| compiled(&Registry::empty(), &draft(&[step])).hash;
    assert_eq!(hash(spelled_otherwise), hash(wait("a", 1500)));
}

#[test]
fn the_newest_enabled_version_is_selected() {
    let mut registry = Registry::standard();
    for version in ["1.10.0", "1.9.0", "2.0.0-rc.1"] {
        registry.install("ops", version, &registry::ops());
    }
    let chosen = |registry: &Registry, uses: &str| {
        let mut step = step("a");
        step["uses"] = json!(uses);
        compiled(registry, &draft(&[step])).pins[0]
            .version
            .to_string()
    };
    assert_eq!(chosen(&registry, "ops/act"), "2.0.0-rc.1");
    registry.disable("ops", Some("2.0.0-rc.1"));
    assert_eq!(chosen(&registry, "ops/act"), "1.10.0");
    assert_eq!(chosen(&registry, "ops@1.9.0/act"), "1.9.0");
}

#[test]
fn a_workspace_skill_takes_precedence_over_a_shared_one() {
    let mut registry = Registry::standard();
    registry.install_in(&WorkspaceId::global(), "ops", "9.0.0", &registry::ops());
    registry.install_in(&WorkspaceId::global(), "shared", "1.0.0", &registry::ops());
    let pins = compiled(
        &registry,
        &draft(&[
            json!({ "id": "a", "uses": "ops/act" }),
            json!({ "id": "b", "uses": "shared/act" }),
        ]),
    )
    .pins;
    let pins: Vec<String> = pins
        .iter()
        .map(|pin| format!("{}@{}", pin.key, pin.version))
        .collect();
    assert_eq!(pins, ["ops@1.0.0", "shared@1.0.0"]);
}

#[test]
fn a_skill_in_another_workspace_is_not_visible() {
    let mut registry = Registry::standard();
    let other = "other".parse().unwrap();
    registry.install_in(&other, "theirs", "1.0.0", &registry::ops());
    let draft = draft(&[json!({ "id": "a", "uses": "theirs/act" })]);
    let error = registry.compile(&draft).unwrap_err();
    assert_eq!(error.findings[0].code, "UNKNOWN_SKILL");
}

#[test]
fn the_facts_digest_covers_only_the_catalog_entries_that_were_read() {
    let mut registry = Registry::standard();
    let of = |registry: &Registry| compiled(registry, &draft(&[step("a")])).facts_digest;
    let before = of(&registry);
    registry.install("unrelated", "1.0.0", &registry::ops());
    assert_eq!(of(&registry), before);
    registry.install("ops", "1.1.0", &registry::ops());
    assert_ne!(of(&registry), before);
}
