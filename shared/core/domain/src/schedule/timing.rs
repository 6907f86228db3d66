//! A schedule's timing: a cron expression and its time zone.
//!
//! Daylight saving time transitions are handled as follows:
//!
//! * An expression with specific hours specifies wall-clock times, and runs once at each time on every matching
//!   day. If the clocks skip a time, the run starts right after the transition. If the clocks repeat a time, the
//!   run starts at the first occurrence. A run is lost only if the skipped period ends at midnight and the next day
//!   does not match.
//! * An expression that matches every hour continues through the transition without skipping or repeating a run.
//!
//! The time zone database is compiled in, so every process computes the same times.

use std::{fmt, sync::LazyLock};

use contracts::{
    events::intake::ScheduleCreated,
    schedule::{CRON_CHARS_MAX, TIME_ZONE_CHARS_MAX},
    time::Timestamp,
    truncate,
    wording::{edit_distance, sanitize_text},
};
use croner::{
    Cron,
    parser::{CronParser, FixedTimeRule, Seconds, Year},
};
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// The default time zone of a schedule.
pub const UTC: &str = "UTC";

/// Maximum edit distance at which a name is still treated as a typo.
const EDIT_DISTANCE_MAX: usize = 3;

/// The bundled time zone database.
static ZONES: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// A parsed cron expression and the time zone in which it is evaluated.
#[derive(Debug, Clone)]
pub struct Timing {
    cron: Cron,
    zone: TimeZone,
}

/// The fields of a cron expression, and the allowed values of each.
const FIELDS: [(&str, &str); 5] = [
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of the month", "1 to 31 or `L` for the last day"),
    ("month", "1 to 12 or JAN to DEC"),
    ("day of the week", "SUN to SAT or 0 to 7"),
];

/// The number of values in each of [`FIELDS`]. Counting restarts after them, so a larger step is never taken.
const FIELD_SPANS: [u32; 5] = [60, 24, 31, 12, 7];

/// The reason why a cron expression is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCron {
    #[error(
        "use five fields: minute, hour, day of the month, month and day of the week; for example, `30 2 * * \
         *` runs every day at 02:30"
    )]
    FieldCount,
    #[error("use at most {CRON_CHARS_MAX} characters")]
    TooLong,
    #[error(
        "`{given}` is not a valid {field}: use {values}, or a pattern such as `*`, `*/2`, `1-5` or `1,4`"
    )]
    Field {
        given: String,
        field: &'static str,
        values: &'static str,
    },
    #[error(
        "unknown cron alias `{0}`: use `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`, or five fields"
    )]
    UnknownAlias(String),
    #[error(
        "the expression matches no date, so the schedule would never run: check the day and the month"
    )]
    NeverMatches,
    #[error(
        "`{given}` cannot repeat at that interval, because the {field} restarts after {span} values: use a step of at most {span}, or several schedules"
    )]
    StepTooLarge {
        given: String,
        field: &'static str,
        span: u32,
    },
}

/// An unknown time zone name, with the closest match.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct UnknownZone {
    given: String,
    nearest: Option<String>,
}

impl fmt::Display for UnknownZone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            given: input,
            nearest,
        } = self;
        match nearest {
            Some(nearest) => write!(f, "unknown time zone `{input}`: did you mean `{nearest}`?"),
            None => write!(
                f,
                "unknown time zone `{input}`: use an IANA name such as `Europe/Berlin`, or `{UTC}`"
            ),
        }
    }
}

/// Looks up a time zone by name, ignoring case.
pub fn zone(name: &str) -> Result<TimeZone, UnknownZone> {
    let is_short = name.chars().count() <= TIME_ZONE_CHARS_MAX;
    let found = is_short.then(|| ZONES.get(name).ok()).flatten();
    found
        .filter(|zone| zone.iana_name().is_some())
        .ok_or_else(|| UnknownZone {
            given: truncate::chars(&sanitize_text(name), TIME_ZONE_CHARS_MAX),
            nearest: is_short.then(|| nearest(name)).flatten(),
        })
}

/// Returns the most likely intended time zone: one with the same city, or one within typo distance.
fn nearest(input: &str) -> Option<String> {
    let input = input.trim().replace(' ', "_").to_lowercase();
    let place = |name: &str| name.rsplit('/').next().map(str::to_owned);
    let wanted = place(&input)?;
    let distance = |name: &str| {
        let name = name.to_lowercase();
        if place(&name).is_some_and(|place| place == wanted) {
            0
        } else {
            edit_distance(&input, &name)
        }
    };
    let zones = ZONES.available().map(|name| name.to_string());
    let near = zones.map(|name| (distance(&name), name));
    let (distance, name) = near.min()?;
    // Scale the threshold, because a short string is close to every short name.
    (distance <= EDIT_DISTANCE_MAX.min(input.len() / 3)).then_some(name)
}

/// The reason why this release cannot compute the times of a stored schedule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    #[error(transparent)]
    Zone(#[from] UnknownZone),
    #[error(transparent)]
    Cron(#[from] InvalidCron),
}

impl Timing {
    /// Parses the timing of a stored schedule.
    pub fn of(created: &ScheduleCreated) -> Result<Self, TimingError> {
        Ok(Self::new(&created.cron, zone(&created.time_zone)?)?)
    }

    /// Like [`Self::new`], but rejects a step such as `*/90`. Stored schedules may have one, and keep running.
    pub fn for_new_schedule(expression: &str, zone: TimeZone) -> Result<Self, InvalidCron> {
        let timing = Self::new(expression, zone)?;
        for ((text, (field, _)), span) in expression.split_whitespace().zip(FIELDS).zip(FIELD_SPANS)
        {
            let step = |part: &str| part.split_once('/')?.1.parse::<u32>().ok();
            if let Some(part) = text.split(',').find(|part| step(part) > Some(span)) {
                return Err(InvalidCron::StepTooLarge {
                    given: sanitize_text(part),
                    field,
                    span,
                });
            }
        }
        Ok(timing)
    }

    /// Parses a cron expression to be evaluated in `zone`.
    pub fn new(expression: &str, zone: TimeZone) -> Result<Self, InvalidCron> {
        if expression.chars().count() > CRON_CHARS_MAX {
            return Err(InvalidCron::TooLong);
        }
        let fields = expression.split_whitespace().count();
        if fields != 5 && !(fields == 1 && expression.trim_start().starts_with('@')) {
            return Err(InvalidCron::FieldCount);
        }
        let invalid = || InvalidCron::diagnose(expression);
        let each_hour = parse_cron(expression, FixedTimeRule::SingleValue).ok_or_else(invalid)?;
        let cron = if each_hour.pattern.hours.values().len() == 24 {
            each_hour
        } else {
            parse_cron(expression, FixedTimeRule::All).ok_or_else(invalid)?
        };
        let timing = Self { cron, zone };
        // Reject an expression that never matches. The search covers thousands of years, so its starting date does
        // not matter.
        match timing.after(Timestamp::from_millis(0)) {
            Some(_) => Ok(timing),
            None => Err(InvalidCron::NeverMatches),
        }
    }

    /// Returns the first scheduled time after `time`.
    pub fn after(&self, time: Timestamp) -> Option<Timestamp> {
        // Scheduled times are whole minutes, so truncating to the second cannot skip one.
        let second = time.as_millis().div_euclid(1000);
        let from = jiff::Timestamp::from_second(second).ok()?;
        let from = from.to_zoned_datetime(self.zone.clone());
        let found = self.cron.find_next_occurrence(&from, false).ok()?;
        let found = Timestamp::from_millis(found.timestamp().as_millisecond());
        // `Timestamp` clamps values to the last year that it can format. Reject a result that is not later than
        // the input, because it was clamped.
        (found > time).then_some(found)
    }

    /// Returns the last scheduled time at or before `until`.
    pub fn last(&self, until: Timestamp) -> Option<Timestamp> {
        let until = jiff::Timestamp::from_second(until.as_millis().div_euclid(1000)).ok()?;
        let until = until.to_zoned_datetime(self.zone.clone());
        let found = self.cron.find_previous_occurrence(&until, true).ok()?;
        Some(Timestamp::from_millis(found.timestamp().as_millisecond()))
    }

    /// Returns whether the schedule runs at exactly this time.
    pub fn runs_at(&self, time: Timestamp) -> bool {
        let before = Timestamp::from_millis(time.as_millis() - 1);
        self.after(before) == Some(time)
    }

    /// Returns the scheduled times after `after`, in order.
    pub fn times(&self, after: Timestamp) -> impl Iterator<Item = Timestamp> {
        std::iter::successors(self.after(after), |last| self.after(*last))
    }

    /// Returns the canonical name of the time zone.
    pub fn zone_name(&self) -> &str {
        self.zone.iana_name().unwrap_or(UTC)
    }

    /// Describes the schedule in words, such as `At 02:30, on Monday.`
    pub fn describe(&self) -> String {
        self.cron.describe()
    }

    /// Formats a timestamp in the schedule's time zone, such as `Mon 2026-03-30 02:30 CEST`.
    pub fn format_local(&self, time: Timestamp) -> String {
        let found = jiff::Timestamp::from_millisecond(time.as_millis());
        found.map_or_else(
            |_| time.to_string(),
            |found| {
                let local = found.to_zoned_datetime(self.zone.clone());
                local.strftime("%a %Y-%m-%d %H:%M %Z").to_string()
            },
        )
    }
}

fn parse_cron(expression: &str, rule: FixedTimeRule) -> Option<Cron> {
    let parser = CronParser::builder()
        .seconds(Seconds::Disallowed)
        .year(Year::Disallowed)
        .fixed_time_rule(rule);
    parser.build().parse(expression).ok()
}

impl InvalidCron {
    /// Identifies the invalid field of an expression.
    fn diagnose(expression: &str) -> Self {
        let input: Vec<&str> = expression.split_whitespace().collect();
        if input.len() != FIELDS.len() {
            return Self::UnknownAlias(sanitize_text(expression.trim()));
        }
        let is_wrong = |place: usize, field: &str| {
            let mut alone = ["*"; FIELDS.len()];
            if let Some(slot) = alone.get_mut(place) {
                *slot = field;
            }
            parse_cron(&alone.join(" "), FixedTimeRule::SingleValue).is_none()
        };
        let mut fields = input.iter().zip(FIELDS).enumerate();
        let wrong = fields.find(|(place, (input, _))| is_wrong(*place, input));
        wrong.map_or(Self::FieldCount, |(_, (input, (field, values)))| {
            Self::Field {
                given: sanitize_text(input),
                field,
                values,
            }
        })
    }
}
