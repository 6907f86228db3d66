//! Tests for step conditions: which are valid, and how they affect other steps.

use compiler::{
    compile::{Source, compile, compile_with_rules},
    condition::{LENGTH_MAX, evaluate},
    rules::Rules,
};
use contracts::{canonical, events::planner::PlanSource, plan::Status};
use domain::execution::attempt_outcome::Outcome;
use expect_test::{Expect, expect};
use serde_json::{Value, json};

use super::kit::{Input, Shop, World, after, draft, given, shop, step, workspace};

fn when(id: &str, condition: &str) -> Value {
    let mut step = step(id);
    step["when"] = json!(condition);
    step
}

fn later(id: &str, after: &[&str]) -> Value {
    let mut step = step(id);
    step["after"] = json!(after);
    step
}

fn gives(step: &str, output: &Value) -> Input {
    Input::Result(step.parse().unwrap(), 1, Outcome::completed(output.clone()))
}

fn reason(world: &World, id: &str) -> String {
    let record = domain::record::record(world.known());
    let mut steps = record.steps.into_iter().flatten();
    let step = steps.find(|step| step.id.as_str() == id).unwrap();
    step.skipped_because.unwrap_or_default()
}

#[test]
fn a_step_runs_if_its_condition_is_true() {
    let plan = [step("a"), when("b", "steps.a.output.amount > 100.0")];
    given(&plan)
        .driven()
        .when(gives("a", &json!({ "amount": 101 })))
        .when_woken(1)
        .then(["b started #1"]);
    let world = given(&plan)
        .driven()
        .when(gives("a", &json!({ "amount": 100 })))
        .when_woken(1)
        .then(["b skipped", "completed"])
        .again()
        .then_nothing()
        .is(Status::Completed);
    expect!["its condition is false: steps.a.output.amount > 100.0"]
        .assert_eq(&reason(&world, "b"));
}

#[test]
fn skipping_propagates_through_needs_but_not_through_after() {
    let mut note = step("e");
    note["with"] = json!({ "x": { "$from": "/steps/b/output/x", "default": 0 } });
    let world = given(&[
        step("a"),
        when("b", "steps.a.output == 1"),
        after("c", &["b"]),
        later("d", &["b", "c"]),
        note,
        when("f", "size(steps.c.output) > 0"),
    ])
    .driven()
    .when(gives("a", &json!(2)))
    .when_woken(1)
    .then([
        "b skipped",
        "e proposed: InputsKnown",
        "c skipped",
        "d started #1",
        "f skipped",
    ]);
    expect!["required step `b` was skipped"].assert_eq(&reason(&world, "c"));
    expect!["required step `c` was skipped"].assert_eq(&reason(&world, "f"));
    let ended = world
        .when_succeeded("d")
        .when(Input::Verifier)
        .when_woken(1);
    let ended = ended
        .when_succeeded("e")
        .when_woken(1)
        .is(Status::Completed);
    let explained =
        domain::record::explanation::explain_execution(&domain::record::record(ended.known()));
    let text = explained[0].text.split(", ").nth(1).unwrap_or_default();
    expect!["skipping step `b` and 2 other steps: its condition is false: steps.a.output == 1."]
        .assert_eq(text);
}

#[test]
fn a_skipped_step_requests_no_approval() {
    given(&[step("a"), when("b", "steps.a.output")])
        .says("b", super::kit::assist())
        .driven()
        .when(gives("a", &json!(false)))
        .when_woken(1)
        .then(["b skipped", "completed"]);
}

#[test]
fn a_condition_that_cannot_be_evaluated_fails_the_run() {
    let world = given(&[step("a"), when("b", "steps.a.output.amount > 100")])
        .driven()
        .when(gives("a", &json!({ "amount": "much" })))
        .when_woken(1)
        .then(["failed: STEP_FAILED"]);
    let failure = domain::record::record(world.known()).failure.unwrap();
    expect!["cannot evaluate the condition of step `b`: cannot compare a string with a number: steps.a.output.amount > 100"]
        .assert_eq(&failure.message.unwrap());
}

#[test]
fn a_pause_defers_condition_evaluation() {
    let world = given(&[step("a"), when("b", "steps.a.output")]).driven();
    super::kit::paused(world)
        .when(gives("a", &json!(false)))
        .when_woken(1)
        .then_nothing();
}

fn findings_on(steps: &[Value]) -> String {
    let draft = draft(steps);
    let source = Source::Draft {
        draft: &draft,
        origin: PlanSource::Intent,
    };
    let refused = compile(source, &workspace(), &Shop::stocked().catalogue).err();
    let found = refused.into_iter().flat_map(|refused| refused.findings);
    let told = found.map(|it| format!("{} {}: {}", it.code, it.path, it.message));
    told.collect::<Vec<_>>().join("\n")
}

#[track_caller]
fn refused(condition: &str, expected: &Expect) {
    let look = json!({ "id": "a", "uses": "ops/lookup", "with": { "order": "1" } });
    expected.assert_eq(&findings_on(&[look, when("b", condition)]));
}

#[test]
fn a_condition_can_only_reference_existing_values() {
    refused(
        "steps.a.output.totl > 1",
        &expect![
            "WHEN_INVALID /steps/1/when: `steps.a.output` has no field `totl`: it has `lines`, `name`, `total`"
        ],
    );
    refused(
        "has(steps.a.output.name.first)",
        &expect![
            "WHEN_INVALID /steps/1/when: `steps.a.output.name` is a string and has no field `first`"
        ],
    );
    refused(
        "steps.z.output == 1",
        &expect!["UNKNOWN_STEP /steps/1/when: unknown step `z`"],
    );
    refused(
        "steps.b.output == 1",
        &expect!["SELF_DEPENDENCY /steps/1/when: the condition of step `b` reads its own output"],
    );
    refused(
        "steps.a.total > 1",
        &expect![
            "WHEN_INVALID /steps/1/when: `steps.a` has no field `total`: a condition can only read its `output`"
        ],
    );
    refused(
        "steps.a > 1",
        &expect![[
            r#"WHEN_INVALID /steps/1/when: only the `output` of `steps.a` can be read: use `steps.a.output`, or `steps["an-id"].output` for an ID that contains `-`"#
        ]],
    );
    refused(
        "total > 1",
        &expect![
            "WHEN_INVALID /steps/1/when: unknown variable `total`: use `steps.<id>.output`, `params.<name>` in a playbook, or `item` in a step with `forEach`"
        ],
    );
    refused(
        "params.total > 1",
        &expect![
            "PARAM_OUTSIDE_PLAYBOOK /steps/1/when: `params` is only available in a playbook: use a literal value"
        ],
    );
    refused(
        "steps.a.output.lines.all(line, line.x == 1)",
        &expect!["WHEN_INVALID /steps/1/when: `line` is a string and has no field `x`"],
    );
}

/// A schema that lists properties and omits `additionalProperties` is treated as closed.
#[test]
fn a_condition_cannot_read_a_field_that_the_schema_does_not_list() {
    let refused = |output: Value| {
        let mut metadata = shop::ops();
        metadata["actions"]["act"]["output"] = output;
        let mut shop = Shop::stocked();
        shop.install("ops", "1.1.0", &metadata);
        let draft = draft(&[step("a"), when("b", "steps.a.output.amont > 1")]);
        let source = Source::Draft {
            draft: &draft,
            origin: PlanSource::Intent,
        };
        compile(source, &workspace(), &shop.catalogue).is_err()
    };
    let listed = json!({ "properties": { "amount": {} } });
    assert!(refused(listed.clone()));
    let mut open = listed;
    open["additionalProperties"] = json!(true);
    assert!(!refused(open));
    assert!(!refused(json!({ "type": "object" })));
}

#[test]
fn conditions_are_type_checked_and_must_be_boolean() {
    refused(
        "steps.a.output.total",
        &expect!["WHEN_INVALID /steps/1/when: a condition must be a boolean, not a number"],
    );
    refused(
        "steps.a.output.total > 'x'",
        &expect!["WHEN_INVALID /steps/1/when: cannot compare a number with a string"],
    );
    refused(
        "steps.a.output.name == 1",
        &expect!["WHEN_INVALID /steps/1/when: a string never equals a number"],
    );
    refused(
        "steps.a.output.name && true",
        &expect![
            "WHEN_INVALID /steps/1/when: each operand of `&&` and `||` must be a boolean, not a string"
        ],
    );
    refused(
        "steps.a.output.lines.map(line, size(line))",
        &expect!["WHEN_INVALID /steps/1/when: a condition must be a boolean, not a list"],
    );
    refused("steps.a.output.name != null", &expect![""]);
    refused(
        "steps.a.output.lines.exists(line, line.startsWith('x')) ? true : steps.a.output.total in [1, 2]",
        &expect![""],
    );
}

#[test]
fn a_condition_must_use_supported_syntax() {
    refused(
        "steps.a.output.total >",
        &expect![
            "WHEN_INVALID /steps/1/when: at character 23: Syntax error: mismatched input '<EOF>'"
        ],
    );
    refused(
        "steps.a.output.name.matches('a+')",
        &expect![
            "WHEN_INVALID /steps/1/when: unknown function `matches`; supported functions: `has`, `size`, `int`, `double`, `contains`, `startsWith`, `endsWith`, `all`, `exists`, `exists_one`, `filter` and `map`"
        ],
    );
    refused(
        "timestamp('2026-01-01T00:00:00Z') > now()",
        &expect![
            "WHEN_INVALID /steps/1/when: unknown function `timestamp`; supported functions: `has`, `size`, `int`, `double`, `contains`, `startsWith`, `endsWith`, `all`, `exists`, `exists_one`, `filter` and `map`"
        ],
    );
    refused(
        "{'a': 1} == steps.a.output",
        &expect!["WHEN_INVALID /steps/1/when: object literals are not supported in conditions"],
    );
    refused(
        "[1].all(a, [1].all(b, [1].all(c, true)))",
        &expect![
            "WHEN_INVALID /steps/1/when: `all`, `exists`, `exists_one`, `filter` and `map` can be nested at most 2 levels deep"
        ],
    );
    let long = format!("{}true", " ".repeat(LENGTH_MAX));
    refused(
        &long,
        &expect![
            "WHEN_INVALID /steps/1/when: the condition is 1004 bytes long, but the limit is 1000: move the logic into a separate step"
        ],
    );
    let deep = format!("{}true", "!(".repeat(60)) + &")".repeat(60);
    refused(
        &deep,
        &expect!["WHEN_INVALID /steps/1/when: the condition is nested more than 40 levels deep"],
    );
    let mut number = step("b");
    number["when"] = json!(1);
    expect!["WHEN_INVALID /steps/0/when: `when` must be a string containing a condition, such as `steps.order.output.amount > 100.0`"].assert_eq(&findings_on(&[number]));
}

#[test]
fn cycles_through_after_are_rejected() {
    let found = findings_on(&[later("a", &["b", "a", "z"]), when("b", "steps.a.output")]);
    expect![[r"
        SELF_DEPENDENCY /steps/0/after/1: step `a` cannot run after itself
        UNKNOWN_STEP /steps/0/after/2: unknown step `z`
        CYCLE /steps/0/needs: dependency cycle: `a` → `b` → `a`"]]
    .assert_eq(&found);
}

#[test]
fn conditions_are_stored_in_the_plan_without_changing_other_steps() {
    let world = given(&[step("a"), later("b", &["a"]), when("c", "steps.a.output")]).planned();
    let plan = &world.known().compiled().unwrap().plan;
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
    let source = Source::Draft {
        draft: &draft,
        origin: PlanSource::Intent,
    };
    let rules = Rules::of(1).unwrap();
    let refused =
        compile_with_rules(rules, source, &workspace(), &Shop::stocked().catalogue).unwrap_err();
    let messages: Vec<&str> = refused
        .findings
        .iter()
        .map(|it| it.message.as_str())
        .collect();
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
        let mut metadata = shop::ops();
        let mut step = step("a");
        step["when"] = condition;
        metadata["playbooks"] = json!({ "p": {
            "params": { "type": "object", "properties": { "most": { "default": 7 }, "text": {} }, "additionalProperties": false },
            "draft": { "steps": [step] },
        } });
        let mut shop = Shop::stocked();
        shop.install("ops", "1.1.0", &metadata);
        let asked = json!({ "playbook": "p", "params": { "text": "true" } });
        let workspace = workspace();
        let source =
            compiler::compile::find_playbook("", asked.as_object(), &workspace, &shop.catalogue);
        compile(source.unwrap().unwrap(), &workspace, &shop.catalogue)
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

    let refused = |condition: Value| compiled(condition).unwrap_err().findings;
    assert_eq!(
        refused(json!({ "$param": "/text" }))[0].code,
        "WHEN_INVALID"
    );
    assert_eq!(
        refused(json!("params.mots > 5"))[0].message,
        "`params` has no field `mots`: it has `most`, `text`"
    );
}
