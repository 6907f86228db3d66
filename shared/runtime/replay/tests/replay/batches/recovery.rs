//! Operators correct, resolve and resume the items of a batch.

use contracts::events::intake::Resolution;
use domain::execution::intake;
use serde_json::json;

use super::{forbidding, paying, plan, progress, refunded};
use crate::{
    documents::bundle_with,
    shop::{OPEN, Shop, eur, user},
    worker::Worker,
};

#[tokio::test]
async fn a_compensation_requires_approval_if_its_step_read_a_corrected_item() {
    for (pointer, expected) in [
        ("", "stopping blocked"),
        ("/0/minor", "stopping blocked"),
        ("/1/minor", "failed completed"),
    ] {
        let mut steps = plan(&json!({}));
        steps[2]["with"] = json!({ "paid": { "$from": format!("/steps/pay/output{pointer}") } });
        steps[2]["compensate"] = json!({ "uses": "shop/note", "with": {} });
        steps
            .as_array_mut()
            .unwrap()
            .push(json!({ "id": "last", "uses": "shop/look", "needs": ["report"] }));
        let mut shop =
            Shop::open(OPEN, steps, paying(&[1, 2]).fails("pay-0", "CLOSED", false)).await;
        shop.worker = paying(&[])
            .fails("last", "GONE", false)
            .answers("report-undo", json!({}));
        shop.retry_with(None, json!({ "pay-0": eur(3) }))
            .await
            .unwrap();
        assert_eq!(shop.statuses(&["report-undo"]).await, expected, "{pointer}");
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn settling_the_last_unknown_item_ends_the_rollback_of_a_batch_that_continues() {
    for (resolution, expected) in [
        (Resolution::NotDone, "4 items: 1 completed, 3 failed"),
        (Resolution::Done, "4 items: 2 completed, 2 failed"),
    ] {
        let mut fields = refunded();
        fields["onFailure"] = json!("continue");
        let worker = paying(&[1; 4])
            .times_out("pay-1")
            .times_out("pay-2")
            .fails("pay-3", "CLOSED", false);
        let mut shop = Shop::open(OPEN, plan(&fields), worker).await;
        shop.resolve("pay-1", Resolution::NotDone).await.unwrap();
        assert_eq!(shop.statuses(&[]).await, "stopping");
        shop.resolve("pay-2", resolution).await.unwrap();
        assert_eq!(shop.statuses(&["report"]).await, "completed completed");
        assert_eq!(progress(&shop).await, expected);
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn a_denied_item_can_be_dropped_or_evaluated_again() {
    let bundle = |policy: &str| bundle_with(&json!({ "policies": { "shop.cedar": policy } }));
    for (drops, expected) in [
        (true, "3 items: 2 completed, 1 dropped"),
        (false, "3 items: 3 completed"),
    ] {
        let worker = Worker::idle().answers("look", json!({ "amounts": [1, 2, 3] }));
        let mut shop = Shop::open(OPEN, plan(&json!({ "maxParallel": 1 })), worker).await;
        shop.world
            .activate(bundle(&forbidding(
                "action",
                "when { context has amount && context.amount.minor == 2 }",
            )))
            .await;
        shop.worker = paying(&[]);
        shop.run().await;
        shop.retry(None).await.unwrap();
        shop.assert_failure("policy blocks step `pay-1`").await;
        assert_eq!(
            progress(&shop).await,
            "3 items: 1 completed, 1 failed, 1 remaining"
        );
        let rejection = shop
            .retry_with(None, json!({ "pay-2": eur(1) }))
            .await
            .unwrap_err();
        assert!(matches!(rejection, intake::Rejection::ItemNotActive(_)));

        if !drops {
            shop.world.activate(bundle(OPEN)).await;
        }
        let retried = shop.store(|it, now| {
            let events = intake::retry(it, it.run_id().unwrap(), &[], &user("olga"), None, now)?;
            intake::drop_failed_items(
                it,
                events,
                drops.then(|| "pay-1".parse().unwrap()).as_slice(),
            )
        });
        retried.await.unwrap();
        shop.run().await;
        assert_eq!(progress(&shop).await, expected);
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn the_compiler_warns_about_a_batch_that_one_failed_item_skips() {
    for (list, warns) in [
        (json!({ "$from": "/steps/pay/output" }), true),
        (
            json!({ "$from": "/steps/pay/output", "default": [] }),
            false,
        ),
    ] {
        let mut steps = plan(&json!({ "onFailure": "continue" }));
        steps[2] = json!({ "id": "report", "uses": "shop/note", "forEach": list, "maxItems": 5 });
        let record = Shop::open(OPEN, steps, Worker::idle()).await.record().await;
        assert_eq!(
            record
                .warnings
                .iter()
                .flatten()
                .any(|it| it.code == "BATCH_SKIPPED"),
            warns
        );
    }
}

#[tokio::test]
async fn the_explanation_accounts_for_the_items_that_are_not_listed() {
    let shop = Shop::open(
        OPEN,
        plan(&json!({ "maxParallel": 1 })),
        paying(&[1; 30]).fails("pay-27", "CLOSED", false),
    )
    .await;
    let explained = domain::record::explanation::explain_execution(&shop.record().await);
    assert!(
        explained[0]
            .text
            .ends_with("Completed and not compensated: items of `pay`."),
        "{explained:?}"
    );
    assert!(
        explained[0]
            .text
            .contains("omits 7 completed items: every unlisted item before `pay-27` has completed"),
        "{explained:?}"
    );
}

#[tokio::test]
async fn a_batch_continues_without_an_item_that_was_resolved_as_not_done() {
    let mut shop = Shop::open(
        OPEN,
        plan(&json!({ "onFailure": "continue" })),
        paying(&[1; 2]).times_out("pay-0"),
    )
    .await;
    shop.resolve("pay-0", Resolution::NotDone).await.unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "completed failed");
    assert_eq!(shop.started().await, ["look", "pay-0", "pay-1", "report"]);
    shop.assert_replays().await;
}
