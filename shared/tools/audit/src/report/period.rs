//! The period of a report, and the time zone of its dates and times.

use client::failure::Failure;
use contracts::time::Timestamp;
use jiff::{civil::Date, tz::TimeZone};

/// One end of a period.
#[derive(Debug, Clone, Copy)]
pub enum Boundary {
    Time(Timestamp),
    /// The start of this day in the report's time zone.
    Day(Date),
}

impl Boundary {
    /// Parses a date such as `2026-01-31`. A time of day without an offset is rejected instead of ignored.
    pub fn parse_day(text: &str) -> Option<Self> {
        let day: Date = text.parse().ok()?;
        (day.to_string() == text).then_some(Self::Day(day))
    }

    fn resolve(self, zone: &TimeZone) -> Result<Timestamp, Failure> {
        match self {
            Self::Time(time) => Ok(time),
            Self::Day(day) => match day.to_zoned_datetime(zone.clone()) {
                Ok(start) => Ok(Timestamp::from_millis(start.timestamp().as_millisecond())),
                Err(error) => Err(Failure::Usage(format!("invalid date `{day}`: {error}"))),
            },
        }
    }
}

/// The times from `since`, inclusive, to `until`, exclusive.
pub struct Period {
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
    /// `None` for UTC.
    zone: Option<TimeZone>,
}

impl Period {
    pub fn new(
        since: Option<Boundary>,
        until: Option<Boundary>,
        zone: Option<&str>,
    ) -> Result<Self, Failure> {
        let zone = zone.map(domain::schedule::timing::zone).transpose();
        let zone = zone.map_err(|error| Failure::Usage(error.to_string()))?;
        let resolve = |it: Boundary| it.resolve(zone.as_ref().unwrap_or(&TimeZone::UTC));
        let since = since.map(resolve).transpose()?;
        let until = until.map(resolve).transpose()?;
        if let Some(since) = since
            && let Some(until) = until
            && since >= until
        {
            return Err(Failure::Usage(format!(
                "the period from {since} to {until} is empty: `--until` is exclusive and must be after `--since`"
            )));
        }
        Ok(Self { since, until, zone })
    }

    pub fn contains(&self, time: Timestamp) -> bool {
        self.overlaps(time, time)
    }

    pub fn overlaps(&self, first: Timestamp, last: Timestamp) -> bool {
        self.since.is_none_or(|since| last >= since) && self.until.is_none_or(|until| first < until)
    }

    /// Formats a time as RFC 3339, with the offset of the time zone.
    pub fn format(&self, time: Timestamp) -> String {
        match (
            &self.zone,
            jiff::Timestamp::from_millisecond(time.as_millis()),
        ) {
            (Some(zone), Ok(at)) => format!("{:.3}", at.display_with_offset(zone.to_offset(at))),
            (None, _) | (_, Err(_)) => time.to_string(),
        }
    }
}
