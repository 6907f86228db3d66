//! Separation of duties: nobody approves inputs that they wrote.

use contracts::{events::intake::Resolution, operations::approval::ChangeKind};
use domain::execution::intake::Rejection;
use serde_json::{Value, json};

use crate::shop::{CHARGES_APPROVED, Shop, completing, eur, first_review};

fn charge(minor: impl Into<Value>) -> Value {
    json!({ "id": "charge", "uses": "shop/charge", "with": eur(minor) })
}

/// Submits a plan with a single charge.
async fn charging(policies: &str, minor: i64) -> Shop {
    Shop::open(policies, json!([charge(minor)]), completing(&["charge"])).await
}

async fn assert_needs_another_approver(shop: &mut Shop, author: &str) {
    let approval = shop.step("charge").await.approval.unwrap();
    let excluded = approval.excluded.unwrap();
    assert!(
        excluded.iter().any(|it| it.as_str() == author),
        "{excluded:?}"
    );
    let rejection = shop.approve("charge", author).await.unwrap_err();
    assert_eq!(rejection.code(), "REQUESTER_CANNOT_APPROVE");
    shop.approve("charge", "third").await.unwrap();
    assert_eq!(shop.statuses(&["charge"]).await, "completed completed");
    shop.assert_replays().await;
}

#[tokio::test]
async fn every_corrector_is_excluded_and_approvers_see_each_change() {
    let mut shop = charging(CHARGES_APPROVED, 2000).await;
    shop.correct("charge", "grace", eur(9000)).await;
    shop.correct("charge", "heidi", eur(9001)).await;

    let state = shop.state().await;
    let review = first_review(&state);
    let changes = review.changes.iter().map(|it| json!([it.by, it.fields]));
    let field = |before, after| json!([{ "path": "/minor", "before": before, "after": after }]);
    assert!(changes.eq([
        json!(["grace", field(2000, 9000)]),
        json!(["heidi", field(9000, 9001)])
    ]));
    assert_eq!(review.inputs, Some(eur(9001)));
    assert_eq!(review.amount.unwrap().minor, 9001);
    assert_needs_another_approver(&mut shop, "grace").await;
}

#[tokio::test]
async fn the_operator_who_retries_with_other_inputs_is_excluded() {
    let worker = completing(&[]).fails("charge", "DECLINED", false);
    let mut shop = Shop::open(CHARGES_APPROVED, json!([charge(2000)]), worker).await;
    shop.approve("charge", "olga").await.unwrap();
    shop.worker = completing(&["charge"]);
    shop.retry_with(None, json!({ "charge": eur(3000) }))
        .await
        .unwrap();
    assert_needs_another_approver(&mut shop, "olga").await;
}

#[tokio::test]
async fn a_supplied_output_excludes_its_author_through_other_steps() {
    let steps = json!([
        { "id": "look", "uses": "shop/look", "with": {} },
        { "id": "copy", "uses": "core.echo/echo", "with": { "minor": { "$from": "/steps/look/output/minor" } } },
        charge(json!({ "$from": "/steps/copy/output/minor" })),
    ]);
    let worker = completing(&["charge"]).fails("look", "GONE", false);
    let mut shop = Shop::open(CHARGES_APPROVED, steps, worker).await;
    shop.resolve("look", Resolution::Done).await.unwrap();
    assert_needs_another_approver(&mut shop, "olga").await;
}

#[tokio::test]
async fn a_signal_excludes_its_sender_only_from_steps_that_use_its_data() {
    let steps = json!([
        { "id": "quote", "uses": "core.signal/wait", "with": { "name": "quoted" } },
        { "id": "fee", "uses": "shop/charge", "needs": ["quote"], "with": eur(100) },
        charge(json!({ "$from": "/steps/quote/output/data" })),
    ]);
    let mut shop = Shop::open(CHARGES_APPROVED, steps, completing(&["charge", "fee"])).await;
    let awaited = shop.step("quote").await.awaited_signal.unwrap();
    assert_eq!(awaited.as_str(), "quoted");
    let misspelt = shop.signal("Quoted", "grace", json!(1)).await.unwrap_err();
    assert_eq!(
        misspelt.to_string(),
        "no step is waiting for the signal `Quoted`: the plan expects `quoted`"
    );

    shop.signal("quoted", "grace", json!(4000)).await.unwrap();
    shop.approve("fee", "grace").await.unwrap();
    let state = shop.state().await;
    let review = first_review(&state);
    assert_eq!(review.changes[0].kind, ChangeKind::Signal);
    assert_needs_another_approver(&mut shop, "grace").await;
}

#[tokio::test]
async fn a_policy_may_allow_edit_and_approve_below_high_risk() {
    let policies = format!(
        r#"{CHARGES_APPROVED}
        @id("edit") @editAndApprove("true") permit (principal, action == Action::"runAssisted", resource);
        @id("large") @risk("high") permit (principal, action == Action::"runAssisted", resource)
        when {{ context has amount && context.amount.minor > 5000 }};"#
    );
    for (minor, is_allowed) in [(5000, true), (5001, false)] {
        let mut shop = charging(&policies, 2000).await;
        shop.correct("charge", "grace", eur(minor)).await;
        let vote = shop.approve("charge", "grace").await;
        assert_eq!(vote.is_ok(), is_allowed, "{minor}");
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn a_correction_below_the_threshold_keeps_the_named_approvers() {
    let policies = r#"@id("all") permit (principal, action, resource);
        @id("large") @approvers("principal:grace, principal:heidi")
        forbid (principal, action == Action::"runAutonomous", resource) when { context has amount && context.amount.minor > 5000 };"#;
    let mut shop = charging(policies, 9000).await;
    shop.correct("charge", "grace", eur(100)).await;
    let result = shop.approve("charge", "third").await;
    assert!(matches!(result, Err(Rejection::NotEligible(_))));
    shop.correct("charge", "heidi", eur(200)).await;
    shop.assert_approval_reason("charge", "the quorum of 1 cannot be reached")
        .await;
    shop.assert_replays().await;
}
