//! Batches in combination with approvals, budgets, retries, holds and compensation.

#[path = "batches/accounts.rs"]
mod accounts;
#[path = "batches/asynchronous.rs"]
mod asynchronous;
#[path = "batches/recovery.rs"]
mod recovery;
#[path = "batches/totals.rs"]
mod totals;

use contracts::events::intake::Resolution;
use domain::execution::intake::{self, Rejection};
use serde_json::{Value, json};

use crate::{
    documents::bundle_with,
    shop::{CHARGES_APPROVED, OPEN, Shop, completing, eur, first_review, user},
    worker::Worker,
};

const AUTOMATIC: &str = r#"action == Action::"runAutonomous""#;

/// Returns a policy that forbids `action` for the charges that satisfy `condition`.
fn forbidding(action: &str, condition: &str) -> String {
    format!(
        r#"{OPEN} @id("rule") forbid (principal, {action}, resource == SkillAction::"shop/charge") {condition};"#
    )
}

/// Returns a lookup, and a batch that charges each amount that it returns.
fn plan(fields: &Value) -> Value {
    let mut pay = json!({
        "id": "pay", "uses": "shop/charge", "forEach": { "$from": "/steps/look/output/amounts" },
        "maxItems": 200, "maxParallel": 2, "with": eur(json!({ "$item": "" })),
    });
    pay.as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    json!([
        { "id": "look", "uses": "shop/look" },
        pay,
        { "id": "report", "uses": "shop/note", "with": { "all": { "$from": "/steps/pay/output", "default": [] } } },
    ])
}

fn refunded() -> Value {
    json!({ "compensate": { "uses": "shop/refund", "with": eur(json!({ "$from": "/steps/pay/output/minor" })) } })
}

fn paying(amounts: &[i64]) -> Worker {
    completing(&["pay-", "pay-undo-", "report"]).answers("look", json!({ "amounts": amounts }))
}

async fn progress(shop: &Shop) -> String {
    shop.step("pay").await.batch.unwrap().describe()
}

#[tokio::test]
async fn one_vote_covers_the_selected_items_except_dropped_ones() {
    let mut shop = Shop::open(
        CHARGES_APPROVED,
        plan(&json!({ "when": "item > 0" })),
        paying(&[10, 0, 20, 40, 80]),
    )
    .await;
    shop.reject("pay-3", "grace").await;
    shop.reject("pay-3", "grace").await;
    assert_eq!(first_review(&shop.state().await).amount.unwrap().minor, 110);
    for (id, by, code) in [
        ("pay-1", "grace", "INVALID_INPUT"),
        ("pay-5", "grace", "INVALID_INPUT"),
        ("pay-0", "ada", "REQUESTER_CANNOT_APPROVE"),
    ] {
        let ballot = shop.ballot(id, by).await;
        assert_eq!(
            shop.store(|it, now| intake::reject(it, &ballot, "no", now))
                .await
                .unwrap_err()
                .code(),
            code
        );
    }
    shop.approve("pay", "grace").await.unwrap();

    assert_eq!(
        shop.started().await,
        ["look", "pay-0", "pay-2", "pay-4", "report"]
    );
    assert_eq!(
        progress(&shop).await,
        "5 items: 3 completed, 1 skipped, 1 dropped"
    );
    let paid = json!({ "minor": 500 });
    let inputs = shop
        .state()
        .await
        .effective(&"report".parse().unwrap())
        .unwrap()
        .inputs()
        .unwrap();
    assert_eq!(inputs, json!({ "all": [paid, null, paid, null, paid] }));
    shop.assert_replays().await;
}

#[tokio::test]
async fn no_item_starts_if_policy_denies_one_or_the_total() {
    let limits = json!({ "charges": { "of": ["shop/charge"], "per": "month" } });
    for (condition, limits, named) in [
        (
            "when { context has amount && context.amount.minor > 30 }",
            json!({}),
            "`pay-2`",
        ),
        (
            "when { context has planAmount && context.planAmount.minor == 70 }",
            json!({}),
            "every item",
        ),
        (
            "when { context has batchSize && context.batchSize == 3 }",
            json!({}),
            "every item",
        ),
        (
            "unless { context has limits.charges.amount && context.limits.charges.amount.minor < 70 }",
            limits,
            "`pay-2`",
        ),
    ] {
        let shop = Shop::with_limits(
            &forbidding("action", condition),
            limits,
            plan(&json!({})),
            paying(&[10, 20, 40]),
        )
        .await;
        assert_eq!(shop.started().await, ["look"], "{condition}");
        shop.assert_failure(named).await;
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn policy_evaluates_the_bound_before_the_plan_starts() {
    let policy = forbidding(
        "action",
        "when { context has batchSize && context.batchSize > 199 }",
    );
    let shop = Shop::open(&policy, plan(&json!({})), paying(&[1])).await;
    assert_eq!(shop.statuses(&[]).await, "rejected");

    let shop = Shop::open(&policy, plan(&json!({ "maxItems": 2 })), paying(&[1, 2, 3])).await;
    shop.assert_failure("the list has 3 items, but `maxItems` is 2")
        .await;
    assert_eq!(shop.started().await, ["look"]);
}

#[tokio::test]
async fn every_item_sees_the_exact_total_and_the_run_stays_small() {
    let policy = forbidding(
        AUTOMATIC,
        "unless { context has planAmount && context.planAmount.minor == 1830 }",
    );
    let shop = Shop::open(
        &policy,
        plan(&json!({})),
        paying(&(1..=60).collect::<Vec<_>>()),
    )
    .await;
    assert_eq!(progress(&shop).await, "60 items: 60 completed");
    let state = shop.state().await;
    assert_eq!(
        [
            state.steps().unwrap().len(),
            state.with_all_items().steps().unwrap().len()
        ],
        [23, 63]
    );
    shop.assert_replays().await;
}

#[tokio::test]
async fn an_empty_list_completes_without_a_vote() {
    let shop = Shop::open(CHARGES_APPROVED, plan(&json!({})), paying(&[])).await;
    assert_eq!(shop.started().await, ["look", "report"]);
    shop.assert_replays().await;
}

#[tokio::test]
async fn items_with_different_approvers_need_both_votes_first() {
    let rule = |name: &str, minor: u8| {
        format!(
            r#"@id("{name}") @approvers("principal:{name}") forbid (principal, {AUTOMATIC}, resource)
        when {{ context has amount && context.amount.minor == {minor} }};"#
        )
    };
    let policy = format!("{OPEN}{}{}", rule("grace", 1), rule("heidi", 2));
    let mut shop = Shop::open(&policy, plan(&json!({})), paying(&[3, 1, 2, 1])).await;
    shop.approve("pay", "grace").await.unwrap();
    assert_eq!(shop.started().await, ["look"]);
    assert_eq!(
        shop.approve("pay", "grace").await.unwrap_err().code(),
        "NOT_ELIGIBLE"
    );
    shop.approve("pay", "heidi").await.unwrap();
    assert_eq!(progress(&shop).await, "4 items: 4 completed");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_hold_pauses_the_items_and_a_new_policy_needs_one_new_vote() {
    let mut shop = Shop::open(CHARGES_APPROVED, plan(&json!({})), paying(&[1; 9])).await;
    shop.worker = Worker::idle();
    shop.approve("pay", "grace").await.unwrap();
    shop.world.hold().await;
    shop.worker = paying(&[]);
    shop.run().await;
    assert_eq!(progress(&shop).await, "9 items: 2 completed, 7 remaining");

    shop.world
        .activate(bundle_with(
            &json!({ "policies": { "shop.cedar": forbidding(AUTOMATIC, "") } }),
        ))
        .await;
    shop.world.lift().await;
    shop.run().await;
    shop.assert_approval_reason("pay", "covers its remaining items")
        .await;
    shop.reject("pay-2", "grace").await;
    assert_eq!(first_review(&shop.state().await).amount.unwrap().minor, 6);
    shop.approve("pay", "grace").await.unwrap();
    assert_eq!(progress(&shop).await, "9 items: 8 completed, 1 dropped");
    shop.assert_replays().await;
}

#[tokio::test]
async fn the_threshold_decides_whether_the_rest_runs_and_a_retry_repeats_only_failed_items() {
    for (max, expected) in [
        (1, "5 items: 1 completed, 2 failed, 2 remaining"),
        (2, "5 items: 3 completed, 2 failed"),
    ] {
        let worker = paying(&[1; 5])
            .fails("pay-0", "CLOSED", false)
            .fails("pay-2", "CLOSED", false);
        let mut shop = Shop::open(
            CHARGES_APPROVED,
            plan(&json!({ "maxFailures": max, "maxParallel": 1 })),
            worker,
        )
        .await;
        shop.approve("pay", "grace").await.unwrap();
        assert_eq!(progress(&shop).await, expected);
        for from in ["look", "pay-1"] {
            assert!(matches!(
                shop.retry(Some(from)).await,
                Err(Rejection::BatchIsFixed(_))
            ));
        }

        shop.worker = Worker::idle();
        shop.retry(None).await.unwrap();
        assert_eq!(
            shop.statuses(&["pay", "pay-0"]).await,
            "running started started"
        );
        assert_eq!(shop.step("pay-2").await.attempts, 1);
        shop.worker = paying(&[]);
        shop.run().await;
        assert_eq!(
            (
                shop.statuses(&[]).await.as_str(),
                shop.started().await.len()
            ),
            ("completed", 9)
        );
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn the_vote_covers_neither_a_corrected_nor_a_repeated_item() {
    let policy = forbidding(
        AUTOMATIC,
        "when { context has amount && context.amount.minor > 5 }",
    );
    let worker = paying(&[9; 3]).fails("pay-0", "CLOSED", false);
    let mut shop = Shop::open(&policy, plan(&json!({ "maxFailures": 1 })), worker).await;
    shop.approve("pay", "grace").await.unwrap();
    shop.retry_with(None, json!({ "pay-0": eur(1) }))
        .await
        .unwrap();
    assert_eq!(
        shop.approve("pay-0", "olga").await.unwrap_err().code(),
        "REQUESTER_CANNOT_APPROVE"
    );
    shop.assert_replays().await;

    let mut shop = Shop::open(
        &policy,
        plan(&json!({ "onFailure": "continue" })),
        paying(&[9; 3]).times_out("pay-1"),
    )
    .await;
    shop.approve("pay", "grace").await.unwrap();
    assert_eq!(
        shop.statuses(&["pay-2", "report"]).await,
        "failed completed skipped"
    );
    shop.resolve("pay-1", Resolution::Retry).await.unwrap();
    assert_eq!(shop.statuses(&["pay-1"]).await, "blocked blocked");
    shop.reject("pay-1", "grace").await;
    shop.assert_failure("may already have taken effect").await;
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_plan_can_continue_after_failed_items() {
    let shop = Shop::open(
        OPEN,
        plan(&json!({ "onFailure": "continue" })),
        paying(&[1; 3]).fails("pay-0", "CLOSED", false),
    )
    .await;
    assert_eq!(
        shop.statuses(&["pay", "pay-2", "report"]).await,
        "completed failed completed completed"
    );
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_rollback_reverses_retired_items_in_order() {
    let shop = Shop::open(
        OPEN,
        plan(&refunded()),
        paying(&[1; 50]).fails("pay-49", "CLOSED", false),
    )
    .await;
    let expected: Vec<_> = (0..49).rev().map(|it| format!("pay-undo-{it}")).collect();
    assert_eq!(shop.started().await[51..], expected);
    assert_eq!(progress(&shop).await, "50 items: 49 compensated, 1 failed");
    assert_eq!(shop.statuses(&["pay-undo"]).await, "failed completed");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_retry_finishes_a_rollback_that_paused_after_many_failures() {
    let worker = completing(&["pay-"]).answers("look", json!({ "amounts": vec![1; 110] }));
    let mut shop = Shop::open(
        OPEN,
        plan(&refunded()),
        worker
            .fails("report", "GONE", false)
            .fails("pay-undo-", "DOWN", false),
    )
    .await;
    assert_eq!(
        shop.record().await.unfinished_compensations.unwrap().len(),
        100
    );
    shop.worker = paying(&[]);
    shop.retry(None).await.unwrap();
    assert_eq!(progress(&shop).await, "110 items: 110 compensated");
    shop.assert_replays().await;
}

#[tokio::test]
async fn resolving_an_item_during_the_rollback_resumes_the_batch() {
    let mut shop = Shop::open(
        OPEN,
        plan(&refunded()),
        paying(&[1; 30]).times_out("pay-25"),
    )
    .await;
    assert_eq!(shop.statuses(&[]).await, "stopping");
    shop.resolve("pay-25", Resolution::Done).await.unwrap();
    assert_eq!(progress(&shop).await, "30 items: 30 completed");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_retry_can_drop_a_failed_item() {
    let mut shop = Shop::open(
        CHARGES_APPROVED,
        plan(&json!({ "maxParallel": 1 })),
        paying(&[1; 3]).fails("pay-1", "CLOSED", false),
    )
    .await;
    shop.approve("pay", "grace").await.unwrap();
    for (item, by, is_accepted) in [
        ("pay-0", "olga", false),
        ("pay-2", "olga", false),
        ("pay-1", "ada", false),
        ("pay-1", "olga", true),
    ] {
        let retried = shop.store(|it, now| {
            let events = intake::retry(it, it.run_id().unwrap(), &[], &user(by), None, now)?;
            intake::drop_failed_items(it, events, &[item.parse().unwrap()])
        });
        assert_eq!(retried.await.is_ok(), is_accepted, "{item} by {by}");
    }
    shop.run().await;
    assert_eq!(
        shop.started().await,
        ["look", "pay-0", "pay-1", "pay-2", "report"]
    );
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_continued_batch_has_a_partial_output_and_can_be_reopened() {
    let worker = completing(&["pay-"])
        .answers("look", json!({ "amounts": [1, 2] }))
        .fails("pay-0", "CLOSED", false)
        .fails("report", "GONE", false);
    let mut shop = Shop::open(OPEN, plan(&json!({ "onFailure": "continue" })), worker).await;

    let inputs = shop
        .state()
        .await
        .effective(&"report".parse().unwrap())
        .unwrap()
        .inputs()
        .unwrap();
    assert_eq!(inputs, json!({ "all": [null, { "minor": 500 }] }));
    shop.worker = paying(&[]);
    shop.retry(Some("pay")).await.unwrap();
    assert_eq!(
        shop.started().await,
        ["look", "pay-0", "pay-1", "report", "pay-0", "report"]
    );
    shop.assert_replays().await;
}

#[tokio::test]
async fn listed_items_are_evaluated_with_the_plan() {
    let limits = json!({ "charges": { "of": ["shop/charge"], "per": "month" } });
    let policy = forbidding(
        "action",
        "unless { context has limits.charges.amount && context.limits.charges.amount.minor < 70 }",
    );
    for (list, status) in [
        (json!([1, 70]), "rejected"),
        (json!([40, 30]), "rejected"),
        (json!([69, 100]), "completed"),
        (json!([]), "completed"),
    ] {
        let shop = Shop::with_limits(
            &policy,
            limits.clone(),
            plan(&json!({ "forEach": list, "when": "item < 100" })),
            paying(&[]),
        )
        .await;
        assert_eq!(shop.statuses(&[]).await, status, "{list}");
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn no_item_starts_if_policy_denies_a_compensation() {
    let policy = forbidding(
        "action",
        "when { context has amount && context.amount.minor == 2 }",
    )
    .replace("charge", "refund");
    let mut fields =
        json!({ "compensate": { "uses": "shop/refund", "with": eur(json!({ "$item": "" })) } });
    for started in [1, 0] {
        let shop = Shop::open(&policy, plan(&fields), paying(&[1, 2])).await;
        shop.assert_failure("`pay-undo-1`").await;
        assert_eq!(shop.started().await.len(), started);
        shop.assert_replays().await;
        fields["forEach"] = json!([1, 2]);
    }
}

#[tokio::test]
async fn an_item_that_is_resolved_as_not_done_runs_again_without_on_failure() {
    let mut shop = Shop::open(
        OPEN,
        plan(&json!({ "maxFailures": 1 })),
        paying(&[1]).times_out("pay-0"),
    )
    .await;
    shop.worker = paying(&[]);
    shop.resolve("pay-0", Resolution::NotDone).await.unwrap();
    assert_eq!(progress(&shop).await, "1 item: 1 completed");
}
