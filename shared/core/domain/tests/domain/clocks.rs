//! Tests for schedule run times, on ordinary days and across daylight saving time changes.

use contracts::time::Timestamp;
use domain::schedule::timing::{self, Timing};
use expect_test::{Expect, expect};

fn timing(cron: &str, zone: &str) -> Timing {
    Timing::new(cron, timing::zone(zone).unwrap()).unwrap()
}

fn timestamp(text: &str) -> Timestamp {
    text.parse().unwrap()
}

/// Checks the next run times after a timestamp, in the zone's local time.
#[track_caller]
fn check(cron: &str, zone: &str, after: &str, expected: &Expect) {
    let timing = timing(cron, zone);
    let times = timing.times(timestamp(after)).take(4);
    let shown: Vec<_> = times.map(|at| timing.format_local(at)).collect();
    expected.assert_eq(&(shown.join("\n") + "\n"));
}

#[test]
fn a_time_skipped_by_daylight_saving_runs_right_after_the_gap() {
    check(
        "30 2 * * *",
        "Europe/Berlin",
        "2026-03-28T00:00:00Z",
        &expect![[r"
            Sat 2026-03-28 02:30 CET
            Sun 2026-03-29 03:00 CEST
            Mon 2026-03-30 02:30 CEST
            Tue 2026-03-31 02:30 CEST
        "]],
    );
}

#[test]
fn several_times_in_one_gap_run_once() {
    check(
        "0,20,40 2 * * *",
        "Europe/Berlin",
        "2026-03-28T12:00:00Z",
        &expect![[r"
            Sun 2026-03-29 03:00 CEST
            Mon 2026-03-30 02:00 CEST
            Mon 2026-03-30 02:20 CEST
            Mon 2026-03-30 02:40 CEST
        "]],
    );
}

#[test]
fn a_time_that_occurs_twice_runs_at_its_first_occurrence() {
    check(
        "*/30 2 * * *",
        "Europe/Berlin",
        "2026-10-24T12:00:00Z",
        &expect![[r"
            Sun 2026-10-25 02:00 CEST
            Sun 2026-10-25 02:30 CEST
            Mon 2026-10-26 02:00 CET
            Mon 2026-10-26 02:30 CET
        "]],
    );
}

#[test]
fn an_hourly_schedule_keeps_its_interval_across_clock_changes() {
    check(
        "*/30 * * * *",
        "America/New_York",
        "2026-11-01T05:10:00Z",
        &expect![[r"
            Sun 2026-11-01 01:30 EDT
            Sun 2026-11-01 01:00 EST
            Sun 2026-11-01 01:30 EST
            Sun 2026-11-01 02:00 EST
        "]],
    );
    check(
        "15 * * * *",
        "America/New_York",
        "2026-03-08T05:30:00Z",
        &expect![[r"
            Sun 2026-03-08 01:15 EST
            Sun 2026-03-08 03:15 EDT
            Sun 2026-03-08 04:15 EDT
            Sun 2026-03-08 05:15 EDT
        "]],
    );
}

/// Zones that change their clocks by one hour, by half an hour, by two hours, at midnight, or never.
const ZONES: [&str; 10] = [
    "UTC",
    "Europe/Berlin",
    "America/New_York",
    "America/Santiago",
    "America/Nuuk",
    "Australia/Lord_Howe",
    "Antarctica/Troll",
    "Africa/Casablanca",
    "Asia/Beirut",
    "Asia/Kathmandu",
];

#[test]
fn a_daily_schedule_runs_once_per_day_in_every_zone() {
    let (from, to) = (
        timestamp("2026-01-01T12:00:00Z"),
        timestamp("2027-01-01T12:00:00Z"),
    );
    for zone in ZONES {
        for cron in ["0 0 * * *", "30 1 * * *", "30 2 * * *", "30 23 * * *"] {
            let timing = timing(cron, zone);
            let times: Vec<_> = timing.times(from).take_while(|at| *at <= to).collect();
            assert_eq!(times.len(), 365, "{cron} in {zone}");
            assert!(times.is_sorted_by(|one, next| one < next));
        }
    }
}

#[test]
fn a_quarter_hourly_schedule_runs_every_15_minutes_all_year() {
    let begin = timestamp("2026-01-01T00:00:00Z");
    for zone in ["Europe/Berlin", "Australia/Lord_Howe"] {
        let timing = timing("*/15 * * * *", zone);
        let mut last = begin;
        for at in timing.times(begin).take(365 * 96) {
            assert_eq!(at.since_ms(last), 15 * 60 * 1000, "{at} in {zone}");
            last = at;
        }
    }
}

#[test]
fn run_times_are_distinguished_from_adjacent_milliseconds() {
    for (cron, zone) in [("30 2 * * *", "Europe/Berlin"), ("*/7 * * * *", "UTC")] {
        let timing = timing(cron, zone);
        let begin = timestamp("2026-03-25T00:00:00Z");
        for at in timing.times(begin).take(20) {
            let ms = at.as_millis();
            assert!(timing.runs_at(at));
            assert!(!timing.runs_at(Timestamp::from_millis(ms + 1)));
            assert!(!timing.runs_at(Timestamp::from_millis(ms - 1)));
            assert_eq!(timing.last(at), Some(at));
            assert_eq!(timing.last(Timestamp::from_millis(ms + 1)), Some(at));
        }
    }
}

#[track_caller]
fn assert_rejected(cron: &str, expected: &str) {
    let utc = timing::zone("UTC").unwrap();
    assert_eq!(Timing::new(cron, utc).unwrap_err().to_string(), expected);
}

#[test]
fn invalid_cron_expressions_are_rejected_with_a_fix() {
    assert_rejected(
        "",
        "use five fields: minute, hour, day of the month, month and day of the week; for example, `30 2 * * \
         *` runs every day at 02:30",
    );
    assert_rejected(
        "0 30 2 * * *",
        "use five fields: minute, hour, day of the month, month and day of the week; for example, `30 2 * * \
         *` runs every day at 02:30",
    );
    assert_rejected(
        "61 2 * * *",
        "`61` is not a valid minute: use 0 to 59, or a pattern such as `*`, `*/2`, `1-5` or `1,4`",
    );
    assert_rejected(
        "0 25 * * *",
        "`25` is not a valid hour: use 0 to 23, or a pattern such as `*`, `*/2`, `1-5` or `1,4`",
    );
    assert_rejected(
        "0 2 * * MONDAY",
        "`MONDAY` is not a valid day of the week: use SUN to SAT or 0 to 7, or a pattern such as `*`, \
         `*/2`, `1-5` or `1,4`",
    );
    assert_rejected(
        "0 2 32 * *",
        "`32` is not a valid day of the month: use 1 to 31 or `L` for the last day, or a pattern such as \
         `*`, `*/2`, `1-5` or `1,4`",
    );
    assert_rejected(
        "0 2 * FEBR *",
        "`FEBR` is not a valid month: use 1 to 12 or JAN to DEC, or a pattern such as `*`, `*/2`, `1-5` or `1,4`",
    );
    assert_rejected(
        "@reboot",
        "unknown cron alias `@reboot`: use `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`, or five fields",
    );
    assert_rejected(
        "0 0 30 2 *",
        "the expression matches no date, so the schedule would never run: check the day and the month",
    );
    assert_rejected(&"1,".repeat(200), "use at most 200 characters");
}

#[test]
fn cron_aliases_match_their_expressions() {
    for (short, long) in [("@hourly", "0 * * * *"), ("@daily", "0 0 * * *")] {
        let begin = timestamp("2026-03-28T00:00:00Z");
        let times = |cron| -> Vec<_> {
            timing(cron, "Europe/Berlin")
                .times(begin)
                .take(40)
                .collect()
        };
        assert_eq!(times(short), times(long));
    }
}

#[test]
fn time_zones_are_case_insensitive_and_misspellings_get_a_suggestion() {
    let name = |given| timing::zone(given).map(|zone| zone.iana_name().unwrap().to_owned());
    assert_eq!(name("europe/berlin").unwrap(), "Europe/Berlin");
    for (given, meant) in [
        ("Europe/Berln", "Europe/Berlin"),
        ("Berlin", "Europe/Berlin"),
        ("New York", "America/New_York"),
        ("Amerika/Chicago", "America/Chicago"),
    ] {
        let message = name(given).unwrap_err().to_string();
        assert_eq!(
            message,
            format!("unknown time zone `{given}`: did you mean `{meant}`?")
        );
    }
    for given in ["+02:00", "X", "", "Middle-earth/Bree", &"x".repeat(1000)] {
        let message = name(given).unwrap_err().to_string();
        assert!(message.contains("use an IANA name"), "{message}");
        assert!(message.len() < 200);
    }
}
