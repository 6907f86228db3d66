//! Schedules, and the runs that intake submits for them.

use contracts::{
    event::{Event, Service},
    events::{RULES_VERSION, intake::ScheduleCreated},
    ids::{EventId, ExecutionId, ScheduleId},
    plan::{Mode, Start, Status},
    record::{Cause, seal},
    schedule::{CATCH_UP_MS_DEFAULT, Overlap},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    execution::Execution,
    schedule::{self, Schedule, run},
};
use host::aggregate::Aggregate;
use journal::Aggregates as _;

use crate::{
    cases::echo_draft,
    deciders::{World, ada, aggregate_id, workspace},
    worker::Worker,
};

pub fn id() -> ScheduleId {
    "hourly".parse().unwrap()
}

/// Produces a run that completes, a run that is skipped because it overlaps the first, and the disabling of the
/// schedule.
pub async fn all(world: &mut World) {
    let now = world.in_ms(0);
    let wanted = ScheduleCreated {
        workspace_id: None,
        schedule_id: id(),
        cron: "0 * * * *".to_owned(),
        time_zone: "Europe/Berlin".to_owned(),
        text: "say hello".to_owned(),
        metadata: None,
        draft: echo_draft().as_object().cloned(),
        start: Start::Auto,
        mode: Mode::Autonomous,
        deadline_after_ms: Some(3_600_000),
        overlap: Overlap::Skip,
        catch_up_ms: CATCH_UP_MS_DEFAULT,
        restored: false,
        created_by: None,
        by: ada(),
        created_at: now,
        rules: RULES_VERSION,
    };
    let aggregate = AggregateId::schedule(workspace(), &id());
    let events = schedule::create(&Schedule::default(), wanted.clone(), false).unwrap();
    let state: Schedule = store(world, &aggregate, Schedule::default(), events, None, now).await;
    let created = state.active().unwrap().event;

    let first = submit(world, &wanted, created, "2030-06-01T13:00:00Z", None).await;
    let skipped = submit(world, &wanted, created, "2030-06-01T14:00:00Z", Some(first)).await;
    world.run_to(skipped, Worker::idle(), Status::Failed).await;
    world.run(first, Worker::idle()).await;
    world.wait(first).await;
    world.run_to(first, Worker::idle(), Status::Completed).await;

    let now = world.in_ms(0);
    let events = schedule::disable(&state, &id(), &ada(), Some("enough"), now).unwrap();
    store(world, &aggregate, state, events, None, now).await;
}

/// Submits the run scheduled for `at`, as intake does.
async fn submit(
    world: &mut World,
    wanted: &ScheduleCreated,
    created: EventId,
    at: &str,
    after: Option<ExecutionId>,
) -> ExecutionId {
    let at: Timestamp = at.parse().unwrap();
    let execution = run::derive_execution_id(&workspace(), &id(), created, at);
    let now = world.in_ms(0);
    let submission = run::submission(wanted, ada(), at, after, now);
    let state = Execution::NeverReceived;
    let events = run::submit(&state, execution, &submission, now).unwrap();
    let aggregate = aggregate_id(execution);
    store(world, &aggregate, state, events, Some(created), now).await;
    execution
}

async fn store<A: Aggregate>(
    world: &World,
    aggregate: &AggregateId,
    mut state: A,
    events: Vec<Event>,
    cause: Option<EventId>,
    now: Timestamp,
) -> A {
    for event in events {
        let cause = Cause {
            id: cause,
            ..Cause::default()
        };
        let sealed = seal(aggregate, state.head(), event, Service::Intake, &cause, now);
        let (envelope, recorded) = sealed.unwrap();
        world.journal.append(&envelope).await.unwrap();
        state = state.evolve(&recorded);
    }
    state
}
