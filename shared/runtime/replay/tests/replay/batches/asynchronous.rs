//! Batches whose worker accepts the items and reports their results later.

use contracts::events::intake::Resolution;
use domain::execution::intake;
use serde_json::{Value, json};

use super::{plan, progress, refunded};
use crate::{
    deciders::step,
    shop::{CHARGES_APPROVED, OPEN, Shop, completing, eur, user},
};

/// Returns a batch of three whose first item has failed while the second one is accepted.
async fn stopping(fields: &Value) -> Shop {
    let worker = completing(&["pay-undo-", "report"])
        .answers("look", json!({ "amounts": [1, 2, 3] }))
        .accepts("pay-");
    let mut shop = Shop::open(OPEN, plan(fields), worker).await;
    shop.report("pay-0", false).await;
    assert_eq!(shop.statuses(&["pay-1"]).await, "stopping waiting");
    shop
}

#[tokio::test]
async fn the_rollback_waits_for_accepted_items() {
    let mut shop = stopping(&refunded()).await;
    shop.report("pay-1", true).await;
    assert_eq!(shop.statuses(&["pay-1"]).await, "failed compensated");
    shop.assert_replays().await;
}

#[tokio::test]
async fn the_deadline_of_the_report_or_a_cancellation_ends_the_wait() {
    for cancels in [false, true] {
        let mut shop = stopping(&refunded()).await;
        if cancels {
            shop.cancel().await.unwrap();
        } else {
            shop.world.wait(shop.id).await;
            shop.run().await;
            assert!(
                shop.step("pay-1")
                    .await
                    .error_message
                    .unwrap()
                    .contains("reported no result")
            );
        }
        shop.assert_failure("`pay-1` may already have taken effect")
            .await;
        shop.report("pay-1", true).await;
        shop.assert_failure("`pay-1` completed too late for the rollback")
            .await;
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn an_item_with_a_reported_failure_can_be_dropped() {
    let mut shop = stopping(&json!({})).await;
    shop.report("pay-1", true).await;
    let retried = shop.store(|it, now| {
        let events = intake::retry(it, it.run_id().unwrap(), &[], &user("olga"), None, now)?;
        intake::drop_failed_items(it, events, &["pay-0".parse().unwrap()])
    });
    retried.await.unwrap();
    shop.run().await;
    shop.report("pay-2", true).await;
    assert_eq!(progress(&shop).await, "3 items: 2 completed, 1 dropped");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_late_success_discards_a_correction_that_never_ran() {
    let worker = completing(&["report"])
        .answers("look", json!({ "amounts": [1] }))
        .times_out("pay-0");
    let mut shop = Shop::open(CHARGES_APPROVED, plan(&json!({})), worker).await;
    shop.approve("pay", "grace").await.unwrap();
    let (id, catalogue) = (step("pay-0"), shop.world.catalogue.clone());
    let request = intake::ResolutionRequest {
        step: id.clone(),
        run: None,
        resolution: Resolution::NotDone,
        output: None,
        by: user("olga"),
        reason: "not seen".to_owned(),
    };
    shop.store(|it, now| intake::resolve(it, &request, &catalogue, now))
        .await
        .unwrap();
    shop.retry_with(None, json!({ "pay-0": eur(7) }))
        .await
        .unwrap();
    shop.report("pay-0", true).await;
    let state = shop.state().await;
    let paid = state.effective(&id).unwrap();
    assert_eq!(
        (paid.inputs().unwrap(), paid.amount().unwrap().minor),
        (eur(1), 1)
    );
    assert_eq!(shop.started().await, ["look", "pay-0", "report"]);
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_late_report_on_a_compensation_lets_the_rollback_continue() {
    let worker = super::paying(&[1; 3])
        .fails("pay-2", "CLOSED", false)
        .times_out("pay-undo-1");
    let mut shop = Shop::open(OPEN, plan(&refunded()), worker).await;
    assert_eq!(shop.statuses(&["pay-undo-0"]).await, "stopping blocked");
    shop.report("pay-undo-1", true).await;
    assert_eq!(progress(&shop).await, "3 items: 2 compensated, 1 failed");
    shop.assert_replays().await;
}

#[tokio::test]
async fn the_requester_cannot_hide_a_rejection_by_cancelling_the_wait() {
    let steps = json!([
        { "id": "pay", "uses": "shop/refund", "forEach": [1], "maxItems": 1, "with": eur(1) },
        { "id": "fee", "uses": "shop/charge", "with": eur(1) },
    ]);
    let mut shop = Shop::open(CHARGES_APPROVED, steps, completing(&[]).accepts("pay-")).await;
    shop.reject("fee", "grace").await;
    shop.store(|it, now| intake::cancel(it, it.requester(), None, now))
        .await
        .unwrap();
    shop.run().await;
    assert!(domain::task::identical::outcome(&shop.state().await, &step("fee")).is_some());
    shop.assert_replays().await;
}
