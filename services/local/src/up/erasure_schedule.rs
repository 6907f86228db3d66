//! The value of `--erase-at`.

use domain::schedule::timing::{Timing, zone};
use host::clock::{Ambient as _, System};

/// Parses a cron expression in UTC. Returns `None` for `off`.
pub(super) fn parse(schedule: &str) -> Result<Option<Timing>, String> {
    if schedule == "off" {
        return Ok(None);
    }
    let utc = zone("UTC").map_err(|it| it.to_string())?;
    let timing = Timing::for_new_schedule(schedule, utc).map_err(|it| it.to_string())?;
    timing
        .after(System.now())
        .ok_or("this time never occurs: to disable erasure runs, specify `off`")?;
    Ok(Some(timing))
}

pub(super) fn validate(schedule: &str) -> Result<String, String> {
    parse(schedule).map(|_| schedule.to_owned())
}
