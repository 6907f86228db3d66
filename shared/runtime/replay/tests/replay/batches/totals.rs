//! Totals and budgets that span several batches of one plan.

use contracts::plan::{Mode, Status};
use domain::execution::intake::Submission;
use serde_json::{Value, json};

use super::{forbidding, paying};
use crate::{
    deciders::submission,
    shop::{Shop, eur},
};

fn batch(id: &str, list: &Value, needs: &[&str]) -> Value {
    json!({ "id": id, "uses": "shop/charge", "forEach": list, "maxItems": 5, "needs": needs, "with": eur(json!({ "$item": "" })) })
}

#[tokio::test]
async fn the_total_includes_every_list_that_is_known() {
    let policy = forbidding(
        "action",
        "unless { context has planAmount && context.planAmount.minor <= 60 }",
    );
    let list = json!({ "$from": "/steps/look/output/amounts" });
    for needs in [&[][..], &["pay"]] {
        for (amounts, starts) in [([10, 20], 5), ([10, 21], 1)] {
            let steps = json!([{ "id": "look", "uses": "shop/look" }, batch("pay", &list, &[]), batch("tip", &list, needs)]);
            let shop =
                Shop::open(&policy, steps, paying(&amounts).answers("tip-", json!({}))).await;
            assert_eq!(shop.started().await.len(), starts, "{needs:?} {amounts:?}");
            shop.assert_replays().await;
        }
    }
}

#[tokio::test]
async fn the_verdict_on_a_plan_sums_the_budget_usage_of_steps_and_listed_batches() {
    let limits = json!({ "charges": { "of": ["shop/charge"], "per": "month" } });
    let policy = forbidding(
        "action",
        "unless { context has limits.charges.amount && context.limits.charges.amount.minor <= 60 }",
    );
    let mut shop = Shop::with_limits(
        &policy,
        limits,
        json!([batch("pay", &json!([10]), &[])]),
        paying(&[]),
    )
    .await;
    for (mode, last, expected) in [
        (Mode::Observe, 10, Status::Completed),
        (Mode::Observe, 11, Status::Rejected),
        (Mode::Autonomous, 11, Status::Rejected),
    ] {
        let after = |id| Vec::from_iter((mode == Mode::Observe).then_some(id));
        let steps = json!([
            batch("a", &json!([10, 10]), &[]),
            { "id": "b", "uses": "shop/charge", "needs": after("a"), "with": eur(10) },
            batch("c", &json!([10, last]), &after("b")),
        ]);
        let submitted = Submission {
            mode,
            draft: Some(json!({ "steps": steps })),
            ..submission("pay")
        };
        let id = shop
            .world
            .submit_keyed(&format!("{mode:?}{last}"), submitted)
            .await;
        shop.world.run_to(id, paying(&[]), expected).await;
    }
    shop.assert_replays().await;
}
