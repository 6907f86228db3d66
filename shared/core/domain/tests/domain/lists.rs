//! Tests for `forEach`: the steps that it expands to, and how they affect other steps.

use compiler::rules::Rules;
use contracts::{
    canonical,
    plan::{Plan, Status},
};
use expect_test::{Expect, expect};
use serde_json::{Value, json};

use super::kit::{Registry, after, describe_findings, draft, given_running, step};

/// Checks the steps of a plan, one per line, with their dependencies and inputs.
#[track_caller]
fn check(steps: &[Value], expected: &Expect) {
    let plan = Registry::standard().compile(&draft(steps)).unwrap().plan;
    let lines = plan.steps.iter().map(|step| {
        let names = |ids: &[contracts::ids::StepId]| {
            let names: Vec<&str> = ids.iter().map(contracts::ids::StepId::as_str).collect();
            names.join(",")
        };
        let (needs, after) = (names(&step.needs), names(&step.after));
        format!(
            "{} needs [{needs}] after [{after}] {}\n",
            step.id, step.with
        )
    });
    expected.assert_eq(&lines.collect::<String>());
}

#[track_caller]
fn assert_rejected(steps: &[Value], expected: &Expect) {
    expected.assert_eq(&describe_findings(steps));
}

/// A step `id` for each item of `items`.
fn each(id: &str, items: &Value, with: &Value) -> Value {
    json!({ "id": id, "uses": "ops/act", "forEach": items, "with": with })
}

#[test]
fn each_item_gets_its_own_step() {
    let refunds = json!([
        { "order": "A-1", "name": "Ann" },
        { "order": "A-2", "odd": { "$literal": { "$gte": 1 } } },
    ]);
    let with = json!({
        "order": { "$item": "/order" },
        "odd": { "$item": "/odd", "default": null },
        "text": { "$text": "Dear {{/item/name|customer}}" },
    });
    check(
        &[each("refund", &refunds, &with), step("other")],
        &expect![[r#"
            other needs [] after [] {}
            refund-0 needs [] after [] {"order":"A-1","odd":null,"text":"Dear Ann"}
            refund-1 needs [] after [] {"order":"A-2","odd":{"$literal":{"$gte":1}},"text":"Dear customer"}
        "#]],
    );
}

#[test]
fn a_reference_to_the_list_step_covers_all_its_items() {
    let dependent = after("told", &["refund"]);
    let mut all = step("all");
    all["with"] = json!({
        "all": { "$from": "/steps/refund/output", "default": 0 },
        "first": { "$from": "/steps/refund/output/0/id" },
        "text": { "$text": "{{/steps/refund/output/1/id|none}}" },
    });
    check(
        &[each("refund", &json!([1, 2]), &json!({})), dependent, all],
        &expect![[r#"
            all needs [refund-0] after [refund-1] {"all":[{"$from":"/steps/refund-0/output","default":0},{"$from":"/steps/refund-1/output","default":0}],"first":{"$from":"/steps/refund-0/output/id"},"text":{"$text":"{{/steps/refund-1/output/id|none}}"}}
            refund-0 needs [] after [] {}
            refund-1 needs [] after [] {}
            told needs [refund-0,refund-1] after [] {}
        "#]],
    );
}

#[test]
fn an_empty_list_has_no_steps() {
    let mut all = step("all");
    all["with"] = json!({ "all": { "$from": "/steps/refund/output" } });
    check(
        &[each("refund", &json!([]), &json!({})), all],
        &expect![[r#"
            all needs [] after [] {"all":[]}
        "#]],
    );
    assert_rejected(
        &[each("refund", &json!([]), &json!({}))],
        &expect![
            "STEPS_MISSING /steps: the plan has no steps because every `forEach` list is empty"
        ],
    );
}

#[test]
fn max_parallel_limits_concurrent_items() {
    let mut refund = each("refund", &json!([1, 2, 3, 4]), &json!({}));
    refund["maxParallel"] = json!(2);
    given_running(&[refund])
        .then([
            "run 1 started",
            "refund-0 started #1",
            "refund-1 started #1",
        ])
        .after_success("refund-1")
        .then(["refund-3 started #1"])
        .after_success("refund-0")
        .then(["refund-2 started #1"])
        .when_succeeded("refund-3")
        .after_success("refund-2")
        .has_status(Status::Completed);
}

#[test]
fn a_condition_reads_the_item() {
    let mut refund = each(
        "refund",
        &json!([{ "amount": 5 }, { "amount": 50 }, { "note": "x" }]),
        &json!({}),
    );
    refund["when"] = json!("has(item.amount) && item.amount > 10");
    given_running(&[refund.clone()]).then([
        "run 1 started",
        "refund-1 started #1",
        "refund-0 skipped",
        "refund-2 skipped",
    ]);
    // The plan survives a serialization round trip.
    refund["forEach"] = json!([null, 1]);
    refund["when"] = json!("item == null");
    let plan = Registry::standard()
        .compile(&draft(&[refund]))
        .unwrap()
        .plan;
    let written = canonical::to_bytes(&plan).unwrap();
    let read: Plan = serde_json::from_slice(&written).unwrap();
    assert_eq!(canonical::to_bytes(&read).unwrap(), written);
}

#[test]
fn findings_identify_the_affected_items() {
    let orders = json!([{ "order": "1" }, { "order": 2 }, {}]);
    let mut lookup = each("look", &orders, &json!({ "order": { "$item": "/order" } }));
    lookup["uses"] = json!("ops/lookup");
    assert_rejected(
        &[lookup.clone()],
        &expect![[r#"
            INPUT_INVALID /steps/0/with/order: value is not of type "string" (in `look-1`)
            ITEM_MISSING /steps/0/with/order: the item of `look-2` has no value at `/order`"#]],
    );
    lookup["forEach"] = json!([{ "order": 1 }, { "order": 2 }]);
    lookup["when"] = json!("item.odrer > 1");
    assert_rejected(
        &[lookup],
        &expect![[r#"
            WHEN_INVALID /steps/0/when: `item` has no field `odrer`: it has `order`
            INPUT_INVALID /steps/0/with/order: value is not of type "string""#]],
    );
}

#[test]
fn invalid_lists_are_rejected() {
    let from = json!({ "$from": "/steps/other/output" });
    for (items, expected) in [
        (
            json!("all"),
            expect!["FOR_EACH_INVALID /steps/0/forEach: `forEach` must be a list, not a string"],
        ),
        (
            from,
            expect![
                "FOR_EACH_INVALID /steps/0/forEach: the items must be listed in the draft or come from a parameter: to use a list that a step returns, set `forEach` to one `$from` reference and add `maxItems`"
            ],
        ),
        (
            json!([{ "$secret": "bank" }]),
            expect![
                "FOR_EACH_INVALID /steps/0/forEach: the items must be listed in the draft or come from a parameter: to use a list that a step returns, set `forEach` to one `$from` reference and add `maxItems`"
            ],
        ),
        (
            json!((0..300).collect::<Vec<_>>()),
            expect![
                "TOO_MANY_STEPS /steps: the plan has 301 steps after expanding `forEach`; the limit is 256: add `maxItems` to run a long list as a batch"
            ],
        ),
        (
            json!((0..50).map(|_| "x".repeat(5_000)).collect::<Vec<_>>()),
            expect![
                "INPUT_TOO_LARGE /steps/0: the plan exceeds 1048576 bytes after expanding `forEach`: pass large data by reference"
            ],
        ),
    ] {
        let with = json!({ "a": vec![json!({ "$item": "" }); 10] });
        assert_rejected(&[each("refund", &items, &with), step("other")], &expected);
    }
    let mut refund = each("refund", &json!([1, 2]), &json!({}));
    refund["maxParallel"] = json!(0);
    let mut outside = step("outside");
    outside["with"] = json!({ "x": { "$item": "" } });
    outside["when"] = json!("item > 1 || steps.refund.output == 1");
    let mut wrong = step("refund-1");
    wrong["with"] = json!({ "x": { "$from": "/steps/refund/output/7" } });
    assert_rejected(
        &[refund, outside, wrong],
        &expect![[r#"
            MAX_PARALLEL_INVALID /steps/0/maxParallel: `maxParallel` requires `forEach` and must be an integer from 1 to 256
            ITEM_OUTSIDE_LIST /steps/1/when: `item` is only available in a step with `forEach`
            UNKNOWN_STEP /steps/1/when: `refund` expands to one step per list item: reference a single item, as in `steps["refund-0"].output`
            ITEM_OUTSIDE_LIST /steps/1/with/x: an item can only be referenced in a step with `forEach`
            STEP_ID_DUPLICATE /steps/2/id: step ID `refund-1` is already used by /steps/0: step IDs must be unique
            BINDING_UNKNOWN_OUTPUT /steps/2/with/x: `refund` expands to one step for each of 2 items: reference an output by index, such as `/steps/refund/output/0`"#]],
    );
}

#[test]
fn rules_version_1_does_not_support_lists() {
    let draft = draft(&[each("refund", &json!([1]), &json!({}))]);
    let findings = Registry::standard().findings(Rules::of(1).unwrap(), &draft);
    assert_eq!(findings[0].code, "NOT_SUPPORTED_YET");
}
