//! Hours, days and months in a time zone.
//!
//! A zone's rules may change with a newer time zone database, so a verdict records its window and local time, and
//! they are never recomputed.

use contracts::{
    bundle::Bundle,
    limit::{LocalTime, Window},
    time::Timestamp,
};
use jiff::{ZonedDateTime, tz::TimeZone};

/// Returns the maximum length of a window plus a margin of a few hours, in milliseconds.
pub(crate) const fn longest_ms(per: Window) -> u64 {
    const HOUR_MS: u64 = 60 * 60 * 1000;
    match per {
        Window::Hour => 3 * HOUR_MS,
        Window::Day => 27 * HOUR_MS,
        Window::Month => (31 * 24 + 3) * HOUR_MS,
    }
}

/// Returns the zone with exactly this name, from the same database that schedules use.
pub fn find_zone(name: &str) -> Option<TimeZone> {
    let zone = domain::schedule::timing::zone(name).ok()?;
    (zone.iana_name() == Some(name)).then_some(zone)
}

/// Returns a bundle's time zone. An unknown name is reported as an error when the bundle is loaded.
pub fn bundle_zone(bundle: &Bundle) -> TimeZone {
    let named = bundle.time_zone.as_deref().and_then(find_zone);
    named.unwrap_or(TimeZone::UTC)
}

/// Returns the name of the window that contains `now`. An hour that repeats at the end of daylight saving time is
/// two windows.
pub fn name_at(zone: &TimeZone, per: Window, now: Timestamp) -> String {
    let format = match per {
        Window::Hour => "%Y-%m-%dT%H%:z",
        Window::Day => "%Y-%m-%d",
        Window::Month => "%Y-%m",
    };
    zoned_date_time(zone, now).strftime(format).to_string()
}

/// Returns the start of the window that contains `now`. If clocks move forward at midnight, the day starts an hour
/// later.
pub fn start_at(zone: &TimeZone, per: Window, now: Timestamp) -> Timestamp {
    let now = zoned_date_time(zone, now);
    let (date, hour) = match per {
        Window::Hour => (now.date(), now.hour()),
        Window::Day => (now.date(), 0),
        Window::Month => (now.date().first_of_month(), 0),
    };
    let start = zone.to_timestamp(date.at(hour, 0, 0, 0));
    Timestamp::from_millis(start.map_or(0, jiff::Timestamp::as_millisecond))
}

pub(crate) fn local_time(zone: &TimeZone, now: Timestamp) -> LocalTime {
    let local = zoned_date_time(zone, now);
    let unsigned = |part: i8| u32::from(part.unsigned_abs());
    LocalTime {
        hour: unsigned(local.hour()),
        minute: unsigned(local.minute()),
        weekday: unsigned(local.weekday().to_monday_one_offset()),
    }
}

fn zoned_date_time(zone: &TimeZone, now: Timestamp) -> ZonedDateTime {
    let timestamp = jiff::Timestamp::from_millisecond(now.as_millis());
    timestamp
        .unwrap_or_default()
        .to_zoned_datetime(zone.clone())
}
