//! The examples in `shared/docs/guides/budgets.md`.

use contracts::{
    bundle::Bundle,
    limit::{LimitStanding, LocalTime},
};
use expect_test::expect;
use policy::evaluation::evaluate_plan;
use serde_json::json;

use crate::{
    fixtures::{engine, facts, plan, shipped_bundle},
    limits::{refund, tally},
    verdicts::lines,
};

/// Returns the default bundle plus the documented examples, with their skills replaced by test skills.
fn documented() -> Bundle {
    let page = include_str!("../../../../docs/guides/budgets.md");
    let (_, section) = page.split_once("## Define and enforce a budget\n").unwrap();
    let (section, _) = section.split_once("\n## ").unwrap();
    let section = section
        .replace("acme.payments/refund", "refunds/refund")
        .replace("acme.shop/coupon", "notes/add");
    let blocks = |language: &str| -> Vec<String> {
        let fence = format!("```{language}\n");
        let blocks = section.split(&fence).skip(1);
        let blocks = blocks.map(|it| it.split("```").next().unwrap());
        blocks.map(str::to_owned).collect()
    };
    let mut bundle = shipped_bundle();
    let settings: Bundle = serde_json::from_str(&blocks("json").concat()).unwrap();
    bundle.time_zone = settings.time_zone;
    bundle.inputs = settings.inputs;
    bundle.limits = settings.limits;
    let policies = blocks("cedar").concat();
    bundle.policies.insert("limits.cedar".to_owned(), policies);
    bundle
}

#[test]
fn documented_examples_behave_as_described() {
    let engine = engine(&documented());
    let plan = plan(&[refund("refund"), ("coupon", "notes/add", json!({}))]);
    let evaluate = |hour: u32, refunded: i64, coupons: u32| {
        let mut facts = facts("do it", &plan);
        for (id, step) in &mut facts.steps {
            let (name, tally) = match id.as_str() {
                "refund" => ("refunds", tally(2, refunded)),
                _ => ("coupons", tally(coupons, 0)),
            };
            let standing = LimitStanding {
                source: None,
                window: "2026-03".to_owned(),
                tally,
            };
            step.limits = [(name.to_owned(), standing)].into();
            step.time = Some(LocalTime {
                hour,
                minute: 0,
                weekday: 1,
            });
        }
        lines(&evaluate_plan(Some(&engine), &facts, &plan))
    };
    let verdicts = [
        evaluate(9, 50_000, 3),
        evaluate(9, 50_001, 4),
        evaluate(17, 9_000, 3),
    ];
    expect![[r#"
        autonomous medium
          coupon: autonomous low (dynamic) by low-risk-writes-run-by-themselves
            low-risk writes are internal and reversible, so they run automatically
            budget `coupons` in 2026-03 would reach 3 steps and 0.00 EUR
          refund: autonomous medium (dynamic) by money-needs-a-human, refunds-of-500-a-day-run-by-themselves
            policy `refunds-of-500-a-day-run-by-themselves` permits it
            budget `refunds` of `sam` on 2026-03 would reach 2 steps and 500.00 EUR if this step runs automatically
        blocked medium
          coupon: blocked low (dynamic) by three-coupons-a-month
            a customer gets at most three coupons a month
            budget `coupons` in 2026-03 would reach 4 steps and 0.00 EUR
          refund: assist medium [1 of grant:execution.approve in 24 h] (dynamic) by money-needs-a-human
            moving money requires approval
            budget `refunds` of `sam` on 2026-03 would reach 2 steps and 500.01 EUR if this step runs automatically
        assist medium, requires approval
          coupon: autonomous low (dynamic) by low-risk-writes-run-by-themselves
            low-risk writes are internal and reversible, so they run automatically
            budget `coupons` in 2026-03 would reach 3 steps and 0.00 EUR
          refund: assist medium [1 of grant:execution.approve in 24 h] (dynamic) by money-needs-a-human
            moving money requires approval
            budget `refunds` of `sam` on 2026-03 would reach 2 steps and 90.00 EUR if this step runs automatically
    "#]].assert_eq(&verdicts.concat());
}
