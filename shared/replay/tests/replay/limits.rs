//! Budgets, from submission to replay: which steps count, when they count, and when approval is required.

use std::fmt::Write as _;

use contracts::{
    event::Event,
    ids::ExecutionId,
    plan::{Mode, Status},
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::execution::intake::{self, Ballot};
use expect_test::{Expect, expect};
use journal::{Aggregates as _, history::ReadConsistency};
use serde_json::{Value, json};

use crate::{
    copies::Copy,
    documents::{self, signed},
    worker::Worker,
    world::{World, grace, step, workspace},
};

const HOUR: u64 = 3_600_000;

/// An agent may refund up to 500 EUR a day automatically. Anything above that requires approval.
const REFUNDS: &str = r#"
@id("a-person-decides") permit (principal, action == Action::"runAssisted", resource);
@id("little-a-day") permit (principal, action == Action::"runAutonomous", resource)
when { context has limits.refunds.amount && context.limits.refunds.amount.minor <= 50000 };"#;

/// A customer gets at most three coupons a month.
const COUPONS: &str = r#"
@id("coupons") permit (principal, action, resource);
@id("three-coupons") @reason("a customer gets at most three coupons a month")
forbid (principal, action, resource)
unless { context has limits.coupons && context.limits.coupons.count <= 3 };"#;

fn bundle(policies: &str, limits: &Value) -> contracts::bundle::Bundle {
    let mut document = serde_json::to_value(documents::bundle()).unwrap();
    document["policies"] = json!({ "limits.cedar": policies });
    document["timeZone"] = json!("Europe/Berlin");
    document["inputs"] = json!({ "customer": "string" });
    document["limits"] = limits.clone();
    serde_json::from_value(document).unwrap()
}

async fn world(policies: &str, limits: &Value) -> World {
    let mut world = World::new(1).await;
    world.install_skill(shop()).await;
    world.activate(bundle(policies, limits)).await;
    world
}

fn shop() -> contracts::manifest::SkillManifest {
    let coupon = json!({
        "input": { "type": "object" }, "output": {}, "effect": "write", "risk": "low",
        "visible": { "customer": "/customer/id" },
    });
    signed(&json!({
        "key": "shop", "version": "1.0.0", "metadata": { "actions": { "coupon": coupon } },
    }))
}

fn refund(minor: i64) -> Value {
    json!({ "steps": [{ "id": "pay", "uses": "orders/refund", "with": {
        "orderId": "A-1", "amount": { "minor": minor, "currency": "EUR" },
    } }] })
}

fn coupon(customer: &Value) -> Value {
    json!({ "steps": [{ "id": "pay", "uses": "shop/coupon", "with": { "customer": { "id": customer } } }] })
}

fn worker() -> Worker {
    Worker::idle().answers("pay", json!({ "refundId": "R-1" }))
}

async fn history(world: &World, id: ExecutionId) -> Vec<RecordedEvent> {
    let aggregate = AggregateId::execution(workspace(), id);
    let history = world
        .journal
        .load(&aggregate, ReadConsistency::Confirmed)
        .await;
    let history = history.unwrap().into_iter();
    history.map(|(_, recorded)| recorded).collect()
}

/// Returns the status of an execution and each verdict on its step.
async fn told(world: &World, id: ExecutionId) -> String {
    let mut text = format!("{}\n", world.execution(id).await.status().unwrap());
    for recorded in history(world, id).await {
        if let Event::StepJudged(judged) = &recorded.event {
            let verdict = judged.verdict.verdict.as_str();
            let reasons = judged.verdict.reasons.join("; ");
            let counts = if judged.counts.is_empty() {
                ""
            } else {
                ", and counts"
            };
            writeln!(text, "  {verdict}{counts}: {reasons}").unwrap();
        }
    }
    text
}

async fn asked(world: &mut World, number: u128, draft: Value) -> (ExecutionId, String) {
    let id = world.submit(number, "do it", Some(draft)).await;
    world.rest(id, worker()).await;
    (id, told(world, id).await)
}

async fn reject(world: &mut World, id: ExecutionId) {
    let ballot = Ballot {
        step: step("pay"),
        block: None,
        by: grace(),
        plan_hash: None,
        inputs_digest: None,
    };
    world
        .ask(id, |known, now| {
            intake::reject(known, &ballot, "too much", now)
        })
        .await;
    world.rest(id, worker()).await;
}

async fn approve(world: &mut World, id: ExecutionId) -> String {
    world.approve(id, "pay", grace()).await;
    world.rest(id, worker()).await;
    told(world, id).await
}

async fn is_replayed(world: &World) {
    let report = Copy::of(&world.journal).await.replay().await;
    assert_eq!(report.exit_code(), 0, "{report}");
    assert!(report.summary.decisions > 10, "{report}");
}

fn check(told: &[String], expected: &Expect) {
    expected.assert_eq(&told.concat());
}

#[tokio::test]
async fn unapproved_steps_do_not_count() {
    let limits = json!({ "refunds": { "of": ["orders/refund"], "by": ["actor"], "per": "day" } });
    let mut world = world(REFUNDS, &limits).await;
    let mut all = Vec::new();
    for (number, minor) in [(1, 20_000), (2, 25_000)] {
        all.push(asked(&mut world, number, refund(minor)).await.1);
    }
    let (large, told_large) = asked(&mut world, 3, refund(1_000_000)).await;
    reject(&mut world, large).await;
    all.push(told_large);
    all.push(asked(&mut world, 4, refund(5_000)).await.1);
    let (small, told_small) = asked(&mut world, 5, refund(100)).await;
    all.push(told_small);
    // After approval, the step is evaluated again and counts toward the budget.
    all.push(approve(&mut world, small).await);
    // The next day starts at midnight in Berlin.
    world.pass(10 * HOUR);
    all.push(asked(&mut world, 6, refund(50_000)).await.1);
    check(
        &all,
        &expect![[r"
            completed
              autonomous, and counts: policy `a-person-decides` permits it; policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 200.00 EUR
            completed
              autonomous, and counts: policy `a-person-decides` permits it; policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 2 steps and 450.00 EUR
            blocked
              assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 3 steps and 10450.00 EUR
            completed
              autonomous, and counts: policy `a-person-decides` permits it; policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 3 steps and 500.00 EUR
            blocked
              assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 4 steps and 501.00 EUR
            completed
              assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 4 steps and 501.00 EUR
              assist, and counts: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 4 steps and 501.00 EUR
            completed
              autonomous, and counts: policy `a-person-decides` permits it; policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-02 would reach 1 step and 500.00 EUR
        "]],
    );
    is_replayed(&world).await;
}

#[tokio::test]
async fn approved_steps_do_not_consume_an_autonomous_budget() {
    let limits = json!({ "refunds": {
        "of": ["orders/refund"], "by": ["actor"], "per": "day", "autonomous": true,
    } });
    let mut world = world(REFUNDS, &limits).await;
    let (large, _) = asked(&mut world, 1, refund(1_000_000)).await;
    let large = approve(&mut world, large).await;
    let small = asked(&mut world, 2, refund(50_000)).await.1;
    check(
        &[large, small],
        &expect![[r"
            completed
              assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 10000.00 EUR if this step runs automatically
              assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 10000.00 EUR if this step runs automatically
            completed
              autonomous, and counts: policy `a-person-decides` permits it; policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 500.00 EUR if this step runs automatically
        "]],
    );
    is_replayed(&world).await;
}

#[tokio::test]
async fn each_customer_has_a_separate_count() {
    let limits = json!({ "coupons": { "of": ["shop"], "by": ["customer"], "per": "month" } });
    let mut world = world(COUPONS, &limits).await;
    let mut all = Vec::new();
    for (number, customer) in ["ann", "ann", "bob", "ann", "ann"].into_iter().enumerate() {
        let draft = coupon(&json!(customer));
        all.push(asked(&mut world, 1 + number as u128, draft).await.1);
    }
    // The customer cannot be determined, so the policy has no total to check.
    all.push(asked(&mut world, 9, coupon(&json!(["ann"]))).await.1);
    check(
        &all,
        &expect![[r"
            completed
              autonomous, and counts: policy `coupons` permits it; budget `coupons` for customer “ann” in 2030-06 would reach 1 step
            completed
              autonomous, and counts: policy `coupons` permits it; budget `coupons` for customer “ann” in 2030-06 would reach 2 steps
            completed
              autonomous, and counts: policy `coupons` permits it; budget `coupons` for customer “bob” in 2030-06 would reach 1 step
            completed
              autonomous, and counts: policy `coupons` permits it; budget `coupons` for customer “ann” in 2030-06 would reach 3 steps
            rejected
            rejected
        "]],
    );
    let last = history(&world, crate::world::execution(5)).await;
    let rejected = last.iter().find_map(|recorded| match &recorded.event {
        Event::PlanRejected(rejected) => Some(rejected.reasons.clone().unwrap().join("; ")),
        _ => None,
    });
    expect![
        "a customer gets at most three coupons a month; budget `coupons` for customer “ann” in 2030-06 would reach 4 steps"
    ]
    .assert_eq(&rejected.unwrap());
    is_replayed(&world).await;
}

/// A verdict that depends on the time of day can be stale an hour later.
#[tokio::test]
async fn a_delayed_step_is_evaluated_at_its_start_time() {
    let hours = r#"
@id("a-person-decides") permit (principal, action == Action::"runAssisted", resource);
@id("by-day") permit (principal, action == Action::"runAutonomous", resource)
when { context.time.hour >= 8 && context.time.hour < 18 };"#;
    let mut world = world(hours, &json!({})).await;
    let mut all = Vec::new();
    // It is 14:00 in Berlin.
    all.push(asked(&mut world, 1, refund(100)).await.1);
    // A call fails, and its retry does not start until after business hours.
    let id = world.submit(2, "do it", Some(refund(100))).await;
    let fails = Worker::idle().fails("pay", "BUSY", true);
    world.rest(id, fails).await;
    world.pass(6 * HOUR);
    world.rest(id, worker()).await;
    all.push(told(&world, id).await);
    all.push(approve(&mut world, id).await);
    check(
        &all,
        &expect![[r"
        completed
          autonomous: policy `a-person-decides` permits it; policy `by-day` permits it
        blocked
          autonomous: policy `a-person-decides` permits it; policy `by-day` permits it
          assist: policy `a-person-decides` permits it
        completed
          autonomous: policy `a-person-decides` permits it; policy `by-day` permits it
          assist: policy `a-person-decides` permits it
          assist: policy `a-person-decides` permits it
    "]],
    );
    assert_eq!(world.execution(id).await.status(), Some(Status::Completed));
    is_replayed(&world).await;
}

/// A run in assist mode requires approval for every step.
#[tokio::test]
async fn an_assisted_run_does_not_consume_an_autonomous_budget() {
    let limits = json!({ "refunds": {
        "of": ["orders/refund"], "by": ["actor"], "per": "day", "autonomous": true,
    } });
    let mut world = world(REFUNDS, &limits).await;
    let submission = intake::Submission {
        draft: Some(refund(100)),
        mode: Mode::Assist,
        ..crate::world::submission("do it")
    };
    let id = world.submit_keyed("assisted", submission).await;
    world.rest(id, worker()).await;
    check(
        &[approve(&mut world, id).await],
        &expect![[r"
            completed
              assist: policy `a-person-decides` permits it; policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 1.00 EUR if this step runs automatically; the execution's mode is `assist`
              assist: policy `a-person-decides` permits it; policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 1.00 EUR if this step runs automatically; the execution's mode is `assist`
        "]],
    );
    is_replayed(&world).await;
}

/// Returns a draft with a list of coupons for one customer. If `is_later`, the list follows a step that no budget
/// covers.
fn coupons(count: usize, is_later: bool) -> Value {
    let list = json!({
        "id": "pay", "uses": "shop/coupon", "forEach": vec![0; count], "with": { "customer": { "id": "ann" } },
        "needs": if is_later { json!(["first"]) } else { json!([]) },
    });
    let first =
        json!({ "id": "first", "uses": "orders/refund", "with": refund(1)["steps"][0]["with"] });
    json!({ "steps": if is_later { json!([first, list]) } else { json!([list]) } })
}

fn shop_worker() -> Worker {
    let worker = worker().answers("first", json!({ "refundId": "R-1" }));
    (0..4).fold(worker, |it, item| {
        it.answers(&format!("pay-{item}"), json!({}))
    })
}

async fn coupon_world(most: u32) -> World {
    let policies = format!(
        r#"@id("all") permit (principal, action, resource);
@id("few") forbid (principal, action, resource in Skill::"shop")
unless {{ context has limits.coupons && context.limits.coupons.count <= {most} }};"#
    );
    let limits = json!({ "coupons": { "of": ["shop"], "by": ["customer"], "per": "month" } });
    world(&policies, &limits).await
}

async fn status_of(world: &mut World, number: u128, draft: Value) -> Status {
    let id = world.submit(number, "do it", Some(draft)).await;
    world.rest(id, shop_worker()).await;
    world.execution(id).await.status().unwrap()
}

#[tokio::test]
async fn parallel_steps_that_exceed_a_budget_are_rejected_together() {
    let mut world = coupon_world(3).await;
    assert_eq!(
        status_of(&mut world, 1, coupons(4, false)).await,
        Status::Rejected
    );
    assert_eq!(
        status_of(&mut world, 2, coupons(3, false)).await,
        Status::Completed
    );
    assert_eq!(
        status_of(&mut world, 3, coupons(1, false)).await,
        Status::Rejected
    );
    is_replayed(&world).await;
}

#[tokio::test]
async fn a_preview_adds_up_later_steps_unless_they_have_a_condition() {
    let mut world = coupon_world(3).await;
    let mut conditional = coupons(4, true);
    conditional["steps"][1]["when"] = json!("steps.first.output.refundId == 'R-2'");
    for (key, draft, expected) in [
        ("too many", coupons(4, true), Status::Rejected),
        ("enough", coupons(3, true), Status::Completed),
        ("conditional", conditional, Status::Completed),
    ] {
        let submission = intake::Submission {
            draft: Some(draft),
            mode: Mode::Observe,
            ..crate::world::submission("do it")
        };
        let id = world.submit_keyed(key, submission).await;
        world.rest(id, shop_worker()).await;
        assert_eq!(world.execution(id).await.status(), Some(expected), "{key}");
    }
    assert_eq!(
        status_of(&mut world, 1, coupons(3, false)).await,
        Status::Completed
    );
    is_replayed(&world).await;
}

#[tokio::test]
async fn steps_that_never_start_release_their_budget() {
    // The second size exceeds what a total remembers across several executions.
    for most in [3, 40] {
        let mut world = coupon_world(most).await;
        let too_many = coupons(most as usize + 1, true);
        assert_eq!(status_of(&mut world, 1, too_many).await, Status::Failed);
        let (_, next) = asked(&mut world, 2, coupon(&json!("ann"))).await;
        assert!(next.contains("would reach 1 step"), "{next}");
        is_replayed(&world).await;
    }
}

#[tokio::test]
async fn a_retry_reserves_a_released_budget_again_and_a_sent_call_keeps_it() {
    let limits = json!({ "refunds": { "of": ["orders/refund"], "by": ["actor"], "per": "day" } });
    for (unsent, expected) in [
        (
            true,
            [
                "would reach 2 steps and 110.00",
                "would reach 3 steps and 310.00",
            ],
        ),
        (
            false,
            [
                "would reach 3 steps and 310.00",
                "would reach 2 steps and 300.00",
            ],
        ),
    ] {
        let mut world = world(REFUNDS, &limits).await;
        asked(&mut world, 1, refund(10_000)).await;
        let id = world.submit(2, "do it", Some(refund(20_000))).await;
        let failing = Worker::idle().fails("pay", "REJECTED", false);
        world
            .rest(
                id,
                if unsent {
                    failing.without_sending()
                } else {
                    failing
                },
            )
            .await;
        // A second timer must not release the reservation again.
        world.rest(id, Worker::idle()).await;
        let (_, next) = asked(&mut world, 3, refund(1_000)).await;
        assert!(next.contains(expected[0]), "{next}");
        world
            .ask(id, |known, now| {
                intake::retry(known, known.run_id().unwrap(), &[], &grace(), None, now)
            })
            .await;
        world.rest(id, worker()).await;
        let retried = told(&world, id).await;
        assert!(retried.starts_with("completed"), "{retried}");
        assert!(
            retried.lines().last().unwrap().contains(expected[1]),
            "{retried}"
        );
        is_replayed(&world).await;
    }
}

#[tokio::test]
async fn spellings_of_a_key_share_a_total_unless_keys_are_exact() {
    let policies = COUPONS.replace("<= 3", "<= 9");
    let spellings = ["Änn B", "änn b", " A\u{308}nn  \u{a0}ｂ", "Änn B", "ännb"];
    for (exact, counts) in [(false, [1, 2, 3, 4, 1]), (true, [1, 1, 1, 2, 1])] {
        let limits = json!({ "coupons": { "of": ["shop"], "by": ["customer"], "per": "month", "exactKeys": exact } });
        let mut world = world(&policies, &limits).await;
        for (number, (customer, count)) in (1..).zip(spellings.into_iter().zip(counts)) {
            let (_, told) = asked(&mut world, number, coupon(&json!(customer))).await;
            assert!(
                told.contains(&format!("reach {count} step")),
                "{number}: {told}"
            );
        }
        is_replayed(&world).await;
    }
}
