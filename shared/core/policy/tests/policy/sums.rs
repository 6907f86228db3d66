//! Plan totals: a large amount cannot be split into many small ones.

use expect_test::expect;
use policy::defaults;
use serde_json::json;

use crate::{
    fixtures::{PERMIT_ALL, amount, bind, bundle, engine, euros, plan, shipped},
    unknown_inputs::check_second,
    verdicts::{check, check_policies},
};

/// A policy that lets a plan run automatically if its total amount is small.
const LITTLE: &str = r#"
@id("person") permit (principal, action == Action::"runAssisted", resource);
@id("little") permit (principal, action == Action::"runAutonomous", resource)
when { context has planAmount && context.planAmount.minor <= 10000 };"#;

#[test]
fn plan_is_evaluated_by_its_total_amount() {
    check_policies(
        LITTLE,
        &[
            ("a", "refunds/refund", euros(5_000)),
            ("b", "refunds/refund", euros(5_000)),
            ("note", "notes/add", json!({})),
        ],
        expect![[r#"
            autonomous medium
              a: autonomous medium by little, person
                policy `little` permits it
              b: autonomous medium by little, person
                policy `little` permits it
              note: autonomous low by little, person
                policy `little` permits it
        "#]],
    );
    check_policies(
        LITTLE,
        &[
            ("a", "refunds/refund", euros(5_000)),
            ("b", "refunds/refund", euros(5_001)),
        ],
        expect![[r#"
            assist medium, requires approval
              a: assist medium [1 of grant:execution.approve in 24 h] by person
                policy `person` permits it
              b: assist medium [1 of grant:execution.approve in 24 h] by person
                policy `person` permits it
        "#]],
    );
}

#[test]
fn total_of_several_currencies_is_unknown() {
    check_policies(
        LITTLE,
        &[
            ("a", "refunds/refund", euros(1)),
            ("b", "refunds/refund", amount(1, "USD")),
        ],
        expect![[r#"
            assist medium, requires approval
              a: assist medium [1 of grant:execution.approve in 24 h] by person
                policy `person` permits it
              b: assist medium [1 of grant:execution.approve in 24 h] by person
                policy `person` permits it
        "#]],
    );
}

#[test]
fn small_refunds_with_a_large_total_are_high_risk() {
    let refund = ("a", "refunds/refund", euros(30_000));
    let second = ("b", "refunds/refund", euros(30_000));
    check(
        &shipped(),
        std::slice::from_ref(&refund),
        expect![[r#"
            assist medium, requires approval
              a: assist medium [1 of grant:execution.approve in 24 h] by money-needs-a-human
                moving money requires approval
        "#]],
    );
    check(
        &shipped(),
        &[refund, second],
        expect![[r#"
            assist high, requires approval
              a: assist high [1 of grant:execution.approve in 24 h naming the hash] by large-sums-are-high-risk, money-needs-a-human
                the plan's total amount exceeds 500.00 EUR or is unknown
                moving money requires approval
              b: assist high [1 of grant:execution.approve in 24 h naming the hash] by large-sums-are-high-risk, money-needs-a-human
                the plan's total amount exceeds 500.00 EUR or is unknown
                moving money requires approval
        "#]],
    );
}

#[test]
fn an_amount_that_comes_from_an_output_counts_once_it_is_known() {
    let bound = bind("amount", "/steps/look/output/amount");
    let look = ("look", "orders/lookup", json!({}));
    let pay = ("pay", "refunds/refund", bound.clone());
    let known = ("known", "refunds/refund", euros(4_000));
    let little = engine(&bundle(LITTLE));
    let steps = plan(&[look.clone(), pay.clone(), known]);
    check_second(
        &little,
        &steps,
        "pay",
        euros(6_000),
        expect![[r#"
            autonomous medium by little, person
                policy `little` permits it"#]],
    );
    check_second(
        &little,
        &steps,
        "pay",
        euros(6_001),
        expect![[r#"
        assist medium [1 of grant:execution.approve in 24 h] by person
            policy `person` permits it"#]],
    );
    // Another amount is still unknown.
    let steps = plan(&[look, pay, ("other", "refunds/refund", bound)]);
    check_second(
        &little,
        &steps,
        "pay",
        euros(1),
        expect![[r#"
        assist medium [1 of grant:execution.approve in 24 h] by person
            policy `person` permits it"#]],
    );
}

/// A bundle with the schema of an earlier release still loads.
#[test]
fn schema_without_the_plan_total_is_accepted() {
    let older = defaults::SCHEMA.replace("    planAmount?: Amount,\n", "");
    assert_ne!(older, defaults::SCHEMA);
    let mut bundle = bundle(PERMIT_ALL);
    bundle.schema = older;
    engine(&bundle);
}
