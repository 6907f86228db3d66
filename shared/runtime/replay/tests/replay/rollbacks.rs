//! Rollbacks: a saga can always be finished.

use contracts::events::intake::Resolution;
use domain::{
    execution::{
        ExecutionState,
        intake::{self, Rejection},
    },
    record::explanation::explain_execution,
};
use serde_json::{Value, json};

use crate::{
    shop::{CHARGES_APPROVED, OPEN, Shop, completing, eur, first_review},
    worker::Worker,
};

const REFUNDS_APPROVED: &str = r#"@id("all") permit (principal, action, resource);
@id("refunds") forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"shop/refund");"#;
const COMPENSATIONS_APPROVED: &str = r#"@id("all") permit (principal, action, resource);
@id("undoing") forbid (principal, action == Action::"runAutonomous", resource) when { context has undoes };"#;

/// Returns a worker that completes these steps and fails the step `ship`.
fn not_shipping(steps: &[&str]) -> Worker {
    completing(steps).fails("ship", "GONE", false)
}

fn booking() -> Value {
    json!({ "id": "book", "uses": "shop/note", "with": {}, "compensate": { "uses": "shop/note", "with": {} } })
}

/// Runs a booking whose payment has an unknown outcome.
async fn unknown_payment() -> Shop {
    let steps = json!([booking(), { "id": "pay", "uses": "shop/charge", "needs": ["book"], "with": eur(4200) }]);
    let worker = completing(&["book", "book-undo"]).times_out("pay");
    let shop = Shop::open(OPEN, steps, worker).await;
    assert_eq!(shop.statuses(&["book-undo"]).await, "stopping blocked");
    assert_eq!(shop.step("pay").await.may_resolve, Some(true));
    shop
}

/// Runs a booking followed by a step that fails.
async fn failing(worker: Worker) -> Shop {
    let steps =
        json!([booking(), { "id": "ship", "uses": "shop/note", "needs": ["book"], "with": {} }]);
    Shop::open(OPEN, steps, worker.fails("ship", "GONE", false)).await
}

async fn incidents(shop: &Shop) -> Vec<String> {
    shop.state().await.run().unwrap().failed_compensations()
}

#[tokio::test]
async fn a_resolution_decides_between_resuming_and_rolling_back() {
    for (resolution, expected) in [
        (Resolution::Done, "completed completed completed"),
        (Resolution::NotDone, "failed compensated failed"),
    ] {
        let mut shop = unknown_payment().await;
        let repeated = shop.resolve("pay", Resolution::Retry).await;
        assert!(matches!(repeated, Err(Rejection::RollingBack(_))));
        shop.resolve("pay", resolution).await.unwrap();
        assert_eq!(shop.statuses(&["book", "pay"]).await, expected);
        assert_eq!(shop.step("pay").await.attempts, 1);
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn a_partial_rollback_still_requires_approval_if_the_payment_succeeded() {
    let steps = json!([
        booking(),
        { "id": "seat", "uses": "shop/note", "needs": ["book"], "with": {}, "compensate": { "uses": "shop/note", "with": {} } },
        { "id": "pay", "uses": "shop/charge", "needs": ["seat"], "with": eur(4200) },
    ]);
    let worker = completing(&["book", "book-undo", "seat", "seat-undo"]).times_out("pay");
    let mut shop = Shop::open(OPEN, steps, worker).await;
    shop.approve("seat-undo", "grace").await.unwrap();
    shop.resolve("pay", Resolution::Done).await.unwrap();
    shop.assert_approval_reason("book-undo", "`pay` was resolved as done")
        .await;
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_rejected_compensation_raises_no_incident_and_requires_approval_again() {
    let mut shop = unknown_payment().await;
    shop.reject("book-undo", "grace").await;
    assert!(incidents(&shop).await.is_empty());
    shop.retry(Some("book-undo")).await.unwrap();
    shop.resolve("pay", Resolution::NotDone).await.unwrap();
    assert_eq!(shop.statuses(&["book-undo"]).await, "stopping blocked");
    shop.approve("book-undo", "heidi").await.unwrap();
    assert_eq!(shop.statuses(&["book"]).await, "failed compensated");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_failed_compensation_is_retried_or_resolved() {
    for (way, attempts) in [
        (None, 2),
        (Some(Resolution::NotDone), 2),
        (Some(Resolution::Done), 1),
    ] {
        let mut shop = failing(completing(&["book"]).fails("book-undo", "DOWN", false)).await;
        assert_eq!(
            incidents(&shop).await,
            ["`book-undo` did not reverse step `book`: `DOWN`"]
        );
        assert_eq!(shop.record().await.may_retry, Some(true));
        shop.worker = completing(&["book-undo"]);
        match way {
            None => shop.retry(None).await.unwrap(),
            Some(resolution) => shop.resolve("book-undo", resolution).await.unwrap(),
        }
        assert_eq!(shop.statuses(&["book"]).await, "failed compensated");
        assert_eq!(shop.step("book-undo").await.attempts, attempts);
        assert_eq!(shop.record().await.unfinished_compensations, None);
        let mut explained = explain_execution(&shop.record().await).into_iter();
        assert_eq!(
            explained.any(|it| it.text.ends_with("ran again later and completed.")),
            way == Some(Resolution::NotDone)
        );
        let result = shop.retry(None).await;
        assert!(matches!(result, Err(Rejection::Compensated(_))));
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn a_refund_with_an_unknown_outcome_is_repeated_only_after_confirmation() {
    let worker = not_shipping(&["pay"]).times_out("pay-undo");
    let mut shop = Shop::open(OPEN, refundable(), worker).await;
    let result = shop.retry(None).await;
    assert!(matches!(result, Err(Rejection::OutcomeUnknown(_))));
    shop.worker = completing(&["pay-undo"]);
    shop.retry(Some("pay-undo")).await.unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "failed compensated");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_compensation_with_unresolvable_inputs_can_be_retried_with_new_ones() {
    let mut steps = refundable();
    steps[0]["compensate"]["with"] = eur(json!({ "$from": "/steps/pay/output/absent" }));
    let worker = not_shipping(&["pay", "pay-undo"]);
    let mut shop = Shop::open(OPEN, steps, worker).await;
    assert!(incidents(&shop).await[0].contains("cannot resolve the inputs"));
    shop.retry_with(Some("pay-undo"), json!({ "pay-undo": eur(4200) }))
        .await
        .unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "failed compensated");
    shop.assert_replays().await;
}

#[tokio::test]
async fn the_refund_of_a_corrected_charge_shows_the_correction() {
    let steps = json!([
        { "id": "pay", "uses": "shop/charge", "with": eur(9000), "compensate": { "uses": "shop/refund", "with": eur(9000) } },
        { "id": "ship", "uses": "shop/note", "needs": ["pay"], "with": {} },
    ]);
    let worker = not_shipping(&["pay", "pay-undo"]);
    let mut shop = Shop::open(CHARGES_APPROVED, steps, worker).await;
    shop.correct("pay", "grace", eur(4500)).await;
    shop.approve("pay", "heidi").await.unwrap();
    let state = shop.state().await;
    let review = first_review(&state);
    assert_eq!(
        review.changes[0].headline(),
        "`grace` corrected the inputs of step `pay`"
    );
    shop.correct("pay-undo", "grace", eur(4500)).await;
    shop.approve("pay-undo", "heidi").await.unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "failed compensated");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_cancellation_during_a_rollback_keeps_the_plan_from_resuming() {
    let mut shop = unknown_payment().await;
    let check = intake::check_stays_stopped;
    assert_eq!(check(&shop.state().await), Err(Rejection::MayResume));
    shop.cancel().await.unwrap();
    assert_eq!(check(&shop.state().await), Ok(()));
    shop.resolve("pay", Resolution::Done).await.unwrap();
    shop.approve("book-undo", "grace").await.unwrap();
    assert_eq!(
        shop.statuses(&["book", "pay"]).await,
        "failed compensated completed"
    );
    assert_eq!(shop.record().await.failure.unwrap().code, "CANCELLED");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_manual_reversal_withdraws_the_approval_request_of_its_compensation() {
    let mut shop = unknown_payment().await;
    shop.resolve("book-undo", Resolution::Done).await.unwrap();
    assert_eq!(shop.statuses(&["book"]).await, "failed compensated");
    assert_eq!(shop.step("book-undo").await.attempts, 0);
    shop.resolve("pay", Resolution::Done).await.unwrap();
    assert_eq!(shop.statuses(&["book"]).await, "failed compensated");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_compensation_that_did_not_happen_can_be_done_manually_afterwards() {
    let steps = json!([
        booking(),
        { "id": "pay", "uses": "shop/charge", "needs": ["book"], "with": eur(4200), "compensate": { "uses": "shop/refund", "with": eur(4200) } },
        { "id": "ship", "uses": "shop/note", "needs": ["pay"], "with": {} },
    ]);
    let worker = not_shipping(&["book", "book-undo", "pay"]).times_out("pay-undo");
    let mut shop = Shop::open(OPEN, steps, worker).await;
    for resolution in [Resolution::NotDone, Resolution::Done] {
        shop.resolve("pay-undo", resolution).await.unwrap();
    }
    assert_eq!(
        shop.statuses(&["book", "pay"]).await,
        "failed compensated compensated"
    );
    assert_eq!(shop.step("pay-undo").await.attempts, 1);
    shop.assert_replays().await;
}

#[tokio::test]
async fn advice_on_an_incomplete_rollback_refers_only_to_its_compensations() {
    let shop = failing(completing(&["book"]).fails("book-undo", "DOWN", false)).await;
    let explanation = explain_execution(&shop.record().await);
    let advice = explanation.iter().filter(|it| !it.operations.is_empty());
    let advice: Vec<_> = advice
        .map(|it| (it.step_id.as_ref().unwrap().as_str(), it.text.as_str()))
        .collect();
    assert_eq!(
        advice,
        [(
            "book-undo",
            "Step `book-undo` did not reverse `book` during the rollback: DOWN."
        )]
    );
}

/// Returns a payment that is compensated by a refund, followed by a step that fails.
fn refundable() -> Value {
    json!([
        { "id": "pay", "uses": "shop/charge", "with": eur(4200), "compensate": { "uses": "shop/refund", "with": eur(4200) } },
        { "id": "ship", "uses": "shop/note", "needs": ["pay"], "with": {} },
    ])
}

fn paying_slowly() -> Worker {
    not_shipping(&["pay-undo"]).times_out("pay")
}

#[tokio::test]
async fn an_otherwise_allowed_compensation_uses_the_approvers_from_policy() {
    let policy = r#"@id("all") @approvers("principal:grace, principal:heidi") @quorum("2")
        permit (principal, action, resource);"#;
    let mut shop = Shop::open(policy, refundable(), paying_slowly()).await;
    let result = shop.approve("pay-undo", "ivan").await;
    assert!(matches!(result, Err(Rejection::NotEligible(_))));
    shop.approve("pay-undo", "grace").await.unwrap();
    assert_eq!(shop.statuses(&["pay-undo"]).await, "stopping blocked");
    shop.approve("pay-undo", "heidi").await.unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "failed compensated");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_rejected_compensation_requires_approval_after_the_plan_has_resumed() {
    let mut shop = Shop::open(OPEN, refundable(), paying_slowly()).await;
    shop.reject("pay-undo", "grace").await;
    shop.resolve("pay", Resolution::Done).await.unwrap();
    assert_eq!(
        shop.statuses(&["ship", "pay-undo"]).await,
        "stopping failed blocked"
    );
    assert_eq!(shop.record().await.requires_approval, Some(true));
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_manual_reversal_replaces_a_compensation_that_is_not_due_yet() {
    let steps = json!([
        booking(),
        { "id": "pay", "uses": "shop/charge", "needs": ["book"], "with": eur(4200), "compensate": { "uses": "shop/refund", "with": eur(4200) } },
    ]);
    let worker = completing(&["book", "book-undo"]).times_out("pay");
    let mut shop = Shop::open(OPEN, steps, worker).await;
    for (step, resolution) in [
        ("book-undo", Resolution::Done),
        ("pay", Resolution::NotDone),
    ] {
        shop.resolve(step, resolution).await.unwrap();
    }
    assert_eq!(shop.statuses(&["book"]).await, "failed compensated");
    assert_eq!(shop.step("book-undo").await.attempts, 0);
    shop.assert_replays().await;
}

#[tokio::test]
async fn one_refund_of_a_repeated_payment_is_reported_as_incomplete() {
    let mut shop = Shop::open(OPEN, refundable(), paying_slowly()).await;
    shop.reject("pay-undo", "grace").await;
    shop.worker = not_shipping(&["pay", "pay-undo"]);
    shop.retry(Some("pay")).await.unwrap();
    shop.approve("pay-undo", "grace").await.unwrap();
    let message = shop.record().await.failure.unwrap().message.unwrap();
    for report in [&incidents(&shop).await[0], &message] {
        assert!(report.contains("may have taken effect twice"), "{report}");
    }
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_refund_with_an_unknown_outcome_is_never_reported_as_missing() {
    let worker = not_shipping(&["pay"]);
    let shop = Shop::open(OPEN, refundable(), worker.times_out("pay-undo")).await;
    assert!(incidents(&shop).await[0].contains("may have reversed"));
    for item in explain_execution(&shop.record().await) {
        assert!(!item.text.contains("not compensated"), "{}", item.text);
        assert!(!item.text.contains("did not reverse"), "{}", item.text);
    }
}

#[tokio::test]
async fn correcting_the_source_of_a_payment_makes_its_refund_require_approval() {
    let steps = json!([
        { "id": "first", "uses": "shop/charge", "with": eur(9000) },
        { "id": "pay", "uses": "shop/note", "with": { "minor": { "$from": "/steps/first/output/minor" } },
          "compensate": { "uses": "shop/refund", "with": eur(9000) } },
        { "id": "ship", "uses": "shop/note", "needs": ["pay"], "with": {} },
    ]);
    let worker = not_shipping(&["pay", "pay-undo"]).answers("first", eur(4500));
    let mut shop = Shop::open(CHARGES_APPROVED, steps, worker).await;
    shop.correct("first", "grace", eur(4500)).await;
    shop.assert_approval_reason(
        "first",
        "also affects step `pay` through this step's output;",
    )
    .await;
    shop.approve("first", "heidi").await.unwrap();
    shop.assert_approval_reason("pay-undo", "`grace` corrected in step `first`")
        .await;
    shop.assert_replays().await;
}

#[tokio::test]
async fn an_earlier_payment_is_refunded_if_its_repetition_fails() {
    let refund = json!({ "uses": "shop/refund", "with": eur(json!({ "$from": "/steps/claim/output/minor" })) });
    let mut steps = refundable();
    steps[0]["compensate"] = refund;
    steps[0]["needs"] = json!(["claim"]);
    let claim = json!({ "id": "claim", "uses": "shop/look", "with": {} });
    steps.as_array_mut().unwrap().push(claim);
    let worker = not_shipping(&["pay"]).answers("claim", eur(4200));
    let mut shop = Shop::open(REFUNDS_APPROVED, steps, worker).await;
    shop.reject("pay-undo", "grace").await;
    let worker = completing(&["pay-undo"]).answers("claim", eur(9900));
    shop.worker = worker.fails("pay", "DECLINED", false);
    shop.retry_confirming(Some("claim"), &["pay"])
        .await
        .unwrap();
    let state = shop.state().await;
    let refund = state.effective(&"pay-undo".parse().unwrap()).unwrap();
    assert_eq!(refund.inputs(), Ok(eur(4200)));
    shop.approve("pay-undo", "grace").await.unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "failed compensated");
    assert_eq!(incidents(&shop).await, [""; 0]);
    shop.assert_replays().await;
}

/// Runs a payment of a quoted amount, which is declined.
async fn quoted(policy: &str) -> Shop {
    let steps = json!([
        { "id": "quote", "uses": "shop/look", "with": {} },
        { "id": "pay", "uses": "shop/charge", "with": eur(json!({ "$from": "/steps/quote/output/minor" })) },
    ]);
    let worker = completing(&[]).answers("quote", eur(9000));
    Shop::open(policy, steps, worker.fails("pay", "DECLINED", false)).await
}

#[tokio::test]
async fn a_correction_requires_approval_again_after_its_source_is_retried() {
    for policy in [CHARGES_APPROVED, OPEN] {
        let mut shop = quoted(policy).await;
        if policy == OPEN {
            shop.retry_with(None, json!({ "pay": eur(4500) }))
                .await
                .unwrap();
        } else {
            shop.correct("pay", "grace", eur(4500)).await;
            shop.approve("pay", "heidi").await.unwrap();
        }
        shop.worker = completing(&["pay"]).answers("quote", eur(1200));
        shop.retry(Some("quote")).await.unwrap();
        shop.assert_approval_reason("pay", "before step `quote` was retried")
            .await;
        shop.approve("pay", "heidi").await.unwrap();
        assert_eq!(shop.statuses(&["pay"]).await, "completed completed");
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn a_correction_that_accompanies_the_retry_of_its_source_is_current() {
    let mut shop = quoted(OPEN).await;
    shop.retry_with(None, json!({ "pay": eur(4500) }))
        .await
        .unwrap();
    shop.worker = completing(&["pay"]).answers("quote", eur(1200));
    let inputs = json!({ "pay": eur(1100) });
    shop.retry_with(Some("quote"), inputs).await.unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "completed completed");
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_finished_compensation_cannot_be_retried() {
    let mut shop = failing(completing(&["book", "book-undo"])).await;
    let again = shop.retry(Some("book-undo")).await;
    assert!(
        matches!(again, Err(Rejection::NothingToCompensate(_))),
        "{again:?}"
    );
}

#[tokio::test]
async fn advice_warns_that_a_plain_retry_resumes_the_plan_only_if_it_does() {
    let mut rejected = unknown_payment().await;
    rejected.reject("book-undo", "grace").await;
    let failed = failing(completing(&["book"]).fails("book-undo", "DOWN", false)).await;
    for (shop, resumes) in [(rejected, true), (failed, false)] {
        let explained = explain_execution(&shop.record().await);
        let mut advice = explained.into_iter().filter_map(|it| it.next);
        assert_eq!(
            advice.any(|it| it.contains("does not specify a step resumes the plan")),
            resumes
        );
    }
}

#[tokio::test]
async fn the_source_of_a_payment_with_an_unknown_outcome_is_not_repeated() {
    let quoted = eur(json!({ "$from": "/steps/quote/output/minor" }));
    for (payment, refund) in [(&quoted, &eur(2000)), (&eur(2000), &quoted)] {
        let steps = json!([
            { "id": "quote", "uses": "shop/look", "with": {} },
            { "id": "pay", "uses": "shop/charge", "needs": ["quote"], "with": payment,
              "compensate": { "uses": "shop/refund", "with": refund } },
        ]);
        let worker = completing(&[]).answers("quote", eur(2000)).times_out("pay");
        let mut shop = Shop::open(OPEN, steps, worker).await;
        shop.reject("pay-undo", "grace").await;
        let again = shop.retry_confirming(Some("quote"), &["pay"]).await;
        assert!(
            matches!(again, Err(Rejection::FeedsUnknownOutcome { .. })),
            "{again:?}"
        );
    }
}

#[tokio::test]
async fn a_repetition_that_was_rejected_is_not_reported_as_a_second_effect() {
    let worker = completing(&["pay-undo"]).times_out("pay");
    let mut shop = Shop::open(CHARGES_APPROVED, refundable(), worker).await;
    shop.approve("pay", "grace").await.unwrap();
    shop.reject("pay-undo", "grace").await;
    shop.retry_confirming(None, &["pay"]).await.unwrap();
    shop.reject("pay", "grace").await;
    shop.approve("pay-undo", "grace").await.unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "failed compensated");
    assert_eq!(incidents(&shop).await, [""; 0]);
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_compensation_that_lacked_an_output_runs_once_it_is_supplied() {
    let refund = json!({ "uses": "shop/refund", "with": eur(json!({ "$from": "/steps/pay/output/minor" })) });
    let pay = json!({ "id": "pay", "uses": "shop/charge", "needs": ["book"], "with": eur(4200), "compensate": refund });
    let worker = completing(&["book", "book-undo", "pay-undo"]).times_out("pay");
    let mut shop = Shop::open(OPEN, json!([booking(), pay]), worker).await;
    assert_eq!(
        shop.statuses(&["pay-undo", "book-undo"]).await,
        "stopping skipped blocked"
    );
    shop.cancel().await.unwrap();
    shop.resolve("pay", Resolution::Done).await.unwrap();
    assert_eq!(
        shop.statuses(&["book", "pay"]).await,
        "failed compensated compensated"
    );
    assert_eq!(incidents(&shop).await, [""; 0]);
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_partially_stored_retry_raises_no_incident() {
    let mut shop = Shop::open(REFUNDS_APPROVED, refundable(), not_shipping(&["pay"])).await;
    shop.reject("pay-undo", "grace").await;
    let (step, by) = ("pay".parse().unwrap(), crate::shop::user("olga"));
    let reopen = |state: &ExecutionState, now| {
        let event = intake::reopen(state, state.run_id().unwrap(), &step, &by, now);
        event.map(|it| vec![it])
    };
    shop.store(reopen).await.unwrap();
    assert_eq!(incidents(&shop).await, [""; 0]);
}

/// Runs a booking and a payment, and rejects both compensations.
async fn left_in_effect(when: &str) -> Shop {
    let mut steps = refundable();
    steps[0]["needs"] = json!(["book"]);
    steps[0]["when"] = json!(when);
    let mut book = booking();
    book["needs"] = json!(["quote"]);
    let quote = json!({ "id": "quote", "uses": "shop/look", "with": {} });
    steps.as_array_mut().unwrap().extend([book, quote]);
    let worker = not_shipping(&["book", "pay"]).answers("quote", eur(4200));
    let mut shop = Shop::open(COMPENSATIONS_APPROVED, steps, worker).await;
    shop.reject("pay-undo", "grace").await;
    shop.reject("book-undo", "grace").await;
    shop
}

#[tokio::test]
async fn earlier_effects_are_compensated_in_reverse_order_after_a_retry() {
    let quoting = |steps| completing(steps).answers("quote", eur(4200));
    for worker in [
        quoting(&[]).fails("book", "FULL", false),
        quoting(&["book"]).fails("pay", "DECLINED", false),
    ] {
        let mut shop = left_in_effect("true").await;
        shop.worker = worker;
        shop.retry_confirming(Some("quote"), &["book", "pay"])
            .await
            .unwrap();
        assert_eq!(
            shop.statuses(&["pay-undo", "book-undo"]).await,
            "stopping blocked pending"
        );
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn a_completed_execution_reports_a_payment_that_its_retry_skipped() {
    let mut shop = left_in_effect("steps.quote.output.minor > 0").await;
    shop.worker = completing(&["book"]).answers("quote", eur(0));
    shop.retry_confirming(Some("quote"), &["book", "pay"])
        .await
        .unwrap();
    assert_eq!(shop.statuses(&["pay"]).await, "completed skipped");
    let explained = explain_execution(&shop.record().await);
    let expected = "check them manually: `book`, `pay`.";
    assert!(explained[0].text.ends_with(expected), "{explained:?}");
}

#[tokio::test]
async fn refunding_the_first_payment_does_not_settle_a_repeat_with_unknown_outcome() {
    let mut steps = refundable();
    steps[0]["compensate"]["with"] = eur(json!({ "$from": "/steps/pay/output/minor" }));
    let worker = not_shipping(&[]).answers("pay", eur(4200));
    let mut shop = Shop::open(COMPENSATIONS_APPROVED, steps, worker).await;
    shop.reject("pay-undo", "grace").await;
    shop.worker = completing(&["pay-undo"]).times_out("pay");
    shop.retry(Some("pay")).await.unwrap();
    assert_eq!(shop.statuses(&["pay-undo"]).await, "failed skipped");
    assert!(shop.step("pay").await.may_have_been_done.is_some());
    assert!(incidents(&shop).await[0].contains("did not reverse step `pay`"));
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_compensation_loses_its_approval_when_another_step_is_resolved_as_done() {
    for (resolution, expected) in [
        (Resolution::Done, "stopping blocked"),
        (Resolution::NotDone, "failed completed"),
    ] {
        let mut shop = unknown_payment().await;
        shop.worker = completing(&[]).fails("book-undo", "DOWN", false);
        shop.approve("book-undo", "grace").await.unwrap();
        shop.resolve("pay", resolution).await.unwrap();
        shop.worker = completing(&["book-undo"]);
        shop.retry(None).await.unwrap();
        assert_eq!(shop.statuses(&["book-undo"]).await, expected);
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn advice_after_refunding_a_repeated_payment_warns_against_a_third() {
    let mut shop = Shop::open(OPEN, refundable(), completing(&[]).times_out("pay")).await;
    shop.reject("pay-undo", "grace").await;
    shop.worker = not_shipping(&["pay", "pay-undo"]);
    shop.retry_confirming(None, &["pay"]).await.unwrap();
    shop.approve("pay-undo", "grace").await.unwrap();
    let explained = explain_execution(&shop.record().await);
    let advice = explained[0].next.as_deref().unwrap();
    assert!(
        advice.contains("check that none of them is still in effect"),
        "{advice}"
    );
}
