//! Dates and times as people write them: `2026-01-31`, `31.01.2026`, `1/31/26 2:30 PM`, `31-Jan-2026`.

use contracts::operations::batch::DateOrder;
use jiff::civil::{Date, DateTime, Time};

/// A date whose order of day and month may still be unknown.
#[derive(Debug)]
pub struct WrittenDate {
    year: i16,
    /// The other two numbers, in the order of the text.
    first: i8,
    second: i8,
    /// The order, if the notation determines it.
    order: Option<DateOrder>,
    time: Time,
}

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

impl WrittenDate {
    pub fn parse(text: &str) -> Option<Self> {
        let (date, time) = match text.split_once(':') {
            Some((before, _)) => {
                let date = before.trim_end_matches(|it: char| it.is_ascii_digit());
                let time = parse_time(text.get(date.len()..)?)?;
                (date.trim_end_matches('T'), time)
            }
            None => (text, Time::midnight()),
        };
        let parts = date.split(|it: char| it.is_whitespace() || "-/.,".contains(it));
        let parts: Vec<_> = parts.filter(|it| !it.is_empty()).take(4).collect();
        let (year, first, second, order) = match parts.as_slice() {
            [compact] if compact.len() == 8 => (
                compact.get(..4)?,
                compact.get(4..6)?,
                compact.get(6..)?,
                Some(DateOrder::Mdy),
            ),
            [year, month, day] if year.len() == 4 && year.parse::<i16>().is_ok() => {
                (*year, *month, *day, Some(DateOrder::Mdy))
            }
            [month, day, year] if month_number(month).is_some() => {
                (*year, *month, *day, Some(DateOrder::Mdy))
            }
            [day, month, year] if month_number(month).is_some() => {
                (*year, *day, *month, Some(DateOrder::Dmy))
            }
            [first, second, year] => (*year, *first, *second, None),
            _ => return None,
        };
        let number = |part: &str| month_number(part).or_else(|| part.parse().ok());
        Some(Self {
            year: match (year.len(), year.parse().ok()?) {
                (4, year) => year,
                // The same rule as POSIX `strptime`.
                (2, year @ ..69) => 2000 + year,
                (2, year) => 1900 + year,
                _ => return None,
            },
            first: number(first)?,
            second: number(second)?,
            order,
            time,
        })
    }

    /// Returns the value, if it is valid in this order or its notation determines the order.
    pub fn read(&self, order: DateOrder) -> Option<DateTime> {
        let date = match self.order.unwrap_or(order) {
            DateOrder::Dmy => Date::new(self.year, self.second, self.first),
            DateOrder::Mdy => Date::new(self.year, self.first, self.second),
        };
        Some(date.ok()?.to_datetime(self.time))
    }

    /// Returns the order, if the date is valid in only one of them.
    pub fn evident_order(&self) -> Option<DateOrder> {
        match (self.read(DateOrder::Dmy), self.read(DateOrder::Mdy)) {
            (Some(_), None) => Some(DateOrder::Dmy),
            (None, Some(_)) => Some(DateOrder::Mdy),
            (Some(_), Some(_)) | (None, None) => None,
        }
    }
}

fn month_number(name: &str) -> Option<i8> {
    let name = name.to_lowercase();
    let mut months = (1..).zip(MONTHS);
    let (number, _) = months.find(|(_, it)| name.len() >= 3 && it.starts_with(&name))?;
    Some(number)
}

fn parse_time(text: &str) -> Option<Time> {
    let text = text.replace(char::is_whitespace, "").to_uppercase();
    ["%H:%M", "%H:%M:%S%.f", "%I:%M%p", "%I:%M:%S%p"]
        .into_iter()
        .find_map(|format| Time::strptime(format, &text).ok())
}
