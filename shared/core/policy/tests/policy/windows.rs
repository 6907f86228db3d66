//! Hour, day and month windows, including daylight saving time transitions.

use contracts::{
    limit::{LocalTime, Window},
    time::Timestamp,
};

use crate::window::{find_zone, local_time, name_at};

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

#[track_caller]
fn check(name: &str, time: &str, [hour, day, month]: [&str; 3]) {
    let (zone, time) = (find_zone(name).unwrap(), at(time));
    let windows = [Window::Hour, Window::Day, Window::Month].map(|per| name_at(&zone, per, time));
    assert_eq!(windows, [hour, day, month]);
}

#[test]
fn windows_use_the_time_zone_of_the_bundle() {
    let utc = ["2026-02-28T23+00:00", "2026-02-28", "2026-02"];
    check("UTC", "2026-02-28T23:30:00Z", utc);
    let berlin = ["2026-03-01T00+01:00", "2026-03-01", "2026-03"];
    check("Europe/Berlin", "2026-02-28T23:30:00Z", berlin);
    let kolkata = ["2026-03-01T05+05:30", "2026-03-01", "2026-03"];
    check("Asia/Kolkata", "2026-02-28T23:30:00Z", kolkata);
    assert_eq!(find_zone("Europe/Bonn"), None);
}

/// On October 25, 2026, the clocks go back from 03:00 to 02:00.
#[test]
fn a_repeated_hour_is_two_windows_of_the_same_day() {
    let first = ["2026-10-25T02+02:00", "2026-10-25", "2026-10"];
    check("Europe/Berlin", "2026-10-25T00:30:00Z", first);
    let second = ["2026-10-25T02+01:00", "2026-10-25", "2026-10"];
    check("Europe/Berlin", "2026-10-25T01:30:00Z", second);
    // That day has 25 hours.
    let start = ["2026-10-25T00+02:00", "2026-10-25", "2026-10"];
    check("Europe/Berlin", "2026-10-24T22:00:00Z", start);
    let end = ["2026-10-25T23+01:00", "2026-10-25", "2026-10"];
    check("Europe/Berlin", "2026-10-25T22:59:59.999Z", end);
    let next_day = ["2026-10-26T00+01:00", "2026-10-26", "2026-10"];
    check("Europe/Berlin", "2026-10-25T23:00:00Z", next_day);
}

/// On March 29, 2026, the hour from 02:00 to 03:00 is skipped.
#[test]
fn a_skipped_hour_has_no_window() {
    let before = ["2026-03-29T01+01:00", "2026-03-29", "2026-03"];
    check("Europe/Berlin", "2026-03-29T00:59:59.999Z", before);
    let after = ["2026-03-29T03+02:00", "2026-03-29", "2026-03"];
    check("Europe/Berlin", "2026-03-29T01:00:00Z", after);
}

#[test]
fn local_time_is_wall_clock_time() {
    let berlin = find_zone("Europe/Berlin").unwrap();
    let local = |text| local_time(&berlin, at(text));
    // A Sunday, before and after daylight saving time starts.
    let time = |hour, minute, weekday| LocalTime {
        hour,
        minute,
        weekday,
    };
    assert_eq!(local("2026-03-29T00:59:00Z"), time(1, 59, 7));
    assert_eq!(local("2026-03-29T01:00:00Z"), time(3, 0, 7));
    assert_eq!(local("2026-03-29T22:30:00Z"), time(0, 30, 1));
}
