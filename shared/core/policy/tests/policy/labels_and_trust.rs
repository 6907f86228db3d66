use contracts::{bundle::Trust, plan::Verdict};
use expect_test::expect;
use policy::evaluation::{evaluate_plan, evaluate_step};
use serde_json::{Value, json};

use crate::{
    fixtures::{
        bind, engine, euros, everything_is_permitted, facts, plan, resolved_facts, shipped,
        shipped_bundle, trusting,
    },
    verdicts::{check, line, lines},
};

fn labelled() -> [(&'static str, &'static str, Value); 4] {
    [
        ("large", "desk/charge", euros(50_001)),
        ("post", "desk/post", json!({})),
        ("small", "desk/charge", euros(1250)),
        ("unstated", "desk/top-up", json!({})),
    ]
}

#[test]
fn label_counts_like_the_effect_of_the_same_name() {
    check(
        &shipped(),
        &labelled(),
        expect![[r#"
            assist high, requires approval
              large: assist high [1 of grant:execution.approve in 24 h naming the hash] by labels-need-a-human, large-amounts-are-high-risk, money-needs-a-human, reads-run-by-themselves
                the amount is over the 500.00 EUR limit
                actions labeled `money` or `external` require approval
                moving money requires approval
              post: assist medium [1 of grant:execution.approve in 24 h] by labels-need-a-human, low-risk-writes-run-by-themselves, outside-effects-need-a-human
                actions labeled `money` or `external` require approval
                external actions require approval
              small: assist high [1 of grant:execution.approve in 24 h naming the hash] by labels-need-a-human, large-sums-are-high-risk, money-needs-a-human, reads-run-by-themselves
                the plan's total amount exceeds 500.00 EUR or is unknown
                actions labeled `money` or `external` require approval
                moving money requires approval
              unstated: assist high [1 of grant:execution.approve in 24 h naming the hash] by labels-need-a-human, large-amounts-are-high-risk, low-risk-writes-run-by-themselves, money-needs-a-human
                the amount is unknown
                actions labeled `money` or `external` require approval
                moving money requires approval
        "#]],
    );
}

#[test]
fn label_sets_the_risk_tier_regardless_of_policy() {
    check(
        &everything_is_permitted(),
        &labelled(),
        expect![[r#"
            assist high, requires approval
              large: autonomous medium by all
                policy `all` permits it
              post: autonomous medium by all
                policy `all` permits it
              small: autonomous medium by all
                policy `all` permits it
              unstated: assist high [1 of grant:execution.approve in 24 h naming the hash] by all
                high-risk steps always require approval: it moves an unspecified amount of money
        "#]],
    );
}

#[test]
fn publisher_that_is_no_longer_trusted_is_blocked() {
    let mut without = shipped_bundle();
    without.trust = Trust::default();
    let steps = [
        ("built-in", "core.echo/echo", json!({})),
        ("look", "orders/lookup", json!({})),
        ("then", "notes/add", bind("x", "/steps/look/output")),
    ];
    check(
        &engine(&without),
        &steps,
        expect![[r#"
            blocked low
              built-in: autonomous low by reads-run-by-themselves
                read-only actions run automatically
              look: blocked low
                publisher `acme` is not trusted by the active bundle; add it to the bundle's trusted publishers, or use another skill
              then: blocked low (dynamic)
                publisher `acme` is not trusted by the active bundle; add it to the bundle's trusted publishers, or use another skill
        "#]],
    );
}

#[test]
fn revoking_trust_blocks_a_previously_evaluated_step() {
    let plan = plan(&[("note", "notes/add", json!({ "x": 1 }))]);
    let facts = facts("do it", &plan);
    let id = "note".parse().unwrap();
    let step = resolved_facts(&plan, "note", &json!({ "x": 1 })).unwrap();
    let provisional = &evaluate_plan(Some(&shipped()), &facts, &plan).steps[&id];
    assert_eq!(provisional.verdict, Verdict::Autonomous);

    let mut other = shipped_bundle();
    other.trust = trusting("someone-else");
    let verdict = evaluate_step(Some(&engine(&other)), &facts, &id, &step, provisional);
    expect![[r#"
        blocked low
            publisher `acme` is not trusted by the active bundle; add it to the bundle's trusted publishers, or use another skill"#]].assert_eq(&line(&verdict));
}

#[test]
fn skill_cannot_impersonate_the_built_in_publisher() {
    let plan = plan(&[("note", "notes/add", json!({}))]);
    let mut facts = facts("do it", &plan);
    for step in facts.steps.values_mut() {
        step.publisher = "core".to_owned();
    }
    let engine = everything_is_permitted();
    expect![[r#"
        blocked low
          note: blocked low
            publisher `core` is not trusted by the active bundle; add it to the bundle's trusted publishers, or use another skill
    "#]].assert_eq(&lines(&evaluate_plan(Some(&engine), &facts, &plan)));
}
