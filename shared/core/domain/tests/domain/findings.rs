//! Tests for drafts that do not compile. All errors are reported at once, each with a code and a path.

use compiler::{draft::STEPS_MAX, rules::Rules};
use serde_json::{Value, json};

use super::kit::{Registry, codes_and_paths, draft, registry, with_fields};

/// Returns the findings as `CODE /path`, in the order in which they are reported.
fn findings_for(registry: &Registry, draft: &Value) -> Vec<String> {
    codes_and_paths(&registry.findings(Rules::NEWEST, draft))
}

#[track_caller]
fn check<const N: usize>(draft: &Value, expected: [&str; N]) {
    assert_eq!(findings_for(&Registry::standard(), draft), expected);
}

#[track_caller]
fn check_step<const N: usize>(step: Value, expected: [&str; N]) {
    check(&draft(&[step]), expected);
}

/// Returns a step `a` with these fields in addition to `id` and `uses`.
fn act(more: &Value) -> Value {
    with_fields(json!({ "id": "a", "uses": "ops/act" }), more)
}

#[track_caller]
fn check_fields<const N: usize>(fields: &Value, expected: [&str; N]) {
    check_step(act(fields), expected);
}

fn lookup(id: &str) -> Value {
    json!({ "id": id, "uses": "ops/lookup", "with": { "order": "1" } })
}

fn refund(with: &Value) -> Value {
    json!({ "id": "z", "uses": "ops/refund", "with": with })
}

#[test]
fn a_draft_must_be_an_object() {
    check(&json!("steps"), ["DRAFT_INVALID "]);
}

#[test]
fn a_draft_must_have_steps_and_no_other_fields() {
    check(&json!({}), ["STEPS_MISSING /steps"]);
    check(&json!({ "steps": [] }), ["STEPS_MISSING /steps"]);
    check(&json!({ "steps": {} }), ["STEPS_MISSING /steps"]);
    check(
        &json!({ "steps": [act(&json!({}))], "a/b": 1 }),
        ["UNKNOWN_MEMBER /a~1b"],
    );
}

#[test]
fn the_number_of_steps_is_limited() {
    let step = |index: usize| json!({ "id": format!("s{index}"), "uses": "core.echo/echo" });
    let most: Vec<Value> = (0..STEPS_MAX).map(step).collect();
    check(&draft(&most), []);
    let more: Vec<Value> = (0..=STEPS_MAX).map(step).collect();
    check(&draft(&more), ["TOO_MANY_STEPS /steps"]);
}

#[test]
fn a_step_must_be_an_object() {
    check_step(json!(1), ["STEP_INVALID /steps/0"]);
}

#[test]
fn unknown_step_fields_are_rejected() {
    check_fields(
        &json!({ "timeout": 1 }),
        ["UNKNOWN_MEMBER /steps/0/timeout"],
    );
}

#[test]
fn a_step_must_have_a_valid_unique_id() {
    check_step(
        json!({ "uses": "ops/act" }),
        ["STEP_ID_INVALID /steps/0/id"],
    );
    check_fields(&json!({ "id": "a b" }), ["STEP_ID_INVALID /steps/0/id"]);
    check_fields(&json!({ "id": 7 }), ["STEP_ID_INVALID /steps/0/id"]);
    check(
        &draft(&[lookup("a"), lookup("b"), lookup("a")]),
        ["STEP_ID_DUPLICATE /steps/2/id"],
    );
}

#[test]
fn a_step_must_have_a_valid_uses_field() {
    for uses in [
        json!(null),
        json!("ops"),
        json!("ops@x/act"),
        json!("/act"),
        json!("o ps/act"),
    ] {
        check_fields(&json!({ "uses": uses }), ["USES_INVALID /steps/0/uses"]);
    }
}

#[test]
fn an_invalid_uses_field_causes_no_findings_in_dependent_steps() {
    let mut after = lookup("b");
    after["needs"] = json!(["a"]);
    check(
        &draft(&[json!({ "id": "a", "uses": "ops" }), after]),
        ["USES_INVALID /steps/0/uses"],
    );
}

#[test]
fn needs_must_be_a_list_of_other_steps() {
    check_fields(&json!({ "needs": "a" }), ["NEEDS_INVALID /steps/0/needs"]);
    check_fields(
        &json!({ "needs": [1, "b c"] }),
        [
            "NEEDS_INVALID /steps/0/needs/0",
            "NEEDS_INVALID /steps/0/needs/1",
        ],
    );
    check_fields(
        &json!({ "needs": ["z"] }),
        ["UNKNOWN_STEP /steps/0/needs/0"],
    );
    check_fields(
        &json!({ "needs": ["a"] }),
        ["SELF_DEPENDENCY /steps/0/needs/0"],
    );
}

#[test]
fn invalid_retry_settings_are_rejected() {
    for retry in [
        json!(3),
        json!({ "maxAttempts": 0 }),
        json!({ "maxAttempts": 101 }),
        json!({ "maxAttempts": 2.5 }),
        json!({ "backoffMs": 2, "backoffMsMax": 1 }),
        json!({ "backoffMsMax": 100_000_000 }),
        json!({ "attempts": 1 }),
    ] {
        check_fields(&json!({ "retry": retry }), ["RETRY_INVALID /steps/0/retry"]);
    }
}

#[test]
fn invalid_timeouts_are_rejected() {
    for timeout in [json!(0), json!(-1), json!("1"), json!(900_001)] {
        check_fields(
            &json!({ "timeoutMs": timeout }),
            ["TIMEOUT_INVALID /steps/0/timeoutMs"],
        );
    }
}

#[test]
fn the_skill_and_action_must_be_installed() {
    check_fields(
        &json!({ "uses": "none/act" }),
        ["UNKNOWN_SKILL /steps/0/uses"],
    );
    check_fields(
        &json!({ "uses": "ops@2.0.0/act" }),
        ["UNKNOWN_SKILL /steps/0/uses"],
    );
    check_fields(
        &json!({ "uses": "ops/none" }),
        ["UNKNOWN_ACTION /steps/0/uses"],
    );
}

#[test]
fn the_skill_must_be_enabled() {
    let mut registry = Registry::standard();
    registry.disable("ops", None);
    for uses in ["ops/act", "ops@1.0.0/act"] {
        let draft = draft(&[json!({ "id": "a", "uses": uses })]);
        assert_eq!(
            findings_for(&registry, &draft),
            ["SKILL_DISABLED /steps/0/uses"]
        );
    }
}

#[test]
fn inputs_must_match_the_action_schema() {
    check_step(
        refund(&json!({ "order": "1" })),
        ["INPUT_INVALID /steps/0/with"],
    );
    check_step(
        refund(&json!({ "order": 1, "minor": 100_001 })),
        [
            "INPUT_INVALID /steps/0/with/minor",
            "INPUT_INVALID /steps/0/with/order",
        ],
    );
    check_step(
        refund(&json!({ "order": "1", "minor": 1, "more": 1 })),
        ["INPUT_INVALID /steps/0/with"],
    );
}

#[test]
fn inputs_resolved_at_run_time_are_not_validated_at_compile_time() {
    let from = json!({ "$from": "/steps/a/output/total" });
    let with = json!({ "order": { "$secret": "number" }, "minor": from });
    check(&draft(&[lookup("a"), refund(&with)]), []);
}

#[test]
fn an_invalid_schema_is_reported_as_a_skill_error() {
    let mut registry = Registry::standard();
    let metadata = json!({ "actions": {
        "act": { "input": { "type": 7 }, "output": {}, "effect": "read", "risk": "low" },
    }});
    registry.install("broken", "1.0.0", &metadata);
    let draft = draft(&[json!({ "id": "a", "uses": "broken/act" })]);
    assert_eq!(
        findings_for(&registry, &draft),
        ["SKILL_INVALID /steps/0/with"]
    );
}

#[test]
fn dependency_cycles_are_rejected() {
    let step = |id: &str, needs: &[&str]| json!({ "id": id, "uses": "ops/act", "needs": needs });
    check(
        &draft(&[
            step("a", &["b"]),
            step("b", &["c"]),
            step("c", &["a"]),
            step("d", &["a"]),
        ]),
        ["CYCLE /steps/0/needs"],
    );
    check(
        &draft(&[
            step("a", &["b"]),
            step("b", &["a"]),
            step("c", &["d"]),
            step("d", &["c"]),
        ]),
        ["CYCLE /steps/0/needs", "CYCLE /steps/2/needs"],
    );
    // A binding is also a dependency. The error in the first step does not shift the paths of the others.
    let mut bound = step("b", &[]);
    bound["with"] = json!({ "x": { "$from": "/steps/c/output/y" } });
    check(
        &draft(&[json!(1), bound, step("c", &["b"])]),
        ["STEP_INVALID /steps/0", "CYCLE /steps/1/needs"],
    );
}

#[test]
fn a_binding_must_have_a_known_form() {
    for with in [
        json!({ "$from": 1 }),
        json!({ "$from": "a/output" }),
        json!({ "$from": "/steps/b/input" }),
        json!({ "$from": "/steps/b/outputs" }),
        json!({ "$from": "/steps/b/output", "else": 1 }),
        json!({ "$secret": "" }),
        json!({ "$env": "HOME" }),
        json!({ "$param": "no pointer" }),
    ] {
        let step = act(&json!({ "with": { "x": with } }));
        check(
            &draft(&[step, lookup("b")]),
            ["BINDING_INVALID /steps/0/with/x"],
        );
    }
}

#[test]
fn a_binding_must_reference_an_existing_output_of_another_step() {
    let x = |from: &str| act(&json!({ "with": { "x": { "$from": from } } }));
    check_step(
        x("/steps/z/output"),
        ["BINDING_UNKNOWN_STEP /steps/0/with/x"],
    );
    check_step(x("/steps/a/output/y"), ["SELF_DEPENDENCY /steps/0/with/x"]);
    for (pointer, finding) in [
        ("", None),
        ("/name", None),
        ("/lines/0", None),
        ("/none", Some("BINDING_UNKNOWN_OUTPUT /steps/0/with/x")),
        (
            "/total/deeper",
            Some("BINDING_UNKNOWN_OUTPUT /steps/0/with/x"),
        ),
    ] {
        let step = x(&format!("/steps/b/output{pointer}"));
        let findings = findings_for(&Registry::standard(), &draft(&[step, lookup("b")]));
        assert_eq!(
            findings,
            finding.into_iter().collect::<Vec<_>>(),
            "{pointer}"
        );
    }
}

#[test]
fn a_binding_must_match_the_input_type() {
    let with = |pointer: &str| {
        refund(&json!({
            "order": "1",
            "minor": { "$from": format!("/steps/a/output/{pointer}") },
        }))
    };
    check(&draft(&[lookup("a"), with("total")]), []);
    check(
        &draft(&[lookup("a"), with("name")]),
        ["BINDING_TYPE /steps/1/with/minor"],
    );
}

#[test]
fn parameters_are_only_allowed_in_playbooks() {
    check_fields(
        &json!({ "with": { "x": { "$param": "/order" } } }),
        ["PARAM_OUTSIDE_PLAYBOOK /steps/0/with/x"],
    );
}

#[test]
fn large_numbers_are_valid_inputs() {
    check_fields(
        &json!({ "with": { "x": u64::MAX, "y": [1e300, i64::MIN] } }),
        [],
    );
}

#[test]
fn a_draft_with_seven_errors_reports_exactly_those_seven() {
    check(
        &draft(&[
            json!({ "id": "a", "uses": "ops/lookup", "with": { "order": 7 } }),
            json!({ "id": "b", "uses": "nobody.knows/it" }),
            json!({ "id": "c", "uses": "ops/act", "needs": ["missing"] }),
            json!({ "id": "d", "uses": "ops/act", "compensate": "always" }),
            json!({ "id": "e", "uses": "ops/act", "retry": { "maxAttempts": 0 } }),
            json!({ "id": "f", "uses": "ops/act", "with": { "x": { "$from": "/steps/a/output/no" } } }),
            json!({ "id": "a", "uses": "ops/act" }),
        ]),
        [
            "INPUT_INVALID /steps/0/with/order",
            "UNKNOWN_SKILL /steps/1/uses",
            "UNKNOWN_STEP /steps/2/needs/0",
            "COMPENSATE_INVALID /steps/3/compensate",
            "RETRY_INVALID /steps/4/retry",
            "BINDING_UNKNOWN_OUTPUT /steps/5/with/x",
            "STEP_ID_DUPLICATE /steps/6/id",
        ],
    );
}

#[test]
fn findings_suggest_a_fix() {
    let draft = draft(&[json!({ "id": "a", "uses": "ops/none" })]);
    let error = Registry::standard().compile(&draft).unwrap_err();
    assert_eq!(
        error.findings[0].message,
        "skill `ops` has no action `none`; available actions: act, lookup, refund"
    );
}

#[test]
fn findings_do_not_depend_on_unrelated_skills() {
    let mut registry = Registry::standard();
    registry.install("other", "1.0.0", &registry::ops());
    let draft = draft(&[json!({ "id": "a", "uses": "none/act" })]);
    assert_eq!(
        findings_for(&registry, &draft),
        findings_for(&Registry::standard(), &draft)
    );
}

#[test]
fn inputs_over_the_size_limit_are_rejected() {
    let large = "x".repeat(contracts::size::INPUT_BYTES_MAX);
    check_fields(
        &json!({ "with": { "text": large } }),
        ["INPUT_TOO_LARGE /steps/0/with"],
    );
}

#[test]
fn the_number_of_findings_is_limited() {
    let findings = findings_for(
        &Registry::standard(),
        &draft(&[act(&json!({ "needs": vec![1; 100_000] }))]),
    );
    assert_eq!(findings.len(), compiler::draft::FINDINGS_MAX + 1);
    let is_overflow = |it: &&String| it.starts_with("TOO_MANY_FINDINGS");
    assert_eq!(findings.iter().filter(is_overflow).count(), 1);
}
