//! Personal accounts in combination with batches, corrections and budgets.

use serde_json::{Value, json};

use super::{forbidding, paying, plan, refunded};
use crate::{
    shop::{CHARGES_APPROVED, OPEN, Shop, completing, eur, first_review},
    worker::Worker,
};

async fn personal(policies: &str, limits: Value, steps: Value, worker: Worker) -> Shop {
    let shop = Shop::with_metadata(
        json!({ "personalAccounts": true }),
        policies,
        limits,
        steps,
        worker,
    )
    .await;
    assert!(shop.started().await.is_empty());
    shop
}

async fn connect(shop: &mut Shop, number: u128) {
    shop.world.connect(number).await;
    shop.run().await;
}

fn charge() -> Value {
    json!([{ "id": "pay", "uses": "shop/charge", "with": eur(60) }])
}

#[tokio::test]
async fn one_new_vote_covers_the_rest_of_a_batch_after_the_account_changes() {
    let worker = paying(&[1, 2, 3]).accepts("pay-0");
    let mut shop = personal(
        CHARGES_APPROVED,
        json!({}),
        plan(&json!({ "maxParallel": 1 })),
        worker,
    )
    .await;
    connect(&mut shop, 1).await;
    shop.approve("pay", "grace").await.unwrap();
    connect(&mut shop, 2).await;
    shop.report("pay-0", true).await;
    assert_eq!(shop.started().await, ["look", "pay-0"]);
    assert_eq!(
        shop.step("pay").await.connection.unwrap().account.unwrap(),
        "account-2"
    );
    shop.approve("pay", "grace").await.unwrap();
    assert_eq!(shop.statuses(&[]).await, "completed");
    shop.assert_replays().await;
}

#[tokio::test]
async fn an_item_is_not_undone_with_another_account_without_approval() {
    let worker = completing(&["pay-", "pay-undo-"])
        .answers("look", json!({ "amounts": [1, 2] }))
        .accepts("report");
    let mut shop = personal(OPEN, json!({}), plan(&refunded()), worker).await;
    connect(&mut shop, 1).await;
    connect(&mut shop, 2).await;
    shop.report("report", false).await;
    assert_eq!(shop.started().await, ["look", "pay-0", "pay-1", "report"]);
    assert_eq!(
        first_review(&shop.state().await).step.action.as_str(),
        "refund"
    );
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_corrected_call_keeps_the_account_of_its_requester() {
    let mut shop = personal(CHARGES_APPROVED, json!({}), charge(), completing(&["pay"])).await;
    connect(&mut shop, 1).await;
    shop.correct("pay", "grace", eur(50)).await;
    shop.approve("pay", "olga").await.unwrap();
    assert_eq!(shop.statuses(&[]).await, "completed");
    assert_eq!(
        shop.step("pay").await.connection.unwrap().user.as_str(),
        "ada"
    );
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_call_that_waited_for_its_account_counts_once_against_a_budget() {
    let limits = json!({ "charges": { "of": ["shop/charge"], "per": "month" } });
    let within =
        "unless { context has limits.charges.amount && context.limits.charges.amount.minor < 70 }";
    let mut shop = personal(
        &forbidding("action", within),
        limits,
        charge(),
        completing(&["pay"]),
    )
    .await;
    shop.world.pass(3_600_000);
    connect(&mut shop, 1).await;
    assert_eq!(shop.statuses(&[]).await, "completed");
    shop.assert_replays().await;
}
