//! Clock skew and paused processes must not cause replay to report differences.

use contracts::{event::Service, ids::ExecutionId, plan::Status};

use crate::{
    cases::{self, running_lookups},
    deciders::{Pause, World},
    documents::with_large_amount,
    worker::Worker,
};

const HOUR_MS: i64 = 60 * 60 * 1000;

/// The services that make decisions for an execution.
const SERVICES: [Service; 4] = [
    Service::Intake,
    Service::Planner,
    Service::Verifier,
    Service::Executor,
];

async fn change_policy(world: &mut World) {
    for large in [10, 20] {
        world.activate(with_large_amount(large)).await;
    }
}

async fn finish_lookups(world: &mut World, id: ExecutionId) {
    let worker = cases::finding(&["l0", "l1"]);
    world.run_to(id, worker, Status::Completed).await;
}

/// Checks that replay finds no differences. With only the services' timestamps it must find some, or the test would
/// prove nothing.
async fn check(world: &World) {
    let copy = world.export().await;
    copy.replay_with_exit_code(0).await;
    copy.without_stored_times().replay_with_exit_code(1).await;
}

#[tokio::test]
async fn the_executors_clock_is_an_hour_ahead_and_the_policy_changes_soon_after() {
    let mut world = World::new(1).await;
    world.step_clock(Service::Executor, HOUR_MS);
    let id = running_lookups(&mut world, 1, 2).await;
    change_policy(&mut world).await;
    finish_lookups(&mut world, id).await;
    running_lookups(&mut world, 2, 2).await;
    check(&world).await;
}

#[tokio::test]
async fn all_clocks_go_back_an_hour_after_the_policy_has_changed() {
    let mut world = World::new(1).await;
    change_policy(&mut world).await;
    for service in SERVICES {
        world.step_clock(service, -HOUR_MS);
    }
    let id = running_lookups(&mut world, 1, 2).await;
    finish_lookups(&mut world, id).await;
    check(&world).await;
}

#[tokio::test]
async fn the_policy_is_changed_by_services_whose_clocks_are_an_hour_behind() {
    let mut world = World::new(1).await;
    // An event's timestamp never precedes the previous event of its aggregate. Advancing the time here leaves room
    // to set the clocks back.
    world.pass(2 * HOUR_MS.unsigned_abs());
    let id = running_lookups(&mut world, 1, 2).await;
    finish_lookups(&mut world, id).await;
    world.step_clock(Service::Intake, -HOUR_MS);
    world.step_clock(Service::Verifier, -HOUR_MS);
    change_policy(&mut world).await;
    check(&world).await;
}

/// The event's `ce-time` is early enough, so it does not matter that the broker stored it late.
#[tokio::test]
async fn a_service_pauses_for_two_minutes_before_it_appends() {
    let mut world = World::new(1).await;
    let id = submit_with_pauses(&mut world, Pause::BeforeAppending).await;
    finish_lookups(&mut world, id).await;
    world.assert_replays().await;
}

#[tokio::test]
async fn a_service_pauses_for_two_minutes_while_it_loads_its_facts() {
    let mut world = World::new(1).await;
    let id = submit_with_pauses(&mut world, Pause::BeforeDeciding).await;
    finish_lookups(&mut world, id).await;
    check(&world).await;
}

#[tokio::test]
async fn a_service_whose_clock_is_an_hour_ahead_also_pauses() {
    let mut world = World::new(1).await;
    world.step_clock(Service::Executor, HOUR_MS);
    let id = submit_with_pauses(&mut world, Pause::BeforeAppending).await;
    finish_lookups(&mut world, id).await;
    check(&world).await;
}

/// Pauses the services at four decisions: the verifier's, the executor's, the next verdict, and a step start.
async fn submit_with_pauses(world: &mut World, pause: Pause) -> ExecutionId {
    let draft = Some(cases::lookups_draft(2));
    let id = world.submit(1, "look up", draft).await;
    // The policies do not change while the planner decides.
    world
        .decide_with_pause(id, pause, async |_: &mut World| {})
        .await;
    for _ in 0..4 {
        world
            .decide_with_pause(id, pause, async |world: &mut World| {
                change_policy(world).await;
                world.pass(120_000);
            })
            .await;
    }
    id
}

/// A draft request does not record which catalog it was based on.
#[tokio::test]
async fn the_broker_timestamp_selects_the_catalog_if_a_decision_records_none() {
    let mut world = World::new(1).await;
    world.disable_skill().await;
    world.step_clock(Service::Planner, HOUR_MS);
    let id = world.submit(1, "refund order A-1", None).await;
    world
        .run_to(id, Worker::idle(), Status::AwaitingDraft)
        .await;
    world.install("1.0.1").await;
    for _ in 0..9 {
        change_policy(&mut world).await;
    }
    check(&world).await;
}
