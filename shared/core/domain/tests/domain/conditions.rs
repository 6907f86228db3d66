//! Tests for step conditions: which are valid, and how they affect other steps.

use compiler::{
    compile::compile,
    condition::{LENGTH_MAX, evaluate},
    rules::Rules,
};
use contracts::{canonical, plan::Status};
use domain::trace::{Payloads, entries};
use expect_test::{Expect, expect};
use serde_json::{Value, json};

use super::kit::{
    Registry, World, after, describe_findings, draft, given, given_running, registry, step,
    step_with, workspace,
};

fn when(id: &str, condition: &str) -> Value {
    step_with(id, &json!({ "when": condition }))
}

fn later(id: &str, after: &[&str]) -> Value {
    step_with(id, &json!({ "after": after }))
}

fn reason(world: &World, id: &str) -> String {
    world.summary(id).skipped_because.unwrap_or_default()
}

#[test]
fn a_step_runs_if_its_condition_is_true() {
    let plan = [step("a"), when("b", "steps.a.output.amount > 100.0")];
    given_running(&plan)
        .after_output("a", json!({ "amount": 101 }))
        .then(["b started #1"]);
    let world = given_running(&plan)
        .after_output("a", json!({ "amount": 100 }))
        .then(["b skipped", "completed"])
        .then_idempotent()
        .has_status(Status::Completed);
    expect!["its condition is false: steps.a.output.amount > 100.0"]
        .assert_eq(&reason(&world, "b"));
}

#[test]
fn a_masked_trace_tells_a_false_condition_from_a_missing_step() {
    let plan = [
        step("a"),
        when("b", "steps.a.output.amount > 100.0"),
        after("c", &["b"]),
    ];
    let world = given_running(&plan)
        .after_output("a", json!({ "amount": 100 }))
        .then(["b skipped", "c skipped", "completed"]);
    let trace = entries(&world.log, Payloads::Masked);
    let reasons: Vec<_> = trace
        .iter()
        .filter(|it| it.event.as_deref() == Some("execution.step.skipped"))
        .map(|it| &it.metadata.as_ref().unwrap()["reason"])
        .collect();
    assert_eq!(
        reasons,
        [
            "its condition is false",
            "another step or the run did not complete"
        ]
    );
}

#[test]
fn skipping_propagates_through_needs_but_not_through_after() {
    let mut note = step("e");
    note["with"] = json!({ "x": { "$from": "/steps/b/output/x", "default": 0 } });
    let world = given_running(&[
        step("a"),
        when("b", "steps.a.output == 1"),
        after("c", &["b"]),
        later("d", &["b", "c"]),
        note,
        when("f", "size(steps.c.output) > 0"),
    ])
    .after_output("a", json!(2))
    .then([
        "b skipped",
        "e proposed: InputsKnown",
        "c skipped",
        "d started #1",
        "f skipped",
    ]);
    expect!["required step `b` was skipped"].assert_eq(&reason(&world, "c"));
    expect!["required step `c` was skipped"].assert_eq(&reason(&world, "f"));
    let ended = world.when_succeeded("d").after_evaluation();
    let ended = ended.after_success("e").has_status(Status::Completed);
    let explained = domain::record::explanation::explain_execution(&ended.record());
    let text = explained[0].text.split(", ").nth(1).unwrap_or_default();
    expect!["skipping step `b` and 2 other steps: its condition is false: steps.a.output == 1."]
        .assert_eq(text);
}

#[test]
fn a_skipped_step_requests_no_approval() {
    given(&[step("a"), when("b", "steps.a.output")])
        .with_verdict("b", super::kit::assist())
        .started()
        .after_output("a", json!(false))
        .then(["b skipped", "completed"]);
}

#[test]
fn a_condition_that_cannot_be_evaluated_fails_the_run() {
    let world = given_running(&[step("a"), when("b", "steps.a.output.amount > 100")])
        .after_output("a", json!({ "amount": "much" }))
        .then(["failed: STEP_FAILED"]);

    expect!["cannot evaluate the condition of step `b`: cannot compare a string with a number: steps.a.output.amount > 100"]
        .assert_eq(&world.failure_message());
}

#[test]
fn a_pause_defers_condition_evaluation() {
    let world = given_running(&[step("a"), when("b", "steps.a.output")]);
    super::kit::paused(world)
        .after_output("a", json!(false))
        .then_nothing();
}

#[track_caller]
fn check_findings(condition: &str, expected: &Expect) {
    let look = json!({ "id": "a", "uses": "ops/lookup", "with": { "order": "1" } });
    expected.assert_eq(&describe_findings(&[look, when("b", condition)]));
}

#[test]
fn a_condition_can_only_reference_existing_values() {
    check_findings(
        "steps.a.output.totl > 1",
        &expect![
            "WHEN_INVALID /steps/1/when: `steps.a.output` has no field `totl`: it has `lines`, `name`, `total`"
        ],
    );
    check_findings(
        "has(steps.a.output.name.first)",
        &expect![
            "WHEN_INVALID /steps/1/when: `steps.a.output.name` is a string and has no field `first`"
        ],
    );
    check_findings(
        "steps.z.output == 1",
        &expect!["UNKNOWN_STEP /steps/1/when: unknown step `z`"],
    );
    check_findings(
        "steps.b.output == 1",
        &expect!["SELF_DEPENDENCY /steps/1/when: the condition of step `b` reads its own output"],
    );
    check_findings(
        "steps.a.total > 1",
        &expect![
            "WHEN_INVALID /steps/1/when: `steps.a` has no field `total`: use `output`, `status` or `error`"
        ],
    );
    check_findings(
        "steps.a > 1",
        &expect![[
            r#"WHEN_INVALID /steps/1/when: only the `output`, `status` or `error` of `steps.a` can be read: use `steps.a.output`, or `steps["an-id"].output` for an ID that contains `-`"#
        ]],
    );
    check_findings(
        "total > 1",
        &expect![
            "WHEN_INVALID /steps/1/when: unknown variable `total`: use `steps.<id>.output`, `params.<name>` in a playbook, or `item` in a step with `forEach`"
        ],
    );
    check_findings(
        "params.total > 1",
        &expect![
            "PARAM_OUTSIDE_PLAYBOOK /steps/1/when: `params` is only available in a playbook: use a literal value"
        ],
    );
    check_findings(
        "steps.a.output.lines.all(line, line.x == 1)",
        &expect!["WHEN_INVALID /steps/1/when: `line` is a string and has no field `x`"],
    );
}

/// A schema that lists properties and omits `additionalProperties` is treated as closed.
#[test]
fn a_condition_cannot_read_a_field_that_the_schema_does_not_list() {
    let is_rejected = |output: Value| {
        let mut metadata = registry::ops();
        metadata["actions"]["act"]["output"] = output;
        let draft = draft(&[step("a"), when("b", "steps.a.output.amont > 1")]);
        Registry::with_ops(&metadata).compile(&draft).is_err()
    };
    let listed = json!({ "properties": { "amount": {} } });
    assert!(is_rejected(listed.clone()));
    let mut open = listed;
    open["additionalProperties"] = json!(true);
    assert!(!is_rejected(open));
    assert!(!is_rejected(json!({ "type": "object" })));
}

#[test]
fn conditions_are_type_checked_and_must_be_boolean() {
    check_findings(
        "steps.a.output.total",
        &expect!["WHEN_INVALID /steps/1/when: a condition must be a boolean, not a number"],
    );
    check_findings(
        "steps.a.output.total > 'x'",
        &expect!["WHEN_INVALID /steps/1/when: cannot compare a number with a string"],
    );
    check_findings(
        "steps.a.output.name == 1",
        &expect!["WHEN_INVALID /steps/1/when: a string never equals a number"],
    );
    check_findings(
        "steps.a.output.name && true",
        &expect![
            "WHEN_INVALID /steps/1/when: each operand of `&&` and `||` must be a boolean, not a string"
        ],
    );
    check_findings(
        "steps.a.output.lines.map(line, size(line))",
        &expect!["WHEN_INVALID /steps/1/when: a condition must be a boolean, not a list"],
    );
    check_findings("steps.a.output.name != null", &expect![""]);
    check_findings(
        "steps.a.output.lines.exists(line, line.startsWith('x')) ? true : steps.a.output.total in [1, 2]",
        &expect![""],
    );
}

#[test]
fn a_condition_must_use_supported_syntax() {
    check_findings(
        "steps.a.output.total >",
        &expect![
            "WHEN_INVALID /steps/1/when: at character 23: Syntax error: mismatched input '<EOF>'"
        ],
    );
    check_findings(
        "steps.a.output.name.matches('a+')",
        &expect![
            "WHEN_INVALID /steps/1/when: unknown function `matches`; supported functions: `has`, `size`, `int`, `double`, `contains`, `startsWith`, `endsWith`, `all`, `exists`, `exists_one`, `filter` and `map`"
        ],
    );
    check_findings(
        "timestamp('2026-01-01T00:00:00Z') > now()",
        &expect![
            "WHEN_INVALID /steps/1/when: unknown function `timestamp`; supported functions: `has`, `size`, `int`, `double`, `contains`, `startsWith`, `endsWith`, `all`, `exists`, `exists_one`, `filter` and `map`"
        ],
    );
    check_findings(
        "{'a': 1} == steps.a.output",
        &expect!["WHEN_INVALID /steps/1/when: object literals are not supported in conditions"],
    );
    check_findings(
        "[1].all(a, [1].all(b, [1].all(c, true)))",
        &expect![
            "WHEN_INVALID /steps/1/when: `all`, `exists`, `exists_one`, `filter` and `map` can be nested at most 2 levels deep"
        ],
    );
    let long = format!("{}true", " ".repeat(LENGTH_MAX));
    check_findings(
        &long,
        &expect![
            "WHEN_INVALID /steps/1/when: the condition is 1004 bytes long, but the limit is 1000: move the logic into a separate step"
        ],
    );
    let deep = format!("{}true", "!(".repeat(60)) + &")".repeat(60);
    check_findings(
        &deep,
        &expect!["WHEN_INVALID /steps/1/when: the condition is nested more than 40 levels deep"],
    );
    let mut number = step("b");
    number["when"] = json!(1);
    expect!["WHEN_INVALID /steps/0/when: `when` must be a string containing a condition, such as `steps.order.output.amount > 100.0`"].assert_eq(&describe_findings(&[number]));
}

#[test]
fn cycles_through_after_are_rejected() {
    let found = describe_findings(&[later("a", &["b", "a", "z"]), when("b", "steps.a.output")]);
    expect![[r"
        SELF_DEPENDENCY /steps/0/after/1: step `a` cannot run after itself
        UNKNOWN_STEP /steps/0/after/2: unknown step `z`
        CYCLE /steps/0/needs: dependency cycle: `a` → `b` → `a`"]]
    .assert_eq(&found);
}

#[test]
fn conditions_are_stored_in_the_plan_without_changing_other_steps() {
    let world = given(&[step("a"), later("b", &["a"]), when("c", "steps.a.output")]).planned();
    let plan = world.plan();
    let bytes = canonical::to_bytes(plan).unwrap();
    let text = String::from_utf8(bytes).unwrap();
    assert!(
        text.contains(r#""after":["a"],"id":"b","needs":[]"#),
        "{text}"
    );
    assert!(
        text.contains(r#""when":{"cel":"steps.a.output","engine":2}"#),
        "{text}"
    );
    let first = canonical::to_bytes(&plan.steps[0]).unwrap();
    let first = String::from_utf8(first).unwrap();
    assert!(
        !first.contains("after") && !first.contains("when"),
        "{first}"
    );
}

#[test]
fn older_rules_still_reject_conditions() {
    let draft = draft(&[json!({ "id": "a", "uses": "ops/act", "when": "true", "after": [] })]);
    let findings = Registry::standard().findings(Rules::of(1).unwrap(), &draft);
    let messages: Vec<&str> = findings.iter().map(|it| it.message.as_str()).collect();
    assert_eq!(
        messages,
        [
            "unknown step field `after`: expected one of `id`, `uses`, `needs`, `with`, `retry`, `timeoutMs`",
            "`when` is not supported by this version: remove it",
        ]
    );
}

#[test]
fn a_playbook_condition_can_read_parameters_but_cannot_be_a_parameter() {
    let compiled = |condition: Value| {
        let mut metadata = registry::ops();
        let mut step = step("a");
        step["when"] = condition;
        metadata["playbooks"] = json!({ "p": {
            "params": { "type": "object", "properties": { "most": { "default": 7 }, "text": {} }, "additionalProperties": false },
            "draft": { "steps": [step] },
        } });
        let registry = Registry::with_ops(&metadata);
        let request = json!({ "playbook": "p", "params": { "text": "true" } });
        let workspace = workspace();
        let source = compiler::compile::find_playbook(
            "",
            request.as_object(),
            &workspace,
            &registry.catalogue,
        );
        compile(source.unwrap().unwrap(), &workspace, &registry.catalogue)
    };
    let plan = compiled(json!("params.most > 5 && !has(params.text)"))
        .unwrap()
        .plan;
    let condition = plan.steps[0].when.clone().unwrap();
    assert_eq!(
        Value::Object(condition.params.clone()),
        json!({ "most": 7, "text": "true" })
    );
    assert_eq!(evaluate(&condition, |_| None), Ok(false));

    let findings = |condition: Value| compiled(condition).unwrap_err().findings;
    assert_eq!(
        findings(json!({ "$param": "/text" }))[0].code,
        "WHEN_INVALID"
    );
    assert_eq!(
        findings(json!("params.mots > 5"))[0].message,
        "`params` has no field `mots`: it has `most`, `text`"
    );
}
