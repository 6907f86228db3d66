//! Timers.

use std::{collections::BTreeSet, time::Duration};

use contracts::{
    event::Service, ids::Incarnation, position::StreamId, subject::AggregateId, time::Timestamp,
};
use journal::{
    Journal,
    delivery::{ConsumerSpec, Deliveries, Delivery, Message},
    timer::Timer,
    turn::{Turn, TurnState},
};
use uuid::Uuid;

use crate::{
    backends::{World, nothing, soon},
    samples::execution,
};

/// Returns a timer that is due `after_ms` milliseconds after `now`.
pub fn timer(
    aggregate: &AggregateId,
    key: &str,
    version: u64,
    now: Timestamp,
    after_ms: u64,
) -> Timer {
    Timer {
        service: Service::Executor,
        aggregate: aggregate.clone(),
        key: key.to_owned(),
        version,
        due: now.plus_ms(after_ms),
        after_ms,
        wake: None,
        keep_existing: false,
    }
}

pub async fn timers(journal: &dyn Journal, service: Service) -> Box<dyn Deliveries> {
    let spec = ConsumerSpec::timers(service);
    journal.consume(spec).await.unwrap()
}

/// Checks that `expected` is the next timer of its aggregate to fire, and acknowledges it.
pub async fn assert_fires(deliveries: &mut Box<dyn Deliveries>, expected: &Timer) {
    let (fired, delivery) = soon(next_timer(deliveries, &expected.aggregate)).await;
    assert_eq!(fired, *expected);
    delivery.handle.ack().await.unwrap();
}

async fn next_timer(deliveries: &mut Box<dyn Deliveries>, of: &AggregateId) -> (Timer, Delivery) {
    loop {
        let delivery = deliveries.next().await;
        match &*delivery.message {
            Message::Timer(timer) if timer.aggregate == *of => {
                return (timer.clone(), delivery.clone());
            }
            Message::Timer(_) => delivery.handle.ack().await.unwrap(),
            other
            @ (Message::Event { .. } | Message::Inbox { .. } | Message::Unreadable { .. }) => {
                panic!("not a timer: {other:?}")
            }
        }
    }
}

pub async fn a_timer_fires_once_and_is_gone_when_acknowledged(world: &World) {
    let journal = world.journal().await;
    let spec = ConsumerSpec::timers(Service::Executor).ack_wait(Duration::from_mins(1));
    let mut deliveries = journal.consume(spec.clone()).await.unwrap();
    let aggregate = execution();
    let armed = timer(&aggregate, "retry:charge card", 7, world.now(), 1500);
    journal.arm(&armed).await.unwrap();
    nothing(world, next_timer(&mut deliveries, &aggregate)).await;
    world.pass(Duration::from_millis(1500));
    let (fired, delivery) = soon(next_timer(&mut deliveries, &aggregate)).await;
    assert!(world.now() >= armed.due);
    assert_eq!(fired, armed);
    assert_eq!(delivery.message.id(), Some(armed.id()));
    // An unacknowledged timer is delivered again, here after a clean stop.
    deliveries.stop().await.unwrap();
    let mut deliveries = journal.consume(spec).await.unwrap();
    let (again, delivery) = soon(next_timer(&mut deliveries, &aggregate)).await;
    assert_eq!((again, delivery.delivery_count), (armed, 2));
    delivery.handle.ack().await.unwrap();
    nothing(world, next_timer(&mut deliveries, &aggregate)).await;
}

/// The broker treats a time after the year 2262 as being in the past.
pub async fn a_timer_for_the_end_of_time_waits(world: &World) {
    let journal = world.journal().await;
    let mut deliveries = timers(&*journal, Service::Executor).await;
    let (aggregate, now) = (execution(), world.now());
    let never = Timer {
        due: "9999-12-31T23:59:59.999Z".parse().unwrap(),
        ..timer(&aggregate, "deadline", 1, now, 0)
    };
    let set = never.with_delay_since(now);
    assert!(set.after_ms > 0 && set.due > now);
    assert_eq!(set.clone().with_delay_since(now), set);
    journal.arm(&set).await.unwrap();
    nothing(world, next_timer(&mut deliveries, &aggregate)).await;
}

pub async fn arming_again_replaces(world: &World) {
    let journal = world.journal().await;
    let mut deliveries = timers(&*journal, Service::Executor).await;
    let aggregate = execution();
    let now = world.now();
    let other = timer(&aggregate, "deadline", 3, now, 600);
    let first = timer(&aggregate, "approval:pay", 3, now, 500);
    let second = timer(&aggregate, "approval:pay", 5, now, 1200);
    for armed in [&other, &first, &second] {
        journal.arm(armed).await.unwrap();
    }
    world.pass(Duration::from_millis(1200));
    for expected in [other, second] {
        assert_fires(&mut deliveries, &expected).await;
    }
    nothing(world, next_timer(&mut deliveries, &aggregate)).await;
}

pub async fn executions_are_found_by_the_timers_that_they_wait_for(world: &World) {
    let journal = world.journal().await;
    let mut deliveries = timers(&*journal, Service::Executor).await;
    let now = world.now();
    let (soon_over, waits, other) = (execution(), execution(), execution());
    // The key is unique to this test, because the broker may be shared.
    let key = format!("hold {waits}");
    for armed in [
        timer(&soon_over, &key, 3, now, 600_000),
        timer(&waits, &key, 3, now, 600_000),
        timer(&other, "another", 3, now, 600_000),
    ] {
        journal.arm(&armed).await.unwrap();
    }
    let armed = async || {
        let (service, workspace) = (Service::Executor, waits.workspace());
        let found = journal.armed(service, workspace, &key).await.unwrap();
        BTreeSet::from_iter(found)
    };
    assert_eq!(armed().await, [soon_over.clone(), waits.clone()].into());
    let elsewhere = "elsewhere".parse().unwrap();
    let found = journal.armed(Service::Executor, &elsewhere, &key).await;
    assert_eq!(found.unwrap(), []);
    let due = timer(&soon_over, &key, 3, now, 0);
    journal.arm(&due).await.unwrap();
    let (_, delivery) = soon(next_timer(&mut deliveries, &soon_over)).await;
    delivery.handle.ack().await.unwrap();
    // The broker removes a timer only after it has fired.
    soon(async {
        while armed().await.contains(&soon_over) {
            tokio::task::yield_now().await;
        }
    })
    .await;
    assert_eq!(armed().await, [waits.clone()].into());
}

pub async fn a_timer_with_keep_existing_is_not_postponed(world: &World) {
    let journal = world.journal().await;
    let mut deliveries = timers(&*journal, Service::Executor).await;
    let aggregate = execution();
    let stays = |version: u64, after_ms: u64| Timer {
        keep_existing: true,
        ..timer(&aggregate, "left", version, world.now(), after_ms)
    };
    let first = stays(3, 600);
    for armed in [&first, &stays(4, 300), &stays(5, 60_000)] {
        journal.arm(armed).await.unwrap();
    }
    world.pass(Duration::from_millis(600));
    assert_fires(&mut deliveries, &first).await;
    // After the timer has fired, a new one can be armed.
    let next = stays(6, 300);
    journal.arm(&next).await.unwrap();
    world.pass(Duration::from_millis(300));
    assert_fires(&mut deliveries, &next).await;
}

pub async fn a_timer_of_the_past_fires_at_once(world: &World) {
    let journal = world.journal().await;
    let mut deliveries = timers(&*journal, Service::Executor).await;
    let aggregate = execution();
    let armed = timer(&aggregate, "start", 2, Timestamp::from_millis(1_000_000), 0);
    journal.arm(&armed).await.unwrap();
    assert_fires(&mut deliveries, &armed).await;
}

/// An aggregate's history may be an hour ahead of real time.
pub async fn a_timer_fires_after_its_relative_delay(world: &World) {
    let journal = world.journal().await;
    let mut deliveries = timers(&*journal, Service::Executor).await;
    let aggregate = execution();
    let ahead = world.now().plus_ms(3_600_000);
    let armed = timer(&aggregate, "elapsed", 2, ahead, 400);
    journal.arm(&armed).await.unwrap();
    world.pass(Duration::from_millis(400));
    assert_fires(&mut deliveries, &armed).await;
}

pub async fn a_timer_wakes_only_its_service(world: &World) {
    let journal = world.journal().await;
    let mut planner = timers(&*journal, Service::Planner).await;
    let mut executor = timers(&*journal, Service::Executor).await;
    let aggregate = execution();
    let armed = Timer {
        service: Service::Planner,
        ..timer(&aggregate, "draft", 2, world.now(), 0)
    };
    journal.arm(&armed).await.unwrap();
    assert_fires(&mut planner, &armed).await;
    nothing(world, next_timer(&mut executor, &aggregate)).await;
}

pub async fn a_turn_reaches_every_listener(world: &World) {
    let (one, other) = (world.journal().await, world.journal().await);
    let is_cluster = matches!(world, World::Three { .. });
    let mut listeners = [one.turns().await.unwrap(), other.turns().await.unwrap()];
    let wanted = Turn {
        aggregate: execution(),
        writer: Incarnation::of(Uuid::from_u128(9)),
        state: TurnState::Requested,
    };
    let over = Turn {
        state: TurnState::Finished,
        ..wanted.clone()
    };
    one.announce_turn(&wanted).await.unwrap();
    for listener in &mut listeners {
        // In a cluster, the other servers learn of a new listener a little later.
        let repeated = async {
            loop {
                one.last_sequence(StreamId::Catalogue).await.unwrap();
                one.announce_turn(&wanted).await.unwrap();
            }
        };
        tokio::select! {
            heard = soon(listener.next()) => assert_eq!(heard, wanted),
            () = repeated, if is_cluster => {}
        }
    }
    one.announce_turn(&over).await.unwrap();
    for listener in &mut listeners {
        let mut heard = soon(listener.next()).await;
        while heard == wanted && is_cluster {
            heard = soon(listener.next()).await;
        }
        assert_eq!(heard, over);
    }
}
