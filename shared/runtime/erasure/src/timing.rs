//! The value of `--erase-at`.

use contracts::time::Timestamp;
use domain::schedule::timing::{Timing, UTC, zone};

/// When expired data is erased by default.
pub const DAILY: &str = "0 3 * * *";

/// Parses a cron expression in UTC. Returns `None` for `off`.
pub fn parse(schedule: &str, now: Timestamp) -> Result<Option<Timing>, String> {
    if schedule == "off" {
        return Ok(None);
    }
    let utc = zone(UTC).map_err(|it| it.to_string())?;
    let timing = Timing::for_new_schedule(schedule, utc).map_err(|it| it.to_string())?;
    timing
        .after(now)
        .ok_or("this time never occurs: to disable erasure runs, specify `off`")?;
    Ok(Some(timing))
}
