//! Processes are killed with `kill -9` at the worst moments. Nothing may be lost, repeated or stuck.

use std::time::Duration;

use contracts::{
    event::{EventName, Service},
    ids::ExecutionId,
    record::RecordedEvent,
};
use serde_json::{Value, json};
use testkit::process::{Process, WAIT_TIMEOUT};

use super::pipeline::{Services, World, assert_last, names, one_step, trusting};

/// The result of an execution during which a service was killed.
struct Survived {
    names: Vec<String>,
    /// The number of calls for each key.
    counts: Vec<usize>,
    /// The log lines of the process that replaced the killed one.
    log: Vec<String>,
}

impl Survived {
    fn calls(&self) -> usize {
        self.counts.iter().sum()
    }

    fn took_over(&self) -> bool {
        self.names
            .contains(&"execution.step.started first #2 takeover".to_owned())
    }

    /// Returns `true` if a message that the killed process had not acknowledged was redelivered.
    fn was_redelivered(&self) -> bool {
        self.log.iter().any(|line| {
            line.contains("woken") && line.contains("delivered=") && !line.contains("delivered=1")
        })
    }

    fn armed(&self) -> bool {
        self.log
            .iter()
            .any(|line| line.contains("armed") && line.contains("elapsed-wait"))
    }
}

/// Runs one execution, killing `service` at `failpoint` and then restarting it.
async fn killed_at(service: Service, failpoint: &'static str) -> Survived {
    killed_with_wait(service, failpoint, 2500).await
}

/// Like [`killed_at`], with a wait of `wait_ms` between the two effects.
async fn killed_with_wait(service: Service, failpoint: &'static str, wait_ms: u64) -> Survived {
    let world = World::new(1).await;
    let mut others = Vec::new();
    for other in [Service::Planner, Service::Verifier, Service::Executor] {
        if other != service {
            others.push(world.spawn(other, other.as_str()));
        }
    }
    // The policy and the skill are activated before anything is killed.
    let verifier = world.spawn(Service::Verifier, "answering");
    world.equip().await;
    verifier.kill9().await;
    let worker = world.worker(100).await;
    let armed = world.sandbox.failpoint(failpoint);
    let doomed = world.spawn_with(service, "doomed", &armed.kill());
    let steps = json!([
        { "id": "first", "uses": "test.shop/look", "with": { "n": 1 } },
        { "id": "wait", "uses": "core.wait/wait", "needs": ["first"], "with": { "ms": wait_ms } },
        { "id": "second", "uses": "test.shop/look", "needs": ["wait"], "with": { "n": 2 } },
    ]);
    let id = world.submit(&steps).await;
    let status = doomed.wait(WAIT_TIMEOUT).await;
    assert!(
        !status.success() && armed.was_reached(),
        "the process was not killed at the failpoint: {status}; the binaries need `--features failpoints`"
    );
    let again = world.spawn(service, "again");
    let names = names(&world.completed(id).await);
    Survived {
        names,
        counts: worker.counts(),
        log: again.output(),
    }
}

#[tokio::test]
async fn the_executor_dies_before_a_start_is_stored() {
    let survived = killed_at(Service::Executor, "before-started-stored").await;
    assert!(survived.was_redelivered(), "{:#?}", survived.log);
    assert!(!survived.took_over(), "{:#?}", survived.names);
    assert_eq!(survived.counts, [1, 1]);
}

#[tokio::test]
async fn the_executor_dies_after_a_start_is_stored() {
    let survived = killed_at(Service::Executor, "after-started-stored").await;
    assert!(survived.took_over(), "{:#?}", survived.names);
    assert_eq!(survived.counts, [1, 1]);
}

#[tokio::test]
async fn the_executor_dies_before_a_dispatch() {
    let survived = killed_at(Service::Executor, "before-dispatch").await;
    assert!(survived.took_over(), "{:#?}", survived.names);
    assert_eq!(survived.counts, [1, 1]);
}

#[tokio::test]
async fn the_executor_dies_after_a_dispatch() {
    let survived = killed_at(Service::Executor, "after-dispatch").await;
    assert!(survived.took_over(), "{:#?}", survived.names);
    // The effect happened but its result was not stored, so the call is repeated with the same key.
    assert_eq!(survived.counts.len(), 2);
    assert_eq!(survived.calls(), 3);
}

#[tokio::test]
async fn the_executor_dies_before_a_result_is_stored() {
    let survived = killed_at(Service::Executor, "before-end-stored").await;
    assert!(survived.took_over(), "{:#?}", survived.names);
    assert_eq!(survived.counts.len(), 2);
    assert_eq!(survived.calls(), 3);
}

#[tokio::test]
async fn the_executor_dies_after_a_result_is_stored() {
    let survived = killed_at(Service::Executor, "after-end-stored").await;
    assert!(survived.was_redelivered(), "{:#?}", survived.log);
    assert!(!survived.took_over(), "{:#?}", survived.names);
    assert_eq!(survived.counts, [1, 1]);
}

#[tokio::test]
async fn the_executor_dies_before_a_timer_is_armed() {
    // The wait is long enough that it still needs a timer after the redelivery.
    let survived = killed_with_wait(Service::Executor, "before-timer-armed", 6500).await;
    assert!(survived.was_redelivered(), "{:#?}", survived.log);
    assert!(survived.armed(), "{:#?}", survived.log);
    assert_eq!(survived.counts, [1, 1]);
}

#[tokio::test]
async fn the_executor_dies_after_a_timer_is_armed() {
    // The wait is long enough that it still needs a timer after the redelivery.
    let survived = killed_with_wait(Service::Executor, "after-timer-armed", 6500).await;
    assert!(survived.was_redelivered(), "{:#?}", survived.log);
    assert!(survived.armed(), "{:#?}", survived.log);
    assert_eq!(survived.counts, [1, 1]);
}

#[tokio::test]
async fn the_executor_dies_before_it_acknowledges() {
    let survived = killed_at(Service::Executor, "before-acknowledge").await;
    assert!(survived.was_redelivered(), "{:#?}", survived.log);
    assert_eq!(survived.counts, [1, 1]);
}

#[tokio::test]
async fn the_planner_dies_after_its_append() {
    let survived = killed_at(Service::Planner, "appended").await;
    assert!(survived.was_redelivered(), "{:#?}", survived.log);
    assert_eq!(survived.counts, [1, 1]);
}

#[tokio::test]
async fn the_verifier_dies_after_its_append() {
    let survived = killed_at(Service::Verifier, "appended").await;
    assert!(survived.was_redelivered(), "{:#?}", survived.log);
    assert_eq!(survived.counts, [1, 1]);
}

/// Kills everything for `ms` milliseconds, and lets a new executor finish the execution.
async fn finish_after_outage(
    world: &mut World,
    services: &Services,
    id: ExecutionId,
    ms: u64,
) -> Vec<RecordedEvent> {
    services.kill9().await;
    world.servers[0].kill9().await;
    // The due time has to pass while nothing runs, so there is no event to wait for.
    tokio::time::sleep(Duration::from_millis(ms)).await;
    world.servers[0].restart().await;
    let _executor = world.spawn(Service::Executor, "executor again");
    world.finished(id).await
}

#[tokio::test]
async fn wait_that_elapsed_while_everything_was_down_completes_once() {
    let mut world = World::new(1).await;
    let services = world.services();
    world.activate(&trusting()).await;
    let steps = json!([
        { "id": "wait", "uses": "core.wait/wait", "with": { "ms": 4000 } },
        { "id": "say", "uses": "core.echo/echo", "needs": ["wait"], "with": {} },
    ]);
    let id = world.submit(&steps).await;
    world.until(id, EventName::StepStarted).await;
    let history = finish_after_outage(&mut world, &services, id, 4500).await;
    assert_eq!(
        names(&history)[4..],
        [
            "execution.step.started wait #1",
            "execution.step.completed wait #1",
            "execution.step.started say #1",
            "execution.step.completed say #1",
            "execution.completed",
        ]
    );
}

#[tokio::test]
async fn an_approval_that_expires_while_everything_is_down_ends_the_run_once() {
    let mut world = World::new(1).await;
    let services = world.services();
    world.activate(&expiring_soon()).await;
    world.install_shop().await;
    let id = world.submit(&one_step("pay", "test.shop/refund")).await;
    world.until(id, EventName::StepBlocked).await;
    let history = finish_after_outage(&mut world, &services, id, 3500).await;
    assert_last(&history, "execution.failed APPROVAL_EXPIRED");
}

/// Returns a policy under which every step requires approval within three seconds.
fn expiring_soon() -> contracts::bundle::Bundle {
    let mut bundle = trusting();
    bundle.policies = [(
        "approve.cedar".to_owned(),
        r#"@id("ask") @expires("3s") @reason("a human looks at it")
permit(principal, action == Action::"runAssisted", resource);"#
            .to_owned(),
    )]
    .into();
    bundle
}

/// Starts the services with a second executor, and equips the world.
async fn with_two_executors(world: &World) -> Vec<(Service, Process)> {
    use Service::{Executor, Planner, Verifier};
    let spawn = |(n, service)| (service, world.spawn(service, &format!("{service}-{n}")));
    let services = [Planner, Verifier, Executor, Executor].into_iter();
    let processes = services.enumerate().map(spawn).collect();
    world.equip().await;
    processes
}

/// Returns two reads, the second of which uses the output of the first.
fn two_reads(n: usize) -> Value {
    json!([
        { "id": "a", "uses": "test.shop/look", "with": { "n": n } },
        { "id": "b", "uses": "test.shop/look", "with": { "n": { "$from": "/steps/a/output/with/n" } } },
    ])
}

/// Runs three hundred executions with two executors, while every process is killed in turn,
/// including the broker.
#[tokio::test]
async fn three_hundred_executions_survive_kills_of_everything() {
    const EXECUTIONS: usize = 300;
    let mut world = World::new(4).await;
    let mut processes = with_two_executors(&world).await;
    let worker = world.worker(20).await;
    let mut ids = Vec::new();
    for n in 0..EXECUTIONS {
        let draft = json!([
            { "id": "a", "uses": "test.shop/look", "with": { "n": n } },
            { "id": "b", "uses": "core.echo/echo", "with": { "n": { "$from": "/steps/a/output/with/n" } } },
            { "id": "c", "uses": "test.shop/look", "needs": ["b"], "with": { "n": n } },
        ]);
        ids.push(world.submit(&draft).await);
        if n % 50 == 25 {
            let victim = (n / 50) % 5;
            if victim == 4 {
                world.servers[0].kill9().await;
                world.servers[0].restart().await;
            } else {
                let (service, process) = &processes[victim];
                process.kill9().await;
                let service = *service;
                processes[victim] = (service, world.spawn(service, &format!("{service}-at-{n}")));
            }
        }
    }
    for id in &ids {
        world.completed(*id).await;
    }
    let counts = worker.counts();
    assert_eq!(counts.len(), EXECUTIONS * 2, "each step has its own key");
    let repeated: usize = counts.iter().map(|count| count - 1).sum();
    println!("{repeated} duplicate calls");
}

/// The worker does not deduplicate. Without kills it receives each key only once, even with two executors.
#[tokio::test]
async fn without_kills_each_key_is_called_once() {
    let world = World::new(4).await;
    let _services = with_two_executors(&world).await;
    let worker = world.worker(20).await;
    let mut ids = Vec::new();
    for n in 0..100 {
        ids.push(world.submit(&two_reads(n)).await);
    }
    for id in ids {
        world.finished(id).await;
    }
    let counts = worker.counts();
    assert_eq!(counts.len(), 200);
    assert!(counts.iter().all(|count| *count == 1), "{counts:?}");
}

/// An executor is suspended until another has taken over. When it resumes, it does not alter the other's work.
#[tokio::test]
async fn suspended_executor_resumes_safely_after_a_takeover() {
    let (world, services) = World::running(1).await;
    let worker = world.worker(1000).await;
    let steps = json!([
        { "id": "first", "uses": "test.shop/look", "with": { "n": 1 } },
        { "id": "second", "uses": "test.shop/look", "needs": ["first"], "with": { "n": 2 } },
        { "id": "third", "uses": "test.shop/look", "needs": ["second"], "with": { "n": 3 } },
    ]);
    let id = world.submit(&steps).await;
    world.until(id, EventName::StepStarted).await;
    services.executor.pause();
    let other = world.spawn(Service::Executor, "other");
    other.line("takeover=true").await;
    services.executor.resume();
    let names = names(&world.completed(id).await);
    assert!(
        names.contains(&"execution.step.started first #2 takeover".to_owned()),
        "{names:#?}"
    );
    // Only the attempt that was in flight during the suspension is repeated.
    let counts = worker.counts();
    assert_eq!(counts.len(), 3);
    assert!(counts.iter().sum::<usize>() <= 4, "{counts:?} {names:#?}");
}

/// Three brokers are killed in turn under load. Leaders change, and every execution finishes.
#[tokio::test]
async fn executions_survive_killing_each_of_three_brokers() {
    const EXECUTIONS: usize = 90;
    let mut world = World::on_three(4).await;
    let _services = with_two_executors(&world).await;
    let worker = world.worker(20).await;
    let mut ids = Vec::new();
    for n in 0..EXECUTIONS {
        ids.push(world.submit(&two_reads(n)).await);
        if n % 30 == 15 {
            let victim = &mut world.servers[n / 30];
            victim.kill9().await;
            victim.restart().await;
        }
    }
    for id in &ids {
        world.completed(*id).await;
    }
    assert_eq!(worker.counts().len(), EXECUTIONS * 2);
}

/// A wait is not owned by any process. If the process that started it has died, a live one must still keep its
/// timer.
#[tokio::test]
async fn wait_started_by_a_dead_process_causes_no_extra_takeover() {
    let (world, services) = World::running(1).await;
    let worker = world.worker(5000).await;
    let steps = json!([
        { "id": "nap", "uses": "core.wait/wait", "with": { "ms": 1500 } },
        { "id": "look", "uses": "test.shop/look", "with": {} },
    ]);
    let id = world.submit(&steps).await;
    services.executor.line("step=look").await;
    services.executor.kill9().await;
    let _again = world.spawn(Service::Executor, "again");
    let _other = world.spawn(Service::Executor, "other");
    let names = names(&world.completed(id).await);
    let takeovers = names.iter().filter(|name| name.contains("takeover"));
    assert_eq!(takeovers.count(), 1, "{names:#?}");
    // The killed process may have sent its call before it died.
    assert_eq!(worker.counts().len(), 1);
    assert!(worker.counts()[0] <= 2, "{:?}", worker.counts());
}
