//! `onFailure`, `poll`, `$first` and dates, in combination with retries and compensation.

use std::collections::BTreeSet;

use contracts::event::Event;
use serde_json::{Value, json};

use crate::{
    deciders::step,
    shop::{CHARGES_APPROVED, OPEN, Shop, completing, eur},
    worker::Worker,
};

fn fallback() -> Value {
    json!([
        { "id": "card", "uses": "shop/charge", "with": eur(5), "onFailure": "continue" },
        { "id": "receipt", "uses": "shop/note", "needs": ["card"] },
        { "id": "invoice", "uses": "shop/note", "when": "steps.card.status == 'failed' && steps.card.error.code == 'DECLINED'" },
        { "id": "ship", "uses": "shop/note", "with": {
            "paid": { "$first": [{ "$from": "/steps/card/output/minor" }, { "$from": "/steps/invoice/output/minor" }] },
            "card": { "$text": "{{/steps/card/status}} {{/steps/card/error/code|}}" },
        } },
    ])
}

#[tokio::test]
async fn a_plan_branches_on_a_failure_and_joins() {
    let others = || completing(&["receipt", "invoice", "ship"]);
    for (worker, started, inputs) in [
        (
            others().answers("card", json!({ "minor": 5 })),
            "card receipt ship",
            Some(json!({ "paid": 5, "card": "completed " })),
        ),
        (
            others().fails("card", "DECLINED", false),
            "card invoice ship",
            Some(json!({ "paid": 500, "card": "failed DECLINED" })),
        ),
        (others().fails("card", "STOLEN", false), "card", None),
    ] {
        let shop = Shop::open(OPEN, fallback(), worker).await;
        assert_eq!(
            [shop.statuses(&[]).await, shop.started().await.join(" ")],
            ["completed", started]
        );
        assert_eq!(
            shop.state()
                .await
                .effective(&step("ship"))
                .unwrap()
                .inputs()
                .ok(),
            inputs
        );
        assert_eq!(shop.record().await.warnings, None);
        shop.assert_replays().await;
    }
}

#[tokio::test]
async fn no_fallback_follows_an_unknown_outcome_or_a_rejection() {
    let mut shop = Shop::open(OPEN, fallback(), Worker::idle().times_out("card")).await;
    shop.assert_failure("`onFailure` did not apply").await;
    shop.resolve("card", contracts::events::intake::Resolution::NotDone)
        .await
        .unwrap();
    assert_eq!(shop.statuses(&["card"]).await, "completed failed");
    shop.assert_replays().await;
    let mut shop = Shop::open(CHARGES_APPROVED, fallback(), Worker::idle()).await;
    shop.reject("card", "grace").await;
    assert_eq!(shop.statuses(&["invoice"]).await, "failed skipped");
}

#[tokio::test]
async fn a_retry_keeps_the_branch_unless_it_starts_from_the_failed_step() {
    let worker = completing(&["invoice"])
        .fails("card", "DECLINED", false)
        .fails("ship", "GONE", false);
    let mut shop = Shop::open(OPEN, fallback(), worker).await;
    shop.retry(None).await.unwrap();
    assert_eq!(shop.started().await, ["card", "invoice", "ship", "ship"]);
    assert!(shop.retry(Some("card")).await.is_err());
    shop.worker = completing(&["card", "receipt", "ship"]);
    shop.retry_confirming(Some("card"), &["invoice"])
        .await
        .unwrap();
    assert_eq!(shop.started().await[4..], ["card", "receipt", "ship"]);
    shop.assert_replays().await;
}

#[tokio::test]
async fn polls_are_bounded_use_new_keys_and_restart_in_a_retry() {
    let poll = json!({ "until": "output.ready", "intervalMs": 60_000, "maxPolls": 4 });
    let ready = |ready: bool| Worker::idle().answers("look", json!({ "ready": ready }));
    let mut shop = Shop::open(
        OPEN,
        json!([{ "id": "look", "uses": "shop/look", "poll": poll }]),
        ready(false),
    )
    .await;
    for worker in [
        ready(false),
        ready(false),
        Worker::idle().times_out("look"),
        ready(false),
    ] {
        shop.worker = worker;
        shop.world.wait(shop.id).await;
        shop.run().await;
    }
    shop.assert_failure("`POLL_EXHAUSTED`: the last poll (4 of 4)")
        .await;
    shop.retry(None).await.unwrap();
    shop.worker = ready(true);
    shop.world.wait(shop.id).await;
    shop.run().await;
    assert_eq!(shop.statuses(&[]).await, "completed");
    let keys = shop
        .world
        .events(shop.id)
        .await
        .into_iter()
        .filter_map(|it| match it {
            Event::StepStarted(it) => Some(it.idempotency_key),
            _ => None,
        });
    assert_eq!(keys.collect::<BTreeSet<_>>().len(), 6);
    shop.assert_replays().await;
}

#[tokio::test]
async fn a_step_waits_until_a_date_that_another_step_returns() {
    let steps = json!([
        { "id": "look", "uses": "shop/look" },
        { "id": "wait", "uses": "core.date/wait", "with": { "until": { "$from": "/steps/look/output" } } },
    ]);
    let mut shop = Shop::open(OPEN, steps.clone(), Worker::idle()).await;
    let until = shop.world.in_ms(90 * 86_400_000);
    shop.worker = Worker::idle().answers("look", json!(until));
    shop.run().await;
    assert_eq!(shop.step("wait").await.due_at, Some(until));
    shop.world.wait(shop.id).await;
    shop.run().await;
    assert_eq!(shop.statuses(&[]).await, "completed");
    shop.assert_replays().await;
    for (until, error) in [
        ("2999-01-01", "366 days"),
        ("2027-02-30", "invalid time"),
        ("2027-01-01T09:00:00", "with an offset"),
    ] {
        Shop::open(
            OPEN,
            steps.clone(),
            Worker::idle().answers("look", json!(until)),
        )
        .await
        .assert_failure(error)
        .await;
    }
}

#[tokio::test]
async fn the_compiler_warns_only_about_joins_of_exclusive_branches() {
    for (one, other, is_exclusive) in [
        ("X > 100", "X <= 100.0", true),
        ("X < 1", "X > 2 && X < 9", true),
        ("X == 'a'", "X == 'b'", true),
        ("X", "!X", true),
        ("X > 1 && X < 5", "!(X > 1 && X < 5)", true),
        ("X >= 100", "X <= 100", false),
        ("X != 'a'", "X != 'b'", false),
        ("X < 1 || X > 5", "X > 2", false),
        ("X.a == 1", "X.b == 2", false),
    ] {
        let branch = |id, when: &str| json!({ "id": id, "uses": "shop/note", "when": when.replace('X', "steps.look.output") });
        let steps = json!([
            { "id": "look", "uses": "shop/look" }, branch("a", one), branch("b", other),
            { "id": "c", "uses": "shop/note", "needs": ["b"] },
            { "id": "join", "uses": "shop/note", "needs": ["a", "c"] },
        ]);
        let warnings = Shop::open(OPEN, steps, Worker::idle())
            .await
            .record()
            .await
            .warnings
            .unwrap_or_default();
        assert!(
            warnings
                .iter()
                .map(|it| it.path.as_str())
                .eq(is_exclusive.then_some("/steps/4")),
            "{one}: {warnings:?}"
        );
    }
}

#[tokio::test]
async fn the_compiler_reports_invalid_control_flow() {
    let poll = |until| json!({ "until": until, "intervalMs": 100, "maxPolls": 1000 });
    for (fields, expected) in [
        (json!({ "onFailure": "ignore" }), "ON_FAILURE_INVALID"),
        (
            json!({ "when": "steps.a.status == 'succeeded'" }),
            "WHEN_INVALID",
        ),
        (
            json!({ "when": "steps.a.status == 'failed'" }),
            "STEP_UNREACHABLE",
        ),
        (
            json!({ "with": { "x": { "$from": "/steps/a/error/code" } } }),
            "BINDING_MAY_BE_ABSENT",
        ),
        (
            json!({ "with": { "x": { "$first": [] } } }),
            "BINDING_INVALID",
        ),
        (json!({ "poll": poll("true") }), "WHEN_INVALID"),
        (
            json!({ "poll": poll("output.ok"), "uses": "shop/note" }),
            "POLL_INVALID",
        ),
        (
            json!({ "poll": poll("output.ok"), "forEach": [1, 2, 3] }),
            "POLL_INVALID",
        ),
        (
            json!({ "forEach": { "$from": "/steps/a/output" } }),
            "FOR_EACH_INVALID",
        ),
        (
            json!({ "forEach": { "$from": "/steps/z/output" }, "maxItems": 1 }),
            "BINDING_UNKNOWN_STEP",
        ),
        (
            json!({ "forEach": [1, 2], "maxItems": 1 }),
            "FOR_EACH_INVALID",
        ),
        (
            json!({ "forEach": [1], "maxItems": 10_001 }),
            "FOR_EACH_INVALID",
        ),
        (
            json!({ "forEach": [1], "maxFailures": 1 }),
            "FOR_EACH_INVALID",
        ),
        (
            json!({ "forEach": [{}], "maxItems": 1, "with": { "x": { "$item": "/x" } } }),
            "ITEM_MISSING",
        ),
        (
            json!({ "uses": "core.date/wait", "with": { "until": "tomorrow" } }),
            "INPUT_INVALID",
        ),
    ] {
        let mut step = json!({ "id": "b", "uses": "shop/look" });
        step.as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let record = Shop::open(
            OPEN,
            json!([{ "id": "a", "uses": "shop/look" }, step]),
            Worker::idle(),
        )
        .await
        .record()
        .await;
        let findings = record.findings.or(record.warnings).unwrap_or_default();
        assert!(
            findings.iter().map(|it| it.code.as_str()).eq([expected]),
            "{fields}: {findings:?}"
        );
    }
}

#[tokio::test]
async fn the_compiler_warns_about_a_guard_that_a_failure_skips() {
    for (when, warnings) in [
        ("steps.a.output.bad", 1),
        ("steps.a.status == 'failed' || steps.a.output.bad", 0),
    ] {
        let steps = json!([
            { "id": "a", "uses": "shop/look", "onFailure": "continue" },
            { "id": "guard", "uses": "core.fail/fail", "when": when, "with": { "message": "bad" } },
        ]);
        let record = Shop::open(OPEN, steps, Worker::idle()).await.record().await;
        assert_eq!(
            record
                .warnings
                .iter()
                .flatten()
                .filter(|it| it.code == "GUARD_SKIPPED")
                .count(),
            warnings
        );
    }
}
