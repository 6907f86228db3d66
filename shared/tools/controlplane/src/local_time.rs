//! Times in this machine's time zone.

use contracts::time::Timestamp;
use jiff::{ToSpan as _, ZonedDateTime, tz::TimeZone};

/// Formats a time to the second, with the zone's abbreviation.
pub fn format(time: Timestamp) -> String {
    zoned(time).map_or_else(
        || time.to_string(),
        |it| it.strftime("%Y-%m-%d %H:%M:%S %Z").to_string(),
    )
}

/// Returns the start of the day that was `days_ago` before `now`.
pub fn start_of_day(now: Timestamp, days_ago: i64) -> Option<Timestamp> {
    let day = zoned(now)?.checked_sub(days_ago.days()).ok()?;
    Some(Timestamp::from_millis(
        day.start_of_day().ok()?.timestamp().as_millisecond(),
    ))
}

fn zoned(time: Timestamp) -> Option<ZonedDateTime> {
    let zone = TimeZone::try_system().unwrap_or(TimeZone::UTC);
    Some(
        jiff::Timestamp::from_millisecond(time.as_millis())
            .ok()?
            .to_zoned_datetime(zone),
    )
}
