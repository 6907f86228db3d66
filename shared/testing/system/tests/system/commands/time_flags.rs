//! The forms of times, durations and cron steps that users can type.

use contracts::{duration, time::Timestamp};
use domain::schedule::timing::{Timing, zone};

use crate::{
    cli::{HELLO, assert_contains},
    world::World,
};

#[test]
fn durations_combine_units_in_descending_order() {
    for (text, seconds) in [
        ("90s", 90),
        ("1h30m", 5400),
        ("1w", 604_800),
        ("+2d", 172_800),
        ("1w1d1h1m1s", 694_861),
    ] {
        assert_eq!(duration::parse_ms(text), Ok(seconds * 1000), "{text}");
    }
    for text in [
        "",
        "h",
        "1.5h",
        "-1h",
        "30m1h",
        "1h1h",
        "5ms",
        "1M",
        "1 h",
        "１h",
        "99999999999999999999w",
    ] {
        assert!(duration::parse_ms(text).is_err(), "{text}");
    }
    assert_contains(
        &duration::parse_ms("1h30").unwrap_err().to_string(),
        "add a unit",
    );
    assert_eq!(
        ["90", "1m30s", "2m"].map(|it| duration::parse_seconds(it, 0..=100).ok()),
        [Some(90), Some(90), None]
    );
    assert_eq!(
        ["90", "1h30m", "90s"].map(|it| duration::parse_minutes(it).ok()),
        [Some(90), Some(90), None]
    );
}

#[test]
fn only_new_schedules_reject_a_step_that_exceeds_its_field() {
    let utc = || zone("UTC").unwrap();
    for cron in [
        "*/90 * * * *",
        "0 */36 * * *",
        "0 0 */45 * *",
        "0 0 1 */18 *",
        "0 0 * * */14",
        "5,0-59/61 * * * *",
    ] {
        assert!(Timing::new(cron, utc()).is_ok(), "{cron}");
        assert_contains(
            &Timing::for_new_schedule(cron, utc())
                .unwrap_err()
                .to_string(),
            "use a step of at most",
        );
    }
    for cron in ["*/60 */24 * */12 *", "*/45 * * * *", "@daily"] {
        assert!(Timing::for_new_schedule(cron, utc()).is_ok(), "{cron}");
    }
}

#[tokio::test]
async fn a_duration_counts_forward_for_deadlines_and_back_for_filters() {
    let world = World::up().await;
    let record = |deadline| {
        let id = world.submit(&["Hello", "--draft", HELLO, "--deadline", deadline]);
        world.watch(&id).exits(0);
        world.ask(&["execution", "get", &id])["execution"].clone()
    };
    assert_eq!(
        record("2099-01-31")["deadlineAt"],
        "2099-01-31T00:00:00.000Z"
    );
    world
        .type_in(&[
            "intent",
            "submit",
            "Hello",
            "--key",
            "k",
            "--deadline",
            "1h",
        ])
        .exits(2)
        .stderr_has("specify a timestamp");
    let relative = record("1w2d");
    let [deadline, created] = ["deadlineAt", "createdAt"]
        .map(|it| relative[it].as_str().unwrap().parse::<Timestamp>().unwrap());
    assert_eq!(deadline.since_ms(created).div_ceil(86_400_000), 9);
    assert_eq!(
        world.ask(&["execution", "list", "--since", "1h30m"])["total"],
        2
    );
    assert_eq!(
        world.ask(&["execution", "list", "--until", "1h30m"])["total"],
        0
    );
}
