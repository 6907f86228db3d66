//! Schedules on a real broker: their runs, intake crashes between runs, and skipped runs.
//!
//! Each schedule is backdated by some minutes, so that its first runs are due immediately.

use std::collections::BTreeMap;

use contracts::{
    event::{Event, EventName, Service},
    events::{
        RULES_VERSION,
        host::IncidentRaised,
        intake::{IntentReceived, ScheduleCreated},
    },
    plan::{Mode, Start},
    position::StreamId,
    schedule::{CATCH_UP_MS_MIN, Overlap},
    subject::AggregateId,
    time::Timestamp,
};
use journal::timer::Timer;
use serde_json::{Value, json};
use testkit::{assert_contains, process::WAIT_TIMEOUT, time::now};

use super::{
    api_client::Api,
    pipeline::{World, actor, names, workspace},
};

const MINUTE_MS: i64 = 60_000;

/// Returns a schedule that runs every minute, created by `sam` `minutes_ago` minutes ago.
fn every_minute(step: &Value, minutes_ago: i64) -> ScheduleCreated {
    let ago = now().as_millis() - minutes_ago * MINUTE_MS;
    ScheduleCreated {
        workspace_id: None,
        schedule_id: "often".parse().unwrap(),
        cron: "* * * * *".to_owned(),
        time_zone: "UTC".to_owned(),
        text: "do it again".to_owned(),
        metadata: None,
        draft: json!({ "steps": [step] }).as_object().cloned(),
        start: Start::Auto,
        mode: Mode::Autonomous,
        deadline_after_ms: None,
        overlap: Overlap::Allow,
        catch_up_ms: 3_600_000,
        restored: false,
        created_by: None,
        by: actor("sam", &["intent.submit"]),
        created_at: Timestamp::from_millis(ago),
        rules: RULES_VERSION,
    }
}

fn look() -> Value {
    json!({ "id": "look", "uses": "test.shop/look", "with": { "order": "7" } })
}

async fn create(world: &World, schedule: ScheduleCreated) {
    let aggregate = AggregateId::schedule(workspace(), &schedule.schedule_id);
    assert!(world.append(&aggregate, None, vec![schedule.into()]).await);
}

/// Returns the intents that schedules have submitted so far, keyed by scheduled time.
async fn runs(world: &World) -> BTreeMap<Timestamp, IntentReceived> {
    let stored = world.journal.read(StreamId::Log(0), 0, 10_000).await;
    let mut runs = BTreeMap::new();
    for entry in stored.unwrap() {
        if let Event::IntentReceived(intent) = entry.recorded.unwrap().event
            && let Some(run) = &intent.schedule
        {
            let before = runs.insert(run.at, intent.as_ref().clone());
            assert_eq!(before, None, "two runs at {}", run.at);
        }
    }
    runs
}

/// Waits until `count` runs are submitted, and returns the first `count`.
async fn first_runs(world: &World, count: usize) -> Vec<IntentReceived> {
    let mut seen = 0;
    let is_last = |event: &Event| {
        seen += usize::from(event.name() == EventName::IntentReceived);
        seen == count
    };
    world.until_anywhere(is_last).await;
    runs(world).await.into_values().take(count).collect()
}

#[tokio::test]
async fn each_time_runs_once_even_if_intake_crashes_before_arming_the_next_timer() {
    let (world, _services) = World::running(1).await;
    let worker = world.worker(0).await;
    let failpoint = world.sandbox.failpoint("schedule.submitted");
    let doomed = Api::open_with(&world, "doomed", &failpoint.kill()).await;
    create(&world, every_minute(&look(), 4)).await;
    // The first run's intent is stored, but the second run's timer is not armed.
    doomed.process.wait(WAIT_TIMEOUT).await;
    assert!(failpoint.was_reached());
    assert_eq!(runs(&world).await.len(), 1);

    let _api = Api::open(&world, "intake").await;
    let runs = first_runs(&world, 4).await;
    let times: Vec<i64> = runs
        .iter()
        .map(|run| run.schedule.as_ref().unwrap().at.as_millis())
        .collect();
    assert!(
        times.is_sorted_by(|one, next| one + MINUTE_MS == *next),
        "{times:?}"
    );
    for run in &runs {
        assert_eq!(run.actor.id.as_str(), "sam");
        world.completed(run.execution_id).await;
    }
    assert!(worker.counts().iter().all(|count| *count == 1));
}

#[tokio::test]
async fn run_is_skipped_while_an_earlier_one_is_in_progress() {
    let (world, _services) = World::running(1).await;
    let _api = Api::open(&world, "intake").await;
    let wait = json!({ "id": "wait", "uses": "core.wait/wait", "with": { "ms": 3_600_000 } });
    let schedule = ScheduleCreated {
        overlap: Overlap::Skip,
        ..every_minute(&wait, 4)
    };
    create(&world, schedule).await;
    let runs = first_runs(&world, 3).await;
    let (first, skipped) = runs.split_first().unwrap();
    assert_eq!(first.schedule.as_ref().unwrap().after, None);
    for run in skipped {
        // Each refers to the run in progress, not to its immediate predecessor.
        assert_eq!(
            run.schedule.as_ref().unwrap().after,
            Some(first.execution_id)
        );
        let events = names(&world.finished(run.execution_id).await);
        assert_eq!(events.last().unwrap(), "execution.failed CANCELLED");
        assert!(
            !events.contains(&"execution.started".to_owned()),
            "{events:#?}"
        );
    }
}

#[tokio::test]
async fn the_timer_of_a_restore_skips_a_run_while_an_earlier_one_is_in_progress() {
    let (world, _services) = World::running(1).await;
    let failpoint = world.sandbox.failpoint("schedule.submitted");
    let doomed = Api::open_with(&world, "doomed", &failpoint.kill()).await;
    let wait = json!({ "id": "wait", "uses": "core.wait/wait", "with": { "ms": 3_600_000 } });
    let schedule = ScheduleCreated {
        overlap: Overlap::Skip,
        ..every_minute(&wait, 4)
    };
    let aggregate = AggregateId::schedule(workspace(), &schedule.schedule_id);
    create(&world, schedule).await;
    doomed.process.wait(WAIT_TIMEOUT).await;
    let (at, first) = runs(&world).await.pop_first().unwrap();

    let restored = Timer {
        service: Service::Intake,
        aggregate,
        key: "restored".to_owned(),
        version: 1,
        due: at.plus_ms(1),
        after_ms: 0,
        wake: None,
        keep_existing: false,
    };
    world.journal.arm(&restored).await.unwrap();
    let _api = Api::open(&world, "intake").await;
    let second = first_runs(&world, 2).await.remove(1);
    assert_eq!(second.schedule.unwrap().after, Some(first.execution_id));
}

/// Waits for an incident about the schedule.
async fn incident(world: &World) -> IncidentRaised {
    let about = AggregateId::incident(workspace(), "often");
    let raised = |event: &Event| event.name() == EventName::IncidentRaised;
    match world.until_any(&about, raised).await.event {
        Event::IncidentRaised(raised) => raised.as_ref().clone(),
        event => panic!("{}", event.name()),
    }
}

#[tokio::test]
async fn nothing_is_submitted_if_the_owner_has_lost_the_submit_grant() {
    let (world, _services) = World::running(1).await;
    let _api = Api::open(&world, "intake").await;
    let schedule = ScheduleCreated {
        by: actor("ann", &["intent.submit"]),
        ..every_minute(&look(), 1)
    };
    create(&world, schedule).await;
    let raised = incident(&world).await;
    assert_eq!(raised.code, "SCHEDULE_REFUSED");
    let cause = "`ann` no longer has the `intent.submit` grant";
    assert_contains(&raised.cause, cause);
    assert_eq!(runs(&world).await, BTreeMap::new());
}

#[tokio::test]
async fn missed_runs_raise_an_incident_and_only_the_last_is_caught_up() {
    let (world, _services) = World::running(1).await;
    let _api = Api::open(&world, "intake").await;
    let _worker = world.worker(0).await;
    let schedule = ScheduleCreated {
        catch_up_ms: CATCH_UP_MS_MIN,
        ..every_minute(&look(), 90)
    };
    let created = schedule.created_at;
    create(&world, schedule).await;
    let raised = incident(&world).await;
    assert_eq!(raised.code, "SCHEDULE_MISSED");
    let first = first_runs(&world, 1).await.remove(0);
    let at = first.schedule.unwrap().at;
    assert!(
        at.since_ms(created) > 88 * MINUTE_MS.cast_unsigned(),
        "{at}"
    );
    assert!(raised.cause.contains(&at.to_string()), "{}", raised.cause);
    world.completed(first.execution_id).await;
}
