//! Receivers that fail, hang or recover, and a notifier that crashes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::{
    deliveries::{Told, webhook},
    receivers::{Mood, Receiver},
    world::kill9,
};

#[tokio::test]
async fn a_failing_destination_is_retried_and_a_hanging_one_delays_no_others() {
    let mut steady = Receiver::new(Mood::Takes);
    let mut shaky = Receiver::new(Mood::Fails);
    let stuck = Receiver::new(Mood::Hangs);
    let destinations = json!({
        "steady": webhook(&steady), "shaky": webhook(&shaky), "stuck": webhook(&stuck),
    });
    let told = Told::up(&destinations, &[]).await;

    // Send more notifications than a destination can have in flight. The other destinations must still receive all
    // of theirs.
    let asked: Vec<String> = (0..8).map(|_| told.asks()).collect();
    let mut arrived = Vec::new();
    for _ in &asked {
        let hook = steady.next().await.verified();
        arrived.push(hook["data"]["executionId"].as_str().unwrap().to_owned());
    }
    arrived.sort();
    let mut wanted = asked.clone();
    wanted.sort();
    assert_eq!(arrived, wanted);

    let failing = told.until("shaky", "failing");
    assert_eq!(
        failing["error"],
        "the destination returned 500 Internal Server Error"
    );
    shaky.becomes(Mood::Takes);
    told.until("shaky", "ready");
    let mut ids = BTreeMap::<String, Vec<String>>::new();
    while ids.len() < asked.len() {
        let hook = shaky.next().await;
        let execution = hook.verified()["data"]["executionId"].to_string();
        ids.entry(execution).or_default().push(hook.id().to_owned());
    }
    // Every retry has the same ID as the first attempt.
    assert!(ids.values().all(|ids| ids.iter().all(|id| *id == ids[0])));
    let failing = told.until("stuck", "failing");
    assert_eq!(
        failing["error"],
        "the destination did not respond within 10 seconds"
    );
    assert_eq!(told.stands("steady")["state"], "ready");
    assert_eq!(steady.rest().len(), 0, "a notification was delivered twice");
}

#[tokio::test]
async fn a_notifier_killed_between_two_deliveries_resumes_with_the_second() {
    let mut first = Receiver::new(Mood::Takes);
    let mut second = Receiver::new(Mood::Takes);
    let destinations = json!({ "first": webhook(&first), "second": webhook(&second) });
    let mark = crate::world::directory();
    let mark = mark.path().join("died").to_str().unwrap().to_owned();
    // The process crashes after one receiver has the message but before it is acknowledged to the broker.
    let told = Told::up(
        &destinations,
        &[
            ("CONTROL_PLANE_FAILPOINT", "notifier.sent"),
            ("CONTROL_PLANE_FAILPOINT_FILE", &mark),
            ("CONTROL_PLANE_ACK_WAIT_MS", "2000"),
        ],
    )
    .await;
    let execution = told.asks();
    told.world.process().line("`notifier` is ready again").await;
    let mut seen = BTreeSet::new();
    for receiver in [&mut first, &mut second] {
        let hook = receiver.next().await;
        assert_eq!(hook.verified()["data"]["executionId"], execution.as_str());
        seen.insert(hook.id().to_owned());
    }

    // A notifier that is killed with nothing in flight repeats nothing. Redeliveries caused by the first crash
    // keep their original IDs.
    kill9(told.world.pid_of("notifier"));
    let execution = told.asks();
    for receiver in [&mut first, &mut second] {
        let hook = loop {
            let hook = receiver.next().await;
            if !seen.contains(hook.id()) {
                break hook;
            }
        };
        assert_eq!(hook.verified()["data"]["executionId"], execution.as_str());
        assert!(receiver.rest().iter().all(|rest| seen.contains(rest.id())));
    }
}
