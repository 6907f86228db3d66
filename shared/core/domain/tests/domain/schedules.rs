//! Tests for schedules: creation, runs, and which runs are skipped or caught up.

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        intake::{CancelRequested, IntentReceived, ScheduleCreated},
    },
    ids::{EventId, ExecutionId},
    plan::{Mode, Start},
    schedule::{CATCH_UP_MS_DEFAULT, Overlap},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    execution::Execution,
    schedule::{
        self, Definition, Rejection, Schedule,
        run::{self, CATCH_UP_RUNS_MAX, DueWork},
        timing::Timing,
    },
};
use serde_json::json;
use uuid::Uuid;

use super::kit::{
    DAY, HOUR, MINUTE, Registry, actor, draft, given_running, payload, sealed, step, workspace,
};

/// Returns the timestamp `ms` milliseconds after midnight on January 1.
fn at(ms: i64) -> Timestamp {
    Timestamp::from_millis(1_767_225_600_000 + ms)
}

/// An hourly schedule.
fn hourly() -> ScheduleCreated {
    let draft = draft(&[step("a")]);
    ScheduleCreated {
        workspace_id: None,
        schedule_id: "hourly".parse().unwrap(),
        cron: "0 * * * *".to_owned(),
        time_zone: "UTC".to_owned(),
        text: "do it".to_owned(),
        metadata: None,
        draft: draft.as_object().cloned(),
        start: Start::Auto,
        mode: Mode::Autonomous,
        deadline_after_ms: None,
        overlap: Overlap::Skip,
        catch_up_ms: CATCH_UP_MS_DEFAULT,
        restored: false,
        created_by: None,
        by: actor("sam"),
        created_at: at(MINUTE),
        rules: RULES_VERSION,
    }
}

/// Stores the events.
fn after(schedule: Schedule, events: impl IntoIterator<Item = Event>) -> Schedule {
    events.into_iter().fold(schedule, |schedule, event| {
        let aggregate = AggregateId::schedule(workspace(), &"hourly".parse().unwrap());
        let recorded = sealed(&aggregate, schedule.head, event, at(0));
        schedule.evolve(&recorded)
    })
}

fn created(schedule: Schedule, wanted: ScheduleCreated) -> Schedule {
    let events = schedule::create(&schedule, wanted, false).unwrap();
    assert_eq!(events.len(), 1);
    after(schedule, events)
}

fn disabled(schedule: Schedule) -> Schedule {
    let id = "hourly".parse().unwrap();
    let events =
        schedule::disable(&schedule, &id, &actor("ann"), Some("enough"), at(HOUR)).unwrap();
    after(schedule, events)
}

#[test]
fn recreating_a_schedule_is_idempotent_and_a_different_definition_is_rejected() {
    let schedule = created(Schedule::default(), hourly());
    let mut again = hourly();
    again.created_at = at(DAY);
    again.by.grants.insert("another.one".to_owned());
    assert_eq!(schedule::create(&schedule, again, false), Ok(Vec::new()));
    let mut others = [hourly(), hourly(), hourly()];
    others[0].cron = "1 * * * *".to_owned();
    others[1].text = "do something else".to_owned();
    others[2].by = actor("ann");
    for other in others {
        let error = Rejection::Exists {
            id: "hourly".parse().unwrap(),
            owner: "sam".parse().unwrap(),
        };
        assert_eq!(
            schedule::create(&schedule, other.clone(), false),
            Err(error)
        );
        assert_eq!(
            schedule::create(&schedule, other.clone(), true),
            Ok(vec![other.into()])
        );
    }
}

#[test]
fn a_disabled_schedule_is_replaced_by_the_next_one() {
    let schedule = disabled(created(Schedule::default(), hourly()));
    assert_eq!(schedule.active(), None);
    let schedule = created(schedule, hourly());
    assert_eq!(schedule.active().unwrap().version, 3);
    assert!(schedule.replaced.unwrap().disabled.is_some());
}

#[test]
fn recent_runs_cover_the_times_at_which_each_definition_was_active() {
    let mut later = hourly();
    later.created_at = at(3 * HOUR + MINUTE);
    let schedule = created(disabled(created(Schedule::default(), hourly())), later);
    let id = |definition: &Option<Definition>, hour: i64| {
        let Definition { created, event, .. } = definition.as_ref().unwrap();
        run::derive_execution_id(&workspace(), &created.schedule_id, *event, at(hour * HOUR))
    };
    let (last, replaced) = (&schedule.last, &schedule.replaced);
    assert_eq!(
        run::recent_runs(&workspace(), &schedule, at(6 * HOUR)),
        [id(last, 5), id(last, 4), id(replaced, 1)]
    );
    assert_eq!(
        run::recent_runs(&workspace(), &schedule, at(365 * DAY)).len(),
        33
    );
}

#[test]
fn disabling_is_idempotent_and_an_unknown_schedule_is_rejected() {
    let id = "hourly".parse().unwrap();
    let disable =
        |schedule: &Schedule| schedule::disable(schedule, &id, &actor("bob"), None, at(DAY));
    let schedule = disabled(created(Schedule::default(), hourly()));
    assert_eq!(disable(&schedule), Ok(Vec::new()));
    let error = Rejection::NotFound(id.clone());
    assert_eq!(disable(&Schedule::default()), Err(error));
}

fn due(schedule: &ScheduleCreated, since: Timestamp, now: Timestamp) -> DueWork {
    run::due(schedule, &Timing::of(schedule).unwrap(), since, now)
}

/// Returns the due run and the next run time, both in minutes, and the number of missed runs.
fn summarize(due: &DueWork) -> (Option<i64>, Option<i64>, usize) {
    let minutes = |time: Timestamp| (time.as_millis() - at(0).as_millis()) / MINUTE;
    let missed = due.missed.as_ref().map_or(0, |missed| missed.count);
    (due.run.map(minutes), due.next.map(minutes), missed)
}

#[test]
fn the_first_run_is_at_the_first_matching_time_after_creation() {
    let schedule = hourly();
    let first = due(&schedule, schedule.created_at, schedule.created_at);
    assert_eq!(summarize(&first), (None, Some(60), 0));
    // A schedule that is created exactly at a matching time does not run immediately.
    let mut sharp = hourly();
    sharp.created_at = at(HOUR);
    let first = due(&sharp, sharp.created_at, sharp.created_at);
    assert_eq!(summarize(&first), (None, Some(120), 0));
}

#[test]
fn each_due_time_runs_and_schedules_the_next_one() {
    let schedule = hourly();
    for late in [0, 300, 59 * MINUTE] {
        let due = due(&schedule, at(HOUR), at(HOUR + late));
        assert_eq!(summarize(&due), (Some(60), Some(120), 0), "{late} ms late");
    }
    // A slow local clock has no effect, because the broker's clock is authoritative.
    assert_eq!(
        summarize(&due(&schedule, at(HOUR), at(0))),
        (Some(60), Some(120), 0)
    );
}

#[test]
fn a_timer_between_two_run_times_only_schedules_the_next_one() {
    let due = due(&hourly(), at(HOUR + MINUTE), at(HOUR + MINUTE));
    assert_eq!(summarize(&due), (None, Some(120), 0));
}

#[test]
fn missed_runs_are_caught_up_in_order_after_an_outage() {
    let schedule = hourly();
    let (now, mut next, mut runs) = (at(5 * HOUR + MINUTE), at(HOUR), Vec::new());
    while next <= now {
        let due = due(&schedule, next, now);
        assert_eq!(due.missed, None);
        runs.push((due.run.unwrap().as_millis() - at(0).as_millis()) / HOUR);
        next = due.next.unwrap();
    }
    assert_eq!(runs, [1, 2, 3, 4, 5]);
}

#[test]
fn runs_outside_the_catch_up_window_are_reported_and_the_rest_run() {
    let mut schedule = hourly();
    schedule.catch_up_ms = (2 * HOUR).cast_unsigned();
    let late = due(&schedule, at(HOUR), at(5 * HOUR + MINUTE));
    assert_eq!(summarize(&late), (Some(4 * 60), Some(5 * 60), 3));
    let missed = late.missed.unwrap();
    assert_eq!((missed.first, missed.before), (at(HOUR), at(4 * HOUR)));
    // No run falls within the catch-up window.
    schedule.catch_up_ms = MINUTE.cast_unsigned();
    let late = due(&schedule, at(HOUR), at(5 * HOUR + 2 * MINUTE));
    assert_eq!(summarize(&late), (None, Some(6 * 60), 5));
}

#[test]
fn catching_up_after_months_is_bounded() {
    let mut schedule = hourly();
    schedule.cron = "* * * * *".to_owned();
    let late = due(&schedule, at(HOUR), at(200 * DAY));
    let first = 200 * 24 * 60 - i64::try_from(CATCH_UP_RUNS_MAX).unwrap() + 1;
    assert_eq!(summarize(&late), (Some(first), Some(first + 1), 1000));
    let message = late.missed.unwrap().to_string();
    assert!(message.starts_with("more than 1000 runs from "));
}

fn definition() -> Definition {
    created(Schedule::default(), hourly()).last.unwrap()
}

fn id(definition: &Definition, time: i64) -> ExecutionId {
    let schedule = &definition.created.schedule_id;
    run::derive_execution_id(&workspace(), schedule, definition.event, at(time))
}

#[test]
fn each_run_time_of_each_definition_has_its_own_execution() {
    let definition = definition();
    assert_eq!(id(&definition, HOUR), id(&definition, HOUR));
    assert_ne!(id(&definition, HOUR), id(&definition, 2 * HOUR));
    let again = Definition {
        event: EventId::of(Uuid::nil()),
        ..definition.clone()
    };
    assert_ne!(id(&definition, HOUR), id(&again, HOUR));
}

/// Submits a scheduled run to an execution in the given state.
fn submit(state: &Execution, after: Option<ExecutionId>, now: i64) -> Vec<Event> {
    let definition = definition();
    let (id, created) = (id(&definition, HOUR), &definition.created);
    let submission = run::submission(created, actor("sam"), at(HOUR), after, at(now));
    run::submit(state, id, &submission, at(now)).unwrap()
}

fn stored(state: Execution, events: &[Event]) -> Execution {
    let aggregate = AggregateId::execution(workspace(), id(&definition(), HOUR));
    events.iter().fold(state, |state, event| {
        let recorded = sealed(&aggregate, state.head().copied(), event.clone(), at(HOUR));
        state.evolve(&recorded)
    })
}

#[test]
fn a_run_is_submitted_once_even_if_its_timer_is_redelivered() {
    let events = submit(&Execution::NeverReceived, None, HOUR);
    assert_eq!(events.len(), 1);
    let intent: IntentReceived = payload(&events[0]);
    assert_eq!(intent.schedule.as_ref().unwrap().at, at(HOUR));
    assert_eq!(intent.start, Start::Auto);
    let state = stored(Execution::NeverReceived, &events);
    // The second delivery finds another run in progress, which no longer affects this one.
    let other = ExecutionId::of(Uuid::from_u128(7));
    assert_eq!(submit(&state, Some(other), 2 * HOUR), []);
    assert_eq!(submit(&state, None, 3 * HOUR), []);
}

#[test]
fn a_skipped_run_is_recorded_and_refers_to_the_running_one() {
    let in_flight = ExecutionId::of(Uuid::from_u128(7));
    let events = submit(&Execution::NeverReceived, Some(in_flight), HOUR);
    assert_eq!(events.len(), 2);
    let intent: IntentReceived = payload(&events[0]);
    assert_eq!(intent.start, Start::Manual);
    assert_eq!(intent.schedule.as_ref().unwrap().after, Some(in_flight));
    let cancel: CancelRequested = payload(&events[1]);
    assert!(cancel.reason.unwrap().contains(&in_flight.to_string()));
    // If a process crashes between the two events, the next one stores the second event.
    let half = stored(Execution::NeverReceived, &events[..1]);
    let rest = submit(&half, None, 2 * HOUR);
    assert!(matches!(rest.as_slice(), [Event::CancelRequested(_)]));
    assert_eq!(submit(&stored(half, &rest), None, 3 * HOUR), []);
}

#[test]
fn only_an_unfinished_execution_counts_as_running() {
    assert!(!run::is_in_flight(&Execution::NeverReceived));
    let running = given_running(&[step("a")]);
    assert!(run::is_in_flight(&running.state));
    let ended = running.after_success("a");
    assert!(!run::is_in_flight(&ended.state));
}

#[test]
fn a_draft_that_would_always_be_rejected_is_reported_in_advance() {
    let catalogue = Registry::standard().catalogue;
    let findings = |schedule: &ScheduleCreated| run::validate(&workspace(), schedule, &catalogue);
    let mut schedule = hourly();
    assert_eq!(findings(&schedule), []);
    let unknown = json!({ "steps": [{ "id": "a", "uses": "nobody/act" }] });
    schedule.draft = unknown.as_object().cloned();
    assert_eq!(findings(&schedule)[0].path, "/steps/0/uses");
    // Without a draft, an external planner drafts each run.
    schedule.draft = None;
    assert_eq!(findings(&schedule), []);
}
