//! Receivers that fail, hang or recover, and a notifier that crashes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::{
    deliveries::{Setup, webhook},
    receivers::{Behavior, Receiver},
    world::kill9,
};

#[tokio::test]
async fn a_failing_destination_is_retried_and_a_hanging_one_delays_no_others() {
    let mut steady = Receiver::new(Behavior::Accepts);
    let mut shaky = Receiver::new(Behavior::Fails);
    let stuck = Receiver::new(Behavior::Hangs);
    let destinations = json!({
        "steady": webhook(&steady), "shaky": webhook(&shaky), "stuck": webhook(&stuck),
    });
    let setup = Setup::up(&destinations, &[]).await;

    // Send more notifications than a destination can have in flight. The other destinations must still receive all
    // of theirs.
    let submitted: Vec<String> = (0..8).map(|_| setup.submit_assisted()).collect();
    let mut arrived = Vec::new();
    for _ in &submitted {
        let hook = steady.next().await.verified();
        arrived.push(hook["data"]["executionId"].as_str().unwrap().to_owned());
    }
    arrived.sort();
    let mut wanted = submitted.clone();
    wanted.sort();
    assert_eq!(arrived, wanted);

    let failing = setup.until("shaky", "failing");
    assert_eq!(
        failing["error"],
        "the destination returned 500 Internal Server Error"
    );
    let problem = "deliveries to `shaky` fail: the destination returned 500";
    setup
        .world
        .type_in(&["doctor"])
        .exits(1)
        .stdout_has(problem);
    shaky.becomes(Behavior::Accepts);
    setup.until("shaky", "ready");
    let mut ids = BTreeMap::<String, Vec<String>>::new();
    while ids.len() < submitted.len() {
        let hook = shaky.next().await;
        let execution = hook.verified()["data"]["executionId"].to_string();
        ids.entry(execution).or_default().push(hook.id().to_owned());
    }
    // Every retry has the same ID as the first attempt.
    assert!(ids.values().all(|ids| ids.iter().all(|id| *id == ids[0])));
    let failing = setup.until("stuck", "failing");
    assert_eq!(
        failing["error"],
        "the destination did not respond within 10 seconds"
    );
    assert_eq!(setup.status("steady")["state"], "ready");
    assert_eq!(steady.rest().len(), 0, "a notification was delivered twice");
}

#[tokio::test]
async fn a_notifier_killed_between_two_deliveries_resumes_with_the_second() {
    let mut first = Receiver::new(Behavior::Accepts);
    let mut second = Receiver::new(Behavior::Accepts);
    let destinations = json!({ "first": webhook(&first), "second": webhook(&second) });
    let mark = crate::world::directory();
    let mark = mark.path().join("died").to_str().unwrap().to_owned();
    // The process crashes after one receiver has the message but before it is acknowledged to the broker.
    let setup = Setup::up(
        &destinations,
        &[
            ("CONTROL_PLANE_FAILPOINT", "notifier.sent"),
            ("CONTROL_PLANE_FAILPOINT_FILE", &mark),
            ("CONTROL_PLANE_ACK_WAIT_MS", "2000"),
        ],
    )
    .await;
    let execution = setup.submit_assisted();
    setup
        .world
        .process()
        .line("`notifier` is ready again")
        .await;
    let mut seen = BTreeSet::new();
    for receiver in [&mut first, &mut second] {
        let hook = receiver.next().await;
        assert_eq!(hook.verified()["data"]["executionId"], execution.as_str());
        seen.insert(hook.id().to_owned());
    }

    // A notifier that is killed with nothing in flight repeats nothing. Redeliveries caused by the first crash
    // keep their original IDs.
    kill9(setup.world.pid_of("notifier"));
    let execution = setup.submit_assisted();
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

#[tokio::test]
async fn a_destination_is_not_reported_as_ready_after_the_notifier_is_turned_off() {
    let desk = Receiver::new(Behavior::Accepts);
    let mut setup = Setup::up(&json!({ "desk": webhook(&desk) }), &[]).await;
    let ready = "destination `desk` has no known problems";
    setup.world.type_in(&["doctor"]).stdout_has(ready);

    setup.world.stop().await;
    setup.world.again_with(&["--notices", "off"]).await;
    let world = &setup.world;
    world
        .type_in(&["doctor"])
        .exits(1)
        .stdout_has("no notifier is running");
    world
        .type_in(&["notice", "list"])
        .stdout_has("no notifier responded");
}
