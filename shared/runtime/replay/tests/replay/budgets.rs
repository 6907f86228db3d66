//! Budgets and plan totals count every distinct effect with its current amount, and replay checks them.

use contracts::{
    canonical::Digest, event::Event, events::intake::Resolution, limit::Tally, position::StreamId,
    time::Timestamp,
};
use domain::{
    budget::{self, Budget, Label},
    execution::intake,
};
use journal::Streams as _;
use replay::report::DifferenceKind;
use serde_json::{Value, json};

use crate::{
    shop::{Shop, completing, eur, user},
    worker::Worker,
};

const BUDGET: &str = r#"@id("all") permit (principal, action, resource);
@id("budget") forbid (principal, action, resource == SkillAction::"shop/charge")
unless { context has limits.charges.amount && context.limits.charges.amount.minor <= 50000 };"#;
const PLAN_TOTAL: &str = r#"@id("all") permit (principal, action, resource);
@id("total") forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"shop/charge")
unless { context has planAmount && context.planAmount.minor <= 1000 };"#;

fn charge_then_ship(minor: i64) -> Value {
    json!([
        { "id": "charge", "uses": "shop/charge", "with": eur(minor) },
        { "id": "ship", "uses": "shop/note", "needs": ["charge"], "with": {} },
    ])
}

/// Submits a charge and a shipment under a monthly budget of 500 EUR.
async fn budgeted(minor: i64, worker: Worker) -> Shop {
    let limits = json!({ "charges": { "of": ["shop/charge"], "per": "month" } });
    Shop::with_limits(BUDGET, limits, charge_then_ship(minor), worker).await
}

/// Returns the total after each budget event, in minor units.
async fn totals(shop: &Shop) -> Vec<i64> {
    let entries = shop.world.journal.read(StreamId::Log(0), 0, 1000).await;
    let updates = entries.unwrap().into_iter().filter_map(|entry| {
        let Event::BudgetUpdated(update) = entry.recorded.unwrap().event else {
            return None;
        };
        Some(budget::total(&update).amount.map_or(0, |it| it.minor))
    });
    updates.collect()
}

#[tokio::test]
async fn each_repetition_of_a_payment_counts() {
    let worker = completing(&["charge"]).fails("ship", "GONE", false);
    let mut shop = budgeted(20000, worker).await;
    shop.retry(None).await.unwrap();
    shop.retry(Some("charge")).await.unwrap();
    shop.retry(Some("charge")).await.unwrap();
    assert_eq!(shop.record().await.failure.unwrap().code, "POLICY_BLOCKED");
    assert_eq!(shop.step("charge").await.attempts, 2);
    assert_eq!(totals(&shop).await, [20000, 40000]);
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_payment_that_is_repeated_after_an_unknown_outcome_counts_twice() {
    let worker = completing(&["ship"]).times_out("charge");
    let mut shop = budgeted(20000, worker).await;
    for _ in 0..2 {
        shop.retry(Some("charge")).await.unwrap();
    }
    assert_eq!(shop.record().await.failure.unwrap().code, "POLICY_BLOCKED");
    assert_eq!(totals(&shop).await, [20000, 40000]);
    shop.assert_replays().await;
}

#[tokio::test]
async fn new_inputs_replace_the_reservation_of_a_payment_that_failed() {
    let worker = completing(&["ship"]).fails("charge", "DECLINED", false);
    let mut shop = budgeted(40000, worker).await;
    shop.worker = completing(&["charge", "ship"]);
    shop.retry_with(None, json!({ "charge": eur(30000) }))
        .await
        .unwrap();
    assert_eq!(shop.statuses(&[]).await, "completed");
    assert_eq!(totals(&shop).await, [40000, 0, 30000]);
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_plan_total_uses_looked_up_amounts_and_omits_skipped_steps() {
    let looked_up = eur(json!({ "$from": "/steps/look/output/minor" }));
    let steps = json!([
        { "id": "look", "uses": "shop/look", "with": {} },
        { "id": "extra", "uses": "shop/charge", "with": eur(9000), "when": "steps.look.output.minor > 500" },
        { "id": "goods", "uses": "shop/charge", "after": ["extra"], "with": looked_up },
        { "id": "postage", "uses": "shop/charge", "after": ["extra"], "with": looked_up },
    ]);
    let shop = Shop::open(PLAN_TOTAL, steps, completing(&["look", "goods", "postage"])).await;
    assert_eq!(
        shop.statuses(&["goods", "postage"]).await,
        "completed completed completed"
    );
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_plan_total_includes_earlier_runs_and_approvers_see_them() {
    let worker = completing(&["charge"]).fails("ship", "GONE", false);
    let mut shop = Shop::open(PLAN_TOTAL, charge_then_ship(600), worker).await;
    shop.retry(Some("charge")).await.unwrap();
    assert_eq!(shop.statuses(&["charge"]).await, "blocked blocked");
    let state = shop.state().await;
    let charge = state.effective(&"charge".parse().unwrap()).unwrap();
    let earlier = charge.earlier_effects();
    let amounts = earlier.iter().map(|it| it.amount_text.as_deref());
    assert!(amounts.eq([Some("6.00 EUR")]));
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_correction_changes_the_plan_total_of_later_steps() {
    let policies = format!(
        r#"{PLAN_TOTAL} @id("refunds") forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"shop/refund");"#
    );
    let steps = json!([
        { "id": "first", "uses": "shop/refund", "with": eur(100) },
        { "id": "second", "uses": "shop/charge", "needs": ["first"], "with": eur(100) },
    ]);
    let mut shop = Shop::open(&policies, steps, completing(&["first", "second"])).await;
    shop.correct("first", "grace", eur(950)).await;
    shop.approve("first", "heidi").await.unwrap();
    assert_eq!(shop.statuses(&["second"]).await, "blocked blocked");
    shop.assert_replays().await;
}

#[tokio::test]
async fn replay_detects_a_total_that_does_not_match_the_budget() {
    let shop = budgeted(20000, completing(&["charge", "ship"])).await;
    // The budget and the verdict are each internally consistent, but they disagree with each other.
    let mut copy = shop.world.export().await;
    let mut subjects = copy.lines.iter().map(crate::copies::subject);
    let budget = subjects
        .find(|it| it.event == contracts::event::EventName::BudgetUpdated)
        .unwrap();
    copy.change(&budget.aggregate, budget.event, |payload| {
        payload["reserved"]["amount"]["minor"] = json!(1);
        payload["change"]["reserved"]["share"]["amount"]["minor"] = json!(1);
    });
    copy.reseal();
    let report = copy.replay().await;
    let kinds = report.differences.iter().map(|it| it.what);
    assert!(kinds.eq([DifferenceKind::Budget]), "{report}");
}

#[test]
fn a_total_of_an_earlier_release_is_imported_once_and_again_if_it_grows() {
    let (mut budget, now) = (Budget::default(), Timestamp::from_millis(0));
    let label = Label {
        name: "coupons",
        window: "2026-03",
    };
    let mut import = |id: &[u8], count| {
        let tally = Tally {
            count,
            ..Tally::default()
        };
        let is_stored = budget
            .import(label, (Digest::of(id), &tally), now)
            .is_some();
        (is_stored, budget.total().count)
    };
    let results = [
        import(b"Ann", 2),
        import(b"Ann", 2),
        import(b"ann", 1),
        import(b"Ann", 3),
    ];
    assert_eq!(results, [(true, 2), (false, 2), (true, 3), (true, 4)]);
}

#[tokio::test]
async fn a_list_that_needs_approval_is_totaled_before_approval_is_requested() {
    let policies = format!(
        r#"{}
@id("most") forbid (principal, action, resource == SkillAction::"shop/charge")
unless {{ context has limits.daily.amount && context.limits.daily.amount.minor <= 1000 }};"#,
        crate::shop::CHARGES_APPROVED
    );
    let limits = json!({ "daily": { "of": ["shop/charge"], "per": "day" } });
    for (items, status) in [(2, "blocked"), (3, "rejected")] {
        let steps = json!([{ "id": "pay", "uses": "shop/charge", "forEach": vec![0; items], "with": eur(400) }]);
        let shop = Shop::with_limits(&policies, limits.clone(), steps, completing(&[])).await;
        assert_eq!(shop.statuses(&[]).await, status);
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn corrections_do_not_bypass_the_quorum_above_an_automatic_budget() {
    let policy = r#"@id("two") @quorum("2") permit (principal, action == Action::"runAssisted", resource);
        @id("small") permit (principal, action == Action::"runAutonomous", resource)
        when { context has limits.auto.amount && context.limits.auto.amount.minor <= 1000 };"#;
    let limits = json!({ "auto": { "of": ["shop/charge"], "per": "day", "autonomous": true } });
    let charge = |id: &str| json!({ "id": id, "uses": "shop/charge", "with": eur(2000) });
    let steps = json!([charge("a"), charge("b")]);
    let mut shop = Shop::with_limits(policy, limits, steps, completing(&["a", "b"])).await;
    for step in ["a", "b"] {
        shop.correct(step, "grace", eur(600)).await;
    }
    for step in ["a", "b"] {
        shop.approve(step, "heidi").await.unwrap();
    }
    assert_eq!(
        shop.statuses(&["a", "b"]).await,
        "blocked completed blocked"
    );
    assert_eq!(shop.step("b").await.approval.unwrap().quorum, 2);
    shop.assert_replays().await;
}

#[tokio::test]
async fn an_accepted_payment_stays_counted_after_it_is_resolved_and_corrected() {
    let mut shop = budgeted(40000, Worker::idle().accepts("charge")).await;
    shop.world.wait(shop.id).await;
    shop.run().await;
    let catalogue = shop.world.catalogue.clone();
    let request = intake::ResolutionRequest {
        step: "charge".parse().unwrap(),
        run: None,
        resolution: Resolution::NotDone,
        output: None,
        by: user("olga"),
        reason: "not seen".to_owned(),
    };
    shop.store(|it, now| intake::resolve(it, &request, &catalogue, now))
        .await
        .unwrap();
    shop.retry_with(None, json!({ "charge": eur(30) }))
        .await
        .unwrap();
    assert_eq!(totals(&shop).await, [40000, 40030]);
    shop.assert_replays().await;
}
