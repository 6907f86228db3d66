//! The value of `--erase-at`.

use erasure::timing::parse;
use host::clock::{Ambient as _, System};

/// Removes a saved schedule.
pub(super) const AUTO: &str = "auto";

pub(super) fn validate(schedule: &str) -> Result<String, String> {
    if schedule != AUTO {
        parse(schedule, System.now())?;
    }
    Ok(schedule.to_owned())
}

pub(super) fn describe(schedule: &str) -> Result<String, String> {
    let now = System.now();
    let next = parse(schedule, now)?.and_then(|it| Some(it.format_local(it.after(now)?)));
    let next = next.map_or_else(
        || "no runs are scheduled".to_owned(),
        |it| format!("next run: {it}"),
    );
    Ok(format!(
        "{next}; with `--erase-at {AUTO}`, requests are erased at once"
    ))
}
