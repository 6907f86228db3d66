//! Budgets, from submission to replay: which steps count, when they count, and when approval is required.

use std::fmt::Write as _;

use contracts::{
    event::Event,
    ids::ExecutionId,
    plan::{Mode, Status},
};
use domain::execution::intake;
use expect_test::expect;
use serde_json::{Value, json};

use crate::{
    deciders::{World, grace},
    documents::{bundle_with, signed},
    worker::Worker,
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

async fn world(policies: &str, limits: &Value) -> World {
    let mut world = World::new(1).await;
    world.install_skill(shop()).await;
    let bundle = bundle_with(&json!({
        "policies": { "limits.cedar": policies },
        "timeZone": "Europe/Berlin",
        "inputs": { "customer": "string" },
        "limits": limits,
    }));
    world.activate(bundle).await;
    world
}

/// Returns a world with a daily refund budget. If `autonomous`, it counts only steps that run automatically.
async fn refund_world(autonomous: bool) -> World {
    let budget =
        json!({ "of": ["orders/refund"], "by": ["actor"], "per": "day", "autonomous": autonomous });
    world(REFUNDS, &json!({ "refunds": budget })).await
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

/// Returns the status of an execution and each verdict on its step.
async fn verdicts(world: &World, id: ExecutionId) -> String {
    let mut text = format!("{}\n", world.status(id).await);
    for event in world.events(id).await {
        if let Event::StepJudged(step) = &event {
            let verdict = step.verdict.verdict.as_str();
            let reasons = step.verdict.reasons.join("; ");
            let counts = if step.counts.is_empty() {
                ""
            } else {
                ", and counts"
            };
            writeln!(text, "  {verdict}{counts}: {reasons}").unwrap();
        }
    }
    text
}

async fn submit(world: &mut World, number: u128, draft: Value) -> (ExecutionId, String) {
    let id = world.submit(number, "do it", Some(draft)).await;
    world.run(id, worker()).await;
    (id, verdicts(world, id).await)
}

async fn approve(world: &mut World, id: ExecutionId) -> String {
    world.approve(id, "pay").await;
    world.run(id, worker()).await;
    verdicts(world, id).await
}

async fn assert_replays(world: &World) {
    let report = world.assert_replays().await;
    assert!(report.summary.decisions > 10, "{report}");
}

#[tokio::test]
async fn unapproved_steps_do_not_count() {
    let mut world = refund_world(false).await;
    let mut all = Vec::new();
    for (number, minor) in [(1, 20_000), (2, 25_000)] {
        all.push(submit(&mut world, number, refund(minor)).await.1);
    }
    let (large, large_verdicts) = submit(&mut world, 3, refund(1_000_000)).await;
    world.reject(large, "pay", "too much").await;
    world.run(large, worker()).await;
    all.push(large_verdicts);
    all.push(submit(&mut world, 4, refund(5_000)).await.1);
    let (small, small_verdicts) = submit(&mut world, 5, refund(100)).await;
    all.push(small_verdicts);
    // After approval, the step is evaluated again and counts toward the budget.
    all.push(approve(&mut world, small).await);
    // The next day starts at midnight in Berlin.
    world.pass(10 * HOUR);
    all.push(submit(&mut world, 6, refund(50_000)).await.1);
    expect![[r"
        completed
          autonomous, and counts: policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 200.00 EUR
        completed
          autonomous, and counts: policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 2 steps and 450.00 EUR
        blocked
          assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 3 steps and 10450.00 EUR
        completed
          autonomous, and counts: policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 3 steps and 500.00 EUR
        blocked
          assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 4 steps and 501.00 EUR
        completed
          assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 4 steps and 501.00 EUR
          assist, and counts: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 4 steps and 501.00 EUR
        completed
          autonomous, and counts: policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-02 would reach 1 step and 500.00 EUR
    "]]
    .assert_eq(&all.concat());
    assert_replays(&world).await;
}

#[tokio::test]
async fn approved_steps_do_not_consume_an_autonomous_budget() {
    let mut world = refund_world(true).await;
    let (large, _) = submit(&mut world, 1, refund(1_000_000)).await;
    let large = approve(&mut world, large).await;
    let small = submit(&mut world, 2, refund(50_000)).await.1;
    expect![[r"
        completed
          assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 10000.00 EUR if this step runs automatically
          assist: policy `a-person-decides` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 10000.00 EUR if this step runs automatically
        completed
          autonomous, and counts: policy `little-a-day` permits it; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 500.00 EUR if this step runs automatically
    "]]
    .assert_eq(&[large, small].concat());
    assert_replays(&world).await;
}

#[tokio::test]
async fn each_customer_has_a_separate_count() {
    let limits = json!({ "coupons": { "of": ["shop"], "by": ["customer"], "per": "month" } });
    let mut world = world(COUPONS, &limits).await;
    let mut all = Vec::new();
    for (number, customer) in ["ann", "ann", "bob", "ann", "ann"].into_iter().enumerate() {
        let draft = coupon(&json!(customer));
        all.push(submit(&mut world, 1 + number as u128, draft).await.1);
    }
    // The customer cannot be determined, so the policy has no total to check.
    all.push(submit(&mut world, 9, coupon(&json!(["ann"]))).await.1);
    expect![[r"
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
        "]]
    .assert_eq(&all.concat());
    let last = world.events(crate::deciders::execution(5)).await;
    let rejected = last.iter().find_map(|event| match event {
        Event::PlanRejected(rejected) => Some(rejected.reasons.clone().unwrap().join("; ")),
        _ => None,
    });
    expect![
        "a customer gets at most three coupons a month; budget `coupons` for customer “ann” in 2030-06 would reach 4 steps"
    ]
    .assert_eq(&rejected.unwrap());
    assert_replays(&world).await;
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
    all.push(submit(&mut world, 1, refund(100)).await.1);
    // A call fails, and its retry does not start until after business hours.
    let id = world.submit(2, "do it", Some(refund(100))).await;
    let fails = Worker::idle().fails("pay", "BUSY", true);
    world.run(id, fails).await;
    world.pass(6 * HOUR);
    world.run(id, worker()).await;
    all.push(verdicts(&world, id).await);
    all.push(approve(&mut world, id).await);
    expect![[r"
        completed
          autonomous: policy `by-day` permits it
        blocked
          autonomous: policy `by-day` permits it
          assist: policy `a-person-decides` permits it
        completed
          autonomous: policy `by-day` permits it
          assist: policy `a-person-decides` permits it
          assist: policy `a-person-decides` permits it
    "]]
    .assert_eq(&all.concat());
    assert_eq!(world.execution(id).await.status(), Some(Status::Completed));
    assert_replays(&world).await;
}

/// A run in assist mode requires approval for every step.
#[tokio::test]
async fn an_assisted_run_does_not_consume_an_autonomous_budget() {
    let mut world = refund_world(true).await;
    let submission = intake::Submission {
        draft: Some(refund(100)),
        mode: Mode::Assist,
        ..crate::deciders::submission("do it")
    };
    let id = world.submit_keyed("assisted", submission).await;
    world.run(id, worker()).await;
    expect![[r"
        completed
          assist: policy `a-person-decides` permits it; this request requires approval for every call; the execution's mode is `assist`; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 1.00 EUR if this step runs automatically
          assist: policy `a-person-decides` permits it; this request requires approval for every call; the execution's mode is `assist`; budget `refunds` of `ada` on 2030-06-01 would reach 1 step and 1.00 EUR if this step runs automatically
    "]]
    .assert_eq(&approve(&mut world, id).await);
    assert_replays(&world).await;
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

async fn assert_ends_as(world: &mut World, number: u128, draft: Value, status: Status) {
    let id = world.submit(number, "do it", Some(draft)).await;
    world.run_to(id, shop_worker(), status).await;
}

#[tokio::test]
async fn parallel_steps_that_exceed_a_budget_are_rejected_together() {
    let mut world = coupon_world(3).await;
    assert_ends_as(&mut world, 1, coupons(4, false), Status::Rejected).await;
    assert_ends_as(&mut world, 2, coupons(3, false), Status::Completed).await;
    assert_ends_as(&mut world, 3, coupons(1, false), Status::Rejected).await;
    assert_replays(&world).await;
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
            ..crate::deciders::submission("do it")
        };
        let id = world.submit_keyed(key, submission).await;
        world.run(id, shop_worker()).await;
        assert_eq!(world.execution(id).await.status(), Some(expected), "{key}");
    }
    assert_ends_as(&mut world, 1, coupons(3, false), Status::Completed).await;
    assert_replays(&world).await;
}

#[tokio::test]
async fn steps_that_never_start_release_their_budget() {
    // The second size exceeds what a total remembers across several executions.
    for most in [3, 40] {
        let mut world = coupon_world(most).await;
        let too_many = coupons(most as usize + 1, true);
        assert_ends_as(&mut world, 1, too_many, Status::Failed).await;
        let (_, next) = submit(&mut world, 2, coupon(&json!("ann"))).await;
        assert!(next.contains("would reach 1 step"), "{next}");
        assert_replays(&world).await;
    }
}

#[tokio::test]
async fn a_retry_reserves_a_released_budget_again_and_a_sent_call_keeps_it() {
    for (unsent, after_failure, after_retry) in [
        (true, "2 steps and 110.00", "3 steps and 310.00"),
        (false, "3 steps and 310.00", "2 steps and 300.00"),
    ] {
        let mut world = refund_world(false).await;
        submit(&mut world, 1, refund(10_000)).await;
        let id = world.submit(2, "do it", Some(refund(20_000))).await;
        let mut failing = Worker::idle().fails("pay", "REJECTED", false);
        if unsent {
            failing = failing.without_sending();
        }
        world.run(id, failing).await;
        // A second timer must not release the reservation again.
        world.run(id, Worker::idle()).await;
        let (_, next) = submit(&mut world, 3, refund(1_000)).await;
        let expected = format!("would reach {after_failure}");
        assert!(next.contains(&expected), "{next}");
        world
            .request(id, |known, now| {
                intake::retry(known, known.run_id().unwrap(), &[], &grace(), None, now)
            })
            .await;
        world.run(id, worker()).await;
        let retried = verdicts(&world, id).await;
        assert!(retried.starts_with("completed"), "{retried}");
        let last = retried.lines().last().unwrap();
        let expected = format!("would reach {after_retry}");
        assert!(last.contains(&expected), "{retried}");
        assert_replays(&world).await;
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
            let (_, verdicts) = submit(&mut world, number, coupon(&json!(customer))).await;
            assert!(
                verdicts.contains(&format!("reach {count} step")),
                "{number}: {verdicts}"
            );
        }
        assert_replays(&world).await;
    }
}
