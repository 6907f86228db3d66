//! Budgets, with several verifiers evaluating concurrently.

use contracts::{
    bundle::Bundle,
    event::{Event, Service},
    ids::ExecutionId,
    limit::{Limit, Window},
    plan::Verdict,
};
use futures::future::join_all;
use serde_json::json;
use testkit::process::{Process, WAIT_TIMEOUT};

use super::pipeline::{World, execution, trusting};

/// Returns a bundle that lets each user run `look` `count` times a month without approval.
fn looks(count: u32) -> Bundle {
    let policies = format!(
        r#"
@id("person") permit (principal, action == Action::"runAssisted", resource);
@id("few-looks") permit (principal, action == Action::"runAutonomous", resource)
when {{ context has limits.looks && context.limits.looks.count <= {count} }};"#
    );
    let limit = Limit {
        of: ["test.shop/look".to_owned()].into(),
        by: ["actor".to_owned()].into(),
        per: Window::Month,
        autonomous: false,
        exact_keys: false,
        matching: [].into(),
        patterns: [].into(),
    };
    Bundle {
        policies: [("limits.cedar".to_owned(), policies)].into(),
        limits: [("looks".to_owned(), limit)].into(),
        ..trusting()
    }
}

async fn look(world: &World) -> ExecutionId {
    let steps = json!([{ "id": "look", "uses": "test.shop/look", "with": {} }]);
    world.submit(&steps).await
}

/// Returns the step's last verdict, its count in the budget, and whether it was charged to the budget.
async fn evaluation(world: &World, id: ExecutionId) -> (Verdict, u32, bool) {
    let is_over = |event: &Event| matches!(event, Event::StepStarted(_) | Event::StepBlocked(_));
    world.until_any(&execution(id), is_over).await;
    let history = world.history(id).await;
    let mut newest_first = history.iter().rev();
    let evaluation = newest_first.find_map(|recorded| match &recorded.event {
        Event::StepJudged(evaluation) => Some(evaluation),
        _ => None,
    });
    let evaluation = evaluation.expect("a step covered by a budget is evaluated before it starts");
    let budget = &evaluation.facts.limits["looks"];
    let counts = !evaluation.counts.is_empty();
    (evaluation.verdict.verdict, budget.tally.count, counts)
}

/// Creates a world with an active budget and no running verifier.
async fn limited(count: u32) -> (World, [Process; 2]) {
    let world = World::new(1).await;
    let others = [Service::Planner, Service::Executor].map(|it| world.spawn(it, it.as_str()));
    let verifier = world.spawn(Service::Verifier, "answering");
    world.equip().await;
    world.activate(&looks(count)).await;
    verifier.kill9().await;
    (world, others)
}

#[tokio::test]
async fn concurrent_executions_run_automatically_only_up_to_the_budget() {
    let (world, _others) = limited(5).await;
    let _verifiers = ["one", "two"].map(|name| world.spawn(Service::Verifier, name));
    let _worker = world.worker(0).await;
    let ids = join_all((0..20).map(|_| look(&world))).await;
    let verdicts = join_all(ids.iter().map(|id| evaluation(&world, *id))).await;
    let mut taken: Vec<u32> = verdicts
        .iter()
        .filter(|(verdict, ..)| *verdict == Verdict::Autonomous)
        .map(|(_, count, counts)| {
            assert!(counts);
            *count
        })
        .collect();
    taken.sort_unstable();
    assert_eq!(taken, [1, 2, 3, 4, 5], "{verdicts:?}");
}

/// One verifier reads that budget remains and is then suspended. Meanwhile, another verifier uses up the remainder.
#[tokio::test]
async fn only_one_of_two_concurrent_verdicts_gets_the_last_of_the_budget() {
    let (world, _others) = limited(1).await;
    let _worker = world.worker(0).await;
    let armed = world.sandbox.failpoint("limits-read");
    let stopped = world.spawn_with(Service::Verifier, "stopped", &armed.suspend());
    let first = look(&world).await;
    stopped.line("suspended at failpoint").await;
    let _again = world.spawn(Service::Verifier, "again");
    let second = look(&world).await;
    let second = evaluation(&world, second).await;
    stopped.resume();
    let mut both = [evaluation(&world, first).await, second];
    both.sort_by_key(|(verdict, ..)| *verdict);
    assert_eq!(
        both,
        [(Verdict::Autonomous, 1, true), (Verdict::Assist, 2, false)]
    );
}

#[tokio::test]
async fn verifier_crash_between_reservation_and_verdict_charges_the_budget_once() {
    let (world, _others) = limited(2).await;
    let _worker = world.worker(0).await;
    let armed = world.sandbox.failpoint("limits-taken");
    let doomed = world.spawn_with(Service::Verifier, "doomed", &armed.kill());
    let first = look(&world).await;
    let status = doomed.wait(WAIT_TIMEOUT).await;
    assert!(!status.success() && armed.was_reached());
    let _again = world.spawn(Service::Verifier, "again");
    assert_eq!(
        evaluation(&world, first).await,
        (Verdict::Autonomous, 1, true)
    );
    let second = look(&world).await;
    assert_eq!(
        evaluation(&world, second).await,
        (Verdict::Autonomous, 2, true)
    );
    let third = look(&world).await;
    assert_eq!(evaluation(&world, third).await, (Verdict::Assist, 3, false));
}
