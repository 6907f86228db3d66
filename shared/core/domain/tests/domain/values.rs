//! Tests for input values: string templates, literals and defaults.

use compiler::{
    binding::{StepResult, resolve},
    rules::Rules,
};
use contracts::plan::Finding;
use domain::execution::StepState;
use expect_test::{Expect, expect};
use proptest::{prop_assert_eq, proptest};
use serde_json::{Value, json};

use super::kit::{
    Input, Registry, codes_and_paths, describe_findings, draft, given, given_running, registry,
    step, step_with, submission, submitted,
};

fn step_b(with: &Value) -> Value {
    step_with("b", &json!({ "with": with }))
}

/// Returns the inputs that the worker receives for `with`, after step `a` has completed with this output.
fn inputs(with: &Value, output: &Value) -> Result<Value, String> {
    let world = given_running(&[step("a"), step_b(with)]).after_output("a", output.clone());
    match &world.step("b").state {
        StepState::Proposed { inputs, .. } => Ok((**inputs).clone()),
        _ => Err(world.failure_message()),
    }
}

#[track_caller]
fn check(with: &Value, output: &Value, expected: &Expect) {
    let inputs = inputs(with, output);
    expected.assert_eq(&inputs.map_or_else(|why| why, |inputs| inputs.to_string()));
}

/// Returns a plan in which a lookup `a` precedes this step.
fn after_lookup(step: Value) -> [Value; 2] {
    let lookup = json!({ "id": "a", "uses": "ops/lookup", "with": { "order": "1" } });
    [lookup, step]
}

fn findings(rules: Rules, with: &Value) -> Vec<Finding> {
    Registry::standard().findings(rules, &draft(&after_lookup(step_b(with))))
}

#[track_caller]
fn assert_rejected(with: &Value, expected: &Expect) {
    expected.assert_eq(&describe_findings(&after_lookup(step_b(with))));
}

#[test]
fn a_template_interpolates_output_values() {
    check(
        &json!({ "body": { "$text": "Dear {{/steps/a/output/name}}, {{ /steps/a/output/sum }} is {{/steps/a/output/paid}}." } }),
        &json!({ "name": "{{Ann}}", "sum": 12_345_678_901_234_567_u64, "paid": true }),
        &expect![[r#"{"body":"Dear {{Ann}}, 12345678901234567 is true."}"#]],
    );
    check(
        &json!({ "body": { "$text": "{{/steps/a/output/0}} {{/steps/a/output/1}} {{/steps/a/output/2}}" } }),
        &json!([0.1, 1e21, 100.0]),
        &expect![[r#"{"body":"0.1 1000000000000000000000 100"}"#]],
    );
}

#[test]
fn braces_are_escaped_by_doubling() {
    check(
        &json!({ "x": { "$text": "{{{{ {{{/steps/a/output}}} {{{{/steps/a/output}} { }}" } }),
        &json!(7),
        &expect![[r#"{"x":"{{ {7} {{/steps/a/output}} { }}"}"#]],
    );
    check(
        &json!({ "x": "Dear {{/steps/a/output}}", "y": { "$from": "/steps/a/output" } }),
        &json!(7),
        &expect![[r#"{"x":"Dear {{/steps/a/output}}","y":7}"#]],
    );
}

#[test]
fn a_template_rejects_lists_objects_and_null() {
    let text = json!({ "x": { "$text": "{{/steps/a/output/value}}" } });
    for value in [json!([1]), json!({ "a": 1 }), json!(null)] {
        let why = inputs(&text, &json!({ "value": value })).unwrap_err();
        assert!(
            why.contains("`$text` accepts only strings, numbers"),
            "{why}"
        );
    }
    check(
        &text,
        &json!({ "value": [] }),
        &expect![
            "cannot resolve the inputs of step `b`: /x: the output of step `a` has a list at `/value`, but `$text` accepts only strings, numbers and booleans"
        ],
    );
}

#[test]
fn a_default_replaces_a_missing_value() {
    let with = json!({
        "note": { "$from": "/steps/a/output/note", "default": null },
        "text": { "$text": "{{/steps/a/output/name|customer}}{{/steps/a/output/more|}}" },
    });
    check(
        &with,
        &json!({}),
        &expect![[r#"{"note":null,"text":"customer"}"#]],
    );
    check(
        &with,
        &json!({ "note": "hi", "name": "Ann", "more": null }),
        &expect![[r#"{"note":"hi","text":"Ann"}"#]],
    );
}

#[test]
fn a_default_applies_only_after_the_step_has_finished() {
    let with = json!({ "$from": "/steps/a/output", "default": 1 });
    assert!(resolve(&with, |_| None).is_err());
    assert_eq!(resolve(&with, |_| Some(StepResult::Skipped)), Ok(json!(1)));
}

#[test]
fn literals_are_passed_through_unchanged() {
    let filter = json!({ "$gte": 21, "$from": "/steps/a/output", "deep": [{ "$text": "{{x}}" }] });
    check(
        &json!({ "filter": { "$literal": filter }, "x": { "$from": "/steps/a/output" } }),
        &json!(1),
        &expect![[
            r#"{"filter":{"$gte":21,"$from":"/steps/a/output","deep":[{"$text":"{{x}}"}]},"x":1}"#
        ]],
    );
    let world = given_running(&[step_b(&json!({ "filter": { "$literal": filter } }))]);
    let planned = &world.plan().steps[0];
    assert!(!planned.has_bindings() && planned.needs.is_empty());
    let given = world.execution().effective_for(planned).inputs();
    assert_eq!(given, Ok(json!({ "filter": filter })));
}

#[test]
fn a_plan_stores_inputs_in_their_simplest_form() {
    let with = json!({ "a": { "$literal": { "b": [1] } }, "c": { "$text": "{{{{d" } });
    let world = given(&[step_b(&with)]).planned();
    let planned = &world.plan().steps[0];
    assert_eq!(planned.with, json!({ "a": { "b": [1] }, "c": "{{d" }));
}

#[test]
fn errors_in_templates_literals_and_defaults_are_reported() {
    assert_rejected(
        &json!({
            "a": { "$text": "{{/steps/a/output/lines}}" },
            "b": { "$text": "{{/steps/a/output/none}}" },
            "c": { "$text": "{{/steps/z/output}}" },
            "d": { "$text": "{{name}}" },
            "e": { "$text": "{{/steps/a/output" },
            "f": { "$text": "{{/secrets/bank}}" },
            "g": { "$text": "{{/params/x}}" },
            "h": { "$text": 1 },
            "i": { "$literal": [{ "$secret": "bank" }] },
            "j": { "$from": "/steps/a/output/total", "default": { "$secret": "bank" } },
            "k": { "$gte": 21 },
        }),
        &expect![[r"
            BINDING_TYPE /steps/1/with/a: the output has type array, but `$text` accepts only strings, numbers and booleans
            BINDING_UNKNOWN_OUTPUT /steps/1/with/b: the output of step `a` has no value at `/none`
            BINDING_UNKNOWN_STEP /steps/1/with/c: unknown step `z`
            BINDING_INVALID /steps/1/with/d: invalid placeholder `name`: expected `/steps/<id>/output/<pointer>`, `/params/<pointer>` or `/item/<pointer>`; escape a literal `{{` as `{{{{`
            BINDING_INVALID /steps/1/with/e: `{{` has no closing `}}`; escape a literal `{{` as `{{{{`
            BINDING_INVALID /steps/1/with/f: `$text` cannot contain secrets because its result is stored: pass the secret as a separate input with `$secret`
            PARAM_OUTSIDE_PLAYBOOK /steps/1/with/g: `/params` is only available in a playbook: use a literal value
            BINDING_INVALID /steps/1/with/h: `$text` must be a string
            BINDING_INVALID /steps/1/with/i: plain data cannot contain a `$secret` field: the worker would replace it with a secret
            BINDING_INVALID /steps/1/with/j: a default must be plain data: its field names cannot start with `$`
            BINDING_INVALID /steps/1/with/k: unknown binding `$gte`: use `$from`, `$first`, `$param`, `$item`, `$text` or `$secret`, or wrap plain data in `$literal`"]],
    );
}

#[test]
fn inputs_are_validated_as_far_as_they_are_known() {
    let refund = |with: Value| {
        let step = json!({ "id": "b", "uses": "ops/refund", "with": with });
        let draft = draft(&after_lookup(step));
        codes_and_paths(&Registry::standard().findings(Rules::NEWEST, &draft))
    };
    let name = json!({ "$text": "{{/steps/a/output/name}}" });
    assert_eq!(
        refund(json!({ "order": name, "minor": name })),
        ["BINDING_TYPE /steps/1/with/minor"]
    );
    let total = json!({ "$from": "/steps/a/output/total", "default": "none" });
    assert_eq!(
        refund(json!({ "order": { "$text": "1" }, "minor": total })),
        ["BINDING_TYPE /steps/1/with/minor"]
    );
    assert_eq!(
        refund(json!({ "order": { "$literal": 7 }, "minor": 1 })),
        ["INPUT_INVALID /steps/1/with/order/$literal"]
    );
}

/// Replay must derive the same findings for an old rejection.
#[test]
fn older_rules_reject_the_same_drafts_for_the_same_reasons() {
    let with = json!({
        "a": { "$text": "hello" },
        "b": { "$literal": 1 },
        "c": { "$from": "/steps/a/output", "default": 1 },
    });
    let found = findings(Rules::of(1).unwrap(), &with);
    let found: Vec<&str> = found.iter().map(|it| it.message.as_str()).collect();
    assert_eq!(
        found,
        [
            "unknown binding `$text`: use `$from`, `$param` or `$secret`",
            "`$literal` must be a string",
            "`$from` cannot be combined with other fields in the same object",
        ]
    );
    assert!(findings(Rules::NEWEST, &with).is_empty());
}

fn with_playbook(with: &Value) -> Registry {
    let mut metadata = registry::ops();
    metadata["playbooks"] = json!({ "greet": {
        "params": { "type": "object", "required": ["name"], "properties": {
            "name": { "type": "string", "default": "nobody" },
            "tone": { "properties": { "loud": { "default": false } }, "default": {} },
        } },
        "draft": { "steps": [step("a"), step_b(with)] },
    } });
    Registry::with_ops(&metadata)
}

/// Returns the inputs in the playbook's plan, or its findings.
fn filled(with: &Value, params: &Value) -> Result<Value, Vec<String>> {
    let mut submission = submission(None);
    submission.metadata = json!({ "playbook": "greet", "params": params })
        .as_object()
        .cloned();
    let world = submitted(submission)
        .catalogue(|registry| *registry = with_playbook(with))
        .when(Input::Planner);
    match world.execution().compiled() {
        Some(compiled) => Ok(compiled.plan.steps[1].with.clone()),
        None => Err(codes_and_paths(
            &world.record().findings.unwrap_or_default(),
        )),
    }
}

#[test]
fn parameters_can_be_interpolated_and_have_defaults() {
    let with = json!({
        "text": { "$text": "Dear {{/params/name}}{{/params/title|}}" },
        "loud": { "$param": "/tone/loud" },
        "note": { "$param": "/note", "default": "none" },
    });
    assert_eq!(
        filled(&with, &json!({})),
        Ok(json!({ "text": "Dear nobody", "loud": false, "note": "none" }))
    );
    assert_eq!(
        filled(
            &with,
            &json!({ "name": "Ann", "tone": { "loud": true }, "note": "x", "title": 1 })
        ),
        Ok(json!({ "text": "Dear Ann1", "loud": true, "note": "x" }))
    );
    let list = json!({ "text": { "$text": "{{/params/list}}{{/params/none}}" } });
    assert_eq!(
        filled(&list, &json!({ "list": [] })),
        Err(vec![
            "BINDING_TYPE /steps/1/with/text".to_owned(),
            "PARAM_MISSING /steps/1/with/text".to_owned(),
        ])
    );
}

proptest! {
    /// A caller's value is always literal text, even if the template interpolates an output next to it.
    #[test]
    fn a_parameter_cannot_inject_an_output_reference(name in "[{}a/|]{0,12}") {
        let with = json!({ "x": { "$text": "{{/params/name}}{{/steps/a/output}}{{/params/name}}{" } });
        let planned = filled(&with, &json!({ "name": name })).unwrap();
        let given = resolve(&planned, |_| Some(StepResult::Output(&Value::Bool(true))));
        prop_assert_eq!(given, Ok(json!({ "x": format!("{name}true{name}{{") })));
    }
}

#[test]
fn rules_2_reject_large_integers_and_large_inputs() {
    let codes = |rules, with: &Value| -> Vec<String> {
        let found = findings(Rules::of(rules).unwrap(), with).into_iter();
        found.map(|finding| finding.code).collect()
    };
    let with = json!({ "id": u64::MAX, "text": "x".repeat(300 * 1024) });
    assert_eq!(codes(2, &with), ["INPUT_TOO_LARGE", "NUMBER_NOT_EXACT"]);
    assert_eq!(codes(3, &with), [""; 0]);
}

#[test]
fn a_large_integer_keeps_its_digits_in_bindings() {
    let with = json!({
        "id": { "$from": "/steps/a/output/id" },
        "path": { "$text": "/posts/{{/steps/a/output/id}}" },
    });
    let expected = json!({ "id": u64::MAX, "path": "/posts/18446744073709551615" });
    assert_eq!(inputs(&with, &json!({ "id": u64::MAX })), Ok(expected));
}
