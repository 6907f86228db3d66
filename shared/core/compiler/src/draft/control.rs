//! Parses the step fields for failure handling, polling and batches.

use std::ops::RangeInclusive;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::{BACKOFF_MS_MAX, Findings};

pub(super) const FIELDS: [&str; 4] = ["maxItems", "maxFailures", "onFailure", "poll"];

pub const ITEMS_MAX: u32 = 10_000;

/// The largest `maxFailures`. Failed items stay in the set of steps that every decision iterates over.
pub const FAILURES_MAX: u32 = 100;

const POLLS_MAX: u32 = 1000;
const INTERVAL_MS_MIN: u64 = 100;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Control {
    pub continues_on_failure: bool,
    pub poll: Option<DraftPoll>,
    /// Set if the step is a batch.
    pub max_items: Option<u32>,
    pub max_failures: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object")]
pub struct DraftPoll {
    pub until: String,
    pub interval_ms: u64,
    pub max_polls: u32,
}

pub(super) fn read(path: &str, step: &Map<String, Value>, findings: &mut Findings) -> Control {
    let mut bound = |field: &str, requires: &str, range: RangeInclusive<u32>| {
        let number = u32::deserialize(step.get(field)?)
            .ok()
            .filter(|it| range.contains(it));
        let (min, max) = range.into_inner();
        if number.is_none() || !step.contains_key(requires) {
            let message = format!(
                "`{field}` requires `{requires}` and must be an integer from {min} to {max}"
            );
            findings.add(format!("{path}/{field}"), "FOR_EACH_INVALID", message);
        }
        // Continuing with the maximum avoids follow-on errors.
        Some(number.unwrap_or(max))
    };
    let max_items = bound("maxItems", "forEach", 1..=ITEMS_MAX);
    let max_failures = bound("maxFailures", "maxItems", 0..=FAILURES_MAX);
    let on_failure = step.get("onFailure");
    if on_failure.is_some_and(|it| it != "stop" && it != "continue") {
        findings.add(
            format!("{path}/onFailure"),
            "ON_FAILURE_INVALID",
            "`onFailure` must be `stop` or `continue`",
        );
    }
    let poll = step
        .get("poll")
        .map(read_poll)
        .transpose()
        .unwrap_or_else(|message| {
            findings.add(format!("{path}/poll"), "POLL_INVALID", message);
            None
        });
    Control {
        continues_on_failure: on_failure.is_some_and(|it| it == "continue"),
        poll,
        max_items,
        max_failures,
    }
}

fn read_poll(value: &Value) -> Result<DraftPoll, String> {
    let poll = DraftPoll::deserialize(value).map_err(|error| {
        format!("`poll` requires `until`, `intervalMs` and `maxPolls`: {error}")
    })?;
    if !(1..=POLLS_MAX).contains(&poll.max_polls)
        || !(INTERVAL_MS_MIN..=BACKOFF_MS_MAX).contains(&poll.interval_ms)
    {
        return Err(format!(
            "`maxPolls` must be from 1 to {POLLS_MAX}, and `intervalMs` from {INTERVAL_MS_MIN} to {BACKOFF_MS_MAX}"
        ));
    }
    Ok(poll)
}
