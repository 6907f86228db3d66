//! Tests for which events are legal in each state. Any other event folds to `Corrupt`, which is final.

use std::{fmt::Write as _, sync::Arc};

use contracts::{
    event::{Event, EventName, Service},
    events::{executor, planner, verifier},
    ids::{PlanId, RunId},
    plan::{Mode, Status},
    record::{Cause, RecordedEvent, seal},
    subject::AggregateId,
};
use domain::execution::Execution;
use expect_test::expect_file;
use uuid::Uuid;

use super::kit::{
    Input, World, after, at, bound, execution_id, given, given_awaiting_draft, given_running,
    payload, process,
    samples::sample,
    states::{states, with},
    step, submission, submitted,
};

#[test]
fn each_event_is_legal_only_in_the_expected_states() {
    let mut table = String::new();
    for (name, world) in states() {
        writeln!(table, "{name}:").unwrap();
        for event in EventName::ALL {
            if !matches!(with(world.clone(), event).state, Execution::Corrupt(_)) {
                writeln!(table, "    {event}").unwrap();
            }
        }
    }
    expect_file!["legal.txt"].assert_eq(&table);
}

#[test]
fn the_corrupt_state_is_final() {
    let corrupt =
        with(given(&[step("a")]), EventName::ExecutionStarted).has_status(Status::Corrupt);
    let state = corrupt.state.clone();
    for event in EventName::ALL {
        let mut world = corrupt.clone();
        world.store(sample(event, &running()), Service::Executor, None);
        assert_eq!(world.state, state);
    }
    corrupt
        .when(Input::Planner)
        .then_nothing()
        .when(Input::Verifier)
        .then_nothing()
        .when_woken(1)
        .then_nothing()
        .when_cancelled()
        .then_rejected("EXECUTION_CORRUPT");
}

#[test]
fn a_gap_in_the_versions_is_corrupt() {
    let world = running();
    let mut log = world.log.clone();
    log.remove(2);
    let Execution::Corrupt(corruption) = Execution::fold(&log) else {
        panic!("a version is missing");
    };
    assert_eq!(
        (corruption.version, corruption.event),
        (4, EventName::ExecutionStarted)
    );
    assert_eq!(corruption.reason, "expected version 3");
}

#[test]
fn a_duplicate_version_is_corrupt() {
    let mut log = running().log;
    log.insert(2, log[2].clone());
    assert!(matches!(Execution::fold(&log), Execution::Corrupt(_)));
}

#[test]
fn a_history_must_start_at_version_1() {
    let log = running().log;
    assert!(matches!(Execution::fold(&log[1..]), Execution::Corrupt(_)));
    let mut late = log[0].clone();
    late.subject.version = 2;
    assert!(matches!(Execution::fold([&late]), Execution::Corrupt(_)));
}

#[test]
fn an_intent_for_another_execution_is_corrupt() {
    let mut other = given(&[step("a")]).log[0].clone();
    let Event::IntentReceived(intent) = &mut other.event else {
        panic!("the first event is the intent");
    };
    Arc::make_mut(intent).execution_id = contracts::ids::ExecutionId::of(Uuid::nil());
    assert!(matches!(Execution::fold([&other]), Execution::Corrupt(_)));
}

#[test]
fn an_event_for_another_run_is_corrupt() {
    for name in [
        EventName::StepStarted,
        EventName::StepCompleted,
        EventName::StepFailed,
        EventName::StepAccepted,
        EventName::ExecutionStopping,
        EventName::Paused,
    ] {
        // All events except the first would be legal with the correct run number.
        let mut world = running();
        let mut event = sample(name, &world);
        let other = RunId {
            execution: execution_id(),
            number: 2,
        };
        match &mut event {
            Event::StepStarted(event) => Arc::make_mut(event).run_id = other,
            Event::StepCompleted(event) => Arc::make_mut(event).run_id = other,
            Event::StepFailed(event) => Arc::make_mut(event).run_id = other,
            Event::StepAccepted(event) => Arc::make_mut(event).run_id = other,
            Event::ExecutionStopping(event) => Arc::make_mut(event).run_id = Some(other),
            Event::Paused(event) => Arc::make_mut(event).run_id = other,
            other => panic!("{other:?}"),
        }
        world.store(event, Service::Executor, None);
        world.has_status(Status::Corrupt);
    }
}

#[track_caller]
fn corrupts(mut world: World, event: impl Into<Event>) {
    world.store(event.into(), Service::Executor, None);
    world.has_status(Status::Corrupt);
}

#[test]
fn details_that_contradict_the_history_are_corrupt() {
    let ready = proposed_to_start();
    let changes: [fn(&mut executor::StepStarted); 4] = [
        |skipped| skipped.attempt += 1,
        |too_early| too_early.step_id = "b".parse().unwrap(),
        |unknown| unknown.step_id = "z".parse().unwrap(),
        |nothing_to_take_over| nothing_to_take_over.takeover = true,
    ];
    for change in changes {
        let mut started = payload(&sample(EventName::StepStarted, &ready));
        change(&mut started);
        corrupts(ready.clone(), started);
    }

    let cancelled = given(&[step("a")]).when_cancelled();
    let failed = sample(EventName::ExecutionFailed, &cancelled);
    let for_another_reason = executor::ExecutionFailed {
        error_code: executor::FailureCode::StepFailed,
        ..payload(&failed)
    };
    corrupts(cancelled, for_another_reason);
    // This execution was never cancelled.
    corrupts(given(&[step("a")]), failed);

    let received = submitted(submission(None));
    let second = planner::DraftRequested {
        attempt: 2,
        ..payload(&sample(EventName::DraftRequested, &received))
    };
    corrupts(received, second);

    let compiled = given(&[step("a")]).planned();
    let of_another = verifier::PlanVerified {
        plan_id: PlanId::of(Uuid::nil()),
        ..payload(&sample(EventName::PlanVerified, &compiled))
    };
    corrupts(compiled, of_another);

    let verified = given(&[step("a")]).evaluated();
    let looser = executor::ExecutionStarted {
        mode: Mode::Assist,
        ..payload(&sample(EventName::ExecutionStarted, &verified))
    };
    corrupts(verified, looser);
}

#[test]
fn a_rejection_is_legal_only_in_the_state_that_matches_its_cause() {
    use planner::RejectionCause::{Compile, DraftTimeout, Policy};

    let received = || given(&[step("a")]);
    for (world, cause, is_final) in [
        (received(), DraftTimeout, true),
        (received(), Policy, true),
        (received(), Compile, false),
        (given_awaiting_draft(), Compile, true),
        (given_awaiting_draft(), DraftTimeout, false),
        (received().planned(), Policy, true),
        (received().evaluated(), Policy, true),
    ] {
        let event = planner::PlanRejected {
            cause,
            is_final,
            ..payload(&sample(EventName::PlanRejected, &world))
        };
        corrupts(world, event);
    }
}

fn running() -> World {
    given_running(&[step("a"), after("b", &["a"])])
}

/// A run whose step `a` is ready but has not started.
fn proposed_to_start() -> World {
    let mut world = given(&[step("a"), bound("b", "a")]).evaluated();
    let started = world
        .decide(&Input::Executor(process(1), world.last_event()))
        .unwrap();
    world.store(started[0].clone(), Service::Executor, None);
    world
}

#[test]
fn the_second_event_is_chained_to_the_hash_of_the_first() {
    let aggregate = AggregateId::execution(super::kit::workspace(), execution_id());
    let world = given(&[step("a")]).planned();
    let head = world.log[0].head();
    let event = world.log[1].event.clone();
    let cause = Cause {
        id: Some(world.log[0].id()),
        ..Cause::default()
    };
    let writer = Service::Planner;
    let (_, again) = seal(&aggregate, Some(&head), event, writer, &cause, at(0)).unwrap();
    assert_eq!(again, world.log[1]);
    assert_eq!(again.attributes.prev_hash, Some(world.log[0].hash));
    assert_eq!(world.state.head(), Some(&RecordedEvent::head(&again)));
}
